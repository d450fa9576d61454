package main

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/client"
	"github.com/rubato-faas/rubato/zonesched/admin"
)

// lookAtTenants returns up to limit tenants, or with 0 all.
func lookAtTenants(ctx context.Context, c *client.Client, limit int) (v admin.TenantsView, _ error) {
	err := c.Look(ctx, view("tenants", "", "limit", strconv.Itoa(cmp.Or(limit, math.MaxInt32))), &v)
	return v, err
}

func newTenants(g *globals) *cobra.Command {
	limit := 50
	cmd := &cobra.Command{
		Use: "tenants", Short: "Show usage and rejected requests per tenant", Args: cobra.NoArgs,
		Long: `Show each tenant's usage across all zones. Tenants with the highest usage or the most rejected
requests come first. Columns include:

  SHARE     share of the slot time used by all tenants in the last few minutes
  REJECTED  requests rejected in the last 5 to 10 minutes, by error code
  WHY       latest message for the most frequent code`,
		Example: "  rubato tenants\n  rubato tenants --limit 0 -o json",
		RunE: func(cmd *cobra.Command, _ []string) error {
			if limit < 0 {
				return usage("--limit %d: want 0 or more", limit)
			}
			return g.withClient(cmd, func(ctx context.Context, c *client.Client) error {
				v, err := lookAtTenants(ctx, c, limit)
				if err != nil {
					return err
				}
				const heading = "TENANT\tFUNCTIONS\tVERSIONS\tRUNNING\tWAITING\tSHARE\tREJECTED\tWHY"
				err = show(cmd, g.output, v, heading, func(row func(...any)) {
					for i := range v.Tenants {
						t := &v.Tenants[i]
						rejected, why := formatRejections(t.Rejected)
						row(t.Tenant, t.Functions, versions(t), t.Running, t.Waiting, fmt.Sprintf("%.1f %%", 100*t.Share), rejected, why)
					}
				})
				if err == nil && len(v.Missing) > 0 {
					fmt.Fprintf(cmd.ErrOrStderr(), "no stats from %s: unreachable\n", strings.Join(v.Missing, ", "))
				}
				if err == nil && v.More > 0 {
					fmt.Fprintf(cmd.ErrOrStderr(), "tenants not listed: %d (--limit 0 lists all)\n", v.More)
				}
				return err
			})
		},
	}
	cmd.Flags().IntVar(&limit, "limit", limit, "maximum number of tenants to list (0: all)")
	return cmd
}

// versions formats the number of a tenant's versions. Without the coordinators it is not known.
func versions(t *admin.TenantView) string {
	if t.Functions > 0 && t.Versions == 0 {
		return "-"
	}
	return strconv.Itoa(t.Versions)
}

// formatRejections formats the rejected requests, like "12 overloaded, 1 too_large", and the top code's reason.
func formatRejections(list []wire.Rejection) (counts, why string) {
	var parts []string
	most := 0
	for _, r := range list {
		parts = append(parts, fmt.Sprintf("%d %s", r.Count, r.Code))
		if r.Count > most {
			most, why = r.Count, r.Message
		}
	}
	if parts == nil {
		return "-", ""
	}
	return strings.Join(parts, ", "), why
}
