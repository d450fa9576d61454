package zonesched

import (
	"math"
	"time"

	"github.com/rubato-faas/rubato/zonesched/policy"
)

// Candidates take half of a large zone's time per call, although most calls have many free, warm nodes that are equally
// good. So such a call first prices two of them, of the hardware class that was fastest in the last decision.

const (
	// smallZone is up to how many nodes each decision prices all its candidates, and each eviction afresh.
	smallZone = 32
	fewNodes  = 2
	// One decision in fullPart prices all candidates anyway, for exploration, prewarming and fasterNode.
	fullPart = 16
)

// gatherFew prices fewNodes, and reports whether they suffice. They do if both cost about the average of such calls on
// their hardware. A node that costs much less shows that nodes differ, so a better one may exist.
func (pr *pricer) gatherFew(now time.Time, c *call) bool {
	f, pk := c.fn, &pr.picker
	_, isOwnRule := pr.policies.acting(c).(*policy.Rubato)
	isPlain := c.affinity == 0 && len(c.inputs) == 0 && f.model == "" && !f.spec.SingleServer && c.state != callRunning
	if !isOwnRule || !isPlain || !pr.fleet.isLarge() || len(f.h.nodes) < fewNodes || f.h.idle < fewNodes {
		return false
	}
	if pk.rng.IntN(fullPart) == 0 {
		return false
	}
	pk.call, pk.nodes = c, pk.nodes[:0]
	pk.stamp++
	from := pk.rng.IntN(len(f.h.nodes))
	for i := 0; i < min(len(f.h.nodes), pickScan) && len(pk.nodes) < fewNodes; i++ {
		at := (from + i) % len(f.h.nodes)
		if n, box := f.h.nodes[at], &f.h.boxes[at]; box.idle > 0 && n.spec.class == f.bestClass && n.free() > 0 {
			pk.pickOne(now, n, box)
		}
	}
	for _, p := range pk.nodes {
		pr.nodeCandidates(now, c, p.n, p.box, 0)
	}
	pr.estimate(now, c)
	usual := 0
	for i := range pr.cands {
		k := &pr.cands[i]
		usualMs := math.Exp(k.Est.AveragesMu)
		if k.Free && k.Warm() && math.Abs(k.CostMs()-pr.fleet.linkMs.v-usualMs) <= policy.Threshold(usualMs)/2 {
			usual++
		}
	}
	return usual == fewNodes
}

// fastestClass is that of the chosen candidate, unless a warm one has faster hardware. Busy ones count too: a call that
// spills over to slow nodes must not draw the next ones there.
func (o *options) fastestClass(chosen int) uint8 {
	for i := range o.cands {
		if o.cands[i].Warm() && o.cands[i].Est.AveragesMu < o.cands[chosen].Est.AveragesMu {
			chosen = i
		}
	}
	return o.feats[chosen].Class
}

func (fl *fleet) isLarge() bool { return fl.totals.live > smallZone }
