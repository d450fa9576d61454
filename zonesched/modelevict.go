package zonesched

import (
	"cmp"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/rubato-faas/rubato/api"
)

// lookAhead is for how many times a model's load and run time evictions and moves count its future calls.
const lookAhead = 10

// callsAhead is how many calls of a model are expected within its lookAhead, if it loads in loadMs.
func (f *function) callsAhead(now time.Time, loadMs float64) float64 {
	return f.rate(now) / 1000 * lookAhead * (loadMs + f.runMs.v)
}

// unloadMs is what later calls lose if n unloads s. For the zone's only copy that is a load, if a call comes. Otherwise
// they lose by sharing the other copies, which matters once these are busy.
func (n *node) unloadMs(now time.Time, s *sandboxes) float64 {
	f := s.h.fn
	if f == nil {
		return 0
	}
	others := -1
	for i := range s.h.boxes {
		if s.h.boxes[i].resident() {
			others++
		}
	}
	loadMs := n.loadMs(s.memMB)
	calls := f.callsAhead(now, loadMs)
	if others == 0 {
		return loadMs * (1 - math.Exp(-calls))
	}
	busy := min(f.rate(now)/1000*f.runMs.v/float64(others), 1)
	return min(calls*f.runMs.v*busy*busy, loadMs)
}

// idleInMs is how long it takes until the model s has no calls on n, counting those that wait for it; 0 if it is idle.
func (n *node) idleInMs(now time.Time, s *sandboxes) float64 {
	if s.busy == 0 {
		return 0
	}
	longest := 1.0
	for _, r := range n.running {
		if r.h == s.h {
			longest = max(longest, n.fleet.restMs(now, r))
		}
	}
	return longest * (1 + float64(n.reserved.addBox(s.h, 0))/float64(n.spec.server.ParallelOf(s.h.model())))
}

// model returns the canonical name of a model's holding.
func (h *holding) model() string { return strings.TrimPrefix(h.key, api.ModelKey("")) }

// modelVictims chooses the models that n unloads for f: those that f replaces, idle ones with the least loss for each
// megabyte, then those that are idle soonest. It also returns the sum of the losses, and the time until all of them are
// idle. The list is valid until the next call.
func (fl *fleet) modelVictims(now time.Time, n *node, f *function) (out []*holding, lossMs, waitMs float64) {
	server := n.spec.server
	// short is the memory that is missing, and over the number of models beyond the server's limit.
	short, over := n.modelMB(f)-n.spec.memMB, 1-cmp.Or(server.MaxLoaded, math.MaxInt32)
	out, m := fl.evicting.chosen[:0], server.Find(f.model)
	for i := range n.holdings {
		switch s := n.holdings[i].box(); {
		case !s.resident():
		case server.Replaces(m, s.h.model()):
			out = append(out, s.h)
		case s.memMB > 0:
			short, over = short+s.memMB, over+1
		}
	}
	replaced := len(out)
	for short > 0 || over > 0 {
		victim := n.nextVictim(now, out, short)
		if victim == nil {
			break
		}
		out, short, over = append(out, victim.h), short-victim.memMB, over-1
	}
	for i, o := range slices.Backward(out) {
		if s := n.sandbox(o); i >= replaced && short+s.memMB <= 0 && over < 0 { // a later victim is large enough
			out, short, over = slices.Delete(out, i, i+1), short+s.memMB, over+1
		} else {
			lossMs, waitMs = lossMs+n.unloadMs(now, s), max(waitMs, n.idleInMs(now, s))
		}
	}
	fl.evicting.chosen = out
	return out, lossMs, waitMs
}

// nextVictim returns the best model to unload besides the chosen ones, or nil.
func (n *node) nextVictim(now time.Time, chosen []*holding, shortMB int) (victim *sandboxes) {
	var soonest, least float64
	for i := range n.holdings {
		s := n.holdings[i].box()
		if !s.resident() || s.memMB <= 0 || slices.Contains(chosen, s.h) {
			continue
		}
		wait, loss := n.idleInMs(now, s), n.unloadMs(now, s)/float64(max(min(s.memMB, shortMB), 1))
		if victim == nil || wait < soonest || wait == soonest && loss < least {
			victim, soonest, least = s, wait, loss
		}
	}
	return victim
}
