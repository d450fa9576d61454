package zonesched

import (
	"math"
	"slices"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
)

// A node that stands for a model server has at most one sandbox of each model. Its memory and its places depend on the
// server. The zone counts places in it, as in a web server, but its memory counts whole, and it is evicted whole.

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

// modelVictims chooses the idle models that n unloads to make room for f.
func (fl *fleet) modelVictims(now time.Time, n *node, f *function) (out []*holding, priceMs float64, enough bool) {
	short := n.modelMB(f) - n.spec.memMB
	out = fl.evicting.chosen[:0]
	for i := range n.holdings {
		if s := n.holdings[i].box(); s.resident() {
			short += s.memMB
		}
	}
	for short > 0 {
		var v *sandboxes
		for i := range n.holdings {
			s := n.holdings[i].box()
			if s.idle > 0 && s.busy == 0 && !slices.Contains(out, s.h) && (v == nil || s.idleFrom.Before(v.idleFrom)) {
				v = s
			}
		}
		if v == nil {
			return out, priceMs, false
		}
		out, short, priceMs = append(out, v.h), short-v.memMB, priceMs+v.h.evictMs(now, v.idle-1)
		fl.evicting.chosen = out
	}
	return out, priceMs, true
}

// modelCandidate adds the one candidate of a model server.
func (z *Zone) modelCandidate(now time.Time, c *call, o *options, n *node, s *sandboxes) {
	var buf [64]float64
	state, evictMs, room := api.SandboxWarm, 0.0, s != nil && s.idle > 0
	if !s.resident() {
		state = api.SandboxNone
		_, evictMs, room = z.fleet.modelVictims(now, n, c.fn)
	}
	startMs := 0.0
	if !room || n.free() <= 0 {
		times := n.freeTimes(now, nil, buf[:0])
		if len(times) == 0 {
			return
		}
		startMs = math.Max(times[len(times)-1], .1)
	}
	z.add(now, c, o, n, 0, startMs, state, evictMs, 0)
}

// occupyModel takes a place in f's sandbox on n for r. If r loads the model, it also makes room.
func (fl *fleet) occupyModel(now time.Time, n *node, f *function, r *running) {
	r.share = api.WholeSlot
	if r.cold {
		victims, _, _ := fl.modelVictims(now, n, f)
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
		s.setIdle(n.spec.server.Parallel)
	}
	s.setIdle(max(s.idle-1, 0))
	s.busy++
}

func (s *sandboxes) unload() {
	s.setIdle(0)
	s.setServers(0)
}

// Models returns the models of the servers in service, by name.
func (z *Zone) Models() []api.ServedModel {
	byName := map[string]api.ServedModel{}
	for _, p := range z.fleet.profiles {
		if len(p.labels.Models) == 0 {
			continue
		}
		for _, n := range p.nodes {
			if !n.health.serves() || n.spec.server == nil {
				continue
			}
			for _, m := range n.spec.server.Models {
				m.Loaded = m.Loaded || byName[m.Name].Loaded
				byName[m.Name] = m
			}
		}
	}
	models := make([]api.ServedModel, 0, len(byName))
	for _, name := range sortedKeys(byName) {
		models = append(models, byName[name])
	}
	return models
}

// reapplyModel is reapply for a model server.
func (n *node) reapplyModel(r *running, m *wire.Completion) {
	for _, key := range r.evict {
		if s := n.sandbox(n.fleet.holdings[key]); s != nil && s.busy == 0 && reported(m.Sandboxes, key) {
			s.unload()
		}
	}
	if reported(m.Sandboxes, r.h.key) && r.h.fn != nil {
		n.takePlace(r.h.fn)
	}
}
