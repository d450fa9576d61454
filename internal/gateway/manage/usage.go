package manage

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/gateway"
	"github.com/rubato-faas/rubato/internal/gateway/internal/httpio"
	"github.com/rubato-faas/rubato/internal/meter"
	"github.com/rubato-faas/rubato/internal/objectstore/usagestore"
)

// maxUsageRows limits a page of a usage report.
const maxUsageRows = 10_000

// usageRoute returns the operation of GET /v1/usage.
func (m *API) usageRoute() gateway.Operation {
	reader := usagestore.NewReader(m.Gateway.Deps.Objects, func(ctx context.Context) ([]string, error) {
		others, err := m.Gateway.Deps.Admin.OtherZones(ctx)
		return append(others, m.Gateway.Deps.Zone), err
	})
	if m.Deps.Ledgers != nil {
		reader.Open = m.Deps.Ledgers
	}
	return func(r *http.Request, c gateway.Caller) (any, error) {
		month, err := meter.ParseMonth(cmp.Or(r.URL.Query().Get("month"), string(meter.MonthOf(time.Now()))))
		if err != nil {
			return nil, err
		}
		q, err := usageQuery(r, c)
		if err != nil {
			return nil, err
		}
		if err := checkOwnMonth(m.Gateway.Deps.Access, c, month); err != nil {
			return nil, err
		}
		s, err := reader.Summary(r.Context(), month)
		if err != nil {
			return nil, err
		}
		page, err := s.Page(q)
		noteRevoked(m.Gateway.Deps.Access, &page)
		return page, err
	}
}

func usageQuery(r *http.Request, c gateway.Caller) (q meter.Query, err error) {
	params := r.URL.Query()
	q = meter.Query{Tenant: params.Get("tenant"), ByTenant: params.Get("by") == "tenant", After: params.Get("after")}
	if q.Tenant != "" {
		if err := api.CheckName("tenant", q.Tenant); err != nil {
			return q, err
		}
	}
	if !c.Operator {
		if q.Tenant = cmp.Or(q.Tenant, c.Tenant); q.Tenant != c.Tenant {
			return q, fmt.Errorf("%w: only operators see the usage of other tenants", gateway.ErrForbidden)
		}
	}
	if by := params.Get("by"); by != "" && by != "function" && !q.ByTenant {
		return q, fmt.Errorf("%w: by=%.40q: want function or tenant", api.ErrInvalid, by)
	}
	q.Limit, err = httpio.CountParam(r, "limit", maxUsageRows, maxUsageRows)
	return q, err
}

// checkOwnMonth keeps a tenant from reading the usage of an earlier one with its name.
func checkOwnMonth(access gateway.AccessStore, c gateway.Caller, month meter.Month) error {
	a := access.Account(c.Tenant)
	if c.Operator || a == nil || a.DeletedMs == 0 || a.Gone() || month > meter.MonthOf(time.UnixMilli(a.DeletedMs)) {
		return nil
	}
	return fmt.Errorf("%w: the usage of %s includes that of an earlier tenant %s, so only operators see it",
		gateway.ErrForbidden, month, c.Tenant)
}
