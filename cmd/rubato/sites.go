//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/base/freeport"
	"github.com/rubato-faas/rubato/internal/base/keyring"
	"github.com/rubato-faas/rubato/internal/base/relay"
	"github.com/rubato-faas/rubato/internal/base/tasks"
	"github.com/rubato-faas/rubato/internal/daemons"
	"github.com/rubato-faas/rubato/internal/daemons/servers"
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

// startSites starts the regions and then the edge sites, with their gateways on consecutive ports. After an error, it
// returns those that run.
func startSites(ctx context.Context, hub daemons.Options, regions, edges int) (sites []*localSite, _ error) {
	host, text, err := net.SplitHostPort(hub.Listen)
	if err != nil {
		return nil, err
	}
	port, _ := strconv.Atoi(text) // with 0, all get free ports
	if regions == 0 && port > 0 {
		port++ // the hub has the first one
	}
	for i := range regions + edges {
		o, rtt, tier := hub, time.Duration(0), "edge"
		o.Site = fmt.Sprint("site", i-regions+1)
		if i < regions {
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
			Long: short + `. NAME is one of "rubato up --sites" or "rubato up --regions".`,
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
