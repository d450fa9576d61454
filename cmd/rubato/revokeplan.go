//go:build linux

package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/rubato-faas/rubato/client"
	"github.com/rubato-faas/rubato/internal/base/keyring"
	"github.com/rubato-faas/rubato/internal/cli/setup"
	"github.com/rubato-faas/rubato/internal/daemons/allinone"
	"github.com/rubato-faas/rubato/internal/meter"
	"github.com/rubato-faas/rubato/zonesched/admin"
)

// rotations say what to do about each of setup.Lockout.Exposed.
var rotations = map[string]string{
	allinone.FileTokens: `all of admin/tokens.yaml, valid at every gateway: replace them, then "rubato init renew"`,
	keyring.File:        "admin/secrets.key: see docs/guides/secrets.md",
	keyring.HubFile:     "admin/hub.key and the AWS secrets of tokens: see docs/guides/tokens.md",
}

// consequences are what stops with a lockout, and what its machines may have seen.
type consequences struct{ stops, rotate []string }

// describeLockout prints what a revocation does. An incomplete list must not prevent it.
func describeLockout(ctx context.Context, w io.Writer, hub *globals, c *client.Client, l *setup.Lockout) {
	if l.Repeated {
		fmt.Fprintf(w, "Site %s is revoked already. Its revocation is sent again.\n", l.Site)
		return
	}
	machines := cmp.Or(strings.Join(l.Machines, ", "), "none")
	if l.BeforeMs != 0 {
		fmt.Fprintf(w, "Locks out all users from before %s.\nMachines that do not report newer files, and are cut off "+
			"until they have them: %s\n", meter.FormatMs(l.BeforeMs), machines)
		return
	}
	fmt.Fprintf(w, "Locks out: %s\n", machines)
	var all consequences
	for _, zone := range l.Zones {
		all.stops = append(all.stops, "zone "+zone+", with its queued calls, inputs and unreported usage")
	}
	for _, file := range l.Exposed {
		all.rotate = append(all.rotate, rotations[file])
	}
	ctx, cancel := context.WithTimeout(ctx, lockoutTimeout)
	defer cancel()
	if err := all.addTenants(ctx, hub, c, l); err != nil {
		l.Limits = append(l.Limits, "These lists are incomplete: "+err.Error())
	}
	section := func(title string, lines []string) {
		if len(lines) > 0 {
			fmt.Fprintf(w, "%s:\n  %s\n", title, strings.Join(lines, "\n  "))
		}
	}
	section("Stops with it", all.stops)
	section("Rotate afterwards", all.rotate)
	section("Limits", l.Limits)
}

// addTenants adds the tenants of a joined site, or else all that have functions.
func (all *consequences) addTenants(ctx context.Context, hub *globals, c *client.Client, l *setup.Lockout) error {
	var deployed admin.TenantsView
	sites, err := c.Sites(ctx)
	if err == nil {
		deployed, err = lookAtTenants(ctx, c, 0)
	}
	if err != nil {
		return err
	}
	site, joined := sites[l.Site]
	tenants := site.Tenants
	for _, former := range site.Former {
		all.rotate = append(all.rotate, "what tenant "+former.Name+" had there before "+meter.FormatMs(former.RemovedMs))
	}
	if !joined {
		for _, t := range deployed.Tenants {
			if t.Functions > 0 {
				tenants = append(tenants, t.Tenant)
			}
		}
	}
	defer func() { hub.as = "" }()
	for _, tenant := range tenants {
		if ctx.Err() != nil {
			return cmp.Or(err, ctx.Err())
		}
		hub.as = tenant
		tokens, tokensErr := c.Tokens(ctx, client.TokenFilter{Tenant: hub.as})
		for _, t := range tokens {
			if !joined || t.Role.AtJoinedSites() {
				all.rotate = append(all.rotate, fmt.Sprintf("token %s (%s/%s), if used there", t.ID, t.Tenant, t.Name))
			}
		}
		err = cmp.Or(err, tokensErr, all.addTenant(ctx, hub, l.Zones))
	}
	return err
}

// addTenant adds what the tenant of hub.as has.
func (all *consequences) addTenant(ctx context.Context, hub *globals, zones []string) error {
	c, err := hub.client()
	if err != nil {
		return err
	}
	elsewhere := func(zone string) bool { return !slices.Contains(zones, zone) }
	stopsIfOnlyThere := func(kind, name string, in ...string) {
		if len(in) > 0 && !slices.ContainsFunc(in, elsewhere) {
			all.stops = append(all.stops, kind+" "+hub.as+"/"+name)
		}
	}
	functions, functionsErr := c.Functions(ctx)
	for _, f := range functions {
		stopsIfOnlyThere("function", f.Name, f.Sites...)
		if len(f.Env) > 0 {
			all.rotate = append(all.rotate, "confidential variables of function "+hub.as+"/"+f.Name)
		}
	}
	secrets, secretsErr := c.Secrets(ctx)
	for _, s := range secrets {
		all.rotate = append(all.rotate, "secret "+hub.as+"/"+s.Name)
	}
	schedules, schedulesErr := c.Schedules(ctx)
	for _, s := range schedules {
		stopsIfOnlyThere("schedule", s.Name, s.Zone)
	}
	sources, sourcesErr := c.Sources(ctx)
	for _, s := range sources {
		stopsIfOnlyThere("source", s.Name, s.Zone)
	}
	return cmp.Or(functionsErr, secretsErr, schedulesErr, sourcesErr)
}
