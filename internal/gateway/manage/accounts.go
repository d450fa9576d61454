package manage

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/gateway"
	"github.com/rubato-faas/rubato/internal/gateway/internal/httpio"
)

// accounts serves the routes with which operators manage tenants.
type accounts struct {
	store  gateway.AccessStore
	finder gateway.Finder
	auth   *gateway.Auth
	zones  zones
}

// accountView is an account as operators see it.
type accountView struct {
	Name string `json:"name"`
	api.Account
	Revision uint64   `json:"revision"`
	Warnings []string `json:"warnings,omitempty"`
}

func viewAccount(r *api.Resource) accountView {
	return accountView{Name: r.Name, Account: *r.Account, Revision: r.Rev}
}

// list serves GET /v1/accounts.
func (a *accounts) list(*http.Request, gateway.Caller) (any, error) {
	if err := a.finder.Ready(); err != nil {
		return nil, err
	}
	all := a.store.Resources(api.KindAccount, "")
	views := make([]accountView, len(all))
	for i := range all {
		views[i] = viewAccount(&all[i])
	}
	return views, nil
}

// get serves GET /v1/tenants/{tenant}.
func (a *accounts) get(r *http.Request, _ gateway.Caller) (any, error) {
	tenant := r.PathValue("tenant")
	account, err := a.auth.FindAccount(tenant)
	if err != nil {
		return nil, err
	}
	if stored, ok := a.store.Resource(api.KindAccount, tenant, tenant); ok {
		return viewAccount(&stored), nil
	}
	return accountView{Name: tenant, Account: *account}, nil
}

// newAccount is the body of POST /v1/tenants.
type newAccount struct {
	Name   string           `json:"name"`
	Limits api.TenantLimits `json:"limits"`
}

// create serves POST /v1/tenants.
func (a *accounts) create(r *http.Request, c gateway.Caller) (any, error) {
	var in newAccount
	if err := httpio.ReadJSON(r, &in); err != nil {
		return nil, err
	}
	if err := errors.Join(api.CheckName("tenant", in.Name), a.finder.Ready()); err != nil {
		return nil, err
	}
	return a.write(r.Context(), c, in.Name, func(stored *api.Resource) error {
		switch old := stored.Account; {
		case old == nil || old.State == api.TenantDeleted:
			stored.Account = &api.Account{State: api.TenantActive, SinceMs: time.Now().UnixMilli(), Limits: in.Limits}
			return nil
		case old.State == api.TenantDeleting:
			return fmt.Errorf("%w: tenant %s is being deleted, and its name is blocked until all zones have confirmed "+
				`that ("rubato tenant show %[2]s" lists them)`, api.ErrExists, in.Name)
		}
		return fmt.Errorf(`%w: tenant %s exists ("rubato tenant set" changes its limits)`, api.ErrExists, in.Name)
	})
}

// setLimits serves PATCH /v1/tenants/{tenant}/limits. Limits that the body does not name stay.
func (a *accounts) setLimits(r *http.Request, c gateway.Caller) (any, error) {
	var patch json.RawMessage
	if err := httpio.ReadJSON(r, &patch); err != nil {
		return nil, err
	}
	return a.change(r, c, func(account *api.Account) error {
		d := json.NewDecoder(bytes.NewReader(patch))
		d.DisallowUnknownFields()
		if err := d.Decode(&account.Limits); err != nil {
			return fmt.Errorf("%w: body: %w", api.ErrInvalid, err)
		}
		return gateway.CheckNotDeleted(r.PathValue("tenant"), account)
	})
}

// setState serves the routes that suspend, resume and delete a tenant.
func (a *accounts) setState(state api.TenantState) gateway.Operation {
	return func(r *http.Request, c gateway.Caller) (any, error) {
		tenant := r.PathValue("tenant")
		if state == api.TenantDeleting && tenant == c.Tenant && !a.auth.Off() {
			return nil, fmt.Errorf("%w: your token belongs to the tenant %s, and would be revoked with it: use an "+
				"operator token of another tenant", api.ErrInvalid, tenant)
		}
		return a.change(r, c, func(account *api.Account) error {
			err := gateway.CheckNotDeleted(tenant, account)
			switch {
			case err != nil && state == api.TenantDeleting: // a retry
				return nil
			case err == nil && account.State != state:
				account.State, account.SinceMs = state, time.Now().UnixMilli()
			}
			return err
		})
	}
}

// forgetZone serves DELETE /v1/zones/{zone}.
func (a *accounts) forgetZone(r *http.Request, c gateway.Caller) (any, error) {
	zone := r.PathValue("zone")
	return map[string]string{"name": zone}, a.store.ForgetZone(r.Context(), zone, c.RequestID)
}

// change changes the account of the request's tenant, which gets one if it has none yet.
func (a *accounts) change(r *http.Request, c gateway.Caller, change func(*api.Account) error) (any, error) {
	tenant := r.PathValue("tenant")
	if _, err := a.auth.FindAccount(tenant); err != nil {
		return nil, err
	}
	return a.write(r.Context(), c, tenant, func(stored *api.Resource) error {
		if stored.Account == nil {
			stored.Account = &api.Account{State: api.TenantActive, SinceMs: time.Now().UnixMilli()}
		}
		return change(stored.Account)
	})
}

func (a *accounts) write(ctx context.Context, c gateway.Caller, tenant string,
	change func(*api.Resource) error) (any, error) {
	stored, err := a.store.ChangeAccess(ctx, api.KindAccount, tenant, tenant, c.RequestID, func(r *api.Resource) error {
		if err := change(r); err != nil {
			return err
		}
		r.Account.Limits.Zones = slices.Compact(slices.Sorted(slices.Values(r.Account.Limits.Zones)))
		return nil
	})
	if err != nil {
		return nil, err
	}
	v := viewAccount(&stored)
	v.Warnings = a.zones.unknownZones(ctx, v.Limits.Zones, "", nil) // for an operator
	return v, nil
}
