package gateway

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"regexp"

	"github.com/rubato-faas/rubato/api"
)

// An operator acts as a tenant by sending the tenant's requests to /v1/tenants/TENANT/as/ in place of /v1/. A header
// would be simpler, but if a proxy dropped it, the request would change the operator's own functions.

var actingRE = regexp.MustCompile(`^/v1/tenants/([^/%]+)/as/`)

type actingKey struct{}

// actingAs returns the tenant that a request acts as, or "".
func actingAs(r *http.Request) string {
	tenant, _ := r.Context().Value(actingKey{}).(string)
	return tenant
}

// unwrapActing returns the tenant's own form of a request that acts as it. It returns other requests unchanged.
func unwrapActing(r *http.Request) *http.Request {
	escaped := r.URL.EscapedPath()
	found := actingRE.FindStringSubmatch(escaped)
	if found == nil {
		return r
	}
	u := *r.URL
	u.RawPath = "/v1/" + escaped[len(found[0]):]
	u.Path, _ = url.PathUnescape(u.RawPath) // EscapedPath returns a valid encoding
	r = r.WithContext(context.WithValue(r.Context(), actingKey{}, found[1]))
	r.URL = &u
	return r
}

// apiPath returns the path under which the sender of r reaches a route. rest is what follows /v1/.
func apiPath(r *http.Request, rest string) string {
	if tenant := actingAs(r); tenant != "" {
		return "/v1/tenants/" + tenant + "/as/" + rest
	}
	return "/v1/" + rest
}

// actAs returns the identity of an operator who acts as a tenant. It has only that tenant's permissions.
func (a *Auth) actAs(who Identity, tenant string) (Identity, error) {
	if !who.Operator {
		return who, fmt.Errorf("%w: only operators can act as a tenant", ErrForbidden)
	}
	account, err := a.FindAccount(tenant)
	if err == nil && account.State == api.TenantDeleted {
		err = CheckNotDeleted(tenant, account)
	}
	if err != nil {
		return who, err
	}
	return Identity{Tenant: tenant, Credential: who.Credential, Acting: true}, nil
}

// FindAccount returns a tenant's account. A tenant that only its tokens or functions name is active and unlimited.
func (a *Auth) FindAccount(tenant string) (*api.Account, error) {
	if err := errors.Join(api.CheckName("tenant", tenant), a.catalog.catalog.Ready()); err != nil {
		return nil, err
	}
	if account := a.catalog.store.Account(tenant); account != nil {
		return account, nil
	}
	if a.hasFileToken(tenant) || len(a.catalog.catalog.Functions(tenant)) > 0 ||
		len(a.catalog.store.Resources(api.KindToken, tenant)) > 0 {
		return &api.Account{State: api.TenantActive}, nil
	}
	return nil, fmt.Errorf(`%w: no tenant %s ("rubato tenant create %[2]s" adds it)`, api.ErrNotFound, tenant)
}

// CheckNotDeleted fails for a tenant that is deleted, or is being deleted.
func CheckNotDeleted(tenant string, a *api.Account) error {
	switch a.State {
	case api.TenantDeleting:
		return fmt.Errorf("%w: tenant %s is being deleted, which cannot be undone", api.ErrInvalid, tenant)
	case api.TenantDeleted:
		return fmt.Errorf(`%w: tenant %s is deleted ("rubato tenant create %[2]s" adds a new one)`, api.ErrNotFound, tenant)
	}
	return nil
}
