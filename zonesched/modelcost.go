package zonesched

import (
	"math"
	"slices"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/zonesched/policy"
)

// The predictor learns how long a model's call takes alone on a server that has the model loaded
// (wire.Completion.SoloMs).
// The zone adds what it knows exactly: whether the model must be loaded, and which calls share the GPU.

// loadOverheadMB is the fixed part of a load's time, as the size that takes as long.
const loadOverheadMB = 1000

// loadMs is how long n takes to load a model of this size. Until a load has been measured, it assumes 1 GB/s.
func (n *node) loadMs(memMB int) float64 {
	return math.Exp(n.loadSpeed.v) * float64(memMB+loadOverheadMB)
}

// learnLoad learns from a dispatch of f that has succeeded.
func (n *node) learnLoad(f *function, m *wire.Completion) {
	if n.spec.server != nil && m.Start != api.SandboxWarm && m.InitMs > 0 {
		n.loadSpeed.w = 0.2
		n.loadSpeed.add(math.Log(m.InitMs / float64(n.modelMB(f)+loadOverheadMB)))
	}
}

// loadingMs is how long n still needs for its load of h, or with nil for all its loads.
func (n *node) loadingMs(now time.Time, h *holding) (leftMs float64) {
	for _, r := range n.running {
		if !r.cold || h != nil && r.h != h {
			continue
		}
		if s := n.sandbox(r.h); s.loading() {
			takesMs := n.loadMs(s.memMB)
			leftMs += max(takesMs-n.fleet.ranMs(now, r), takesMs/10)
		}
	}
	return leftMs
}

// turns is api.Turns for the calls on n.
func (n *node) turns() float64 {
	models, calls := 0, 0
	for i := range n.holdings {
		if s := n.holdings[i].box(); s.busy > 0 {
			models, calls = models+1, calls+s.busy
		}
	}
	return api.Turns(models, calls)
}

// addCandidates adds the candidate of a model server. s is what it has of c's model.
func (*modelServer) addCandidates(pr *pricer, now time.Time, c *call, n *node, s *sandboxes, _ int64) {
	var buf [64]float64
	state, evictMs, startMs := api.SandboxWarm, 0.0, 0.0
	switch {
	case c.avoids(now, n):
		return
	case !s.resident():
		state = api.SandboxNone
		_, evictMs, startMs = pr.fleet.modelVictims(now, n, c.fn)
	case s.idle == 0:
		times := n.freeTimes(now, c.fn.h, buf[:0])
		if len(times) == 0 {
			return
		}
		ahead := min(n.reserved.addBox(c.fn.h, 0), pr.reservedBefore(c, n))
		rounds := float64(max(ahead+1-len(times), 0)) / float64(len(times))
		startMs = times[min(ahead, len(times)-1)] + rounds*c.fn.runMs.v*n.turns()
	}
	if n.free() <= 0 {
		times := n.freeTimes(now, nil, buf[:0])
		if len(times) == 0 {
			return
		}
		startMs = max(startMs, times[min(pr.reservedBefore(c, n), len(times)-1)])
	}
	pr.add(now, c, n, 0, startMs, state, evictMs, 0)
	pr.feats[len(pr.feats)-1].Sandbox = api.SandboxWarm
}

// adjust adds the load and the other calls of k's server to its estimate, and what c would add to their times.
func (*modelServer) adjust(_ *pricer, now time.Time, c *call, n *node, k *policy.Candidate) {
	soloMs, batched := k.Est.MedianMs(), n.spec.server.ParallelOf(c.fn.model) > 1
	loadMs, ownTurn := max(n.loadingMs(now, c.fn.h)-k.StartMs, 0), 1.0
	switch {
	case k.Sandbox != api.SandboxWarm: // servers load one model at a time
		loadMs, k.Affine = max(n.loadingMs(now, nil)-k.StartMs, 0)+n.loadMs(n.modelMB(c.fn)), false
	case batched && n.sandbox(c.fn.h).busy > 0:
		ownTurn = api.BatchCost
	}
	turns := 1.0
	for i, r := range n.running {
		if r.prewarm || r.h == c.fn.h && !batched {
			continue
		}
		// overlap is about the chance that r still runs when half of c's run is over.
		restMs := n.fleet.restMs(now, r)
		overlap := restMs / (restMs + k.StartMs + loadMs + soloMs/2)
		if r.h == c.fn.h || slices.ContainsFunc(n.running[:i], func(o *running) bool { return o.h == r.h }) {
			turns += overlap * api.BatchCost
		} else {
			turns += overlap
		}
		k.ContentionMs += overlap * ownTurn * soloMs
	}
	// A load takes about as long each time, but a run may take many times its median. So runs count with their root mean
	// square. By medians, large models would settle on slow servers with much memory, and make up the slowest calls.
	sigma := min(k.Est.Sigma, sigmaMax)
	k.TailMs = turns * soloMs * math.Expm1(sigma*sigma)
	k.Stretch, k.SoloUpperMs = math.Log(loadMs/soloMs+turns), k.Est.UpperMs
	k.Est.Mu, k.Est.UpperMs = k.Est.Mu+k.Stretch, loadMs+turns*k.Est.UpperMs
}

// fasterNode returns a server where the next calls of c's model save more than its load and evictions cost. For a
// single call, the loaded copy is nearly always better. So a popular model would stay on a slow server.
func (*modelServer) fasterNode(pr *pricer, now time.Time, c *call, taken int) *node {
	f := c.fn
	loading := slices.ContainsFunc(f.h.boxes, func(s sandboxes) bool { return s.loading() })
	if loading || !pr.policies.predicts(c) {
		return nil
	}
	// Later calls meet about half of the contention of now. c itself is none.
	laterMs := func(k *policy.Candidate, own float64) float64 {
		return math.Exp(k.Est.Mu-k.Stretch) * (1 + max(pr.fleet.nodes[k.Node].turns()-own, 0)/2)
	}
	hereMs := laterMs(&pr.cands[taken], 1)
	var best *node
	most := 0.0
	for i := range pr.cands {
		k := &pr.cands[i]
		if !k.Free || k.Sandbox == api.SandboxWarm {
			continue
		}
		n := pr.fleet.nodes[k.Node]
		loadMs, savesMs := n.loadMs(n.modelMB(f)), hereMs-laterMs(k, 0)
		gain := savesMs*f.callsAhead(now, loadMs) - loadMs - k.EvictMs
		if savesMs > policy.Threshold(hereMs) && gain > most {
			best, most = n, gain
		}
	}
	return best
}
