package zonesched

import (
	"time"

	"github.com/rubato-faas/rubato/internal/base/rule"
	"github.com/rubato-faas/rubato/zonesched/policy"
)

// A web server's free places do not show whether a key's state serves several calls at once, as a cache does, or one
// at a time, as a model behind a lock does. In the second case, a hot key needs several copies. So the zone measures
// how much a hit is slowed down by the other hits in its server, and charges a candidate that loss.
//
// The predictor must not learn that loss as run time. Hits in a queue would look as slow as misses, the state would
// seem worthless, and nothing would move the key's calls out of that queue.

// hitTimes are the run times of a function's hits, in ms.
type hitTimes struct {
	alone    ewma
	perPeer  ewma // what each further running hit of the same key has added to that
	perOther ewma // the same for a hit of another key, since a lock may cover the whole server
	wasAlone bool // a hit has run without any other
}

// hitWeight is the weight of the newest hit.
const hitWeight = 0.05

// hitPeers counts the calls in a sandbox that do not load state. Those that wait for a load count.
type hitPeers struct{ sameKey, otherKeys int }

// add learns from a hit that began beside these calls.
func (h *hitTimes) add(peers hitPeers, runMs float64) {
	h.alone.w, h.perPeer.w, h.perOther.w = hitWeight, hitWeight, hitWeight
	lostMs := runMs - h.alone.v
	switch {
	case peers == hitPeers{}:
		h.wasAlone = true
		h.alone.add(runMs)
	case peers.sameKey == 0 && !h.wasAlone: // a busy server may never run a call alone
		h.alone.add(runMs)
	case h.alone.n == 0:
	case peers.sameKey == 0:
		h.perOther.add(lostMs / float64(peers.otherKeys))
	default:
		h.perPeer.add((lostMs - h.lossMs(hitPeers{otherKeys: peers.otherKeys})) / float64(peers.sameKey))
	}
}

// runningHits returns the peers that c would have in the sandbox b of n.
func (c *call) runningHits(n *node, b *tagged) (peers hitPeers) {
	if b == nil || b.calls == 0 || c.affinity == 0 || n.spec.server != nil {
		return peers
	}
	for _, r := range n.running {
		switch {
		case r.tagged != b || r.loadsKey || r.key == 0:
		case r.key == c.affinity:
			peers.sameKey++
		case r.stream == nil:
			peers.otherKeys++
		}
	}
	return peers
}

// lossMs is the measured loss of a hit beside these calls. It is 0 within the error of predictions.
func (h *hitTimes) lossMs(peers hitPeers) float64 {
	each := func(measured *ewma) float64 {
		if measured.v <= policy.Threshold(h.alone.v) {
			return 0
		}
		return min(measured.v, h.alone.v)
	}
	return float64(peers.sameKey)*each(&h.perPeer) + float64(peers.otherKeys)*each(&h.perOther)
}

// queuedMs is the part of c's run time that it has lost to other hits.
func (c *call) queuedMs(runMs float64) float64 {
	return max(min(c.fn.hits.lossMs(c.peers), runMs-c.fn.hits.alone.v), 0)
}

// sameKeyMs is the cost of running c beside the hits in b. If the state is worth something, those of one key are assumed
// to run one at a time until that is measured. For each single call, a short queue is cheaper than a load. So the cost
// also grows with what the key's recent calls have lost, see copyKeyAfter.
func (c *call) sameKeyMs(now time.Time, n *node, b *tagged, last *affinity) float64 {
	hits := c.runningHits(n, b)
	if hits == (hitPeers{}) || !rule.On(rule.SameKey) {
		return 0
	}
	if c.fn.hits.perPeer.n == 0 && c.key.savesMs > 0 {
		return float64(hits.sameKey) * c.key.hitMs
	}
	lossMs := c.fn.hits.lossMs(hits)
	if lossMs > 0 && hits.sameKey > 0 && c.key.savesMs > 0 && rule.On(rule.KeyCopy) {
		lossMs += last.delayAt(now) / copyKeyAfter
	}
	return lossMs
}
