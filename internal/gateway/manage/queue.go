package manage

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"strconv"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/gateway"
	"github.com/rubato-faas/rubato/internal/gateway/internal/httpio"
	"github.com/rubato-faas/rubato/zonesched/admin"
)

// queueRoute serves a method of /v1/queue, which asks the leader of one zone.
func (m *API) queueRoute(
	ask func(ctx context.Context, zone string, q admin.QueueQuery) (api.QueuePage, error),
) gateway.HandlerFunc {
	return m.ok(func(r *http.Request, c gateway.Caller) (_ any, err error) {
		params, zone := r.URL.Query(), m.admin.zoneOf(r)
		q := admin.QueueQuery{Tenant: c.Tenant, Function: params.Get("function"), Group: params.Get("group")}
		switch {
		case q.Group != "" && q.Function != "":
			err = fmt.Errorf("%w: want either a function or a group", api.ErrInvalid)
		case q.Group != "":
			err = gateway.CheckID(q.Group)
		case q.Function != "" || r.Method == http.MethodDelete:
			err = api.CheckFunction(q.Function)
		}
		if err != nil {
			return nil, err
		}
		if q.After, err = strconv.ParseUint(cmp.Or(params.Get("after"), "0"), 10, 64); err != nil {
			return nil, fmt.Errorf("%w: after=%.40q: want the value of next in a page", api.ErrInvalid, params.Get("after"))
		}
		if q.Limit, err = httpio.CountParam(r, "limit", defaultListedCalls, admin.MaxQueuedPerPage); err != nil {
			return nil, err
		}
		if err := m.admin.zones.checkHosts(c.Tenant, zone); err != nil {
			return nil, err
		}
		return ask(r.Context(), zone, q)
	})
}
