package main

import (
	"cmp"
	"context"
	"encoding/csv"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/client"
)

func newIssuer(g *globals) *cobra.Command {
	cmd := &cobra.Command{
		Use: "issuer", Short: "Accept the ID tokens of an OpenID Connect provider",
		Long: `Let CI jobs and people use short-lived ID tokens as bearer tokens. Rules map their claims to a tenant
and a role. These commands require an operator token.

There is no login: set RUBATO_TOKEN to an ID token, or RUBATO_TOKEN_COMMAND to a command that prints one.`,
		Example: issuerExample,
	}
	cmd.AddCommand(newIssuerSet(g), newIssuerList(g), newIssuerRemove(g))
	for _, c := range cmd.Commands() {
		c.ValidArgsFunction = cobra.NoFileCompletions
	}
	return cmd
}

const issuerExample = "  rubato issuer set github --url https://token.actions.githubusercontent.com \\\n" +
	"    --audience rubato.example.org \\\n" +
	"    --rule acme:deploy:repository=acme/shop,ref=refs/heads/main \\\n" +
	"    --rule 'acme:read:repository=acme/*'"

func newIssuerSet(g *globals) *cobra.Command {
	var s client.IssuerSettings
	var rules []string
	cmd := &cobra.Command{
		Use: "set NAME", Short: "Add an issuer, or replace it with all its rules", Args: cobra.ExactArgs(1),
		Long: `Add an issuer, or replace it with all its rules. Gateways fetch its keys from the URL's discovery
document. No other issuer may have the same URL and audience.

A rule is TENANT:ROLE:CLAIM=VALUE, with further claims after commas. A token gets the tenant and the role of the
first rule whose claims it all has. One "*" in a value stands for any text. A claim that is a list must contain
the value. Dots in a claim's name lead into objects. Put "CLAIM=VALUE" in double quotes if it has a comma.`,
		Example: issuerExample,
		RunE: func(cmd *cobra.Command, a []string) error {
			if s.URL == "" || s.Audience == "" || len(rules) == 0 {
				return usage("want --url, --audience and at least one --rule")
			}
			if err := api.CheckResourceName(api.KindIssuer, a[0]); err != nil {
				return asUsage(err)
			}
			for _, text := range rules {
				rule, err := parseRule(text)
				if err != nil {
					return err
				}
				s.Rules = append(s.Rules, rule)
			}
			return g.withClient(cmd, func(ctx context.Context, c *client.Client) error {
				issuer, err := c.SetIssuer(ctx, a[0], s)
				if err != nil {
					return err
				}
				if err := show(cmd, g.output, issuer, issuersHeading, issuerRows(issuer)); err != nil {
					return err
				}
				printWarnings(cmd, issuer.Warnings)
				return awaitReach(ctx, cmd, c, issuer.Revision)
			})
		},
	}
	f := cmd.Flags()
	f.StringVar(&s.URL, "url", "", "the issuer's URL, exactly as in the claim iss; https, except on loopback")
	f.StringVar(&s.Audience, "audience", "", "value of the claim aud; use one that no other service accepts")
	f.StringArrayVar(&rules, "rule", nil, "TENANT:ROLE:CLAIM=VALUE[,CLAIM=VALUE] (repeatable; the first match counts)")
	return cmd
}

// parseRule reads TENANT:ROLE:CLAIM=VALUE[,CLAIM=VALUE].
func parseRule(text string) (api.ClaimRule, error) {
	wrong := func(why any) (api.ClaimRule, error) {
		return api.ClaimRule{}, usage("--rule %.200q: %v", text, why)
	}
	const syntax = "want TENANT:ROLE:CLAIM=VALUE, with further claims after commas"
	parts := strings.SplitN(text, ":", 3)
	if len(parts) < 3 {
		return wrong(syntax)
	}
	rule := api.ClaimRule{Tenant: parts[0], Role: api.Role(parts[1]), Claims: map[string]string{}}
	if err := cmp.Or(api.CheckName("tenant", rule.Tenant), rule.Role.Validate()); err != nil {
		return wrong(err)
	}
	r := csv.NewReader(strings.NewReader(parts[2]))
	r.TrimLeadingSpace = true
	lines, err := r.ReadAll()
	if err != nil || len(lines) != 1 {
		return wrong(syntax)
	}
	for _, claim := range lines[0] {
		name, value, _ := strings.Cut(claim, "=")
		if name == "" || value == "" {
			return wrong(syntax)
		}
		if _, twice := rule.Claims[name]; twice {
			return wrong("want each claim once; for another value, add a rule")
		}
		rule.Claims[name] = value
	}
	return rule, nil
}

// formatRule returns what parseRule reads.
func formatRule(r api.ClaimRule) string {
	var claims []string
	for _, name := range slices.Sorted(maps.Keys(r.Claims)) {
		claims = append(claims, name+"="+r.Claims[name])
	}
	var b strings.Builder
	_ = csv.NewWriter(&b).WriteAll([][]string{claims}) // a Builder never fails
	return r.Tenant + ":" + string(r.Role) + ":" + strings.TrimSuffix(b.String(), "\n")
}

const issuersHeading = "ISSUER\tURL\tAUDIENCE\tRULE"

// issuerRows has a row for each rule.
func issuerRows(issuers ...client.Issuer) rowsFunc {
	return func(row func(...any)) {
		for _, i := range issuers {
			for _, r := range i.Rules {
				text := formatRule(r)
				if r.Disabled {
					text += " (disabled)"
				}
				row(i.Name, i.URL, i.Audience, text)
			}
			if len(i.Rules) == 0 {
				row(i.Name, i.URL, i.Audience, "-")
			}
		}
	}
}

func newIssuerList(g *globals) *cobra.Command {
	return &cobra.Command{
		Use: "list", Aliases: []string{"ls"}, Short: "List issuers and their rules", Args: cobra.NoArgs,
		Example: "  rubato issuer list",
		RunE: g.run(func(ctx context.Context, cmd *cobra.Command, c *client.Client, _ []string) error {
			all, err := c.Issuers(ctx)
			if err != nil {
				return err
			}
			return show(cmd, g.output, all, issuersHeading, issuerRows(all...))
		}),
	}
}

func newIssuerRemove(g *globals) *cobra.Command {
	return &cobra.Command{
		Use: "remove NAME", Aliases: []string{"rm"}, Short: "Remove an issuer", Args: cobra.ExactArgs(1),
		Long: `Remove an issuer, so that its ID tokens are rejected. The command waits until all zones have the
change, and names those that it has not reached.`,
		Example: "  rubato issuer remove github",
		RunE: g.run(func(ctx context.Context, cmd *cobra.Command, c *client.Client, a []string) error {
			if err := api.CheckResourceName(api.KindIssuer, a[0]); err != nil {
				return asUsage(err)
			}
			issuer, err := c.RemoveIssuer(ctx, a[0])
			if err == nil {
				err = showText(cmd, g.output, issuer, "")
			}
			if err != nil {
				return err
			}
			return awaitReach(ctx, cmd, c, issuer.Revision)
		}),
	}
}
