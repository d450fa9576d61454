package sim

import (
	"cmp"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/zonesched"
)

// Generated is a call with its ground truth: what it takes to make the same call outside the simulator.
type Generated struct {
	At       time.Duration
	Function int // index in Config.Functions
	Call     api.Invocation
	// Route is the name of its route, and Number the argument in its payload. Both can be empty.
	Route  string
	Number float64
	// RunMs is its run time on a core of speed 1, without the load of a key's state.
	RunMs float64
}

// Cores returns the share of a core that a running call keeps busy.
func (f *Function) Cores() float64 {
	l := truthOf(f)
	return l.cores()
}

// OnCall calls f for every call that a zone's streams or the trace generate. See OnResponse for several zones.
func (w *World) OnCall(zone int, f func(*Generated)) {
	s := w.shards[zone]
	s.generator.begin = func(fn int32, number uint64, inv *api.Invocation, by origin) {
		l, q := &s.fleet.truths[fn], requestOf(inv.Payload)
		g := &Generated{At: time.Duration(s.now), Function: int(fn), Call: *inv, Number: q.number}
		s.begin(fn, number, inv, by) // it sets the id, on which the noise depends
		if q.route > 0 {
			g.Route = l.routes[q.route-1].Name
		}
		z, _ := noise(s.cfg.Seed, noiseKey(inv.ID), g.Call.Attempt)
		g.RunMs, _ = l.timesMs(q, inv.InputBytes()+inv.PayBytes, z)
		f(g)
	}
}

// OnVisit calls f with the outcome of the last attempt of each generated call. See OnResponse for several zones.
func (w *World) OnVisit(zone int, f func(*Visit, api.Code)) { w.shards[zone].onVisit = f }

// Speed returns the speed of a zone's node at a time since the beginning, with its drift and changes. Unlike other
// methods, it is safe for concurrent use while the world does not run.
func (w *World) Speed(zone, node int, k Kernel, at time.Duration) float64 {
	n := &w.shards[zone].fleet.nodes[node]
	speed := cmp.Or(n.group.Speed[k], 1) * n.drift(int64(at))
	for _, c := range w.cfg.Changes {
		if c.At <= at && c.Class != "" && c.Class == n.group.Core.Class {
			speed *= cmp.Or(c.Speed, 1)
		}
	}
	return speed
}

// IdleWaits returns the calls of a zone that now wait beside an idle node.
func (w *World) IdleWaits(zone int) []zonesched.IdleWait {
	s := w.shards[zone]
	return s.core.Inspect().IdleWaits(s.clock())
}
