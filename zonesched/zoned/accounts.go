package zoned

import (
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

// activeSchedules returns all schedules, those of blocked tenants as paused. They keep their position, so the time
// until the tenant is resumed counts like an outage.
func activeSchedules(x *catalogcache.Index) []api.Resource {
	all := x.Resources(api.KindSchedule, "")
	for i := range all {
		if r := &all[i]; x.Account(r.Tenant).Blocked() {
			r.Schedule = new(*r.Schedule)
			r.Schedule.Paused = true
		}
	}
	return all
}
