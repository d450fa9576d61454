package manage

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/coordinator/catalog"
	"github.com/rubato-faas/rubato/internal/base/author"
	"github.com/rubato-faas/rubato/internal/gateway"
	"github.com/rubato-faas/rubato/internal/gateway/internal/httpio"
)

// defaultAuditPage is the number of records in a response if the request names none.
const defaultAuditPage = 100

// audit serves GET /v1/audit.
func (a *adminRoutes) audit(r *http.Request, c gateway.Caller) (any, error) {
	q := api.AuditQuery{Tenant: r.URL.Query().Get("tenant"), Before: r.URL.Query().Get("before")}
	var errs [4]error
	if q.Tenant != "" {
		errs[0] = api.CheckName("tenant", q.Tenant)
	}
	if q.Before != "" {
		_, errs[1] = api.ParseAuditCursor(q.Before)
	}
	q.SinceMs, errs[2] = millisParam(r, "since_ms")
	q.Limit, errs[3] = httpio.CountParam(r, "limit", defaultAuditPage, api.MaxAuditPage)
	if err := cmp.Or(errs[:]...); err != nil {
		return nil, err
	}
	if !c.Operator {
		if q.Tenant = cmp.Or(q.Tenant, c.Tenant); q.Tenant != c.Tenant {
			return nil, fmt.Errorf("%w: only operators can read the audit records of another tenant", gateway.ErrForbidden)
		}
	}
	return a.zones.admin.Audit(r.Context(), catalog.AuditRequest{AuditQuery: q, Operator: c.Operator})
}

// recordTimeout limits the wait for the record of an action. Operators must be able to act without coordinators.
const recordTimeout = 2 * time.Second

// recorded adds an audit record to an operation that changes a zone, but not the catalog. If the coordinators do not
// take the record, this scheduler's log has it.
func (m *API) recorded(action string, op gateway.Operation) gateway.Operation {
	return func(r *http.Request, c gateway.Caller) (any, error) {
		v, err := op(r, c)
		if err != nil || m.Deps.RecordAction == nil {
			return v, err
		}
		record := api.AuditRecord{Action: action, Name: m.admin.zoneOf(r)}
		if node := r.PathValue("node"); node != "" {
			record.Name += "/" + node
		}
		ctx, cancel := context.WithTimeout(context.WithoutCancel(r.Context()), recordTimeout)
		defer cancel()
		if err := m.Deps.RecordAction(ctx, record, c.RequestID); err != nil {
			m.Gateway.Deps.Log.Warn("an action may be missing in the audit log",
				"action", action, "name", record.Name, "author", author.Of(ctx), "err", err)
		}
		return v, nil
	}
}
