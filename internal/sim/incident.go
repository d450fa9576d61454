package sim

import (
	"cmp"
	"slices"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/zoneview"
	"github.com/rubato-faas/rubato/internal/nodeagent"
	"github.com/rubato-faas/rubato/zonesched"
)

// The kinds of incidents.
const (
	Stuck  = "stuck"  // runs of the functions that begin on the nodes wait for the end, and use no CPU meanwhile
	Fail   = "fail"   // runs of the functions on the nodes fail at once, in a server with status 500
	Drain  = "drain"  // the nodes are out of service
	Down   = "down"   // the nodes crash, and return without sandboxes and caches
	Deploy = "deploy" // the functions get a version with new code
)

// Incident is a temporary disturbance of some zones.
type Incident struct {
	Kind      string
	At, Until time.Duration
	Functions []int // indexes in Config.Functions; for Stuck and Fail, none means all
	Zones     ZoneSet
	Nodes     int // the first ones of each zone; 0 means all
}

func (s *shard) beginIncident(in *Incident) {
	if in.Kind == Deploy {
		for _, fn := range in.Functions {
			s.deploy(fn)
		}
		return
	}
	s.disturbNodes(in, true)
	s.call(int64(in.Until), func() { s.disturbNodes(in, false) })
}

func (s *shard) disturbNodes(in *Incident, begins bool) {
	f := &s.fleet
	for i := range min(cmp.Or(in.Nodes, MaxNodes), len(f.nodes)) {
		switch n := &f.nodes[i]; {
		case in.Kind == Drain:
			f.later(n, 0, &nodeagent.Event{Kind: nodeagent.EvService, Out: begins})
		case in.Kind == Down && begins:
			f.crash(n.index)
		case in.Kind == Down:
			f.restart(n.index)
		}
	}
}

// deploy starts sandboxes of a function's next version, and then gives it the calls.
func (s *shard) deploy(fn int) {
	next := s.specs[fn]
	next.Version++
	next.Artifact = api.SHA256([]byte(next.Key()))
	s.step(&zonesched.Event{Kind: zonesched.EvStage, ID: next.Key(), Functions: []api.Function{next}})
	if s.core.Inspect().Staged(next.Key()).State == zoneview.StageStarting {
		s.call(s.now+int64(zonesched.TickInterval), func() { s.deploy(fn) })
		return
	}
	s.specs = slices.Clone(s.specs) // the core and other zones keep the old ones
	s.specs[fn] = next
	s.sendFunctions()
}

// disturbedUntil returns the end of an incident of this kind that hits a run which begins now, or 0 if none does.
func (f *fleet) disturbedUntil(kind string, n *node, fn int32) int64 {
	for _, in := range f.cfg.Incidents {
		isActive := in.Kind == kind && int64(in.At) <= f.loop.now && f.loop.now < int64(in.Until)
		hitsFunction := len(in.Functions) == 0 || slices.Contains(in.Functions, int(fn))
		if isActive && in.Zones.has(int(f.net.zone)) && hitsFunction && int(n.index) < cmp.Or(in.Nodes, MaxNodes) {
			return int64(in.Until)
		}
	}
	return 0
}
