package gateway

import (
	"slices"
	"sync"
	"time"

	"github.com/rubato-faas/rubato/api"
)

// To a browser, all functions under /function/ have one origin. So one tenant's cookies would reach all others, and
// their pages could read each other's storage. Only some tenants may use that origin. The others are foreign: they
// neither get nor set cookies there, and their pages are sandboxed.

// sandboxPolicy gives a page an origin of its own, and forbids little else.
const sandboxPolicy = "sandbox allow-scripts allow-forms allow-popups allow-modals allow-downloads"

// tenantsTTL is how long sharedOrigin relies on its count of a joined site's tenants.
const tenantsTTL = time.Second

// sharedOrigin decides which tenants are foreign. It is safe for concurrent use.
type sharedOrigin struct {
	isOpen bool     // to all tenants
	owners []string // if it is not
	// site is nil except at a joined site, whose only tenant has nobody to be kept from.
	site *Deps

	mu        sync.Mutex
	countedAt time.Time
	isShared  bool
}

func newSharedOrigin(cfg *Config, deps *Deps) *sharedOrigin {
	o := &sharedOrigin{
		isOpen: cfg.Auth == "off" || slices.Contains(cfg.SameOriginTenants, "*"),
		owners: append([]string{cfg.DomainTenant}, cfg.SameOriginTenants...),
	}
	if deps.Place.Confined() {
		o.site = deps
	}
	return o
}

func (o *sharedOrigin) isForeign(tenant string) bool {
	if o.isOpen || slices.Contains(o.owners, tenant) {
		return false
	}
	return o.site == nil || o.siteIsShared()
}

func (o *sharedOrigin) siteIsShared() bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	if time.Since(o.countedAt) >= tenantsTTL {
		o.countedAt = time.Now()
		tenants := map[string]bool{}
		for _, r := range o.site.Access.Resources(api.KindAccount, "") {
			if r.Account.State != api.TenantDeleted {
				tenants[r.Tenant] = true
			}
		}
		for _, f := range o.site.Catalog.EachFunction { // a tenant needs no account
			tenants[f.Tenant] = true
		}
		o.isShared = len(tenants) > 1
	}
	return o.isShared
}
