package main

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/client"
)

func newAudit(g *globals) *cobra.Command {
	var since string
	last := 100
	cmd := &cobra.Command{
		Use: "audit", Short: "Show who changed what, and when", Args: cobra.NoArgs,
		Annotations: map[string]string{anyTenant: "yes"},
		Long: `Show the latest changes of functions, aliases, schedules, sources, secrets, tenants, tokens, issuers
and policies, and drained nodes and flushed zones, oldest first. Calls, objects, reads and failed requests are not
recorded, and neither are the values of secrets and variables.

An operator sees all records, or with --tenant those of one tenant. Other tokens see those of their tenant.

AUTHOR is the request's credential. It is "unverified" if the change was not signed with the hub key, as at an
edge site, and "unknown" in records that name none.`,
		Example: "  rubato audit\n  rubato audit --tenant acme --since 24h\n  rubato audit --last 0 -o json",
		RunE: func(cmd *cobra.Command, _ []string) error {
			from, err := parseLogTime("since", since, time.Now())
			if err != nil {
				return err
			}
			if last < 0 {
				return usage("--last %d: want 0 or more", last)
			}
			q := api.AuditQuery{SinceMs: max(from.UnixMilli(), 0)}
			if cmd.Flags().Changed("tenant") {
				q.Tenant = g.tenant
			}
			return g.withClient(cmd, func(ctx context.Context, c *client.Client) error {
				all, err := readAudit(ctx, c, q, last)
				if err != nil {
					return err
				}
				return showAudit(cmd, g.output, &all)
			})
		},
	}
	cmd.Flags().StringVar(&since, "since", "", "omit records before this time: an age like 24h, or RFC 3339")
	cmd.Flags().IntVar(&last, "last", last, "maximum number of records, the newest ones (0: all)")
	return cmd
}

// readAudit joins pages until it has last records, or with 0 all.
func readAudit(ctx context.Context, c *client.Client, q api.AuditQuery, last int) (api.AuditPage, error) {
	all := []api.AuditRecord{}
	for {
		if q.Limit = api.MaxAuditPage; last > 0 {
			q.Limit = min(q.Limit, last-len(all))
		}
		page, err := c.Audit(ctx, q)
		if all = append(all, page.Records...); err != nil || page.Next == "" || last > 0 && len(all) >= last {
			page.Records = all
			return page, err
		}
		q.Before = page.Next
	}
}

func showAudit(cmd *cobra.Command, output string, page *api.AuditPage) error {
	if page.Next != "" {
		fmt.Fprintln(cmd.ErrOrStderr(), "older records are not listed (--last 0 lists all)")
	}
	slices.Reverse(page.Records)
	return show(cmd, output, page.Records, "TIME\tAUTHOR\tTENANT\tACTION\tNAME\tVERSION\tDETAIL", func(row func(...any)) {
		for i := range page.Records {
			row(auditRow(&page.Records[i])...)
		}
	})
}

func auditRow(r *api.AuditRecord) []any {
	author, tenant, version := cmp.Or(r.Author, "unknown"), cmp.Or(r.Tenant, "-"), "-"
	if r.Author != "" && !r.Verified {
		author += " (unverified)"
	}
	if r.Former {
		tenant += " (former)"
	}
	if r.Version != 0 {
		version = strconv.FormatUint(r.Version, 10)
	}
	return []any{
		time.UnixMilli(r.UnixMs).Format(time.RFC3339), author, tenant, r.Action, cmp.Or(r.Name, "-"), version,
		cmp.Or(r.Detail, "-"),
	}
}
