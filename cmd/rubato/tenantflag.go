package main

import (
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/client"
	gw "github.com/rubato-faas/rubato/internal/gateway"
)

// anyTenant marks commands in which an operator may name any tenant: they only read, or the request names the tenant.
const anyTenant = "any-tenant"

// identityTimeout limits the lookup of a token's tenant if the command can do without it.
const identityTimeout = 5 * time.Second

// checkTenant compares --tenant with the tenant of the token, which is the one that a gateway acts for. RUBATO_TENANT
// only gets a warning, since it may be left over from a local cluster.
func (g *globals) checkTenant(cmd *cobra.Command) error {
	if cmd.Flags().Changed("as") {
		return g.checkActing(cmd)
	}
	if g.tenant == "" || !g.hasToken() {
		return nil
	}
	explicit, readOnly := cmd.Flags().Changed("tenant"), cmd.Annotations[anyTenant] != ""
	required := explicit && !readOnly
	var id gw.Identity
	err := g.withClient(cmd, func(ctx context.Context, c *client.Client) error {
		if !required {
			var cancel context.CancelFunc
			ctx, cancel = context.WithTimeout(ctx, identityTimeout)
			defer cancel()
		}
		return c.Look(ctx, "identity", &id)
	})
	switch stderr := cmd.ErrOrStderr(); {
	case err != nil && required:
		return err
	case id.Tenant == "" || id.Tenant == g.tenant || id.Operator && readOnly:
	case explicit && id.Operator:
		return usage("--tenant %s: the token belongs to the tenant %s. To act as another one, use --as", g.tenant, id.Tenant)
	case explicit:
		return usage("--tenant %s: the token belongs to the tenant %s", g.tenant, id.Tenant)
	default:
		fmt.Fprintf(stderr, "warning: ignoring RUBATO_TENANT=%s: the token belongs to the tenant %s\n", g.tenant, id.Tenant)
		g.tenant = id.Tenant
	}
	return nil
}

// checkActing checks --as once, since commands take "not found" for a missing function.
func (g *globals) checkActing(cmd *cobra.Command) error {
	switch err := api.CheckName("tenant", g.as); {
	case err != nil:
		return usage("--as: %v", err)
	case cmd.Flags().Changed("tenant") && g.tenant != g.as:
		return usage("want --as or --tenant, not both")
	case cmd.Name() == "doctor":
		return usage("--as: doctor checks the whole cluster, which a tenant cannot")
	}
	g.tenant = g.as
	return g.withClient(cmd, func(ctx context.Context, c *client.Client) error {
		return c.Look(ctx, "identity", &gw.Identity{})
	})
}
