//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/rubato-faas/rubato/client"
	"github.com/rubato-faas/rubato/coordinator"
	"github.com/rubato-faas/rubato/coordinator/globald"
	"github.com/rubato-faas/rubato/internal/base/console"
	"github.com/rubato-faas/rubato/internal/cli/setup"
)

func newSiteRenew(getenv func(string) string) *cobra.Command {
	o := &initOptions{getenv: getenv}
	var except []string
	cmd := &cobra.Command{
		Use: "renew [SITE]...", Short: "Renew the certificates of joined sites over their links",
		Long: `Sign new certificates for the present keys of all joined sites, or of the named ones, and deliver
them. No secret crosses a link, and nothing restarts. Run it where the directory of "rubato init" is.

The command first lists the sites and asks, since a stolen site that still has its link would get new
certificates, too. It fails if it has not renewed a site, and names each: repeat it when they are back.

A site keeps its link when its certificates expire, so that this command can still repair it. So --except does not
lock a site out: only "rubato revoke" does.`,
		Example: "  rubato site renew\n  rubato site renew --except shop7\n  rubato site renew shop3 --yes",
		RunE: func(cmd *cobra.Command, named []string) error {
			c, err := o.open()
			if err != nil {
				return err
			}
			for _, site := range slices.Concat(named, except) {
				if !c.Plan.IsJoined(site) {
					return usage("%s has no joined site %q", o.out, site)
				}
			}
			if len(named) == 0 {
				named = c.Plan.Joined
			}
			sites := slices.Compact(slices.Sorted(slices.Values(named)))
			sites = slices.DeleteFunc(sites, func(site string) bool { return slices.Contains(except, site) })
			if len(sites) == 0 {
				return usage(`no joined site to renew: for other machines, run "rubato init renew"`)
			}
			return (&renewer{cmd: cmd, cluster: c, hub: hubOf(c, getenv)}).run(sites, o.yes)
		},
	}
	f := cmd.Flags()
	f.StringVar(&o.out, "out", "rubato-cluster", "cluster directory")
	f.IntVar(&o.days, "days", 730, "validity of the new certificates, in days")
	f.StringSliceVar(&except, "except", nil, "sites that get no new certificates")
	f.BoolVarP(&o.yes, "yes", "y", false, "do not ask for confirmation")
	return cmd
}

// renewer is one run of "rubato site renew".
type renewer struct {
	cmd     *cobra.Command
	cluster *setup.Cluster
	hub     *globals
	status  globald.Status
}

func (r *renewer) run(sites []string, confirmed bool) error {
	err := r.hub.withClient(r.cmd, func(ctx context.Context, c *client.Client) error {
		return c.Look(ctx, "zones", &r.status)
	})
	if err == nil {
		err = r.list(sites)
	}
	if err == nil && !confirmed {
		err = askConsent(r.cmd, "Is each of these machines still yours?")
	}
	if err != nil {
		return err
	}
	var failed []string
	for i, site := range sites {
		for _, machine := range r.cluster.Plan.MachinesAt(site) {
			outcome := "renewed"
			if err := r.renew(machine); err != nil {
				outcome = "not renewed: " + console.OneLine(err.Error())
				failed = append(failed, site)
			}
			fmt.Fprintf(r.cmd.OutOrStdout(), "[%d/%d] %s/%s: %s\n", i+1, len(sites), site, machine, outcome)
		}
	}
	if len(failed) > 0 {
		return fmt.Errorf("some sites keep their certificates; to retry: rubato site renew %s",
			strings.Join(slices.Compact(failed), " "))
	}
	return nil
}

func (r *renewer) zoneOf(machine string) coordinator.ZoneStatus {
	name := r.cluster.Plan.Machines[machine].Zone
	for _, z := range r.status.Zones {
		if z.Name == name {
			return z
		}
	}
	return coordinator.ZoneStatus{Name: name, Stale: true}
}

func (r *renewer) list(sites []string) error {
	return table(r.cmd.OutOrStdout(), "SITE\tMACHINES\tLAST CONTACT", func(row func(...any)) {
		for _, site := range sites {
			machines, contact := r.cluster.Plan.MachinesAt(site), "unknown"
			if z := r.zoneOf(machines[0]); z.HasDigest {
				contact = fmt.Sprint(z.Age.Round(time.Second), " ago")
			}
			row(site, strings.Join(machines, " "), contact)
		}
	})
}

func (r *renewer) renew(machine string) error {
	zone := r.zoneOf(machine)
	switch {
	case r.cluster.Plan.Machines[machine].Pool:
		return errors.New(`a pool needs "rubato init renew" and "rubato site join"`)
	case zone.Stale:
		return errors.New("it is offline")
	}
	return r.hub.withClient(r.cmd, func(ctx context.Context, c *client.Client) error {
		present, err := c.Certificates(ctx, zone.Name, machine)
		if err != nil {
			return err
		}
		renewed, err := r.cluster.Extend(machine, present)
		if err != nil {
			return err
		}
		if err := c.RenewCertificates(ctx, zone.Name, machine, renewed); err != nil {
			return err
		}
		return r.cluster.KeepRenewed(machine, renewed)
	})
}
