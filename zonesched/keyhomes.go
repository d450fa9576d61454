package zonesched

import (
	"time"

	"github.com/rubato-faas/rubato/zonesched/policy"
	"github.com/rubato-faas/rubato/zonesched/record"
)

// Each affinity key has a home: the zone that runs its calls, and so has its state. If single calls overflowed, both
// zones would keep loading that state. A key moves when its calls have lost more at home than the move costs.

// home is where a key's calls run. The zero value is this zone.
type home struct {
	zone *grantIn
	// regretMs is what the key's calls would have saved on the other side, in total, less what they would have lost.
	regretMs float64
}

const (
	// moveAfter is the regret at which a key moves, in loads of its state: one for the move, and one in case it has to
	// return. A load counts as at least one mean run, so that keys without measurable state do not move with each call.
	moveAfter = 2
	// probeCalls is how many calls of a key a probe takes to another zone. The first one only loads its state.
	probeCalls = 5
)

// forwardKey forwards a call to the home of its key, if that is another zone or becomes one. k is its best candidate
// here.
func (z *Zone) forwardKey(now time.Time, c *call, k *policy.Candidate, startsNow bool) (Action, bool) {
	pe := &z.peers
	h, known := pe.homes.byKey[c.affinity]
	p := z.pricer.forecast(now, c)
	why := forCapacity
	if startsNow {
		why = forKey
	}
	q, found := pe.otherSide(now, c, h.zone, &p, why)
	if !found {
		return Action{}, false // while its home cannot be reached, a key runs here
	}
	isNew := !known && z.fleet.affine.of(c.affinity) == nowhere
	moveMs := moveAfter * max(c.key.savesMs, c.fn.runMs.v)
	gainMs := pe.keyGainMs(now, c, k, &q, &p)
	before, reason := h, record.ForwardHome
	if h.zone != nil {
		if h.add(c, -gainMs); h.regretMs > moveMs {
			h = home{}
		}
	} else {
		if k.LacksKey && !isNew { // it has been displaced, and would be again
			gainMs += c.key.savesMs
		}
		mayLeave := z.mayForwardForSpeed(c) && p.reliable && q.to.load <= maxRemoteLoad
		leastMs := policy.Threshold(p.runMs)
		if startsNow && !mayLeave {
			gainMs = min(gainMs, 0)
		}
		h.add(c, gainMs-leastMs)
		switch {
		case h.regretMs > moveMs || isNew && h.regretMs > 0:
			h, reason = home{zone: q.to}, record.ForwardMove
		case !startsNow || !mayLeave:
		case gainMs <= leastMs && q.retriesLink(now, c, gainMs, leastMs):
			h, reason = onProbation(&q, moveMs), record.ForwardLinkProbe
		case gainMs <= leastMs && pe.probe(now, c, k, k.LinkMs+p.runMs, &q):
			h, reason = onProbation(&q, moveMs), record.ForwardProbe
		}
	}
	if h != before {
		pe.homes.put(c.affinity, h)
	}
	if h.zone == nil {
		return Action{}, false
	}
	if q.ratio < 1 {
		pe.usedForSpeed(now, c, q.to)
	}
	return z.send(now, c, &q, k, reason), true
}

// add counts what a call would save on the other side. If the call decides again, only a higher saving counts.
func (h *home) add(c *call, savesMs float64) {
	if c.weighed {
		savesMs = max(savesMs-c.regretMs, 0)
	}
	c.weighed, c.regretMs = true, c.regretMs+savesMs
	h.regretMs = max(h.regretMs+savesMs, 0)
}

// onProbation is a home from which a key returns after probeCalls, unless its zone proves to be faster.
func onProbation(q *quote, moveMs float64) home {
	return home{zone: q.to, regretMs: max(moveMs-(probeCalls-1)*q.linkMs, 0)}
}

// otherSide quotes the zone that is compared with this one: the key's home, or else the best one that it could move to.
func (pe *peers) otherSide(now time.Time, c *call, home *grantIn, p *forecast, why purpose) (best quote, found bool) {
	consider := func(g *grantIn, why purpose) {
		if g == nil || !pe.eligible(now, c, g, why) {
			return
		}
		if q := pe.quote(now, c, g, p); !found || q.costMs() < best.costMs() {
			best, found = q, true
		}
	}
	if home != nil {
		consider(home, why)
	} else {
		consider(pe.grant(now, now, c), why)
		for g := range pe.fasterZones(now, c) {
			consider(g, forKey)
		}
	}
	if found {
		pe.note(now, c, &best)
	}
	return best, found && !best.overBudget
}

// keyGainMs is how much sooner the call would complete in q's zone than on k, if both had a sandbox with its state.
func (pe *peers) keyGainMs(now time.Time, c *call, k *policy.Candidate, q *quote, p *forecast) float64 {
	hereMs := pe.hereMs(now, c, k) - k.Est.MedianMs() + p.runMs
	thereMs := q.totalMs - q.loadMs
	switch {
	case q.ratio == 1:
		thereMs += p.runMs - p.warmMs // the same estimate on both sides
	case q.ratio < 1 && !pe.forwardsForSpeed(c):
		thereMs += p.runMs * (1 - q.ratio)
	}
	return hereMs - thereMs - q.extraPriceMs(k.PriceMs)
}
