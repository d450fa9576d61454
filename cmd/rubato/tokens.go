package main

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/client"
	"github.com/rubato-faas/rubato/internal/base/console"
	gw "github.com/rubato-faas/rubato/internal/gateway"
	"github.com/rubato-faas/rubato/internal/gateway/manage"
)

func newToken(g *globals) *cobra.Command {
	cmd := &cobra.Command{
		Use: "token", Short: "Create, list or revoke tokens",
		Long: `Manage the tokens in the catalog, which all gateways accept beside those of their tokens files. These
commands require an operator token. Their --tenant can name any tenant, and they ignore RUBATO_TENANT.`,
		Example: "  TOKEN=$(rubato token create ci --tenant acme --role deploy --expires 90d)\n" +
			"  rubato token revoke ci --tenant acme",
	}
	cmd.AddCommand(newTokenCreate(g), newTokenList(g), newTokenRevoke(g))
	for _, c := range cmd.Commands() {
		c.Annotations, c.ValidArgsFunction = map[string]string{anyTenant: "yes"}, cobra.NoFileCompletions
	}
	return cmd
}

// namedTenant returns --tenant, without its default: a leftover RUBATO_TENANT must not decide whose token is meant.
func (g *globals) namedTenant(cmd *cobra.Command) string {
	if cmd.Flags().Changed("tenant") {
		return g.tenant
	}
	return ""
}

func newTokenCreate(g *globals) *cobra.Command {
	var s client.TokenSettings
	var lifetime time.Duration
	cmd := &cobra.Command{
		Use: "create NAME --tenant TENANT --role ROLE", Short: "Create a token, and print it once",
		Args: cobra.ExactArgs(1),
		Long: `Create a token for an existing tenant. Standard output has only the token. The cluster stores its hash,
so it cannot be shown again. Each role includes those before it:

  call      call functions and models
  read      read settings, logs and objects, but no values of variables
  deploy    change all that belongs to the tenant
  operator  run the cluster and all tenants

The role monitor stands apart: it only reads the metrics and health of the cluster.

With --aws, the output is three shell variables: RUBATO_TOKEN, AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY. The
last two work at the hub and in regions, but not at edge sites.`,
		Example: "  TOKEN=$(rubato token create ci --tenant acme --role deploy --expires 90d)\n" +
			"  rubato token create terraform --tenant acme --role deploy --aws > acme.env",
		RunE: func(cmd *cobra.Command, a []string) error {
			s.Name, s.Tenant, s.LifetimeMs = a[0], g.namedTenant(cmd), lifetime.Milliseconds()
			switch {
			case s.Tenant == "" || s.Role == "":
				return usage("want --tenant, and --role with call, read, deploy, operator or monitor")
			case cmd.Flags().Changed("expires") && lifetime < time.Second:
				return usage("--expires %v: want 1s or more; without the flag, the token never expires", lifetime)
			}
			err := cmp.Or(api.CheckResourceName(api.KindToken, s.Name), api.CheckName("tenant", s.Tenant), s.Role.Validate())
			if err != nil {
				return asUsage(err)
			}
			return g.withClient(cmd, func(ctx context.Context, c *client.Client) error {
				return g.createToken(ctx, cmd, c, s)
			})
		},
	}
	f := cmd.Flags()
	f.StringVar((*string)(&s.Role), "role", "", "call, read, deploy, operator or monitor")
	f.DurationVar(&lifetime, "expires", 0, "time until the token expires, such as 12h or 90d (default: never)")
	f.BoolVar(&s.AWS, "aws", false, "also issue an access key and a secret key for AWS clients")
	complete(cmd, "role", "call", "read", "deploy", "operator", "monitor")
	return cmd
}

func (g *globals) createToken(ctx context.Context, cmd *cobra.Command, c *client.Client, s client.TokenSettings) error {
	t, err := c.CreateToken(ctx, s)
	if err != nil {
		return err
	}
	text := t.Token + "\n"
	if s.AWS {
		text = fmt.Sprintf("export RUBATO_TOKEN=%s\nexport AWS_ACCESS_KEY_ID=%s\nexport AWS_SECRET_ACCESS_KEY=%s\n",
			t.Token, t.AccessKey, t.SecretKey)
	}
	if err := showText(cmd, g.output, t, text); err != nil {
		return err
	}
	fmt.Fprintf(cmd.ErrOrStderr(), "created token %s (%s) of tenant %s; it is shown only once\n", t.Name, t.ID, t.Tenant)
	printWarnings(cmd, t.Warnings)
	return awaitReach(ctx, cmd, c, t.Revision)
}

func printWarnings(cmd *cobra.Command, warnings []string) {
	for _, w := range warnings {
		fmt.Fprintln(cmd.ErrOrStderr(), "warning:", console.OneLine(w))
	}
}

func newTokenList(g *globals) *cobra.Command {
	var f client.TokenFilter
	cmd := &cobra.Command{
		Use: "list", Aliases: []string{"ls"}, Short: "List tokens, without their text", Args: cobra.NoArgs,
		Long:    `List the active tokens of all tenants, or of --tenant. Those of tokens files are not listed.`,
		Example: "  rubato token list\n  rubato token list --tenant acme --all",
		RunE: g.run(func(ctx context.Context, cmd *cobra.Command, c *client.Client, _ []string) error {
			f.Tenant = g.namedTenant(cmd)
			all, err := c.Tokens(ctx, f)
			if err != nil {
				return err
			}
			slices.SortStableFunc(all, func(a, b client.Token) int {
				return cmp.Or(cmp.Compare(a.Tenant, b.Tenant), cmp.Compare(a.Name, b.Name),
					cmp.Compare(a.CreatedMs, b.CreatedMs))
			})
			return show(cmd, g.output, all, tokensHeading, func(row func(...any)) {
				for i := range all {
					row(tokenRow(&all[i])...)
				}
			})
		}),
	}
	cmd.Flags().BoolVar(&f.All, "all", false, "also list expired and revoked tokens")
	return cmd
}

const tokensHeading = "TENANT\tTOKEN\tID\tROLE\tSTATE\tCREATED\tEXPIRES\tAWS"

func tokenRow(t *client.Token) []any {
	expires, aws := "never", "no"
	if t.ExpiresMs != 0 {
		expires = time.UnixMilli(t.ExpiresMs).Format(time.RFC3339)
	}
	if t.AccessKey != "" {
		aws = "yes"
	}
	return []any{t.Tenant, t.Name, t.ID, t.Role, t.State, time.UnixMilli(t.CreatedMs).Format(time.RFC3339), expires, aws}
}

func newTokenRevoke(g *globals) *cobra.Command {
	return &cobra.Command{
		Use: "revoke NAME|ID", Short: "Revoke a token", Args: cobra.ExactArgs(1),
		Long: `Revoke a token and its AWS secret, for good. A name must belong to one active token, of all tenants or
of --tenant. The argument can also be a leaked token itself.

The command waits until all zones have the change, and names those that it has not reached. They accept the token
until they reconnect. To check again, repeat the command with the ID.`,
		Example: "  rubato token revoke ci --tenant acme\n  rubato token revoke 5f1c0a9b27d3e846",
		RunE: g.run(func(ctx context.Context, cmd *cobra.Command, c *client.Client, a []string) error {
			id, err := findToken(ctx, c, g.namedTenant(cmd), a[0])
			if err != nil {
				return err
			}
			t, err := c.RevokeToken(ctx, id)
			if err != nil {
				return err
			}
			if err := show(cmd, g.output, t, tokensHeading, oneRow(tokenRow(&t)...)); err != nil {
				return err
			}
			printWarnings(cmd, t.Warnings)
			return awaitReach(ctx, cmd, c, t.Revision)
		}),
	}
}

// maxTokensNamed limits the tokens that an error names.
const maxTokensNamed = 10

// findToken returns the ID of the token that a name, an ID or the token itself means. tenant can be "".
func findToken(ctx context.Context, c *client.Client, tenant, arg string) (string, error) {
	if id, ok := gw.TokenID(arg); ok {
		arg = id
	}
	f, of := client.TokenFilter{Tenant: tenant, All: manage.IsTokenID(arg)}, ""
	if tenant != "" {
		of = " of tenant " + tenant
	}
	if f.All && tenant == "" {
		return arg, nil
	}
	if !f.All {
		if f.Name = arg; api.CheckResourceName(api.KindToken, arg) != nil { // not quoted, since it may be secret
			return "", usage("want the name or the ID of a token")
		}
	}
	found, err := c.Tokens(ctx, f)
	if err != nil {
		return "", err
	}
	found = slices.DeleteFunc(found, func(t client.Token) bool { return t.ID != arg && t.Name != arg })
	switch len(found) {
	case 0:
		return "", fmt.Errorf(`%w: no active token %s%s (see "rubato token list --all")`, api.ErrNotFound, arg, of)
	case 1:
		return found[0].ID, nil
	}
	var named []string
	for _, t := range found[:min(len(found), maxTokensNamed)] {
		named = append(named, fmt.Sprintf("\n  %s of tenant %s, created %s", t.ID, t.Tenant,
			time.UnixMilli(t.CreatedMs).Format(time.RFC3339)))
	}
	return "", usage("%d active tokens%s have the name %s: want an ID%s", len(found), of, arg, strings.Join(named, ""))
}
