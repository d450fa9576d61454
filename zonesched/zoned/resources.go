package zoned

import "github.com/rubato-faas/rubato/api"

// ResourcesChanged implements catalogcache.Listener.
func (s *scheduler) ResourcesChanged([]api.Resource) {}
