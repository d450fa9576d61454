package manage

import (
	"context"
	"errors"
	"fmt"
	"net/http"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/base/fanout"
	"github.com/rubato-faas/rubato/internal/gateway"
	"github.com/rubato-faas/rubato/zonesched/admin"
)

// findGroup asks the zone that the request names. Otherwise it asks this one and then the others, since a load balancer
// may have sent the root to any of them.
func (m *API) findGroup(r *http.Request, c gateway.Caller) (api.GroupStatus, error) {
	ctx, z, zone := r.Context(), m.admin.zones, m.admin.zoneOf(r)
	q := admin.QueueQuery{Tenant: c.Tenant, Group: r.PathValue("id")}
	if err := errors.Join(gateway.CheckID(q.Group), z.checkHosts(c.Tenant, zone)); err != nil {
		return api.GroupStatus{}, err
	}
	ask := func(ctx context.Context, zone string) (api.GroupStatus, error) { return z.admin.Group(ctx, zone, q) }
	status, err := ask(ctx, zone)
	if !errors.Is(err, api.ErrNotFound) || r.URL.Query().Get("zone") != "" {
		return status, err
	}
	for _, reply := range fanout.Ask(ctx, z.of(ctx, c.Tenant), placeTimeout, ask).Replies {
		if reply.Err == nil {
			return reply.Value, nil
		}
		if !errors.Is(reply.Err, api.ErrNotFound) && !errors.Is(reply.Err, api.ErrInvalid) {
			err = fmt.Errorf("%w: group %s is not in zone %s, and zone %s does not reply",
				api.ErrUnavailable, q.Group, zone, reply.Zone)
		}
	}
	return status, err
}

// getGroup serves GET /v1/groups/{id}.
func (m *API) getGroup(r *http.Request, c gateway.Caller) (any, error) { return m.findGroup(r, c) }

// cancelGroup serves DELETE /v1/groups/{id}. It responds before the calls are removed.
func (m *API) cancelGroup(r *http.Request, c gateway.Caller) (any, error) {
	status, err := m.findGroup(r, c)
	if err != nil || status.Succeeded() {
		return status, err
	}
	q := admin.QueueQuery{Tenant: c.Tenant, Group: status.ID}
	_, err = m.admin.zones.admin.CancelQueue(r.Context(), status.Zone, q)
	status.Canceled = true
	return status, err
}

// checkGroupZones rejects api.AsyncPolicy.Then while a zone of a function would ignore it. Only for 0.11.0.
func (z zones) checkGroupZones(ctx context.Context, f *api.Function) error {
	ask := func(ctx context.Context, zone string) (api.QueuePage, error) {
		return z.admin.Queue(ctx, zone, admin.QueueQuery{Tenant: f.Tenant, Function: f.Name})
	}
	for _, reply := range fanout.Ask(ctx, z.of(ctx, f.Tenant).Among(f.Sites), queryAllTimeout, ask).Replies {
		if errors.Is(reply.Err, api.ErrInvalid) {
			return fmt.Errorf("%w, or pin function %s to other zones", reply.Err, f.Name)
		}
	}
	return nil
}
