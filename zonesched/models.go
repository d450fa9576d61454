package zonesched

import (
	"slices"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
)

// modelServer is the nodeKind that represents an attached model server. It has at most one sandbox of each model, whose
// memory and places depend on the server. The zone counts places in it, as in a web server, but its memory counts
// whole, and it is evicted whole.
type modelServer struct{}

// leastMB is the memory that a node must have for f. A model fits each server that lists it.
func (f *function) leastMB() int {
	if f.model != "" {
		return 0
	}
	return f.spec.MemoryMB
}

// modelMB is the memory that f takes on n.
func (n *node) modelMB(f *function) int {
	if m := n.spec.server.Find(f.model); m != nil {
		return n.spec.server.NeedMB(m)
	}
	return n.spec.memMB
}

// resident reports whether the model is loaded or loading. s may be nil.
func (s *sandboxes) resident() bool { return s != nil && s.idle+s.busy > 0 }

func (s *sandboxes) loading() bool { return s.resident() && s.servers == 0 }

// scaleMs is policy.Call.ScaleMs.
func (f *function) scaleMs() float64 {
	if f.model == "" {
		return 0
	}
	return f.coldMs.v + f.runMs.v
}

func (*modelServer) startMs(n *node, f *function, _ api.SandboxState) float64 {
	return n.loadMs(n.modelMB(f))
}

func (*modelServer) victimsFor(now time.Time, n *node, f *function) (victims []*holding, enough bool) {
	victims, _, startMs := n.fleet.modelVictims(now, n, f)
	return victims, startMs == 0 && !n.sandbox(f.h).resident() && !f.avoids(now, n)
}

// occupy takes a place in f's sandbox on n for r. If r loads the model, it also chooses the victims.
func (*modelServer) occupy(now time.Time, n *node, f *function, r *running) {
	r.share = api.WholeSlot
	if r.cold {
		victims, _, _ := n.fleet.modelVictims(now, n, f)
		for _, h := range victims {
			r.evict = append(r.evict, h.key)
			n.sandbox(h).unload()
		}
	}
	n.takePlace(f)
}

// takePlace counts one more call in f's sandbox on n, which it adds if the model is not loaded.
func (n *node) takePlace(f *function) {
	s := n.sandboxFor(f.h, 0)
	if !s.resident() {
		s.memMB = n.modelMB(f)
		s.setIdle(n.spec.server.ParallelOf(f.model))
	}
	s.setIdle(max(s.idle-1, 0))
	s.busy++
}

func (s *sandboxes) unload() {
	s.setIdle(0)
	s.setServers(0)
}

// modelHashes returns wire.Grant.Models.
func (fl *fleet) modelHashes() (hashes []uint64) {
	for _, p := range fl.profiles {
		for i := 0; i < len(p.labels.Models) && p.totals.slots > 0; i++ {
			hashes = append(hashes, api.Hash(p.labels.Models[i]))
		}
	}
	slices.Sort(hashes)
	hashes = slices.Compact(hashes)
	return hashes[:min(len(hashes), wire.MaxGrantModels)]
}

func (*modelServer) reapply(n *node, r *running, m *wire.Completion) {
	for _, key := range r.evict {
		if s := n.sandbox(n.fleet.holdings[key]); s != nil && s.busy == 0 && reported(m.Sandboxes, key) {
			s.unload()
		}
	}
	if reported(m.Sandboxes, r.h.key) && r.h.fn != nil {
		n.takePlace(r.h.fn)
	}
}
