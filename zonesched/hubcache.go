package zonesched

import (
	"math"
	"slices"
	"strings"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/base/rule"
	"github.com/rubato-faas/rubato/zonesched/policy"
	"github.com/rubato-faas/rubato/zonesched/record"
)

// A site has memory for few of its functions, and its hub for all. So for functions with api.Controls.Anywhere, the site
// is a cache of the hub's sandboxes: a miss runs at the hub, and the site fills itself in the background.

const (
	// assumedStartMs is the cold start of a function of which nothing is known.
	assumedStartMs = 1000
	// evictMargin is how many times more calls a function needs than those whose sandboxes its own would evict.
	evictMargin = 2
)

// mayMiss reports whether the call may run at the hub for lack of a sandbox here. A stream would end with the link.
func (pe *peers) mayMiss(c *call) bool {
	if !c.fn.marks.Anywhere || !c.atEdge() || pe.cfg.place().Trusted() || pe.budget.limit > 0 {
		return false
	}
	route := c.routeState()
	return c.hasCaller() && c.affinity == 0 && !asksForStream(c.inv.HTTP) && (route == nil || !route.streams)
}

func asksForStream(r *api.HTTPRequest) bool {
	isEvents := func(accepted string) bool { return strings.Contains(accepted, "text/event-stream") }
	return r != nil && (r.Duplex() || slices.ContainsFunc(r.Header["Accept"], isEvents))
}

// chooseForMiss returns the hub for a call that would wait for a cold start on k, if it completes sooner there.
func (pe *peers) chooseForMiss(now time.Time, c *call, k *policy.Candidate) (best destination) {
	if k.Sandbox == api.SandboxWarm || !pe.mayMiss(c) || !rule.On(rule.MissAtHub) {
		return best
	}
	bestGainMs := float64(forwardGainMs)
	for _, g := range pe.byName {
		if !g.place.Trusted() || !pe.eligible(now, c, g, forSpeed) || !pe.knowsCostOfResponse(c, g) {
			continue
		}
		p := pe.missForecast(now, c, g)
		p.startMs = max(p.startMs, k.Est.SetupMs)
		q := pe.quote(now, c, g, &p)
		hereMs := k.StartMs + k.LinkMs + k.EvictMs + p.startMs + p.warmMs
		gainMs := hereMs - q.totalMs - q.congestionMs - q.extraPriceMs(k.PriceMs)
		reason := record.ForwardMiss
		// A sandbox there serves more calls than one here: those of other sites, or those after this one's eviction.
		// And only a response brings the proofs that tell what is warm there.
		lacksProofs := pe.usesProofs(c, g) && g.proofs.Next(c.inv.Tenant) == 1
		isWorthWarming := g.senders > 1 || k.FillsMemory || lacksProofs
		if q.startMs > 0 && gainMs <= forwardGainMs && isWorthWarming && rule.On(rule.WarmHub) {
			gainMs += q.startMs
			reason = record.ForwardWarming
		}
		if gainMs > bestGainMs {
			best, bestGainMs = destination{q, reason}, gainMs
		}
	}
	if best.to != nil {
		pe.usedForSpeed(now, c, best.to)
	}
	return best
}

// missForecast is forecast, also for a function that has never run here.
func (pe *peers) missForecast(now time.Time, c *call, g *grantIn) forecast {
	p := pe.pricer.forecast(now, c)
	if thereMs := float64(pe.proof(c, g).RunMs); thereMs > 0 && c.fn.runMs.n == 0 {
		p.runMs = thereMs / pe.zoneRatio(now, c, g)
		p.warmMs = p.runMs
	}
	if c.fn.coldMs.n == 0 && !p.known {
		p.startMs = max(p.startMs, assumedStartMs)
	}
	return p
}

// knowsCostOfResponse reports whether the size of the response is known, or the link is wide enough to risk it.
func (pe *peers) knowsCostOfResponse(c *call, g *grantIn) bool {
	proof := pe.proof(c, g)
	if proof.Bytes == wire.StreamBytes || proof.Fails {
		return false
	}
	return proof.Bytes > 0 || c.fn.responses.knows(c.inv) || g.link.IsWide()
}

// nodeToFill follows the forward of a call whose function has no sandbox here. It returns a node for one, if that would
// serve calls sooner than the hub, and takes free memory or that of clearly rarer functions.
func (pe *peers) nodeToFill(now time.Time, c *call) *node {
	f, q := c.fn, &c.departure.quote
	if f.h.idle+f.h.refs > 0 || !pe.mayMiss(c) || !q.to.place.Trusted() || !rule.On(rule.FillCache) {
		return nil
	}
	p := pe.missForecast(now, c, q.to)
	savedMs := q.totalMs - q.startMs + q.congestionMs - p.warmMs
	if savedMs <= 0 {
		return nil
	}
	n := pe.fleet.warmPlace(now, f, false)
	f.remotes.awayMs += savedMs
	if n == nil && f.remotes.awayMs >= p.startMs {
		n = pe.fleet.placeOverRarer(now, f)
	}
	if n != nil {
		f.remotes.awayMs = 0
	}
	return n
}

// placeOverRarer returns a node on which a sandbox of f evicts only those that get far fewer calls, or nil.
func (fl *fleet) placeOverRarer(now time.Time, f *function) *node {
	n := fl.warmPlace(now, f, true)
	if n == nil {
		return nil
	}
	victims, _ := n.kind().victimsFor(now, n, f)
	lostRate := 0.0
	for _, h := range victims {
		if h.fn != nil {
			lostRate += h.fn.rate(now) / math.Max(float64(h.sandboxCount()), 1)
		}
	}
	if f.rate(now) < evictMargin*lostRate {
		return nil
	}
	return n
}
