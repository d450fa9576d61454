package client

import (
	"context"
	"net/url"

	"github.com/rubato-faas/rubato/api"
)

// UsageQuery selects a usage report.
type UsageQuery struct {
	// Month is a month in UTC, such as "2026-12". Empty means the current one.
	Month string
	// Tenant is empty for all tenants that the token may see: an operator sees all, anybody else only their own.
	Tenant string
	// ByTenant asks for one row for each tenant.
	ByTenant bool
}

// Usage returns the usage of a month, with the rows of all its pages. Check UsageReport.Missing before billing.
func (c *Client) Usage(ctx context.Context, q UsageQuery) (api.UsageReport, error) {
	all, err := c.UsagePage(ctx, q, "")
	q.Month = all.Month // the month may end meanwhile
	for err == nil && all.Next != "" {
		var page api.UsageReport
		page, err = c.UsagePage(ctx, q, all.Next)
		all.Rows, all.Next = append(all.Rows, page.Rows...), page.Next
	}
	if err != nil {
		return api.UsageReport{}, err
	}
	return all, nil
}

// UsagePage returns one page of Usage. after is UsageReport.Next of the previous page, or empty for the first.
func (c *Client) UsagePage(ctx context.Context, q UsageQuery, after string) (api.UsageReport, error) {
	params := url.Values{}
	for name, value := range map[string]string{"month": q.Month, "tenant": q.Tenant, "after": after} {
		if value != "" {
			params.Set(name, value)
		}
	}
	if q.ByTenant {
		params.Set("by", "tenant")
	}
	return get[api.UsageReport](ctx, c, "/v1/usage?"+params.Encode())
}
