package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/client"
	"github.com/rubato-faas/rubato/internal/cli/deploy"
	"github.com/rubato-faas/rubato/internal/setting"
)

func newLimit(g *globals) *cobra.Command {
	return &cobra.Command{
		Use: "limit NAME [N|none]", Short: "Show or change a function's concurrency limit", Args: cobra.RangeArgs(1, 2),
		ValidArgsFunction: g.functionNames,
		Long: `Limit how many calls of a function run at once in each zone, across all its versions. This is
deploy --max-running without a deployment: it takes effect immediately, and running calls complete.

At the limit, a synchronous call waits until its deadline, or for the function's timeout, and then fails with
429. Asynchronous calls stay queued. With 0, no call runs. "none" removes the limit.

Without a value, show the limit and the running, waiting and throttled calls in each zone.`,
		Example: "  rubato limit orders 10\n  rubato limit orders\n  rubato limit orders 0\n  rubato limit orders none",
		RunE: func(cmd *cobra.Command, a []string) error {
			var to setting.Patch
			if len(a) > 1 {
				if err := to.Parse("max-running", a[1]); err != nil {
					return usage("limit %q: %v", a[1], err)
				}
			}
			if name, _, qualified := strings.Cut(a[0], ":"); qualified {
				return usage("a limit holds for all versions and aliases: use the name %q", name)
			}
			return g.withClient(cmd, func(ctx context.Context, c *client.Client) (err error) {
				var l client.Limit
				if len(a) > 1 {
					l, err = c.SetMaxRunning(ctx, a[0], to.Controls(api.Controls{}).MaxRunning)
				} else {
					l, err = c.MaxRunning(ctx, a[0])
				}
				if err != nil {
					return err
				}
				if deploy.WarnLimit(cmd.ErrOrStderr(), &l); g.output == "json" {
					return writeJSON(cmd.OutOrStdout(), l)
				}
				if deploy.PrintLimit(cmd.OutOrStdout(), &l); len(a) > 1 { // other zones may not have the change yet
					return nil
				}
				return printLimitUsage(cmd.OutOrStdout(), &l)
			})
		},
	}
}

// limitOf returns the state of f's limit, or nil if it has none.
func limitOf(ctx context.Context, cmd *cobra.Command, c *client.Client, f *client.Function) *client.Limit {
	if f.Controls.MaxRunning == nil {
		return nil
	}
	l, err := c.MaxRunning(ctx, f.Name)
	if err != nil {
		if !errors.Is(err, api.ErrNotFound) {
			fmt.Fprintf(cmd.ErrOrStderr(), "the state of the concurrency limit is unavailable: %v\n", err)
		}
		return &client.Limit{MaxRunning: f.Controls.MaxRunning}
	}
	deploy.WarnLimit(cmd.ErrOrStderr(), &l)
	return &l
}

func printLimitUsage(w io.Writer, l *client.Limit) error {
	if len(l.Usage) == 0 {
		return nil
	}
	fmt.Fprintln(w)
	return table(w, "ZONE\tRUNNING\tWAITING FOR LIMIT\tTHROTTLED", func(row func(...any)) {
		for _, u := range l.Usage {
			row(u.Zone, u.Running, u.Waiting, u.Throttled)
		}
	})
}
