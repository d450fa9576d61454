package zonesched

import "github.com/rubato-faas/rubato/internal/base/rule"

// A web server's free places do not show whether a key's state serves several calls at once, as a cache does, or one
// at a time, as a model behind a lock does. In the second case, a hot key needs several copies. So the zone measures
// how much a hit is slowed down by others of its key, and charges a candidate that loss.

// hitTimes are the run times of a function's hits, in ms.
type hitTimes struct {
	alone   ewma
	perPeer ewma // what each further running hit of the same key has added to that
}

// hitWeight is the weight of the newest hit.
const hitWeight = 0.05

// add learns from a hit that began beside this many others of its key.
func (h *hitTimes) add(peers int, runMs float64) {
	h.alone.w, h.perPeer.w = hitWeight, hitWeight
	switch {
	case peers == 0:
		h.alone.add(runMs)
	case h.alone.n > 0:
		h.perPeer.add((runMs - h.alone.v) / float64(peers))
	}
}

// runningHits counts the hits of c's key that run in the sandbox b of n. Calls that wait for a load do not count.
func (c *call) runningHits(n *node, b *tagged) (hits int) {
	if b == nil || b.calls == 0 || c.key.savesMs == 0 || n.spec.server != nil {
		return 0
	}
	for _, r := range n.running {
		if r.tagged == b && r.key == c.affinity && r.rank <= c.key.holds {
			hits++
		}
	}
	return hits
}

// sameKeyMs is the cost of running c beside the hits of its key in b. Until that is measured, they are assumed to run
// one at a time.
func (c *call) sameKeyMs(n *node, b *tagged) float64 {
	hits := c.runningHits(n, b)
	if hits == 0 || !rule.On(rule.SameKey) {
		return 0
	}
	lossMs := c.key.hitMs
	if measured := &c.fn.hits.perPeer; measured.n > 0 {
		lossMs = min(max(measured.v, 0), lossMs)
	}
	return float64(hits) * lossMs
}
