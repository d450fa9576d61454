package zonesched

import (
	"time"

	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/base/rule"
	"github.com/rubato-faas/rubato/zonesched/internal/proof"
)

// This file says which calls make and follow the proofs of package proof.

func (c *call) proofID() uint64 {
	if c.proven.version != c.fn.spec.Version {
		c.proven.version = c.fn.spec.Version
		c.proven.id = proof.ID(c.fn.spec, c.inv)
	}
	return c.proven.id
}

// provable reports whether the call's function takes part, and whether its route can be read without the store.
func (c *call) provable() bool {
	return (c.fn.marks.EagerForwarding || c.fn.marks.Anywhere) && len(c.fn.spec.Sites) == 0 && c.inv.PayRef == ""
}

// prove notes the outcome of a call that has asked for proofs, and adds to its response those that its sender lacks.
func (gr *grantor) prove(c *call, a *wire.Response) {
	asked := c.inv.ProofsFrom != 0 && c.inv.Forwarded != ""
	showsWarmth := c.fn.marks.Anywhere && c.inv.Forwarded == "" && len(gr.senders) > 0 && gr.cfg.place().Trusted()
	ran := c.state == callRunning && !a.Rejected && !a.Moved && c.version == c.fn.spec.Version
	if !asked && !showsWarmth || !ran || !gr.cfg.ForwardByProofs || !c.provable() {
		return
	}
	book := gr.proofs[c.inv.Tenant]
	if book == nil {
		book = &proof.Book{}
		gr.proofs[c.inv.Tenant] = book
	}
	switch {
	case failed(a.Code, a.HTTPStatus()):
		if asked {
			book.Failed(c.proofID(), c.inv.Forwarded)
		}
	case !isClientError(a.HTTPStatus()) && !c.missedKey(): // only hits compare between zones
		size := uint32(min(resultBytes(a.Result, a.ResultBytes), wire.StreamBytes/4))
		if a.Streams {
			size = wire.StreamBytes
		}
		book.Succeeded(c.proofID(), a.Timing.RunMs, size)
	}
	if !asked {
		return
	}
	if changes := book.Since(c.inv.ProofsFrom); changes != nil {
		a.Proofs = &wire.Proofs{Epoch: gr.fleet.term.Epoch(), From: c.inv.ProofsFrom, List: changes}
	}
}

// isClientError reports whether a response has a status of 4xx. Such a call has not done the route's work.
func isClientError(status int) bool { return status/100 == 4 }

// usesProofs reports whether a call asks a zone for proofs, and follows them.
func (pe *peers) usesProofs(c *call, g *grantIn) bool {
	return pe.cfg.ForwardByProofs && c.atEdge() && c.provable() && g.place.Trusted() && rule.On(rule.Proofs)
}

// takeProofs moves the proofs out of a response.
func (pe *peers) takeProofs(now time.Time, c *call, a *wire.Response) {
	if g := c.departure.to; a.Proofs != nil && a.Proofs.Epoch == g.epoch && pe.usesProofs(c, g) {
		g.proofs.Apply(c.inv.Tenant, a.Proofs)
		g.proofs.Compare(now, pe.localRuns)
	}
	a.Proofs = nil
}

// noteLocalRun measures this edge zone's speed by a call that has succeeded in it.
func (pe *peers) noteLocalRun(now time.Time, c *call, m *wire.Completion) {
	if !c.atEdge() || !c.provable() || isClientError(m.HTTPStatus()) || c.missedKey() {
		return
	}
	pe.localRuns.Add(now, c.inv.Tenant, c.proofID(), m.RunMs)
	for _, g := range pe.byName {
		if pe.proof(c, g).RunMs > 0 {
			g.proofs.Compare(now, pe.localRuns)
		}
	}
}

// proof returns what a zone has said of the call's route, or the zero value.
func (pe *peers) proof(c *call, g *grantIn) wire.Proof {
	if g.proofs.Next(c.inv.Tenant) == 1 || !pe.usesProofs(c, g) {
		return wire.Proof{}
	}
	return g.proofs.Of(c.inv.Tenant, c.proofID())
}

// zoneRatio is the run time there divided by that here, for a call whose function has not measured it. Only a proven
// route follows the ratio of proven routes, and one that has only failed there follows none.
func (pe *peers) zoneRatio(now time.Time, c *call, g *grantIn) float64 {
	switch p := pe.proof(c, g); {
	case p.Fails:
		return 1
	case !rule.On(rule.ZoneSpeed):
		return 1
	case p.RunMs == 0:
		return g.speed.Ratio(now)
	}
	return g.ratio(now)
}

// ratio is the zone's ratio of run times by probes, or else by proofs.
func (g *grantIn) ratio(now time.Time) float64 {
	if ratio := g.speed.Ratio(now); ratio < 1 {
		return ratio
	}
	return g.proofs.Ratio(now)
}

// needsProof reports whether a call may leave an edge zone with a proof, although its route has not run there.
func (c *call) needsProof() bool {
	route := c.routeState()
	return c.fn.marks.ForwardFirstCalls && route != nil && !route.ranHere && !route.streams && !c.inv.HTTP.Duplex()
}
