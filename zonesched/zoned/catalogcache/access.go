package catalogcache

import (
	"context"
	"crypto/sha256"
	"errors"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/coordinator/catalog"
)

// Account returns a tenant's account, or nil if it has none. Do not modify it.
func (x *Index) Account(tenant string) *api.Account {
	a, _ := x.accounts.Load(tenant)
	account, _ := a.(*api.Account)
	return account
}

// Token returns the token with a hash, also if it has expired or is revoked; nil if there is none. Do not modify it.
func (x *Index) Token(hash [sha256.Size]byte) *api.Resource {
	r, _ := x.tokens.Load(hash)
	token, _ := r.(*api.Resource)
	return token
}

// TokenByID is Token for an api.TokenID.
func (x *Index) TokenByID(id string) *api.Resource {
	r, _ := x.tokenIDs.Load(id)
	token, _ := r.(*api.Resource)
	return token
}

// HasAccess reports whether the catalog has any account, token or issuer.
func (x *Index) HasAccess() bool {
	return x.HasResource(api.KindAccount, "") || x.HasResource(api.KindToken, "") || x.HasResource(api.KindIssuer, "")
}

// indexAccess updates the maps that each request reads, before the resource itself changes. r is valid, or has no
// value.
func (x *Index) indexAccess(r api.Resource) {
	switch {
	case r.Account != nil:
		x.accounts.Store(r.Tenant, r.Account)
	case r.Token != nil:
		x.tokens.Store([sha256.Size]byte(r.Token.Hash), &r)
		x.tokenIDs.Store(r.Name, &r)
	case r.Kind == api.KindIssuer:
		x.indexIssuer(&r)
	case r.Kind == api.KindAccount:
		x.accounts.Delete(r.Tenant)
	case r.Kind == api.KindToken:
		if old, ok := x.Resource(r.Kind, r.Tenant, r.Name); ok {
			x.tokens.Delete([sha256.Size]byte(old.Token.Hash))
			x.tokenIDs.Delete(r.Name)
		}
	}
}

// maxAccessAttempts limits how often ChangeAccess starts over after a concurrent change.
const maxAccessAttempts = 8

// ChangeAccess changes an account, a token or an issuer, and returns it when the cache has it. change gets a copy of
// the current resource, which has no value if it is new. It is called again after a concurrent change.
func (d Deployer) ChangeAccess(ctx context.Context, kind api.ResourceKind, tenant, name, requestID string,
	change func(*api.Resource) error) (r api.Resource, err error) {
	for range maxAccessAttempts {
		old, _ := d.cache.Resource(kind, tenant, name)
		r = old.Clone()
		r.Kind, r.Tenant, r.Name = kind, tenant, name
		if err := change(&r); err != nil {
			return r, err
		}
		stampAfter(&r, &old, time.Now())
		_, err = d.change(ctx, catalog.Command{Kind: catalog.SetAccess, RequestID: requestID, Tenant: tenant, Resource: &r})
		if !errors.Is(err, api.ErrPrecondition) {
			break
		}
	}
	r, _ = d.cache.Resource(kind, tenant, name)
	return r, err
}
