// Package siterelay carries messages over the link of a joined site. The link has its own NATS account, with nothing
// but two subjects for frames. One relay runs on the site's server, and one on the hub server that holds the link. Each
// subscribes to what is meant for the other side, and publishes what comes from there, so daemons do not notice them.
//
// Only the hub's relay decides, with package confine. Neither remembers a request: its context travels in a ticket. So
// a reply may come after any time, and through another server. Package allinone calls Update from one goroutine.
package siterelay

import (
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go"
	"golang.org/x/time/rate"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/base/places"
	"github.com/rubato-faas/rubato/internal/daemons/servers"
	"github.com/rubato-faas/rubato/internal/objectstore/jsstore"
	"github.com/rubato-faas/rubato/internal/siterelay/confine"
)

// Config describes the relay of one server.
type Config struct {
	// Server is this machine's name, and Site its joined site, or "" at the hub.
	Server, Site string
	// Metered, at a site, makes both ends of its link leave out repeated reports.
	Metered bool
	// Bucket returns the configuration of a bucket of a site, or of api.HubName.
	Bucket func(site string, bucket wire.Bucket) jsstore.Config
}

// peersInterval is how often the hub repeats the list of peers, and measures a link's load.
const peersInterval = 10 * time.Second

// Relay has the links of one server.
type Relay struct {
	cfg     Config
	servers *servers.Servers
	log     *slog.Logger
	local   *nats.Conn // to the daemons' account
	objects *objects
	links   map[string]*link // by account
	// peers is confine.Scope.Peers. The map is replaced, never modified.
	peers    atomic.Pointer[map[string]string]
	warnings rate.Sometimes
}

// New connects a relay. It carries nothing before Update.
func New(cfg Config, s *servers.Servers, log *slog.Logger) (*Relay, error) {
	r := &Relay{cfg: cfg, servers: s, log: log, links: map[string]*link{}}
	r.warnings.Interval = time.Minute
	r.peers.Store(&map[string]string{})
	bulk, err := s.Connect("", r.onError)
	if err != nil {
		return nil, fmt.Errorf("relay: %w", err)
	}
	r.objects = &objects{conn: bulk, bucket: cfg.Bucket}
	r.local, err = s.Connect("", r.onError)
	if err == nil && cfg.Site == "" {
		_, err = r.local.Subscribe(wire.SubjectDigest, r.onDigest)
	}
	if err != nil {
		r.Close()
		return nil, fmt.Errorf("relay: %w", err)
	}
	return r, nil
}

func (r *Relay) onError(_ *nats.Conn, _ *nats.Subscription, err error) {
	r.warnings.Do(func() { r.log.Warn("the relay of joined sites has lost messages", "err", err) })
}

// onDigest learns the peers.
func (r *Relay) onDigest(m *nats.Msg) {
	var d api.Digest
	if wire.Decode(m.Data, &d) != nil || d.Validate() != nil {
		return
	}
	site := ""
	if place := places.Of(&d); place.Trusted() {
		site = place.Name()
	}
	if old := *r.peers.Load(); old[d.Zone] != site && len(old) < api.MaxZones {
		peers := maps.Clone(old)
		peers[d.Zone] = site
		maps.DeleteFunc(peers, func(_, site string) bool { return site == "" })
		r.peers.Store(&peers)
	}
}

// Update follows the server's links. At the hub, sites has the catalog's joined sites by account, and common what their
// scopes share. Call it several times a second.
func (r *Relay) Update(sites map[string]*api.Resource, common confine.Scope) (err error) {
	current := r.servers.Links()
	for account, l := range r.links {
		state, up := current[account]
		replaced := l.server != r.hubServer(state) || l.id != state.ID // the other end then has no state either
		removed := r.cfg.Site == "" && sites[account] == nil
		if !up || replaced || removed {
			l.close()
			delete(r.links, account)
			continue
		}
		l.repeatReports(common.Now)
	}
	common.Peers = *r.peers.Load()
	for account, state := range current {
		if r.cfg.Site != "" {
			err = errors.Join(err, r.updateAtSite(account, state))
		} else if site := sites[account]; site != nil {
			scope := common
			scope.Name, scope.Rev, scope.Site = site.Name, site.Rev, site.Site
			err = errors.Join(err, r.updateAtHub(&scope, state))
		}
	}
	return err
}

// hubServer returns the name in a link's subjects. So a server with a dead link gets no frames of the next one.
func (r *Relay) hubServer(state servers.Link) string {
	if r.cfg.Site == "" {
		return r.cfg.Server
	}
	return state.Server
}

func (r *Relay) updateAtSite(account string, state servers.Link) error {
	if state.Server == "" { // the handshake is not complete
		return nil
	}
	l, err := r.open(account, state, nil)
	if err != nil {
		return err
	}
	return l.carry(*l.peers.Load(),
		wire.SubjectDigest, wire.SubjectCatalog, wire.SubjectControl, wire.SubjectStatus, wire.SubjectObjects("*"))
}

func (r *Relay) updateAtHub(scope *confine.Scope, state servers.Link) error {
	l, err := r.open(scope.Account, state, new(*scope))
	if err != nil {
		return err
	}
	before, wasUp := l.scope.Load(), len(l.subs) > 0
	past := scope.Now.Sub(l.measuredAt)
	scope.Load = before.Load
	interval := peersInterval
	if l.metered.Load() {
		interval = quietInterval
	}
	if past >= interval {
		scope.Load = &api.LinkLoad{
			InBytesPerS:  float64(max(state.Sent-l.measured.Sent, 0)) / past.Seconds(),
			OutBytesPerS: float64(max(state.Received-l.measured.Received, 0)) / past.Seconds(),
		}
		l.measured, l.measuredAt = state, scope.Now
	}
	l.scope.Store(scope)
	err = l.carry(scope.Zones, wire.SubjectAnnounce, wire.SubjectObjects(scope.Name))
	if past >= interval || !wasUp || !maps.Equal(before.Peers, scope.Peers) {
		l.sendPeers()
	}
	return err
}

// Close stops relaying.
func (r *Relay) Close() {
	for _, l := range r.links {
		l.close()
	}
	r.local.Close()
	r.objects.conn.Close()
}
