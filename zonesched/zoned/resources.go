package zoned

import (
	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/tasks"
)

// ResourcesChanged implements catalogcache.Listener.
func (s *scheduler) ResourcesChanged([]api.Resource) { tasks.Notify(s.schedulesChanged) }
