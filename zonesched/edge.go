package zonesched

import (
	"math"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/base/httpstatus"
	"github.com/rubato-faas/rubato/internal/base/rule"
	"github.com/rubato-faas/rubato/zonesched/internal/speed"
	"github.com/rubato-faas/rubato/zonesched/policy"
	"github.com/rubato-faas/rubato/zonesched/record"
)

// An edge zone has many functions and few calls of each, too few for each to find a faster zone alone. So a function
// starts from what all have measured (speed.Zone), and its own measurements take over. It thereby goes to a zone where
// it has never run, and where it may lack a device or a database: this file also keeps such failures few.

const (
	// firstProbeBudget replaces probeBudget for a function's first probe. It halves with each further one.
	firstProbeBudget = 0.5
	// maxFailureBackoff is how often probeBudget halves for a version that has only failed in a zone.
	maxFailureBackoff = 4
	// toleratedFailures is how many calls in a row may fail in a zone where the version works, if it also fails here.
	toleratedFailures = 2
	// functionVariance is the assumed variance of functions' ln ratios around that of the zone.
	functionVariance = 0.5
)

// mayLeaveEdge reports whether the call's version and route have run here, and the call will not be a stream.
func (c *call) mayLeaveEdge() bool {
	route := c.routeState()
	return route != nil && route.ranHere && !route.streams && !c.inv.HTTP.Duplex()
}

// avoidsStart reports whether a call should go to a faster zone because its function has no sandbox here, and then sets
// q. Calls leave until they have spent as much time on the link as a start and a run here would lose. So a function
// that becomes busy soon gets its sandbox, and has lost at most about one start.
func (pe *peers) avoidsStart(now time.Time, c *call, k *policy.Candidate, q *quote) bool {
	if c.fn.h.idle+c.fn.h.refs > 0 || !c.atEdge() || pe.mayMiss(c) || !rule.On(rule.RareCall) {
		return false
	}
	for _, g := range pe.byName {
		r := c.fn.remoteIn(g.from)
		ratio := pe.zoneRatio(now, c, g)
		usable := ratio < 1 && pe.eligible(now, c, g, forSpeed)
		if !usable || r.failing(c.fn) || pe.awaitsFirstResult(r) {
			continue
		}
		p := pe.pricer.forecast(now, c)
		if c.needsProof() { // nothing here predicts it yet
			p.runMs = float64(pe.proof(c, g).RunMs) / ratio
			p.warmMs = p.runMs
			if p.runMs == 0 {
				continue
			}
		}
		*q = pe.quote(now, c, g, &p)
		costMs := q.linkMs + r.expectedWaitMs(now) + q.congestionMs + q.extraPriceMs(k.PriceMs)
		if a := &c.fn.remotes; !q.overBudget && a.awayMs+costMs < k.Est.SetupMs+p.runMs*(1-q.ratio) {
			a.awayMs += costMs
			return true
		}
	}
	return false
}

// routeState is what the completed calls of one version and route have shown.
type routeState struct {
	ranHere bool
	streams bool // the latest one, in any zone
}

// routeState returns the state of the call's route, or nil if the route is not listed.
func (c *call) routeState() *routeState {
	if c.inv.Sketch == nil || c.inv.Sketch.Route == 0 {
		return &c.fn.remotes.unrouted
	}
	return c.fn.routes.stateOf(c.inv.Sketch.Route, c.fn.spec.Version)
}

// failed reports whether a call has failed, also if the function has turned that into an HTTP status.
func failed(code api.Code, status int) bool {
	return code != api.CodeOK || status >= httpstatus.FirstServerError
}

// completedHere notes the outcome of a call that has run in this zone.
func (pe *peers) completedHere(now time.Time, c *call, m *wire.Completion) {
	if pe.cfg.Tier != api.TierEdge || c.version != c.fn.spec.Version {
		return
	}
	c.fn.remotes.awayMs = 0
	if failed(m.Code, m.HTTPStatus()) {
		c.fn.remotes.failsHere = true
	} else if route := c.routeState(); route != nil {
		*route = routeState{ranHere: true, streams: m.Streams}
		pe.noteLocalRun(now, c, m)
	}
}

// completedThere notes the outcome of a call that an edge zone has forwarded.
func (c *call) completedThere(r *remote, a *wire.Response) {
	if c.speedSample.presumedFailed {
		r.failures = max(r.failures-1, 0)
	}
	switch {
	case a.Rejected:
	case failed(a.Code, a.HTTPStatus()):
		r.failures++
	default:
		r.failures, r.works = 0, true
		if route := c.routeState(); route != nil {
			route.streams = a.Streams
		}
	}
}

// awaitsFirstResult reports whether a call is on its way to a zone where its version has never succeeded. r may be nil.
func (pe *peers) awaitsFirstResult(r *remote) bool {
	if r == nil || r.works {
		return false
	}
	c := pe.calls[r.lastID]
	return c != nil && (c.state == callOutbound || c.state == callForwarded)
}

// hasOnlyFailedIn reports whether a call should rather wait here than go to the zone. That expires, since an overloaded
// zone sends no probes.
func (c *call) hasOnlyFailedIn(now time.Time, g *grantIn) bool {
	r := c.fn.remoteIn(g.from)
	return c.atEdge() && r.hasOnlyFailed() && !r.respondedAt.IsZero() && now.Sub(r.sentAt) < maxProbeInterval
}

func (r *remote) hasOnlyFailed() bool { return r != nil && !r.works && r.failures > 0 }

// failing reports whether only probes of f may go to the zone. r may be nil.
func (r *remote) failing(f *function) bool {
	if r == nil {
		return false
	}
	if r.works && f.remotes.failsHere { // probably bad inputs
		return r.failures > toleratedFailures
	}
	return r.failures > 0
}

// edgeRatio is remote.ratio for a call at the edge that would run for runMs here. source is that of record.Link.
func (pe *peers) edgeRatio(now time.Time, c *call, g *grantIn, runMs float64) (ratio float64, source string) {
	r := c.fn.remoteIn(g.from)
	own, zone := r.ratio(now), pe.zoneRatio(now, c, g)
	switch {
	case c.needsProof() && pe.proof(c, g).RunMs > 0 && !r.failing(c.fn) && !pe.awaitsFirstResult(r):
		return zone, record.SpeedOfZone
	case !c.mayLeaveEdge() || r.failing(c.fn) || pe.awaitsFirstResult(r):
		return max(own, 1), record.SpeedOfFunction
	case own != 1 || zone == 1 || runMs < probeLinks*g.link.RTTMs(now):
		return own, record.SpeedOfFunction
	case r == nil || r.samples.Count == 0 || now.Sub(r.ranAt) > speed.TTL:
		return zone, record.SpeedOfZone
	}
	// Both estimates count by their precision, so a steady function needs fewer calls to take over than a noisy one.
	weight := functionVariance / (functionVariance + r.samples.SquaredError())
	lnRatio := weight*r.samples.LnRatio + (1-weight)*math.Log(zone)
	switch {
	case lnRatio > -speed.LeastLnRatio:
		return 1, record.SpeedOfFunction
	case r.samples.Count < speed.MinSamples || weight < 0.5:
		return math.Exp(lnRatio), record.SpeedOfZone
	}
	return math.Exp(lnRatio), record.SpeedOfFunction
}

// edgeProbeBudget is probeBudget for a call at the edge. r may be nil.
func (r *remote) edgeProbeBudget() float64 {
	switch {
	case !rule.On(rule.EarlyProbe):
		return probeBudget
	case r == nil:
		return firstProbeBudget
	case r.hasOnlyFailed():
		return math.Ldexp(probeBudget, -min(r.failures, maxFailureBackoff))
	}
	return budgetAfter(r.probes)
}

func budgetAfter(probes int) float64 { return max(math.Ldexp(firstProbeBudget, -probes), probeBudget) }

const (
	// fullMemory is about how many grants grantIn.full remembers: those of half a minute.
	fullMemory = 120
	// maxFullShare limits congestionMs to nine times the slot time.
	maxFullShare = 0.9
)

// noteLoad adds the load of the latest grant to g.full.
func (g *grantIn) noteLoad() {
	if g.load > maxRemoteLoad {
		g.full.add(1)
	} else {
		g.full.add(0)
	}
}

// congestionMs is what a call must gain in addition to occupy a slot of the zone for slotMs. It grows with how often
// the zone is full, so that the slots of a small hub go to the sites and functions that gain most.
func (g *grantIn) congestionMs(slotMs float64) float64 {
	full := min(g.full.v, maxFullShare)
	if full == 0 || !rule.On(rule.FullHub) {
		return 0
	}
	return slotMs * full / (1 - full)
}
