package catalog

import (
	"reflect"

	"github.com/rubato-faas/rubato/api"
)

// HasTenant reports whether Tenants has a name.
func (c *Catalog) HasTenant(name string) bool { return c.get(TenantEntry, name) != nil }

// Account returns a tenant's account, or nil if it has none.
func (c *Catalog) Account(tenant string) *api.Account {
	if e := c.get(ResourceEntry, api.ResourceKey(api.KindAccount, tenant, tenant)); e != nil {
		return e.Resource.Account
	}
	return nil
}

// AccessSum is a checksum of which accounts, tokens and issuers exist at which revisions. With it, a scheduler notices
// that it has missed changes because the catalog was replaced.
type AccessSum uint64

// Add adds a resource, or with by = -1 removes it. Other kinds, and revision 0, do not count.
func (s *AccessSum) Add(r *api.Resource, by int) {
	if r.Kind.IsAccess() && !r.Kind.IsFleet() { // all schedulers must get the same sum
		*s += AccessSum(by) * AccessSum((api.Hash(r.Key())|1)*r.Rev)
	}
}

// Wire returns the value for wire.CatalogChanges, which is never 0.
func (s AccessSum) Wire() uint64 { return uint64(s)<<1 | 1 }

// AccessSum returns the checksum of this catalog.
func (c *Catalog) AccessSum() AccessSum { return c.accessSum }

// setAccess stores an account, a token or an issuer, if r.Rev is its current revision, or 0 for a new one. So
// concurrent changes do not undo each other, and a signed command cannot be replayed.
func (c *Catalog) setAccess(index uint64, r api.Resource) Result {
	var old api.Resource
	if e := c.get(ResourceEntry, r.Key()); e != nil {
		old = *e.Resource
	}
	if r.Rev != old.Rev {
		changed := reject(api.CodePrecondition, "%s %s has changed", r.Kind, r.Name)
		changed.Rev = old.Rev
		return changed
	}
	if old.Token != nil && old.Token.RevokedMs != 0 && !reflect.DeepEqual(old.Token, r.Token) {
		return reject(api.CodeInvalid, "token %s is revoked", r.Name)
	}
	if r.Site != nil {
		if conflict := c.checkSite(&r); conflict.Code != api.CodeOK {
			return conflict
		}
	}
	if r.Account != nil {
		return c.setAccount(index, r, old.Account)
	}
	return c.setResource(index, r)
}
