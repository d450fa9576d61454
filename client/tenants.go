package client

import (
	"context"
	"net/http"
	"net/url"
	"strings"

	"github.com/rubato-faas/rubato/api"
)

// ActingAs makes an operator's client act as a tenant, with only that tenant's permissions.
func ActingAs(tenant string) Option { return func(c *Client) { c.acting = tenant } }

// route returns the path to which the client sends a request for path.
func (c *Client) route(path string) string {
	if rest, ok := strings.CutPrefix(path, "/v1/"); ok && c.acting != "" {
		return tenantPath(c.acting, "/as/"+rest)
	}
	return path
}

// Tenant is a tenant's state and limits. The methods for tenants need an operator's token. Those that change one need a
// gateway of the hub, and return when that gateway has the change.
type Tenant struct {
	Name string `json:"name"`
	api.Account
	// Revision is that of the catalog at its last change; 0 if no operator has created or changed it.
	Revision uint64   `json:"revision"`
	Warnings []string `json:"warnings,omitempty"`
}

// LimitsPatch changes the fields of api.TenantLimits that are not nil. Zero removes a limit.
type LimitsPatch struct {
	MaxRunning     *int      `json:"max_running,omitempty"`
	CallsPerSecond *int      `json:"calls_per_second,omitempty"`
	MemoryMB       *int      `json:"memory_mb,omitempty"`
	Functions      *int      `json:"functions,omitempty"`
	StoredBytes    *int64    `json:"stored_bytes,omitempty"`
	Zones          *[]string `json:"zones,omitempty"`
}

func tenantPath(name, rest string) string { return "/v1/tenants/" + url.PathEscape(name) + rest }

// Tenants lists the tenants that operators have created or changed, also deleted ones.
func (c *Client) Tenants(ctx context.Context) ([]Tenant, error) {
	return get[[]Tenant](ctx, c, "/v1/accounts")
}

// Tenant returns one tenant.
func (c *Client) Tenant(ctx context.Context, name string) (Tenant, error) {
	return get[Tenant](ctx, c, tenantPath(name, ""))
}

// CreateTenant adds a tenant. It fails with api.ErrExists if the name was created before, and is not deleted.
func (c *Client) CreateTenant(ctx context.Context, name string, limits LimitsPatch) (out Tenant, err error) {
	in := map[string]any{"name": name, "limits": limits}
	err = c.sendJSON(ctx, request{method: http.MethodPost, path: "/v1/tenants"}, in, &out)
	return out, err
}

// SetTenantLimits changes some of a tenant's limits.
func (c *Client) SetTenantLimits(ctx context.Context, name string, limits LimitsPatch) (out Tenant, err error) {
	r := request{method: http.MethodPatch, path: tenantPath(name, "/limits"), idempotent: true}
	err = c.sendJSON(ctx, r, limits, &out)
	return out, err
}

// SuspendTenant stops a tenant's requests, calls and schedules, and keeps its data.
func (c *Client) SuspendTenant(ctx context.Context, name string) (Tenant, error) {
	return c.changeTenant(ctx, http.MethodPost, tenantPath(name, "/suspend"))
}

// ResumeTenant ends a suspension.
func (c *Client) ResumeTenant(ctx context.Context, name string) (Tenant, error) {
	return c.changeTenant(ctx, http.MethodPost, tenantPath(name, "/resume"))
}

// DeleteTenant starts the deletion of a tenant and its data, which cannot be undone. It is complete when the tenant's
// state is api.TenantDeleted.
func (c *Client) DeleteTenant(ctx context.Context, name string) (Tenant, error) {
	return c.changeTenant(ctx, http.MethodDelete, tenantPath(name, ""))
}

// ForgetZone gives up a zone that is gone for good. Deletions of tenants do not wait for it any more, unless it
// connects again. It fails for a zone that is connected.
func (c *Client) ForgetZone(ctx context.Context, zone string) error {
	r := request{method: http.MethodDelete, path: "/v1/zones/" + url.PathEscape(zone), idempotent: true}
	return c.json(ctx, r, &struct{}{})
}

func (c *Client) changeTenant(ctx context.Context, method, path string) (out Tenant, err error) {
	err = c.json(ctx, request{method: method, path: path, idempotent: true}, &out)
	return out, err
}
