package zoned

import (
	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/base/tasks"
)

// ResourcesChanged implements catalogcache.Listener.
func (s *scheduler) ResourcesChanged(changed []api.Resource) {
	s.Do(func() { s.secretsChanged(changed) })
	s.accountsChanged(changed)
	s.purger.accountsChanged(changed)
	tasks.Notify(s.schedulesChanged)
	tasks.Notify(s.sourcesChanged)
}
