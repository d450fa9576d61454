package main

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/client"
	"github.com/rubato-faas/rubato/internal/base/console"
)

func newTenant(g *globals) *cobra.Command {
	cmd := &cobra.Command{
		Use: "tenant", Short: "Create, limit, suspend or delete tenants",
		Long: `A tenant owns functions, objects and secrets, and sees only its own. These commands need an
operator token, and changes need a gateway of the hub. "rubato tenants" shows the current load, and --as TENANT
runs any other command as that tenant.`,
		Example: "  rubato tenant create acme --max-running 50\n  rubato functions --as acme",
	}
	suspend := g.tenantCommand((*client.Client).SuspendTenant, &cobra.Command{
		Use: "suspend NAME", Short: "Stop a tenant's requests, calls, schedules and sources",
		Long: `Reject all requests of a tenant, also those to its public functions, and stop its schedules and sources.
Running calls complete, queued calls wait, and nothing is deleted.`,
	})
	resume := g.tenantCommand((*client.Client).ResumeTenant, &cobra.Command{
		Use: "resume NAME", Short: "End a tenant's suspension",
	})
	get := &cobra.Command{
		Use: "show NAME", Short: "Show a tenant's state and limits", Args: tenantName,
		Example: "  rubato tenant show acme", ValidArgsFunction: cobra.NoFileCompletions,
		RunE: g.run(func(ctx context.Context, cmd *cobra.Command, c *client.Client, a []string) error {
			t, err := c.Tenant(ctx, a[0])
			if err != nil {
				return err
			}
			return g.showTenant(cmd, &t)
		}),
	}
	cmd.AddCommand(newTenantCreate(g), newTenantSet(g), newTenantList(g), get, suspend, resume, newTenantDelete(g))
	return cmd
}

func tenantName(cmd *cobra.Command, a []string) error {
	if err := cobra.ExactArgs(1)(cmd, a); err != nil {
		return err
	}
	return asUsage(api.CheckName("tenant", a[0]))
}

// tenantChange has the form of client.Client's methods that change a tenant.
type tenantChange func(c *client.Client, ctx context.Context, name string) (client.Tenant, error)

// tenantCommand completes a command that changes the tenant in its argument.
func (g *globals) tenantCommand(change tenantChange, cmd *cobra.Command) *cobra.Command {
	if cmd.Example == "" {
		cmd.Example = "  rubato tenant " + cmd.Name() + " acme"
	}
	cmd.Args, cmd.ValidArgsFunction = tenantName, cobra.NoFileCompletions
	cmd.RunE = g.run(func(ctx context.Context, cmd *cobra.Command, c *client.Client, a []string) error {
		t, err := change(c, ctx, a[0])
		if err == nil {
			err = g.showTenant(cmd, &t)
		}
		if err != nil {
			return err
		}
		return awaitReach(ctx, cmd, c, t.Revision)
	})
	return cmd
}

func newTenantCreate(g *globals) *cobra.Command {
	var limits client.LimitsPatch
	create := func(c *client.Client, ctx context.Context, name string) (client.Tenant, error) {
		return c.CreateTenant(ctx, name, limits)
	}
	return addLimitFlags(&limits, g.tenantCommand(create, &cobra.Command{
		Use: "create NAME", Short: "Add a tenant",
		Long: `Add a tenant. It has no limits but those of the flags, and no access until it gets a token from
"rubato token create". A tenant of the tokens file keeps its tokens and functions.`,
		Example: "  rubato tenant create acme\n  rubato tenant create trial --max-running 5 --functions 10 --stored 1GB",
	}))
}

func newTenantSet(g *globals) *cobra.Command {
	var limits client.LimitsPatch
	set := func(c *client.Client, ctx context.Context, name string) (client.Tenant, error) {
		if limits == (client.LimitsPatch{}) {
			return client.Tenant{}, usage("want a limit to change, such as --max-running 50 (see --help)")
		}
		return c.SetTenantLimits(ctx, name, limits)
	}
	return addLimitFlags(&limits, g.tenantCommand(set, &cobra.Command{
		Use: "set NAME", Short: "Change a tenant's limits",
		Long: `Change the limits that the flags name; "none" removes one. A lower limit deletes nothing.

--zones decides only where calls run. Data stays where it was accepted, and code and variables reach every
site that was added without --tenants.`,
		Example: "  rubato tenant set acme --calls-per-second 200 --zones eu1,eu2\n  rubato tenant set acme --zones none",
	}))
}

func newTenantList(g *globals) *cobra.Command {
	var deleted bool
	cmd := &cobra.Command{
		Use: "list", Aliases: []string{"ls"}, Short: "List tenants with their states and limits", Args: cobra.NoArgs,
		Long: `List the tenants that operators have created or changed. Those that only the tokens file names
are in "rubato tenants".`,
		Example: "  rubato tenant list",
		RunE: g.run(func(ctx context.Context, cmd *cobra.Command, c *client.Client, _ []string) error {
			all, err := c.Tenants(ctx)
			if err != nil {
				return err
			}
			all = slices.DeleteFunc(all, func(t client.Tenant) bool { return t.State == api.TenantDeleted && !deleted })
			return show(cmd, g.output, all, tenantHeading, func(row func(...any)) {
				for i := range all {
					row(tenantRow(&all[i])...)
				}
			})
		}),
	}
	cmd.Flags().BoolVar(&deleted, "deleted", false, "also list deleted tenants")
	return cmd
}

func newTenantDelete(g *globals) *cobra.Command {
	var yes bool
	var forget []string
	remove := func(c *client.Client, ctx context.Context, name string) (client.Tenant, error) {
		if !yes {
			return client.Tenant{}, usage("this deletes all functions and data of the tenant %s, and cannot be undone. "+
				`Confirm it with --yes, or use "rubato tenant suspend"`, name)
		}
		for _, zone := range forget { // first, since a mistake must not start a deletion
			if err := c.ForgetZone(ctx, zone); err != nil {
				return client.Tenant{}, fmt.Errorf("--forget-zone %s: %w", zone, err)
			}
		}
		return c.DeleteTenant(ctx, name)
	}
	cmd := g.tenantCommand(remove, &cobra.Command{
		Use: "delete NAME", Aliases: []string{"rm"}, Short: "Delete a tenant and all its data",
		Long: `Revoke a tenant's tokens, and delete its functions, schedules, sources, secrets, objects, queued calls,
results, dead letters and logs. Usage and audit records stay. This cannot be undone.

The cluster completes the deletion by itself, also after a failure. The name is blocked until all zones have
confirmed it, also those that are offline. "rubato tenant show" lists the missing ones.`,
		Example: "  rubato tenant delete acme --yes\n  rubato tenant delete acme --yes --forget-zone shop",
	})
	cmd.Flags().BoolVarP(&yes, "yes", "y", false, "confirm the deletion")
	cmd.Flags().StringSliceVar(&forget, "forget-zone", nil,
		"zones that are gone for good: no deletion waits for them any more, so erase their disks")
	return cmd
}

const tenantHeading = "TENANT\tSTATE\tSINCE\tLIMITS"

func tenantRow(t *client.Tenant) []any {
	since := "-"
	if t.SinceMs > 0 {
		since = time.UnixMilli(t.SinceMs).Format(time.RFC3339)
	}
	state := string(t.State)
	if len(t.Purging) > 0 {
		state += " (waits for " + strings.Join(t.Purging, ", ") + ")"
	}
	return []any{t.Name, state, since, formatLimits(&t.Limits)}
}

func (g *globals) showTenant(cmd *cobra.Command, t *client.Tenant) error {
	for _, w := range t.Warnings {
		fmt.Fprintln(cmd.ErrOrStderr(), "warning:", console.OneLine(w))
	}
	return show(cmd, g.output, t, tenantHeading, oneRow(tenantRow(t)...))
}
