package main

import (
	"context"
	"errors"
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
		if err := c.Look(ctx, "identity", &id); !errors.Is(err, api.ErrNotFound) || readOnly {
			return err
		}
		// Gateways up to 0.5.0 name the tenant only in its functions, which a call-only token cannot list.
		if functions, _ := c.Functions(ctx); len(functions) > 0 {
			id.Tenant = functions[0].Tenant
		}
		return nil
	})
	switch stderr := cmd.ErrOrStderr(); {
	case err != nil && required:
		return err
	case id.Tenant == "" && required:
		fmt.Fprintf(stderr, "warning: this gateway cannot confirm --tenant %s: the token determines the tenant\n", g.tenant)
	case id.Tenant == "" || id.Tenant == g.tenant || id.Operator && readOnly:
	case explicit:
		return usage("--tenant %s: the token belongs to the tenant %s", g.tenant, id.Tenant)
	default:
		fmt.Fprintf(stderr, "warning: ignoring RUBATO_TENANT=%s: the token belongs to the tenant %s\n", g.tenant, id.Tenant)
		g.tenant = id.Tenant
	}
	return nil
}
