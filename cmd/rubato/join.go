//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/user"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/client"
	"github.com/rubato-faas/rubato/internal/base/places"
	"github.com/rubato-faas/rubato/internal/cli/setup"
)

// prepareJoin carries out --tenants, and lets the cluster register a joined site.
func (o *initOptions) prepareJoin(cmd *cobra.Command, c *setup.Cluster) error {
	if cmd.Flags().Changed("tenants") {
		if o.site == "" || len(o.regions) > 0 || len(o.tenants) == 0 {
			return usage("--tenants needs --site and at least one tenant")
		}
		if err := c.Join(o.site, o.tenants[0]); err != nil {
			return asUsage(err)
		}
	}
	isNew := c.Plan.IsJoined(o.site) && c.Plan.Sites[o.site] == nil
	if isNew {
		if err := c.Plan.SetLink(o.site, o.link); err != nil {
			return asUsage(err)
		}
	} else if slices.ContainsFunc([]string{"hub", "proxy", "metered"}, cmd.Flags().Changed) {
		return usage("--hub, --proxy and --metered are for a new site with --tenants. At an existing site, set hub, " +
			"hub_tls_first, hub_proxy or metered in its site.yaml")
	}
	if o.secrets && c.Plan.IsJoined(o.site) {
		return usage("--secrets: a joined site always gets the secrets of its tenants, and no others")
	}
	c.Register = func(site api.Site) error {
		err := o.register(cmd, hubOf(c, o.getenv), site)
		if err != nil {
			return fmt.Errorf("store site %s at the hub (no file was written): %w", o.site, err)
		}
		return nil
	}
	return nil
}

// register stores a site with the tenants of --tenants, or else with those that it has.
func (o *initOptions) register(cmd *cobra.Command, hub *globals, site api.Site) error {
	var before []string
	err := hub.withClient(cmd, func(ctx context.Context, c *client.Client) error {
		sites, err := c.Sites(ctx)
		before = sites[o.site].Tenants
		return err
	})
	site.Tenants = before
	if len(o.tenants) > 0 {
		site.Tenants = o.tenants
	}
	if removed := slices.DeleteFunc(slices.Clone(before), site.Hosts); len(removed) > 0 {
		fmt.Fprintf(cmd.OutOrStdout(), "This erases the functions, inputs and queued calls of %s at site %s.\n",
			strings.Join(removed, ", "), o.site)
		if !o.yes {
			err = askConsent(cmd, "Continue?")
		}
	}
	if err != nil {
		return err
	}
	added := slices.DeleteFunc(slices.Clone(site.Tenants), func(name string) bool { return slices.Contains(before, name) })
	undecided := listUndecided(cmd, hub, added)
	return hub.withClient(cmd, func(ctx context.Context, c *client.Client) error {
		stored, err := c.SetSite(ctx, o.site, site)
		if err == nil {
			fmt.Fprintf(cmd.OutOrStdout(), "Tenants of site %s: %s\n%s", o.site, strings.Join(stored.Tenants, ", "), undecided)
		}
		return err
	})
}

// undecidedTimeout limits the wait for the hub, without which an unconfined site can be added too.
const undecidedTimeout = 5 * time.Second

const undecidedAdvice = "Their calls at the site may run at the hub. Deploy each with --only-zone if it needs a " +
	"device or data there,\nand otherwise with --anywhere.\n"

// listUndecided describes the functions with neither a pin nor --anywhere, of those tenants that have no site yet.
func listUndecided(cmd *cobra.Command, hub *globals, tenants []string) (text string) {
	for _, tenant := range tenants {
		names, err := undecidedOf(cmd.Context(), hub, tenant)
		if err != nil {
			fmt.Fprintf(cmd.ErrOrStderr(), "warning: cannot list the undecided functions of tenant %s: %v\n", tenant, err)
			break
		}
		if len(names) > 0 {
			text += fmt.Sprintf("Functions of %s with neither --only-zone nor --anywhere: %s\n", tenant,
				strings.Join(names, ", "))
		}
	}
	if text == "" {
		return ""
	}
	return text + undecidedAdvice
}

func undecidedOf(ctx context.Context, hub *globals, tenant string) (names []string, _ error) {
	ctx, cancel := context.WithTimeout(ctx, undecidedTimeout)
	defer cancel()
	c, err := hub.client()
	if err != nil {
		return nil, err
	}
	client.ActingAs(tenant)(c)
	if zones, err := c.EdgeZones(ctx); err != nil || len(zones) > 0 {
		return nil, err
	}
	functions, err := c.Functions(ctx)
	for _, f := range functions {
		if len(f.Sites) == 0 && !f.Controls.Anywhere && f.Runtime != api.RuntimeModel {
			names = append(names, f.Name)
		}
	}
	return names, err
}

// noteUndecided is listUndecided for a new unconfined site, which counts for all tenants. Such a site is not stored at
// the hub, so the hub is only asked if RUBATO_SERVER names it.
func (o *initOptions) noteUndecided(cmd *cobra.Command, cluster *setup.Cluster) {
	text := "Check the functions that have neither --only-zone nor --anywhere.\n" + undecidedAdvice
	if o.getenv("RUBATO_SERVER") != "" {
		hub := hubOf(cluster, o.getenv)
		hub.timeout = undecidedTimeout
		var names []string
		err := hub.withClient(cmd, func(ctx context.Context, c *client.Client) error {
			list, err := lookAtTenants(ctx, c, 0)
			for _, t := range list.Tenants {
				if t.Functions > 0 {
					names = append(names, t.Tenant)
				}
			}
			return err
		})
		if err == nil {
			text = listUndecided(cmd, hub, names)
		}
	}
	fmt.Fprint(cmd.OutOrStdout(), text)
}

// packSites writes the files of the joined sites that have any of these machines, and says what to do with them.
func packSites(w io.Writer, c *setup.Cluster, machines []string) error {
	changed := map[string]bool{}
	for _, name := range machines {
		changed[c.Plan.JoinedSiteOf(name)] = true
	}
	for _, site := range c.Plan.Joined {
		if !changed[site] {
			continue
		}
		if err := c.Pack(site); err != nil {
			return err
		}
		fmt.Fprintf(w, "Copy %s to each machine of the site, and run there:\n  rubato site join %s.join\n",
			c.JoinFile(site), site)
	}
	return nil
}

// serviceDir has the files of the packages' service.
const serviceDir = "/etc/rubato"

func newSiteJoin() *cobra.Command {
	var machine, dir string
	cmd := &cobra.Command{
		Use: "join FILE", Short: "Install the files of a joined site on this machine", Args: cobra.ExactArgs(1),
		Long: `Install this machine's configuration and keys from the file of "rubato init add --tenants". Run it
again after "rubato init renew"; a running machine needs no restart. An existing site.yaml is kept.`,
		Example: "  rubato site join shop.join\n  rubato site join shop.join --machine till2 --to /srv/rubato",
		RunE: func(cmd *cobra.Command, a []string) error {
			text, err := os.ReadFile(a[0])
			if err != nil {
				return usage("%v", err)
			}
			paths, err := setup.Unpack(text, machine, dir)
			if err != nil {
				return asUsage(fmt.Errorf("%s: %w", a[0], err))
			}
			start := "rubato site -c " + filepath.Join(dir, "site.yaml")
			if service, unknown := user.Lookup("rubato"); unknown == nil && dir == serviceDir {
				start = "systemctl enable --now rubato"
				uid, _ := strconv.Atoi(service.Uid) // a number on Linux
				for _, path := range paths {
					err = errors.Join(err, os.Chown(path, uid, -1))
				}
			}
			fmt.Fprintf(cmd.OutOrStdout(), "Installed in %s. Delete %s, which has the site's keys.\n"+
				"Start the machine, unless it is running:\n  %s\n", dir, a[0], start)
			return err
		},
	}
	cmd.Flags().StringVar(&machine, "machine", "", "name of this machine, if the site has several")
	cmd.Flags().StringVar(&dir, "to", serviceDir, "directory for the files")
	return cmd
}

// warnIfUnconfined says what a new site can do if it is not a joined one.
func (o *initOptions) warnIfUnconfined(cmd *cobra.Command, c *setup.Cluster) {
	if c.Plan.At(o.site).Kind() == places.UnconfinedSite {
		fmt.Fprintf(cmd.ErrOrStderr(), "warning: whoever has a machine of site %s can read and change the functions of "+
			"all tenants. A site that you add with \"rubato init add --site NAME --tenants TENANT\" cannot.\n", o.site)
	}
}
