package daemons

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/base/pace"
	"github.com/rubato-faas/rubato/internal/base/places"
	"github.com/rubato-faas/rubato/internal/daemons/servers"
	"github.com/rubato-faas/rubato/internal/objectstore"
	"github.com/rubato-faas/rubato/internal/objectstore/jsstore"
	"github.com/rubato-faas/rubato/internal/objectstore/linkstore"
	"github.com/rubato-faas/rubato/internal/objectstore/sitestore"
)

// sites opens the buckets of other sites, each when it is first needed: there may be no link when a daemon starts.
type sites struct {
	conn *connection
	own  places.Place
	cfg  StoreConfig // names of the hub's buckets
	// These are set before the first use.
	isRegion, isJoined func(site string) bool

	mu   sync.Mutex
	open map[string]*remoteBucket // by the name of the bucket
	// links pace the reads from each site. Results, inputs, code and models share one.
	links map[string]*pace.Window
}

// remoteBucket is a bucket of another site.
type remoteBucket struct {
	mu     sync.Mutex
	store  *jsstore.Store
	err    error // of the last attempt
	failed time.Time
}

func (c *ZoneConfig) place() places.Place { return places.New(c.Site, c.SiteRole, c.Joined) }

func newSites(conn *connection, cfg *ZoneConfig) *sites {
	return &sites{
		conn: conn, own: cfg.place(), cfg: cfg.Store,
		open: map[string]*remoteBucket{}, links: map[string]*pace.Window{},
	}
}

// store returns this site's store, joined with those of the other sites.
func (s *sites) store(own objectstore.Store, of wire.Bucket) *sitestore.Store {
	return sitestore.New(s.own.Name(), own, s.at(of))
}

// ledgers returns the store of a region's bill: that of the hub, which has the usage of all sites. It is nil elsewhere.
func (s *sites) ledgers() func(context.Context) (objectstore.Store, error) {
	if !s.own.IsRegion() {
		return nil
	}
	return func(ctx context.Context) (objectstore.Store, error) {
		return s.at(wire.BucketObjects)(ctx, api.HubName)
	}
}

// remoteTimeout limits the wait for another site when its bucket is opened. A failure is cached for remoteBackoff, so
// that callers do not wait one after another.
const (
	remoteTimeout = 3 * time.Second
	remoteBackoff = time.Second
)

// at returns a function that opens a bucket of any other site. of chooses the bucket. The hub and regions read the
// buckets of all sites, and edge sites only those of the hub and regions.
func (s *sites) at(of wire.Bucket) objectstore.Opener {
	return func(ctx context.Context, site string) (objectstore.Store, error) {
		switch {
		case site == api.HubName:
		case api.CheckName("site", site) != nil:
			return nil, api.CheckName("site", site)
		case !s.own.Trusted() && !s.isRegion(site):
			return nil, fmt.Errorf("%w: objects of site %s can be used there and at the hub, and in regions",
				api.ErrInvalid, site)
		}
		cfg := s.cfg.Bucket(site, of)
		b, link := s.bucket(site, cfg.Bucket)
		if s.isRelayed(site) {
			return &linkstore.Store{Bus: s.conn.bulk, Site: site, Bucket: of, Link: link, Timeout: cfg.OpTimeout}, nil
		}
		cfg.Link = link
		b.mu.Lock()
		defer b.mu.Unlock()
		if b.store != nil {
			return b.store, nil
		}
		if time.Since(b.failed) < remoteBackoff {
			return nil, b.err
		}
		ctx, cancel := context.WithTimeout(ctx, remoteTimeout)
		defer cancel()
		js, err := jetstream.NewWithDomain(s.conn.bulk.Conn(), site)
		if err != nil {
			return nil, err
		}
		if b.store, err = jsstore.Open(ctx, newStores(js), cfg); err != nil {
			b.store, b.failed = nil, time.Now()
			b.err = fmt.Errorf("%w: site %s does not reply: %w", api.ErrUnavailable, site, err)
			return nil, b.err
		}
		return b.store, nil
	}
}

func (s *sites) isRelayed(site string) bool { return s.own.Confined() || s.isJoined(site) }

func (s *sites) bucket(site, name string) (*remoteBucket, *pace.Window) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.open[name] == nil {
		s.open[name] = &remoteBucket{}
	}
	if s.links[site] == nil {
		s.links[site] = new(pace.Window)
		if s.isRelayed(site) {
			s.links[site].Min = linkstore.RangeBytes
		}
	}
	return s.open[name], s.links[site]
}

// Bucket returns the configuration of a bucket of a site, or of api.HubName.
func (c StoreConfig) Bucket(site string, bucket wire.Bucket) jsstore.Config {
	if site != api.HubName {
		c = c.at(site)
	}
	return map[wire.Bucket]jsstore.Config{
		wire.BucketObjects: c.Objects, wire.BucketResults: c.Results, wire.BucketModels: c.Models,
	}[bucket]
}

// linkTimeout limits the wait for the hub's reply. Once NATS has noticed that the link is down, requests fail at once.
const linkTimeout = 4 * time.Second

// metered returns a function that measures the link to the hub. It is nil at the hub.
func (z *Zone) metered() (func() *api.LinkLoad, error) {
	if place := z.cfg.place(); place.IsHub() || place.Confined() { // the hub's relay measures it
		return nil, nil
	}
	m, err := servers.NewMeter(z.conn.bus.Conn(), z.cfg.Site)
	if err != nil {
		return nil, err
	}
	return m.Load, nil
}

// linked returns a function that fails with api.ErrCutOff while the hub does not reply. It is nil at the hub.
func (c *connection) linked(cfg *ZoneConfig) func(context.Context) error {
	if cfg.place().IsHub() {
		return nil
	}
	// Every daemon of a site is permitted to send this request. Any reply will do.
	subject := "$JS." + api.HubName + ".API.STREAM.INFO.OBJ_" + cfg.Store.Objects.Bucket
	if cfg.place().Confined() {
		subject = wire.SubjectObjects(api.HubName)
	}
	return func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, linkTimeout)
		defer cancel()
		_, err := c.bus.Conn().RequestWithContext(ctx, subject, nil)
		if errors.Is(err, nats.ErrNoResponders) || errors.Is(err, context.DeadlineExceeded) {
			return api.ErrCutOff
		}
		return err
	}
}
