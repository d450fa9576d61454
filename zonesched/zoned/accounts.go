package zoned

import (
	"slices"
	"strings"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/zonesched"
	"github.com/rubato-faas/rubato/zonesched/zoned/catalogcache"
)

// accountsChanged gives the core the accounts among changed resources.
func (s *scheduler) accountsChanged(changed []api.Resource) {
	accounts := map[string]*api.Account{}
	for _, r := range changed {
		if r.Kind == api.KindAccount {
			accounts[r.Tenant] = r.Account
		}
	}
	if len(accounts) > 0 {
		s.post(zonesched.Event{Kind: zonesched.EvAccounts, Accounts: accounts})
	}
}

// activeSchedules returns a tenant's schedules in this zone, or with "" all. Those of blocked tenants are paused. They
// keep their position, so the time until the tenant is resumed counts like an outage.
func (e *env) activeSchedules(x *catalogcache.Index, tenant string) []api.Resource {
	all := x.Resources(api.KindSchedule, tenant)
	all = slices.DeleteFunc(all, func(r api.Resource) bool { return !e.ticksHere(x, &r) })
	for i := range all {
		if r := &all[i]; x.Account(r.Tenant).Blocked() {
			r.Schedule = new(*r.Schedule)
			r.Schedule.Paused = true
		}
	}
	return all
}

// ticksHere reports whether a schedule belongs to this zone. With a pattern, its function must be able to run here.
func (e *env) ticksHere(x *catalogcache.Index, r *api.Resource) bool {
	zone, s := e.cfg.Zone, r.Schedule
	if !api.IsZonePattern(s.Zone) {
		return s.Zone == zone
	}
	if a := x.Account(r.Tenant); a != nil && !a.Limits.AllowsZone(zone) {
		return false
	}
	name, qualifier, _ := strings.Cut(s.Function, ":")
	f, found := x.Target(&api.Invocation{Tenant: r.Tenant, Function: name, Qualifier: qualifier})
	mayRun := found && api.ZoneAllowed(f.Sites, zone) && e.place().RunsFunctions()
	return mayRun && api.MatchZone(s.Zone, zone)
}
