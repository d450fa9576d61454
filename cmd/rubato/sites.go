//go:build linux

package main

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"time"

	"github.com/nats-io/nkeys"
	"github.com/spf13/cobra"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/client"
	"github.com/rubato-faas/rubato/internal/base/freeport"
	"github.com/rubato-faas/rubato/internal/base/keyring"
	"github.com/rubato-faas/rubato/internal/base/places"
	"github.com/rubato-faas/rubato/internal/base/relay"
	"github.com/rubato-faas/rubato/internal/base/tasks"
	"github.com/rubato-faas/rubato/internal/daemons"
	"github.com/rubato-faas/rubato/internal/daemons/servers"
	"github.com/rubato-faas/rubato/zonesched/admin"
)

// localSite is a region or an edge site of `rubato up`, with the link to its hub.
type localSite struct {
	*daemons.Cluster
	name      string
	rtt       time.Duration
	closeLink func()
}

func (s *localSite) String() string {
	if s.rtt == 0 {
		return fmt.Sprintf("site %-6s %s", s.name, s.GatewayURLs()[0])
	}
	return fmt.Sprintf("region %s %s (%v from the hub)", s.name, s.GatewayURLs()[0], s.rtt)
}

func siteDir(data, name string) string { return filepath.Join(data, "sites", name) }

// cutFile exists while the link of a site is cut.
func cutFile(data, name string) string { return filepath.Join(siteDir(data, name), "cut") }

// regionRTT is the round trip between the hub and the first region. Each further region is as much farther away.
const regionRTT = 40 * time.Millisecond

// controlPlane returns the options of a hub whose regions run the functions, and get its gateway's address.
func controlPlane(o daemons.Options) daemons.Options {
	o.Zones = []daemons.ZoneSpec{{Name: "control", Tier: "core", Region: api.HubName}}
	o.Zone.SiteRole = api.SiteControl
	o.Nodes, o.Schedulers, o.Attach, o.Listen = 0, 1, nil, ""
	return o
}

// startSites starts the regions, the unconfined sites and the joined sites, with their gateways on consecutive ports.
// hubURL is that of a gateway. After an error, it returns those that run.
func startSites(ctx context.Context, u *upOptions, hub daemons.Options, hubURL string) (sites []*localSite, _ error) {
	regions := u.regions
	host, text, err := net.SplitHostPort(hub.Listen)
	if err != nil {
		return nil, err
	}
	port, _ := strconv.Atoi(text) // with 0, all get free ports
	if regions == 0 && port > 0 {
		port++ // the hub has the first one
	}
	for i := range regions + u.sites + u.joinedSites {
		o, rtt, tier := hub, time.Duration(0), "edge"
		o.Links = nil
		switch joined := i - regions - u.sites; {
		case joined >= 0:
			o.Site = joinedSiteName(joined)
			if err := joinSite(ctx, &o, hubURL, u.siteTenants); err != nil {
				return sites, fmt.Errorf("site %s: %w", o.Site, err)
			}
		case i >= regions:
			o.Site = fmt.Sprint("site", i-regions+1)
		default:
			o.Site, rtt, tier = fmt.Sprint("region", i+1), time.Duration(i+1)*regionRTT, "core"
			o.Zone.SiteRole = api.SiteRegion
			o.Zone.Zone.HubKeyFile = filepath.Join(hub.Dir, keyring.HubFile)
			o.Zone.Zone.SecretsKeyFile = filepath.Join(hub.Dir, keyring.File)
		}
		o.Zones = []daemons.ZoneSpec{{Name: o.Site, Tier: tier, Region: o.Site}}
		if i > 0 || regions == 0 { // model servers belong to the first gateway
			o.Attach = nil
		}
		if port > 0 {
			o.Listen = net.JoinHostPort(host, strconv.Itoa(port+i))
		}
		s, err := startSite(ctx, &hub, o, rtt)
		if err != nil {
			return sites, err
		}
		sites = append(sites, s)
	}
	return sites, nil
}

// reportTimeout limits awaitReports. A site that takes longer appears later.
const reportTimeout = 10 * time.Second

// awaitReports waits until the hub knows all sites, so that the first command finds none offline.
func awaitReports(ctx context.Context, hub *daemons.Cluster, sites []*localSite) {
	ctx, cancel := context.WithTimeout(ctx, reportTimeout)
	defer cancel()
	for range tasks.Poll(ctx, linkInterval) {
		known, _ := hub.Zones[0].Daemon.Admin.OtherPlaces(ctx, places.Place{}, "") // none after an error
		missing := func(s *localSite) bool { return !slices.Contains(known, admin.PlaceZone{Zone: s.name}) }
		if !slices.ContainsFunc(sites, missing) {
			return
		}
	}
}

func joinedSiteName(i int) string { return fmt.Sprint("shop", i+1) }

// linkAccount returns the api.Site.Account of a local site, which is the same at each start. It signs nothing.
func linkAccount(site string) string {
	seed := sha256.Sum256([]byte(site))
	key, _ := nkeys.FromRawSeed(nkeys.PrefixByteAccount, seed[:]) // the length is valid
	return servers.PublicKey(key)
}

// joinSite does what "rubato init add --tenants" does: it stores the site at the hub, and gives it its key for secrets.
// o still has the hub's directory.
func joinSite(ctx context.Context, o *daemons.Options, hubURL string, tenants []string) error {
	account, dir := linkAccount(o.Site), siteDir(o.Dir, o.Site)
	o.Links = []string{account}
	o.Zone.Joined = true
	o.Zone.Zone.SecretsKeyFile = filepath.Join(dir, keyring.File)
	hub, err := client.New([]string{hubURL})
	if err != nil {
		return err
	}
	for _, tenant := range tenants {
		_, err := hub.CreateTenant(ctx, tenant, client.LimitsPatch{})
		if err != nil && !errors.Is(err, api.ErrExists) {
			return err
		}
	}
	_, err = hub.SetSite(ctx, o.Site, api.Site{Account: account, Zones: []string{o.Site}, Tenants: tenants})
	if err != nil {
		return err
	}
	ring, err := keyring.Read(filepath.Join(o.Dir, keyring.File))
	if err != nil {
		return err
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	return ring.ForSite(account).Write(o.Zone.Zone.SecretsKeyFile)
}

// startSite starts a site behind a dedicated link with this round trip.
func startSite(ctx context.Context, hub *daemons.Options, o daemons.Options, rtt time.Duration) (*localSite, error) {
	name := o.Site
	o.Dir, o.Coordinators, o.Leaves = siteDir(hub.Dir, name), 0, 0
	if err := os.MkdirAll(o.Dir, 0o700); err != nil {
		return nil, err
	}
	if err := heal(cutFile(hub.Dir, name)); err != nil { // of an earlier `rubato up`
		return nil, err
	}
	ln, err := freeport.Listen()
	if err != nil {
		return nil, err
	}
	link := relay.New(ln, net.JoinHostPort("127.0.0.1", strconv.Itoa(hub.Leaves)))
	link.SetShape(relay.Shape{RTT: rtt})
	stop := tasks.Background(context.WithoutCancel(ctx), func(ctx context.Context) {
		for range tasks.Poll(ctx, linkInterval) {
			_, err := os.Stat(cutFile(hub.Dir, name))
			link.Cut(err == nil)
		}
	})
	s := &localSite{name: name, rtt: rtt, closeLink: func() {
		stop()
		link.Close()
	}}
	o.Hub = servers.Hub{Addresses: []string{link.Addr()}}
	if s.Cluster, err = daemons.Up(ctx, o); err != nil {
		s.closeLink()
		return nil, fmt.Errorf("site %s: %w", name, err)
	}
	return s, nil
}

// linkInterval is how often a site checks whether its link is to be cut.
const linkInterval = 100 * time.Millisecond

// newLinkCommands adds `rubato site cut` and `rubato site heal`.
func newLinkCommands() []*cobra.Command {
	data := "rubato-data"
	link := func(use, short, done string, change func(file string) error) *cobra.Command {
		cmd := &cobra.Command{
			Use: use + " NAME", Short: short, Args: cobra.ExactArgs(1), Example: "  rubato site " + use + " site1",
			Long: short + `. NAME is a site or a region of "rubato up".`,
			RunE: func(cmd *cobra.Command, args []string) error {
				name := args[0]
				if err := api.CheckName("site", name); err != nil {
					return usage("%v", err)
				}
				if _, err := os.Stat(siteDir(data, name)); err != nil {
					return usage("no site %s in %s: start it with rubato up --sites 1 or --regions 3, or set --data to "+
						"its data directory", name, data)
				}
				if err := change(cutFile(data, name)); err != nil {
					return err
				}
				_, err := fmt.Fprintf(cmd.OutOrStdout(), done+"\n", name)
				return err
			},
		}
		cmd.Flags().StringVar(&data, "data", data, "data directory of rubato up")
		return cmd
	}
	return []*cobra.Command{
		link("cut", "Disconnect an edge site or a region from its hub", "site %s is cut off", func(file string) error {
			return os.WriteFile(file, nil, 0o600)
		}),
		link("heal", "Reconnect an edge site or a region to its hub", "site %s is reconnected", heal),
	}
}

// heal removes a cutFile.
func heal(file string) error {
	if err := os.Remove(file); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}
