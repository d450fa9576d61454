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
	"github.com/rubato-faas/rubato/internal/base/relay"
	"github.com/rubato-faas/rubato/internal/base/tasks"
	"github.com/rubato-faas/rubato/internal/daemons"
	"github.com/rubato-faas/rubato/internal/daemons/servers"
)

// edgeSite is a site of `rubato up`, with the link to its hub.
type edgeSite struct {
	*daemons.Cluster
	name      string
	closeLink func()
}

func siteDir(data, name string) string { return filepath.Join(data, "sites", name) }

// cutFile exists while the link of a site is cut.
func cutFile(data, name string) string { return filepath.Join(siteDir(data, name), "cut") }

// startSite starts the i-th site, with one zone, behind a dedicated link. Its gateway has the i-th port after the
// hub's.
func startSite(ctx context.Context, hub daemons.Options, i int) (*edgeSite, error) {
	o, name := hub, fmt.Sprintf("site%d", i)
	o.Dir, o.Coordinators, o.Leaves, o.Site = siteDir(hub.Dir, name), 0, 0, name
	o.Attach = nil
	host, text, err := net.SplitHostPort(hub.Listen)
	if err != nil {
		return nil, err
	}
	if port, err := strconv.Atoi(text); err == nil && port > 0 {
		o.Listen = net.JoinHostPort(host, strconv.Itoa(port+i))
	}
	o.Zones = []daemons.ZoneSpec{{Name: name, Tier: "edge", Region: name}}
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
	stop := tasks.Background(context.WithoutCancel(ctx), func(ctx context.Context) {
		for range tasks.Poll(ctx, linkInterval) {
			_, err := os.Stat(cutFile(hub.Dir, name))
			link.Cut(err == nil)
		}
	})
	s := &edgeSite{name: name, closeLink: func() {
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
			Long: short + `. NAME is an edge site started by "rubato up --sites".`,
			RunE: func(cmd *cobra.Command, args []string) error {
				name := args[0]
				if err := api.CheckName("site", name); err != nil {
					return usage("%v", err)
				}
				if _, err := os.Stat(siteDir(data, name)); err != nil {
					return usage("no site %s in %s: start it with rubato up --sites 1, or set --data to its data "+
						"directory", name, data)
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
		link("cut", "Disconnect an edge site from its hub", "site %s is cut off", func(file string) error {
			return os.WriteFile(file, nil, 0o600)
		}),
		link("heal", "Reconnect an edge site to its hub", "site %s is reconnected", heal),
	}
}

// heal removes a cutFile.
func heal(file string) error {
	if err := os.Remove(file); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}
