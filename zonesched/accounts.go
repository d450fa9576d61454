package zonesched

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/rubato-faas/rubato/api"
)

// accounts are those of the restricted tenants, by name. See "Tenants' limits" in DESIGN.md.
type accounts map[string]*account

// account is what an operator has decided about a tenant. A nil account has no restrictions.
type account struct {
	api.Account
	tenant string
	// levels count api.TenantLimits.MaxRunning, by call.level. They are added on demand.
	levels []*limit
}

// level is 0, or the depth of a call for which a function waits. Each level has the tenant's limit again, since callers
// could otherwise use it up and wait for their callees forever.
func (c *call) level() int {
	if !c.awaited() {
		return 0
	}
	return min(c.inv.Depth, api.MaxDepth)
}

// limit returns the limit for a tenant's calls of a level, or nil.
func (as accounts) limit(tenant string, level int) *limit {
	a := as[tenant]
	if a == nil || a.Limits.MaxRunning == 0 {
		return nil
	}
	for len(a.levels) <= level {
		a.levels = append(a.levels, &limit{max: a.Limits.MaxRunning, tenant: tenant})
	}
	return a.levels[level]
}

func (as accounts) limitOf(c *call) *limit { return as.limit(c.inv.Tenant, c.level()) }

// limitOfRun is limitOf for a dispatch. One of an earlier leader counts at level 0 of its function's tenant.
func (as accounts) limitOfRun(r *running) *limit {
	if len(as) == 0 {
		return nil
	}
	tenant := r.caller
	if tenant == "" {
		tenant, _, _ = strings.Cut(r.h.key, "/")
	}
	return as.limit(tenant, r.level)
}

// of returns the account that restricts a version. Models have none: their calls count for their callers.
func (as accounts) of(spec *api.Function) *account {
	if spec.IsModel() {
		return nil
	}
	return as[spec.Tenant]
}

// blocks reports whether a call must not start.
func (as accounts) blocks(inv *api.Invocation) bool { return as[inv.Tenant].blocked() && !inv.Exempt }

func (a *account) blocked() bool { return a != nil && a.Blocked() }

func (a *account) allowsZone(zone string) bool { return a == nil || a.Limits.AllowsZone(zone) }

// mayForward reports whether a call of the tenant may go to a zone.
func (a *account) mayForward(g *grantIn) bool { return a.allowsZone(g.from) }

// whyElsewhere is the error of a call that cannot get to any zone of its tenant.
func (a *account) whyElsewhere(here string) string {
	return fmt.Sprintf("zone %s may not run the call, and cannot forward it now: %s", here,
		a.Limits.DescribeZones(a.tenant))
}

// whyNotHere is whyUnplaceable for a call. The zones of a model's caller are not those of its function.
func (fl *fleet) whyNotHere(c *call) (api.Code, string) {
	if c.fn.model != "" {
		if a := fl.accounts[c.inv.Tenant]; !a.allowsZone(fl.cfg.Zone) {
			return api.CodeUnavailable, a.whyElsewhere(fl.cfg.Zone)
		}
	}
	return fl.whyUnplaceable(c.fn)
}

// countZones counts an account in peers.tenantZones once more (sign 1) or once less (-1).
func (pe *peers) countZones(a *account, sign int) {
	if a.allowsZone(pe.cfg.Zone) {
		return
	}
	for _, zone := range a.Limits.Zones {
		if pe.tenantZones[zone] += sign; pe.tenantZones[zone] == 0 {
			delete(pe.tenantZones, zone)
		}
	}
}

// accountsChanged handles EvAccounts.
func (z *Zone) accountsChanged(now time.Time, all map[string]*api.Account, out []Action) []Action {
	changed := map[string]bool{}
	for tenant, a := range all { // the order does not matter
		if old := z.fleet.accounts[tenant]; old != nil {
			z.peers.countZones(old, -1)
			delete(z.fleet.accounts, tenant)
			changed[tenant] = true
		}
		if a.Restricted() {
			z.fleet.accounts[tenant], changed[tenant] = &account{Account: *a, tenant: tenant}, true
			z.peers.countZones(z.fleet.accounts[tenant], 1)
		}
	}
	if len(changed) == 0 {
		return out
	}
	tenants := sortedKeys(changed)
	for _, f := range z.fleet.index.members(byTenant, tenants...) {
		z.setFunction(f.id, f.spec)
	}
	for _, tenant := range tenants {
		z.fleet.measureChains(tenant)
	}
	z.recount()
	for _, c := range z.queue.waiting {
		if changed[c.inv.Tenant] {
			z.queue.decideAgain(c)
		}
	}
	var held []*call
	for _, l := range z.fleet.limits.holding {
		if changed[l.held[0].inv.Tenant] { // they all have one tenant
			held = append(held, l.held...)
		}
	}
	slices.SortStableFunc(held, func(a, b *call) int { return a.arrived.Compare(b.arrived) })
	for _, c := range held {
		out = z.release(now, c, out)
	}
	return out
}

// whyBlocked is the error of a call for which blocks holds.
func (as accounts) whyBlocked(inv *api.Invocation) string {
	return as[inv.Tenant].CheckActive(inv.Tenant).Error()
}
