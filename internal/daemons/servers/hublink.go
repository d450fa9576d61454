package servers

import (
	"context"
	"crypto/tls"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"github.com/rubato-faas/rubato/internal/base/nearest"
	"github.com/rubato-faas/rubato/internal/base/tasks"
)

const (
	// busyBytes is the traffic between two calls of Busy that indicates a transfer. Reports and grants are smaller.
	busyBytes = 32 << 10
	// moveTimeout limits the search for another server.
	moveTimeout = 30 * time.Second
)

// hubLink is the leaf connection of a site's server. It implements nearest.Conn.
type hubLink struct {
	nats      *NATS
	hub       Hub
	tls       *tls.Config // for probes
	tunnels   []*tunnel
	announced *announcements
	moving    sync.Mutex
	log       *slog.Logger
	bytes     int64 // in both directions, at the last call of Busy
}

// watchLinks keeps a site's link at a near server that has a leader, and lets a hub say whether it has one. Without TLS
// there are no probes, and a link stays with any server that works.
func (s *Servers) watchLinks(log *slog.Logger) error {
	atSite := len(s.cfg.Hub.Addresses) > 0
	if !s.cfg.TLS.Enabled() || !atSite && s.cfg.Ports.Leaf == 0 {
		return nil
	}
	ctx := s.watcher.Ctx
	s.watcher.Go(func() { s.watchAnnouncements(ctx, log) })
	if !atSite {
		return nil
	}
	link, err := s.hubLink(log)
	if err != nil {
		return err
	}
	hub, timeout := s.cfg.Hub, leaderlessTimeout
	if hub.Metered {
		timeout = meteredLeaderless
	}
	s.watcher.Go(func() { link.followLeader(ctx, timeout) }) // one address may be that of a load balancer
	if len(hub.Addresses) > 1 && hub.Proxy == nil && !hub.Metered {
		s.watcher.Go(func() { nearest.Follow(ctx, link, s.cfg.Hub.Addresses) })
	}
	return nil
}

func (s *Servers) hubLink(log *slog.Logger) (*hubLink, error) {
	client, err := s.cfg.TLS.Client()
	return &hubLink{nats: s.NATS, hub: s.cfg.Hub, tls: client, tunnels: s.tunnels, announced: &s.announced, log: log}, err
}

// info returns the zero value while the link is down.
func (l *hubLink) info() server.LeafInfo {
	all, err := l.nats.current.Load().Leafz(nil)
	if err != nil || len(all.Leafs) == 0 {
		return server.LeafInfo{}
	}
	return *all.Leafs[0]
}

func (l *hubLink) Server() nearest.Server {
	info := l.info()
	rtt, err := time.ParseDuration(info.RTT)
	if err != nil {
		return nearest.Server{}
	}
	current := nearest.Server{Address: address(info.IP, info.Port), RTT: rtt}
	for _, t := range l.tunnels {
		if t.ln.Addr().String() == current.Address {
			current.Address = t.address
		}
	}
	return current
}

func (l *hubLink) Busy() bool {
	info, before := l.info(), l.bytes
	l.bytes = info.InBytes + info.OutBytes
	return l.bytes-before > busyBytes || l.hub.Forwarding != nil && l.hub.Forwarding()
}

// Move ignores servers without a leader, so that the link never returns to one that it had to leave.
func (l *hubLink) Move(ctx context.Context, servers []nearest.Server) {
	led := l.withLeader(ctx, servers)
	if len(led) == 0 || l.Server().RTT-led[0].RTT < nearest.MinSaving {
		return
	}
	l.log.Info("moving the link to a nearer server of the hub", "address", led[0].Address, "rtt", led[0].RTT)
	l.moveTo(ctx, led)
}

// followLeader moves the link away from a server that has no coordinator leader, until ctx is done. See leader.go.
func (l *hubLink) followLeader(ctx context.Context, timeout time.Duration) {
	var id uint64
	var since time.Time // of the link, or of its last probe
	for now := range tasks.Poll(ctx, timeout/15) {
		if current := l.info().ID; current != id {
			id = current
			since = now
		}
		if id != 0 && now.Sub(since) >= timeout && !l.announced.within(timeout) {
			l.leaveLeaderless(ctx)
			since = time.Now()
		}
	}
}

// leaveLeaderless moves the link if its server has no leader, and another one has.
func (l *hubLink) leaveLeaderless(ctx context.Context) {
	led := l.withLeader(ctx, nearest.Measure(ctx, l.hub.Addresses...))
	current := l.info().Name
	if len(led) == 0 || slices.ContainsFunc(led, func(s hubServer) bool { return s.name == current }) {
		return
	}
	l.log.Warn("the hub's server has no coordinator leader: moving the link", "from", current, "to", led[0].name)
	l.moveTo(ctx, led)
}

// hubServer is a server of the hub that has a leader.
type hubServer struct {
	nearest.Server
	name string
}

// withLeader returns those of the servers that are known to have a leader, in the same order.
func (l *hubLink) withLeader(ctx context.Context, servers []nearest.Server) []hubServer {
	all := make([]hubServer, len(servers))
	var probes sync.WaitGroup
	for i, s := range servers {
		probes.Go(func() { all[i] = hubServer{s, l.hub.probeLeader(ctx, s.Address, l.tls)} })
	}
	probes.Wait()
	return slices.DeleteFunc(all, func(s hubServer) bool { return s.name == "" })
}

// moveTo closes the link until it reaches the first of the servers, or one that is about as near. NATS always takes the
// next address of its list.
func (l *hubLink) moveTo(ctx context.Context, servers []hubServer) {
	l.moving.Lock()
	defer l.moving.Unlock()
	ctx, cancel := context.WithTimeout(ctx, moveTimeout)
	defer cancel()
	var closed uint64
	for attempts := len(l.hub.Addresses); attempts > 0 && tasks.Sleep(ctx, linkRetry/10); {
		info := l.info()
		if info.Name == "" || info.ID == closed { // the next link is not up yet
			continue
		}
		suits := func(s hubServer) bool { return s.name == info.Name && s.RTT < servers[0].RTT+nearest.MinSaving }
		if slices.ContainsFunc(servers, suits) {
			return
		}
		closed = info.ID
		for _, t := range l.tunnels {
			t.moved.Store(true)
		}
		_ = l.nats.current.Load().DisconnectClientByID(closed) // an error means that it is closed already
		attempts--
	}
}
