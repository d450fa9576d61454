package bench

import (
	"fmt"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/examples/functions/standin"
	"github.com/rubato-faas/rubato/internal/daemons"
)

// scene is a workload of the demo. In each zone it has dedicated nodes with the defaults of "rubato up". There, calls
// that wait share slots, so declared memory limits concurrency, unless the scene has cores.
type scene struct {
	name, about string
	traffic
	app                 standin.Config
	functions, memoryMB int
	nodes, nodeMemoryMB int
	// cores, unless 0, is the number of a node's slots and emulated cores. Each call takes a slot, and wants a core.
	cores int
}

// control is the scene in which there is nothing to gain. If policies differ in it, the comparison is flawed.
const control = "control"

func demoScenes() []scene {
	return []scene{{
		name: "imports", about: "6 functions with 1.5 s of imports; not all fit on each node",
		perS: 1.5, routes: []trafficRoute{{"/", 1, 200}}, spread: .4,
		app: standin.Config{StartMs: 1500, HoldMB: 16}, functions: 6, memoryMB: 44, nodes: 3, nodeMemoryMB: 132,
	}, {
		name: "routes", about: "health checks of 3 ms and reports of 800 ms share 3 emulated cores, at load 0.8",
		perS: 11.5, routes: []trafficRoute{{"/health", 3, 3}, {"/report", 1, 800}}, spread: .1,
		functions: 1, memoryMB: 48, nodes: 1, nodeMemoryMB: 48 * 3 * api.MaxExpressLoad, cores: 3,
	}, {
		name: "customers", about: "20 ms, plus 200 ms to load one of 36 customers; 3 fit in a sandbox",
		perS: 12, routes: []trafficRoute{{"/", 1, 20}}, spread: .1, customers: 36, skew: .5,
		app: standin.Config{Customers: 3, LoadMs: 200}, functions: 1, memoryMB: 48, nodes: 2, nodeMemoryMB: 192,
	}, {
		name: control, about: "50 ms and always warm, so all policies must tie",
		perS: 3, routes: []trafficRoute{{"/", 1, 50}},
		functions: 1, memoryMB: 48, nodes: 1, nodeMemoryMB: 192,
	}}
}

// env limits the threads, since a sandbox would spend CPU time on waking them.
func (s *scene) env() map[string]string {
	return map[string]string{standin.Variable: s.app.Encode(), "GOMAXPROCS": "1"}
}

// configure makes a node of r's zone one of the scene's.
func (s *scene) configure(cfg *daemons.NodeConfig, r *run) {
	cfg.NoPrestart = true
	n := &cfg.Node.Node
	n.MemoryMB = s.nodeMemoryMB
	n.Tags = []string{s.name}
	if s.cores > 0 {
		n.Slots = s.cores * max(r.slotFactor, 1)
		n.Cores = float64(s.cores)
		n.ByUse = false
		n.Express = r.policy == ours
		cfg.Hook = placedRuntime{env: s.env(), cores: &Shared{Capacity: n.Cores}}.hook
	}
}

// loads returns the scene's functions for a zone. They belong to the tenant of that name, and run nowhere else.
func (s *scene) loads(zone string) (loads []*Load) {
	settings := map[string]any{"sites": []string{zone}, "tags": []string{s.name}}
	if s.customers > 0 {
		settings["affinity_from"] = "header:" + standin.CustomerHeader
	}
	if s.name == control {
		settings["min_warm"] = 3
	}
	for i := range s.functions {
		l := &Load{
			Function: s.name, Tenant: zone, MemoryMB: s.memoryMB, scene: s, Settings: settings,
			Env: s.env(),
		}
		if s.functions > 1 {
			l.Function = fmt.Sprint(s.name, "-", i+1)
		}
		loads = append(loads, l)
	}
	return loads
}
