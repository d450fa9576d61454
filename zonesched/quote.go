package zonesched

import (
	"math"
	"slices"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/base/rule"
	"github.com/rubato-faas/rubato/zonesched/internal/link"
	"github.com/rubato-faas/rubato/zonesched/record"
)

// quote is what a call is expected to take in another zone.
type quote struct {
	to      *grantIn
	traffic link.Traffic
	// totalMs is the latency. linkMs is its part for the link, there and back, startMs that for a cold start, and loadMs
	// that for loading the state of its key.
	totalMs, linkMs, startMs, loadMs float64
	priceMs                          float64 // the owner's weight of the price there
	congestionMs                     float64 // what other calls lose on the link, and at the edge in a full zone
	ratio                            float64 // see remote.ratio
	source                           string  // of ratio, see record.Link
	runMs                            float64 // see speedSample
	// metered: the call would spend costBytes of the budget. overBudget: too little is left for that.
	metered, overBudget bool
	costBytes           int64
	ofMiss              bool // runMs is that of a miss, see knowsOnlyMisses
	resumed             bool // the zone has the call already, from an earlier leader
}

func (q *quote) costMs() float64 {
	if q.overBudget {
		return math.Inf(1)
	}
	return q.totalMs + q.priceMs + q.congestionMs
}

// dataMB is the payload and the inputs that have to move.
func (q *quote) dataMB() float64 { return q.traffic.Up.MB() - headerBytes/1e6 }

// extraPriceMs is how much more the price weighs there than here; 0 if that zone does not report its price.
func (q *quote) extraPriceMs(hereMs float64) float64 {
	if !q.to.priced {
		return 0
	}
	return q.priceMs - hereMs
}

// retriesLink reports whether a call should go although its gain is below leastMs, since the link may be faster than
// it was last measured. Only calls with much data can find that out.
func (q *quote) retriesLink(now time.Time, c *call, gainMs, leastMs float64) bool {
	hopedMs := gainMs + q.to.link.HopeMs(q.traffic) + q.to.link.DelaysMs(now, q.traffic) - q.loadMs
	if c.hoped || q.overBudget || hopedMs <= leastMs || !rule.On(rule.RetryLink) {
		return false
	}
	c.hoped = true
	return q.to.link.Retry(now, q.traffic, hopedMs)
}

// quote predicts a call in another zone. Without a warm sandbox there, the function's waiting calls share a start.
func (pe *peers) quote(now time.Time, c *call, g *grantIn, p *forecast) quote {
	r := c.fn.remoteIn(g.from)
	q := quote{to: g, traffic: pe.traffic(now, c, g), ratio: r.ratio(now), source: record.SpeedOfFunction}
	if c.atEdge() {
		q.ratio, q.source = pe.edgeRatio(now, c, g, p.runMs)
	}
	q.linkMs = g.link.TakesMs(now, q.traffic)
	q.metered = !c.mustLeave && !pe.isHere(g)
	if q.metered {
		q.costBytes = c.linkCost(q.traffic)
		q.overBudget = !pe.budget.allows(now, q.costBytes)
	}
	if c.key.savesMs > 0 && pe.homes.byKey[c.affinity].zone != g {
		q.loadMs = c.key.savesMs
	} else if pe.comparable(c, p) {
		q.runMs = p.runMs
	}
	execMs := p.warmMs
	if q.ratio != 1 {
		execMs = p.runMs * q.ratio
	}
	proof := pe.proof(c, g) // other sites keep its function warm
	isWarm := r.warm(now, c.atEdge()) || proof.RunMs > 0 || proof.Bytes > 0 && c.fn.marks.Anywhere
	if !isWarm {
		q.startMs = (p.startMs + c.firstMs()) / float64(max(c.fn.waiting(), 1))
	}
	if c.atEdge() {
		q.startMs *= min(q.ratio, 1)
		q.loadMs *= min(q.ratio, 1)
		q.ofMiss = c.knowsOnlyMisses()
		q.congestionMs = g.congestionMs(q.startMs + execMs)
	}
	q.congestionMs += g.link.DelaysMs(now, q.traffic)
	q.totalMs = q.linkMs + r.expectedWaitMs(now) + q.startMs + q.loadMs + pe.fleet.remoteDownloadMs(c) + execMs
	q.priceMs = c.fn.spec.Objective.PriceWeight * (q.startMs + execMs) * g.price / msPerHour
	return q
}

// comparable reports whether the call's forecast is good enough to compare zones by it.
func (pe *peers) comparable(c *call, p *forecast) bool {
	if c.atEdge() {
		return p.known && c.mayLeaveEdge() && (!c.knowsOnlyMisses() || pe.isNewKey(c))
	}
	return p.reliable
}

// note keeps a quote for the call's record, whether the call goes or stays.
func (pe *peers) note(now time.Time, c *call, q *quote) {
	c.compared = record.Link{
		LinkEstimate: q.to.estimate(now), ExpectedMs: q.totalMs, RequestMB: q.dataMB(),
		ResponseMB: q.traffic.Down.MB() - headerBytes/1e6, OverBudget: q.overBudget,
	}
	if q.ratio != 1 {
		c.compared.Speedup, c.compared.SpeedSource = speedup(q.ratio), q.source
	}
	if q.metered {
		c.compared.Budget = pe.budget.view(now)
	}
}

// headerBytes is about what a call or a response takes on a link besides its body.
const headerBytes = 600

// traffic returns what crosses the link if the call goes to another zone.
func (pe *peers) traffic(now time.Time, c *call, g *grantIn) link.Traffic {
	inv, up := c.inv, link.Load{Inline: headerBytes}
	switch {
	case inv.HTTP != nil && inv.HTTP.Streamed:
		up.Inline, up.Bulk = up.Inline+inv.PayBytes, max(inv.HTTP.Length-inv.PayBytes, 0)
	case inv.PayRef != "" || inv.PayBytes > api.InlineBytes:
		up.Bulk, up.Pulled = inv.PayBytes, true
	default:
		up.Inline += inv.PayBytes
	}
	for i := range inv.Inputs {
		if o := &inv.Inputs[i]; pe.isHere(g) {
			up.Bulk += o.Bytes
		} else if o.Place() != g.place.Name() && !g.copies.has(now, o) {
			up.Bulk, up.Pulled = up.Bulk+o.Bytes, true
		}
	}
	down := c.fn.responses.predict(inv)
	if c.fn.marks.Anywhere && !c.fn.responses.knows(inv) {
		if proven := pe.proof(c, g).Bytes; proven != wire.StreamBytes {
			down = max(down, int64(proven))
		}
	}
	return link.Traffic{Up: up, Down: responseLoad(down)}
}

// responseLoad is a response with a body of this size on a link.
func responseLoad(bytes int64) link.Load {
	if bytes > api.InlineBytes {
		return link.Load{Inline: headerBytes, Bulk: bytes, Pulled: true}
	}
	return link.Load{Inline: headerBytes + bytes}
}

// reachable reports whether a call may go to a zone. Two edge sites never reach each other. And the other
// zone must be able to copy what the call needs.
func (pe *peers) reachable(g *grantIn, inv *api.Invocation) bool {
	if pe.isHere(g) {
		return true
	}
	if !pe.cfg.place().Reaches(g.place) {
		return false
	}
	return !slices.ContainsFunc(inv.Inputs, func(o api.Object) bool {
		isThere := o.Place() == g.place.Name()
		mayRead := o.Place() == "" || g.place.Trusted()
		canCopy := mayRead && o.Bytes <= api.MaxCopyBytes
		return !isThere && !canCopy
	})
}
