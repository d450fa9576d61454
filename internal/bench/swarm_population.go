package bench

import (
	"fmt"
	"math/rand/v2"
	"sort"
	"strings"
	"time"

	"github.com/rubato-faas/rubato/api"
)

const (
	// lightMemoryMB is that of each function of a swarm.
	lightMemoryMB = 128
	// populationPrefix begins the names of the population's functions.
	populationPrefix = "fn"
	// populationStart is how long their sandboxes take to start on a full node or in a region, and 0 elsewhere.
	populationStart = 200 * time.Millisecond
)

// population is the functions that a swarm calls. They belong to the tenants in turn, and their popularity follows
// Zipf's law: function k gets 1/(k+1) as many calls as the first.
type population struct {
	functions  []api.Function
	cumulative []float64 // of their weights
}

func newPopulation(o *SwarmOptions) *population {
	p, sum := &population{}, 0.0
	for i := range o.Functions {
		tenant := "default"
		if i%o.Tenants > 0 {
			tenant = fmt.Sprintf("tenant-%d", i%o.Tenants)
		}
		p.functions = append(p.functions, api.Function{
			Tenant: tenant, Name: fmt.Sprintf("%s%05d", populationPrefix, i), Version: 1, Runtime: api.RuntimeProcess,
			Artifact: strings.Repeat(fmt.Sprintf("%08x", i), 8), ArtifactBytes: 64 << 10, MemoryMB: lightMemoryMB,
			Timeout: api.MaxTimeout,
		})
		sum += 1 / float64(i+1)
		p.cumulative = append(p.cumulative, sum)
	}
	return p
}

// draw returns the index of the function of a call.
func (p *population) draw(rng *rand.Rand) int {
	return sort.SearchFloat64s(p.cumulative, rng.Float64()*p.cumulative[len(p.cumulative)-1])
}

// warmOn returns the functions of a node's sandboxes, as earlier calls would have left them. Each function has one at
// most, as far as there are enough.
func (p *population) warmOn(node, sandboxes int) (warm []*api.Function) {
	rng, has := rand.New(rand.NewPCG(1, uint64(node))), map[int]bool{}
	for len(warm) < sandboxes {
		if len(has) == len(p.functions) {
			clear(has)
		}
		i := p.draw(rng)
		if !has[i] {
			has[i] = true
			warm = append(warm, &p.functions[i])
		}
	}
	return warm
}

// runTime is how long each call runs. To keep a queue, calls run for so long that Rate fills all slots.
func (o *SwarmOptions) runTime() time.Duration {
	if o.Queue == 0 {
		return lightRun
	}
	return time.Duration(float64(o.Nodes*lightSlots) / o.Rate * float64(time.Second))
}

// nodeRate is the calls per second and node for which the limit of a zone is computed.
const nodeRate = 10

// addLoopLimit adds what the leader's loop was observed to spend, and the limits that follow if it has one core.
// perCall is in seconds, and perNode is a share of that core.
func addLoopLimit(r *Report, o *SwarmOptions, perCall, perNode float64) {
	const least = 1e-9 // JSON has no infinity
	r.Add("observed.loop_us_per_call", perCall*1e6, "us")
	r.Add("observed.loop_us_per_node", perNode*1e6, "us/s")
	r.Add("computed.max_calls_per_s", max(1-perNode*float64(o.Nodes/o.Zones), 0)/max(perCall, least), "1/s")
	r.Add("computed.max_nodes", 1/max(perNode+nodeRate*perCall, least), "")
	r.Note("computed: what would fill one leader's loop: calls with these nodes, or nodes with %d calls/s each; "+
		"all other figures are observed", nodeRate)
}
