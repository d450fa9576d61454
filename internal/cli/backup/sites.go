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

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/base/conf"
	"github.com/rubato-faas/rubato/internal/base/keyring"
	"github.com/rubato-faas/rubato/internal/cli/setup"
	"github.com/rubato-faas/rubato/internal/daemons"
	"github.com/rubato-faas/rubato/internal/daemons/allinone"
	"github.com/rubato-faas/rubato/internal/objectstore"
	"github.com/rubato-faas/rubato/messaging/natsbus"
)

// site is a connection to the servers of an edge site, or of the hub if name is empty. Its user is unrestricted.
type site struct {
	name       string
	zone       string // that of its first server
	generation uint64 // setting etcd.generation
	bus        *natsbus.Bus
	objects    objectstore.Store
	models     objectstore.Store // only at the hub
	hubKey     keyring.Hub       // signs changes; set by a restore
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

// connect connects to the hub and to all edge sites.
func (o *Options) connect(ctx context.Context) (all sites, err error) {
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
	servers := map[string][]string{"": c.Plan.Servers}
	maps.Copy(servers, c.Plan.Sites)
	for _, name := range o.Without {
		isSite := name != "" && servers[name] != nil
		if !isSite && !slices.Contains(c.Plan.Revoked, name) {
			return nil, fmt.Errorf("%w: --without %q: the cluster has no such edge site", ErrUsage, name)
		}
		delete(servers, name)
	}
	for _, name := range slices.Sorted(maps.Keys(servers)) {
		cfg := allinone.DefaultConfig()
		file := filepath.Join(o.Dir, servers[name][0], "site.yaml")
		if err := conf.Load(&cfg, conf.Options{File: file}); err != nil {
			return all, fmt.Errorf("read the server addresses: %w", err)
		}
		to := cfg.Scheduler.NATS
		to.CredsFile, to.Inbox = c.Operator(name), ""
		s, err := dial(ctx, name, to, cfg.Store, o.Progress)
		if err != nil && name != "" {
			return all, fmt.Errorf("edge site %s (skip it with --without %[1]s): %w", name, err)
		} else if err != nil {
			return all, err
		}
		s.generation, s.zone = cfg.Scheduler.Etcd.Generation, cfg.Zone
		all = append(all, s)
	}
	return all, nil
}

func dial(
	ctx context.Context, name string, to natsbus.Config, stores daemons.StoreConfig, progress io.Writer,
) (*site, error) {
	to.Name = "rubato-backup"
	bus, err := natsbus.Connect(to, slog.New(slog.DiscardHandler))
	if err != nil {
		return nil, err
	}
	s := &site{name: name, bus: bus}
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
