package servers

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/base/tasks"
)

// A hub server that has lost the others still accepts links and replies to their pings, but no change of the catalog
// passes it. It cannot know whether the others are better off, so each site finds that out:
//
//  1. Every server, at the hub and at a site, notes when the coordinators' leader has last announced itself to it.
//  2. A site's server whose link has brought no announcement for leaderlessTimeout probes all addresses of the hub. It
//     opens a connection to the port for links, and offers leaderProtocol in the TLS handshake (ALPN).
//  3. A hub server accepts that protocol only if it has had an announcement within leaderTTL. Otherwise
//     the site closes the connection.
//  4. If some server has accepted it and the site's own has not, the link moves. So it stays while the whole hub has
//     no leader, and keeps carrying calls.
//
// The probe needs no further port and no NATS permission, and the hub's certificate authenticates the reply.

const (
	leaderProtocol = "rubato-has-leader"
	// leaderTTL covers three announcements.
	leaderTTL = 6 * time.Second
	// leaderlessTimeout is longer than an election, and than leaderTTL.
	leaderlessTimeout = 15 * time.Second
	// leaderProbeTimeout limits a probe, which takes three round trips.
	leaderProbeTimeout = 5 * time.Second
	// meteredLeaderless replaces leaderlessTimeout on a metered link, which passes one announcement a minute.
	meteredLeaderless = 3 * time.Minute
)

// announcements knows when this server has last received one. It is safe for concurrent use.
type announcements struct {
	last atomic.Pointer[time.Time]
}

// within reports whether an announcement has arrived in that time.
func (a *announcements) within(d time.Duration) bool {
	last := a.last.Load()
	return last != nil && time.Since(*last) < d
}

// watchAnnouncements runs until ctx is done. Its connection survives restarts of the NATS server.
func (s *Servers) watchAnnouncements(ctx context.Context, log *slog.Logger) {
	const retryDelay = time.Minute
	for ctx.Err() == nil {
		nc, err := s.Connect("", func(*nats.Conn, *nats.Subscription, error) {}) // it reconnects by itself
		if err == nil {
			_, err = nc.Subscribe(wire.SubjectAnnounce, func(*nats.Msg) { s.announced.last.Store(new(time.Now())) })
		}
		if err == nil {
			<-ctx.Done()
		} else {
			log.Warn("cannot tell whether this server has a coordinator leader; retrying", "err", err)
		}
		nc.Close() // it may be nil
		tasks.Sleep(ctx, retryDelay)
	}
}

// replyingToProbes returns the TLS configuration of the hub's port for links. plain may be nil.
func (a *announcements) replyingToProbes(plain *tls.Config) *tls.Config {
	if plain == nil {
		return nil
	}
	withLeader := plain.Clone()
	withLeader.NextProtos = []string{leaderProtocol}
	replying := plain.Clone()
	replying.GetConfigForClient = func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		if slices.Contains(hello.SupportedProtos, leaderProtocol) && a.within(leaderTTL) {
			return withLeader, nil
		}
		return plain, nil
	}
	return replying
}

// probeLeader returns the name of the hub server at an address if that is known to have a leader, and otherwise "".
func (h *Hub) probeLeader(ctx context.Context, address string, client *tls.Config) string {
	ctx, cancel := context.WithTimeout(ctx, leaderProbeTimeout)
	defer cancel()
	offer := client.Clone()
	offer.NextProtos = []string{leaderProtocol}
	conn, err := h.dial(ctx, address, offer, leaderProbeTimeout)
	if err != nil || conn.ConnectionState().NegotiatedProtocol != leaderProtocol {
		return ""
	}
	var name string
	_ = json.Unmarshal(conn.info["server_name"], &name) // without a name, the server is not used
	return name
}
