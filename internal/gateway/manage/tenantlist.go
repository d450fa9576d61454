package manage

import (
	"cmp"
	"errors"
	"math"
	"net/http"
	"slices"
	"strings"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/gateway"
	"github.com/rubato-faas/rubato/internal/gateway/internal/httpio"
	"github.com/rubato-faas/rubato/zonesched/admin"
)

// tenantPage is the response to GET /v1/tenants.
type tenantPage struct {
	admin.TenantsView
	// Accounts are those of the listed tenants, with ?accounts=true. Without it, it is nil.
	Accounts []accountView `json:"accounts,omitzero"`
}

// tenants serves GET /v1/tenants: what tenants use in all zones, and what was rejected.
func (a *accounts) tenants(r *http.Request, _ gateway.Caller) (any, error) {
	limit, limitErr := httpio.CountParam(r, "limit", 100, math.MaxInt)
	offset, offsetErr := httpio.CountParam(r, "offset", 0, math.MaxInt)
	if r.URL.Query().Get("offset") == "0" { // the first page; other counts begin at 1
		offsetErr = nil
	}
	withAccounts, err := httpio.BoolParam(r, "accounts")
	if err := errors.Join(limitErr, offsetErr, err); err != nil {
		return nil, err
	}
	search, states := strings.ToLower(r.URL.Query().Get("search")), r.URL.Query()["state"]
	if err := a.finder.Ready(); err != nil && (withAccounts || states != nil) {
		return nil, err
	}
	all, err := a.zones.admin.Tenants(r.Context(), math.MaxInt)
	if err != nil {
		return nil, err
	}
	found := slices.DeleteFunc(all.Tenants, func(t admin.TenantView) bool {
		account := cmp.Or(a.store.Account(t.Tenant), &api.Account{State: api.TenantActive})
		inState := states == nil || slices.Contains(states, string(account.State))
		return !inState || !strings.Contains(t.Tenant, search)
	})
	found = found[min(offset, len(found)):]
	page := tenantPage{TenantsView: all}
	page.Tenants = found[:min(limit, len(found))]
	page.More = len(found) - len(page.Tenants)
	if withAccounts {
		page.Accounts = []accountView{}
		for _, t := range page.Tenants {
			if stored, ok := a.store.Resource(api.KindAccount, t.Tenant, t.Tenant); ok {
				page.Accounts = append(page.Accounts, viewAccount(&stored))
			}
		}
	}
	return page, nil
}
