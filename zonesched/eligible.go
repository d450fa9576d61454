package zonesched

import (
	"slices"
	"time"

	"github.com/rubato-faas/rubato/api"
)

// purpose is why a call would be forwarded. It determines which zones the call may use.
type purpose uint8

const (
	// forPin: the function cannot run in this zone, so its call may also wait in a full zone.
	forPin purpose = iota
	// forCapacity: the call would wait here, or has its inputs elsewhere.
	forCapacity
	// forKey: the call need not leave, but its affinity key is better off in the other zone.
	forKey
	// forHome: the other zone is the home of the function.
	forHome
	// forSpeed: the call need not leave, but the other zone is faster, or is being probed.
	forSpeed
)

// eligible reports whether a call may go to a zone, under the grant that the zone had given at the time asOf. Every
// mechanism that forwards calls asks this function.
func (pe *peers) eligible(asOf time.Time, c *call, g *grantIn, why purpose) bool {
	if why == forPin {
		return c.fn.needsNoGrant() && asOf.Before(g.forAll) && pe.canRun(c, g) && !c.avoidsZone(asOf, g)
	}
	// A call is forwarded only once, so it could not overflow from a zone that is nearly full. At the edge,
	// congestionMs prices that.
	needsSpareSlots := why == forHome || why == forSpeed && !c.atEdge()
	if needsSpareSlots && g.load > maxRemoteLoad {
		return false
	}
	// A call that can start in its region must not fail with another region.
	if (why == forKey || why == forSpeed) && pe.cfg.place().IsRegion() && !pe.isHere(g) {
		return false
	}
	if !c.mustLeave && !pe.linkTakes(asOf, c, g) {
		return false
	}
	return pe.zoneTakes(asOf, c, g)
}

func (pe *peers) linkTakes(now time.Time, c *call, g *grantIn) bool {
	return pe.isHere(g) || g.link.Takes(pe.traffic(now, c, g))
}

// awaitsLink reports whether a zone would take the call once its link is measured. The queue here then says nothing
// about the call's wait.
func (pe *peers) awaitsLink(now time.Time, c *call) bool {
	return !c.noFwd && c.inv.Forwarded == "" && slices.ContainsFunc(pe.byName, func(g *grantIn) bool {
		return pe.zoneTakes(now, c, g) && !pe.linkTakes(now, c, g)
	})
}

func (pe *peers) zoneTakes(asOf time.Time, c *call, g *grantIn) bool {
	isGranted := g.left > 0 && asOf.Before(g.expires) && (!g.inputsOnly || g.hasInputs(c))
	return isGranted && !g.hasBacklogOf(c) && pe.canRun(c, g) && !c.avoidsZone(asOf, g)
}

// canRun reports whether a zone could run the call, and has not rejected it.
func (pe *peers) canRun(c *call, g *grantIn) bool {
	if g.place.Confined() {
		hasTenant := slices.Contains(g.tenants, c.inv.Tenant)
		belongsThere := c.fn.needsNoGrant() || g.hasInputs(c)
		if !hasTenant || !belongsThere {
			return false
		}
	}
	if c.fn.model != "" {
		if _, has := slices.BinarySearch(g.models, api.Hash(c.fn.model)); !has {
			return false
		}
	}
	return mayRunIn(c.fn.spec, g.from) && pe.fleet.accounts[c.inv.Tenant].mayForward(g) &&
		!slices.Contains(c.asked, g.from) && pe.reachable(g, c.inv)
}
