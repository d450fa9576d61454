package backup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/nats-io/nats.go/jetstream"
	"golang.org/x/sync/errgroup"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/base/conf"
	"github.com/rubato-faas/rubato/internal/base/keyring"
	"github.com/rubato-faas/rubato/internal/cli/setup"
	"github.com/rubato-faas/rubato/internal/daemons"
	"github.com/rubato-faas/rubato/internal/daemons/allinone"
	"github.com/rubato-faas/rubato/internal/objectstore"
	"github.com/rubato-faas/rubato/messaging"
	"github.com/rubato-faas/rubato/messaging/natsbus"
)

// site is a connection to the servers of an edge site, or of the hub if name is empty. Its user is unrestricted.
type site struct {
	name       string
	zone       string // that of its first server
	generation uint64 // setting etcd.generation
	bus        messaging.Bus
	objects    objectstore.Store
	models     objectstore.Store // only at the hub
	hubKey     keyring.Hub       // signs changes; set by a restore
	progress   io.Writer
}

// sites are the hub, and then the edge sites.
type sites []*site

func (all sites) at(name string) *site {
	for _, s := range all {
		if s.name == name {
			return s
		}
	}
	return nil
}

func (all sites) hub() *site { return all[0] }

// edges returns the names of the edge sites.
func (all sites) edges() []string {
	names := []string{} // a list in JSON, also if it is empty
	for _, s := range all[1:] {
		names = append(names, s.name)
	}
	return names
}

func (all sites) close() {
	for _, s := range all {
		_ = s.bus.Close() // all requests have their replies
	}
}

// maxDials limits concurrent dials. Most of those to a fleet only wait for their timeout.
const maxDials = 256

// errUnreachable means that no server of a site has accepted the connection.
var errUnreachable = errors.New("cannot connect")

// skips reports whether Without names a site.
func (o *Options) skips(site string) bool {
	return site != "" && slices.ContainsFunc(o.Without, func(pattern string) bool { return api.MatchZone(pattern, site) })
}

// connect connects to the hub, and optionally to all sites. A joined site may be behind a router, so it sets
// o.unreached instead of failing.
func (o *Options) connect(ctx context.Context, withSites bool) (all sites, err error) {
	o.unreached = nil
	defer func() {
		if err != nil {
			all.close()
		}
	}()
	if len(o.NATS) > 0 {
		to := natsbus.DefaultConfig()
		to.URLs, to.CredsFile, to.TLS.CA = o.NATS, o.Creds, o.CA
		s, err := dial(ctx, "", to, daemons.DefaultStores(), o.Progress)
		if err != nil {
			return nil, err
		}
		s.generation = 1
		return sites{s}, nil
	}
	c, err := setup.Open(o.Dir, time.Now(), time.Hour)
	if errors.Is(err, api.ErrInvalid) {
		return nil, fmt.Errorf("%w: %w", ErrUsage, err)
	} else if err != nil {
		return nil, err
	}
	names := slices.Sorted(maps.Keys(c.Plan.Sites))
	for _, pattern := range o.Without {
		matches := func(name string) bool { return api.MatchZone(pattern, name) }
		if !slices.ContainsFunc(slices.Concat(names, c.Plan.Revoked), matches) {
			return nil, fmt.Errorf("%w: --without %q: the cluster has no such edge site", ErrUsage, pattern)
		}
	}
	hub, err := o.dialServer(ctx, c, "", c.Plan.Servers[0], o.Progress)
	if err != nil {
		return nil, err
	}
	if !withSites {
		return sites{hub}, nil
	}
	edges, err := o.dialSites(ctx, c, slices.DeleteFunc(names, o.skips))
	return append(sites{hub}, edges...), err
}

// dialSites returns those that it has reached, also with an error.
func (o *Options) dialSites(ctx context.Context, c *setup.Cluster, names []string) (reached sites, err error) {
	dialed, errs := make(sites, len(names)), make([]error, len(names))
	var dials errgroup.Group
	dials.SetLimit(maxDials)
	for i, name := range names {
		dials.Go(func() error {
			dialed[i], errs[i] = o.dialServer(ctx, c, name, c.Plan.Sites[name][0], io.Discard)
			return nil
		})
	}
	err = dials.Wait()
	for i, name := range names {
		switch {
		case errs[i] == nil:
			reached = append(reached, dialed[i])
		case c.Plan.IsJoined(name) && errors.Is(errs[i], errUnreachable):
			o.unreached = append(o.unreached, name)
		default:
			err = errors.Join(err, fmt.Errorf("edge site %s (skip it with --without %[1]s): %w", name, errs[i]))
		}
	}
	return reached, err
}

// dialServer connects to a site with the settings of one of its servers.
func (o *Options) dialServer(
	ctx context.Context, c *setup.Cluster, name, server string, progress io.Writer,
) (*site, error) {
	cfg := allinone.DefaultConfig()
	if err := conf.Load(&cfg, conf.Options{File: filepath.Join(o.Dir, server, "site.yaml")}); err != nil {
		return nil, fmt.Errorf("read the server addresses: %w", err)
	}
	to := cfg.Scheduler.NATS
	to.CredsFile, to.Inbox = c.Operator(name), ""
	s, err := dial(ctx, name, to, cfg.Store, progress)
	if err == nil {
		s.generation, s.zone = cfg.Scheduler.Etcd.Generation, cfg.Zone
	}
	return s, err
}

func dial(
	ctx context.Context, name string, to natsbus.Config, stores daemons.StoreConfig, progress io.Writer,
) (*site, error) {
	to.Name = "rubato-backup"
	bus, err := natsbus.Connect(to, slog.New(slog.DiscardHandler))
	if err != nil {
		return nil, fmt.Errorf("%w: %w", errUnreachable, err)
	}
	s := &site{name: name, bus: bus, progress: progress}
	js, err := jetstream.New(bus.Conn())
	if err == nil && name != "" {
		stores.Objects.Bucket += "_" + name
	} else if err == nil {
		s.models, err = daemons.AwaitBucket(ctx, js, stores.Models, progress)
	}
	if err == nil {
		s.objects, err = daemons.AwaitBucket(ctx, js, stores.Objects, progress)
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("open the cluster's objects: %w", err), bus.Close())
	}
	return s, nil
}

// list returns the objects of a site. Artifacts at an edge site are copies of those at the hub. Claims on
// dead letters belong to the queues, which are not saved.
func (s *site) list(ctx context.Context) (out []objectstore.Info, err error) {
	err = s.objects.Each(ctx, "t/", func(i objectstore.Info) {
		if (s.name == "" || !objectstore.IsArtifact(i.Key)) && !objectstore.IsResent(i.Key) {
			out = append(out, i)
		}
	})
	slices.SortFunc(out, func(a, b objectstore.Info) int { return strings.Compare(a.Key, b.Key) })
	return out, err
}
