package client

import (
	"context"
	"net/url"
	"strconv"

	"github.com/rubato-faas/rubato/api"
)

// Audit returns a page of the audit log, newest first: for an operator that of all tenants, and otherwise that of the
// token's tenant. Without a limit, a page has up to 100 records.
func (c *Client) Audit(ctx context.Context, q api.AuditQuery) (api.AuditPage, error) {
	v := url.Values{}
	for name, text := range map[string]string{"tenant": q.Tenant, "before": q.Before} {
		if text != "" {
			v.Set(name, text)
		}
	}
	for name, n := range map[string]int64{"since_ms": q.SinceMs, "limit": int64(q.Limit)} {
		if n != 0 {
			v.Set(name, strconv.FormatInt(n, 10))
		}
	}
	return get[api.AuditPage](ctx, c, "/v1/audit?"+v.Encode())
}
