package zonesched

import (
	"time"

	"github.com/rubato-faas/rubato/api"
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
	// valuableLoadMs is the load from which a key does not move for the sake of other calls.
	valuableLoadMs = 1000
)

// chooseForKey returns the home of a call's key, if that is another zone or becomes one.
func (pe *peers) chooseForKey(now time.Time, c *call, k *policy.Candidate, startsNow bool) destination {
	before := pe.homes.byKey[c.affinity]
	if before.zone != nil && c.atEdge() && !pe.keepsKeys(c, before.zone, startsNow) {
		return destination{}
	}
	p := pe.pricer.forecast(now, c)
	why := forCapacity
	if startsNow {
		why = forKey
	}
	q, found := pe.otherSide(now, c, before.zone, &p, why)
	if !found {
		return destination{} // while its home cannot be reached, a key runs here
	}
	// A bad request among the first ones must not stop the overflow of all keys.
	if c.hasOnlyFailedIn(now, q.to) && (startsNow || c.fn.remoteIn(q.to.from).failures > toleratedFailures) {
		return destination{}
	}
	h, reason := before, record.ForwardHome
	if h.zone == nil {
		h, reason = pe.weighLeaving(now, c, k, &q, &p, startsNow)
	} else {
		h.weighReturn(c, &q, pe.keyGainMs(now, c, k, &q, &p))
	}
	if h != before {
		pe.homes.put(c.affinity, h)
	}
	if h.zone == nil {
		return destination{}
	}
	if q.ratio < 1 {
		pe.usedForSpeed(now, c, q.to)
	}
	return destination{q, reason}
}

func (c *call) moveMs() float64 { return moveAfter * max(c.key.savesMs, c.fn.runMs.v) }

// weighReturn counts a call of a key that lives in another zone, and may bring the key back.
func (h *home) weighReturn(c *call, q *quote, gainMs float64) {
	if c.key.savesMs >= valuableLoadMs {
		gainMs += q.congestionMs
	}
	h.add(c, -gainMs)
	if h.regretMs > c.moveMs() {
		*h = home{}
	}
}

// weighLeaving counts a call of a key that lives here, and returns its next home. A probe may change q to another zone.
func (pe *peers) weighLeaving(
	now time.Time, c *call, k *policy.Candidate, q *quote, p *forecast, startsNow bool,
) (h home, reason string) {
	h, isNew := pe.homes.byKey[c.affinity], pe.isNewKey(c)
	gainMs, leastMs := pe.keyGainMs(now, c, k, q, p), policy.Threshold(p.runMs)
	if k.LacksKey && !isNew { // it has been displaced, and would be again
		gainMs += c.key.savesMs
	}
	probeMs, leaveMs := k.LinkMs+p.runMs, c.moveMs()
	if c.atEdge() { // its loads also earn probes, and a move counts at the other zone's speed
		probeMs = k.LinkMs + k.Est.MedianMs()
		leaveMs *= min(q.ratio, 1)
	}
	mayLeave := c.mayLeaveForSpeed() && pe.comparable(c, p) && q.to.load <= maxRemoteLoad
	if startsNow && !mayLeave {
		gainMs = min(gainMs, 0)
	}
	h.add(c, gainMs-leastMs)
	switch {
	case h.regretMs > leaveMs, isNew && h.regretMs > 0:
		return home{zone: q.to}, record.ForwardMove
	case !startsNow || !mayLeave || gainMs > leastMs:
	case q.retriesLink(now, c, gainMs, leastMs):
		return onProbation(q, c.moveMs()), record.ForwardLinkProbe
	case pe.probe(now, c, k, probeMs, q):
		return onProbation(q, c.moveMs()), record.ForwardProbe
	}
	return h, ""
}

// keepsKeys reports whether a key's calls may go to its home under the edge's rules for failures. Until its version has
// succeeded there, one goes at a time unless they would wait here, and a failure brings the key back.
func (pe *peers) keepsKeys(c *call, g *grantIn, startsNow bool) bool {
	switch r := c.fn.remoteIn(g.from); {
	case !r.hasOnlyFailed():
		return true
	case pe.awaitsFirstResult(r):
		return !startsNow
	}
	pe.homes.put(c.affinity, home{})
	return false
}

// isNewKey reports whether no zone has the state of the call's key, as far as this one knows.
func (pe *peers) isNewKey(c *call) bool {
	_, hasHome := pe.homes.byKey[c.affinity]
	return !hasHome && pe.fleet.affine.of(c.affinity) == nowhere
}

// knowsOnlyMisses reports whether the call's function has had no hit here, so that its forecast includes a load.
// Only new keys are then compared with other zones. The others stay, and teach the time of a hit.
func (c *call) knowsOnlyMisses() bool { return c.affinity != 0 && c.fn.hits.alone.n == 0 }

// missedKey reports whether c has run in a sandbox that lacked its key's state.
func (c *call) missedKey() bool { return c.affinity != 0 && c.rank > c.key.holds }

// reportedRank returns wire.Response.KeyRank.
func (c *call) reportedRank() api.KeyRank {
	switch {
	case c.inv.Forwarded == "":
		return api.NoKey
	case c.missedKey():
		return api.KeyMissing
	}
	return c.rank
}

// add counts what a call would save on the other side. If the call decides again, only a higher saving counts.
func (h *home) add(c *call, savesMs float64) {
	if c.weighed {
		savesMs = max(savesMs-c.regretMs, 0)
	}
	// A loss counts only down to zero. If the call remembered more, any better quote would later look like a saving.
	savesMs = max(savesMs, -h.regretMs)
	c.weighed = true
	c.regretMs += savesMs
	h.regretMs += savesMs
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
	if c.atEdge() { // between equal zones, that would move keys back and forth
		hereMs += pe.pricer.blocksMs(c, k, p)
	}
	thereMs := q.totalMs - q.loadMs
	switch {
	case q.ratio == 1:
		thereMs += p.runMs - p.warmMs // the same estimate on both sides
	case q.ratio < 1 && c.rules == loadRules:
		thereMs += p.runMs * (1 - q.ratio)
	}
	return hereMs - thereMs - q.congestionMs - q.extraPriceMs(k.PriceMs)
}
