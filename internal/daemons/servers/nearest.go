package servers

import (
	"context"
	"log/slog"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"github.com/rubato-faas/rubato/internal/base/nearest"
	"github.com/rubato-faas/rubato/internal/base/tasks"
)

const (
	// busyBytes is the traffic between two calls of Busy that indicates a transfer. Reports and grants are smaller.
	busyBytes = 32 << 10
	// moveTimeout limits the search for the nearer server.
	moveTimeout = 30 * time.Second
)

// hubLink is the leaf connection of a site's server. It implements nearest.Conn.
type hubLink struct {
	nats       *NATS
	forwarding func() bool // see Hub
	log        *slog.Logger
	bytes      int64 // in both directions, at the last call of Busy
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
	return nearest.Server{Address: address(info.IP, info.Port), RTT: rtt}
}

func (l *hubLink) Busy() bool {
	info, before := l.info(), l.bytes
	l.bytes = info.InBytes + info.OutBytes
	return l.bytes-before > busyBytes || l.forwarding != nil && l.forwarding()
}

// Move closes the link until it reaches a near server. NATS always takes the next address of its list.
func (l *hubLink) Move(ctx context.Context, servers []nearest.Server) {
	l.log.Info("moving the link to a nearer server of the hub", "address", servers[0].Address, "rtt", servers[0].RTT)
	ctx, cancel := context.WithTimeout(ctx, moveTimeout)
	defer cancel()
	for attempts := len(servers); attempts > 0 && tasks.Sleep(ctx, linkRetry/10); {
		info := l.info()
		if info.ID == 0 {
			continue
		}
		if nearest.Measure(ctx, address(info.IP, info.Port))[0].RTT < servers[0].RTT+nearest.MinSaving {
			return
		}
		_ = l.nats.current.Load().DisconnectClientByID(info.ID) // an error means that it is closed already
		attempts--
	}
}
