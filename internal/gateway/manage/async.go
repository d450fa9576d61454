package manage

import (
	"context"
	"fmt"
	"net/http"
	"strings"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/gateway"
	"github.com/rubato-faas/rubato/internal/gateway/internal/httpio"
)

// AsyncSetter replaces a function's policy for asynchronous calls. It returns when Catalog has the change.
type AsyncSetter interface {
	SetAsync(ctx context.Context, tenant, name string, p api.AsyncPolicy, requestID string) error
}

// asyncView is a policy that has just been set.
type asyncView struct {
	api.AsyncPolicy
	Warnings []string `json:"warnings,omitempty"`
}

// putAsync serves PUT /v1/functions/{name}/async. A destination need not exist yet, so that functions can be deployed
// in any order.
func (m *API) putAsync(r *http.Request, c gateway.Caller) (any, error) {
	var out asyncView
	if err := httpio.ReadJSON(r, &out.AsyncPolicy); err != nil {
		return nil, err
	}
	if err := m.setAsync(r, c, out.AsyncPolicy); err != nil {
		return nil, err
	}
	for _, destination := range []string{out.OnSuccess, out.OnFailure, out.Then} {
		name, qualifier, _ := strings.Cut(destination, ":")
		if _, _, err := m.Gateway.Finder.Resolve(c.Tenant, name, qualifier); destination != "" && err != nil {
			out.Warnings = append(out.Warnings,
				fmt.Sprintf("destination %s does not exist: until it does, its calls become dead letters", destination))
		}
	}
	return out, nil
}

// deleteAsync serves DELETE /v1/functions/{name}/async.
func (m *API) deleteAsync(r *http.Request, c gateway.Caller) (any, error) {
	return nil, m.setAsync(r, c, api.AsyncPolicy{})
}

func (m *API) setAsync(r *http.Request, c gateway.Caller, p api.AsyncPolicy) error {
	if err := (&api.Controls{Async: p}).Validate(); err != nil {
		return err
	}
	f, id, err := m.Functions.findForUpdate(r, c)
	if err != nil {
		return err
	}
	if p.Then != "" && m.Gateway.Finder.Published(f.ID()).Controls.Async.Then == "" {
		if err := m.admin.zones.checkGroupZones(r.Context(), &f); err != nil {
			return err
		}
	}
	return m.Deps.Async.SetAsync(r.Context(), f.Tenant, f.Name, p, id)
}
