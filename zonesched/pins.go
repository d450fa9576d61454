package zonesched

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/zonesched/record"
)

// A function is pinned if api.Extras.Sites names the zones where it may run. In all other zones it fits no node, so
// nothing runs or prewarms it there. Its calls have no other place to go, so they need no capacity in a grant: the zone
// that receives them admits or rejects them like its own. A tenant's limit on zones pins all its functions.
// The core sees no pattern of zones: see api.Function.InZone.

func (f *function) pinned() bool {
	return len(f.spec.Sites) > 0 || f.account != nil && len(f.account.Limits.Zones) > 0
}

// zones returns those to which f is pinned.
func (f *function) zones() []string {
	if f.account == nil {
		return f.spec.Sites
	}
	zones, _ := f.account.Limits.ZonesOf(f.spec)
	return zones
}

// needsNoGrant reports whether calls of f need no capacity in a grant. Models do not, since few zones may have their
// servers.
func (f *function) needsNoGrant() bool { return f.pinned() || f.model != "" }

func mayRunIn(spec *api.Function, zone string) bool {
	return len(spec.Sites) == 0 || slices.Contains(spec.Sites, zone)
}

// excludes reports whether a version may not run in this zone.
func (fl *fleet) excludes(spec *api.Function) bool {
	return !mayRunIn(spec, fl.cfg.Zone) || !fl.accounts.of(spec).allowsZone(fl.cfg.Zone)
}

// whyPinned is the error of a call that cannot get to any zone of its function.
func (f *function) whyPinned(here string) string {
	if slices.Contains(f.spec.Sites, api.UnmatchedPin) {
		return fmt.Sprintf("function %s has a pattern of zones that does not match zone %s: its calls run only "+
			"where they arrive, so use a gateway of a matching zone", f.spec.Name, here)
	}
	if a := f.account; a != nil {
		if err := a.Limits.CheckZones(f.spec); err != nil {
			return strings.TrimPrefix(err.Error(), api.ErrDenied.Error()+": ")
		}
		if mayRunIn(f.spec, here) {
			return a.whyElsewhere(here)
		}
	}
	return fmt.Sprintf("function %s is pinned to %s: zone %s cannot run it, and cannot forward the call there now",
		f.spec.Name, strings.Join(f.spec.Sites, ", "), here)
}

// elsewhere chooses a zone for a call that no node here can run, or returns nil. If no zone has a valid grant, one
// whose grant has only just expired will do: the call waits for the next one.
func (pe *peers) elsewhere(now time.Time, c *call) *grantIn {
	if c.inv.Forwarded != "" || c.inv.Local {
		return nil
	}
	if c.mustLeave = true; c.fn.needsNoGrant() {
		c.fn.remotes.calledAt = now
	}
	for _, asOf := range [...]time.Time{now, now.Add(-grantGrace)} {
		if g := pe.grant(now, asOf, c); g != nil {
			return g
		}
		var full pair
		for _, g := range pe.byName {
			if pe.eligible(asOf, c, g, forPin) {
				full.draw(pe.rng, g)
			}
		}
		if full.a != nil {
			return pe.better(now, c, full.a, full.b)
		}
	}
	if c.avoidedZone == "" || c.takesAnyZone {
		return nil
	}
	c.takesAnyZone, c.avoidedZone = true, ""
	return pe.elsewhere(now, c)
}

// sendElsewhere forwards a waiting call that no node here can run. resumed: that zone has it from an earlier leader.
func (z *Zone) sendElsewhere(now time.Time, c *call, g *grantIn, resumed bool, out []Action) []Action {
	if why := g.congestion(&z.cfg); why != "" && !resumed {
		return z.respond(now, c, c.rejection(&rejection{api.CodeOverloaded, retryUnplaceableMs, why}), out)
	}
	p, reason := z.pricer.forecast(now, c), ""
	if c.mustLeave = true; c.fn.excluded {
		reason = record.ForwardPinned
	}
	q := z.peers.quote(now, c, g, &p)
	q.resumed = resumed
	return append(out, z.send(now, c, &q, nil, reason))
}

// forwardOrReject forwards a waiting call that no node here can run, or rejects it with r.
func (z *Zone) forwardOrReject(now time.Time, c *call, r *rejection, out []Action) []Action {
	if g := z.peers.elsewhere(now, c); g != nil && !z.isolation.blocks(now, &z.cfg, c) {
		return z.sendElsewhere(now, c, g, false, out)
	}
	return z.respond(now, c, c.rejection(r), out)
}

// rejection is the response to an accepted call that cannot run.
func (c *call) rejection(r *rejection) *wire.Response {
	return &wire.Response{
		ID: c.inv.ID, Code: r.code, Message: r.why, RetryMs: r.retryMs, Rejected: c.losses == 0 && !c.resumed,
	}
}

// leavePinned handles a waiting call of a function that is pinned to other zones: it was parked, or has arrived before
// the pin.
func (z *Zone) leavePinned(now time.Time, c *call, out []Action) []Action {
	c.account(now)
	return z.forwardOrReject(now, c, &rejection{api.CodeUnavailable, retryUnplaceableMs, c.fn.whyPinned(z.cfg.Zone)}, out)
}

// pinnedZones returns the other zones that functions are pinned to, those with the most recent calls first.
func (pe *peers) pinnedZones() []string {
	called := map[string]time.Time{}
	add := func(zones []string, calledAt time.Time) {
		for _, zone := range zones {
			if at, seen := called[zone]; zone != pe.cfg.Zone && len(zone) <= api.MaxNameLen && (!seen || calledAt.After(at)) {
				called[zone] = calledAt
			}
		}
	}
	for zone, g := range pe.fleet.index.groups[byZone] {
		add([]string{zone}, g.calledAt)
	}
	for _, f := range pe.fleet.index.active.All() {
		add(f.zones(), f.remotes.calledAt)
	}
	add(sortedKeys(pe.tenantZones), time.Time{}) // a tenant without functions may call models
	delete(called, api.UnmatchedPin)
	zones := sortedKeys(called)
	slices.SortStableFunc(zones, func(a, b string) int { return called[b].Compare(called[a]) })
	return zones[:min(len(zones), api.MaxDigestZones)]
}
