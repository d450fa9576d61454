package zoned

import (
	"fmt"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/base/tasks"
)

// ResourcesChanged implements catalogcache.Listener.
func (s *scheduler) ResourcesChanged(changed []api.Resource) {
	s.Do(func() { s.secretsChanged(changed) })
	s.accountsChanged(changed)
	s.purger.accountsChanged(changed)
	for i := range changed {
		s.notifyReaders(&changed[i])
	}
}

// notifyReaders tells the ticker and the sources of a change, if it can concern them. Each then reads all its resources
// again.
func (s *scheduler) notifyReaders(r *api.Resource) {
	switch r.Kind {
	case api.KindSchedule:
		tasks.Notify(s.schedulesChanged)
	case api.KindSource, api.KindSecret:
		tasks.Notify(s.sourcesChanged)
	case api.KindAccount:
		tasks.Notify(s.sourcesChanged)
		restriction := "" // all that activeSchedules reads of the account
		if a := r.Account; a != nil && (a.Blocked() || len(a.Limits.Zones) > 0) {
			restriction = fmt.Sprint(a.Blocked(), a.Limits.Zones)
		}
		if restriction != s.restricted[r.Tenant] {
			tasks.Notify(s.schedulesChanged)
		}
		if restriction != "" {
			s.restricted[r.Tenant] = restriction
		} else {
			delete(s.restricted, r.Tenant)
		}
	}
}
