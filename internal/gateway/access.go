package gateway

import (
	"context"
	"crypto/sha256"

	"github.com/rubato-faas/rubato/api"
)

// AccessStore has the catalog's accounts, tokens and issuers. Reads never wait, and their results must not be modified.
type AccessStore interface {
	// Account returns nil for a tenant that has none.
	Account(tenant string) *api.Account
	// Token returns the token with a hash, also if it has expired or is revoked; nil if there is none.
	Token(hash [sha256.Size]byte) *api.Resource
	// TokenByID is Token for an api.TokenID.
	TokenByID(id string) *api.Resource
	// Issuer returns the issuer with a URL and an audience; nil if there is none, or it was removed.
	Issuer(url, audience string) *api.Resource
	// Resource returns one of any kind.
	Resource(kind api.ResourceKind, tenant, name string) (api.Resource, bool)
	// Resources lists those of a kind and a tenant, or with "" of all tenants. It reads the whole catalog.
	Resources(kind api.ResourceKind, tenant string) []api.Resource
	// ChangeAccess calls change with a copy of a resource, which has no value if it is new, and again after a concurrent
	// change. It returns the result when the reads have it.
	ChangeAccess(ctx context.Context, kind api.ResourceKind, tenant, name, requestID string,
		change func(*api.Resource) error) (api.Resource, error)
	// ForgetZone gives up a zone that is not connected, so that deletions of tenants do not wait for it.
	ForgetZone(ctx context.Context, zone, requestID string) error
}
