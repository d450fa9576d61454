package zoned

import (
	"maps"
	"slices"
	"sync"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/base/tasks"
	"github.com/rubato-faas/rubato/zonesched/zoned/catalogcache"
)

// ResourcesChanged implements catalogcache.Listener.
func (s *scheduler) ResourcesChanged(changed []api.Resource) {
	s.Do(func() { s.secretsChanged(changed) })
	s.accountsChanged(changed)
	s.purger.accountsChanged(changed)
	for i := range changed {
		s.triggers.resourceChanged(&changed[i])
	}
}

// triggers tells the ticker and the sources of the changes that can concern them. It is safe for concurrent use.
type triggers struct {
	// has reports whether a tenant has a resource of a kind.
	has func(kind api.ResourceKind, tenant string) bool
	// schedulesChanged is ticker.Deps.Changed, and sourcesChanged is sourced.Deps.Changed.
	schedulesChanged chan struct{}
	sourcesChanged   chan struct{}

	mu      sync.Mutex
	tenants map[string]bool // whose schedules the ticker must read again
}

func newTriggers(x *catalogcache.Index) *triggers {
	return &triggers{
		has: x.HasResource, schedulesChanged: make(chan struct{}, 1), sourcesChanged: make(chan struct{}, 1),
		tenants: map[string]bool{},
	}
}

func (t *triggers) resourceChanged(r *api.Resource) {
	switch r.Kind {
	case api.KindSchedule:
		t.notifyTicker(r.Tenant)
	case api.KindSource:
		tasks.Notify(t.sourcesChanged)
	case api.KindSecret, api.KindAccount:
		t.tenantChanged(r.Tenant)
	}
}

// tenantChanged is for a change of a tenant's functions, secrets or account, on which its schedules and sources depend.
func (t *triggers) tenantChanged(tenant string) {
	if t.has(api.KindSchedule, tenant) {
		t.notifyTicker(tenant)
	}
	if t.has(api.KindSource, tenant) {
		tasks.Notify(t.sourcesChanged)
	}
}

func (t *triggers) notifyTicker(tenant string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.tenants[tenant] = true
	tasks.Notify(t.schedulesChanged)
}

// takeTenants returns the tenants that notifyTicker has got since the last call.
func (t *triggers) takeTenants() []string {
	t.mu.Lock()
	defer t.mu.Unlock()
	tenants := slices.Sorted(maps.Keys(t.tenants))
	t.tenants = map[string]bool{}
	return tenants
}
