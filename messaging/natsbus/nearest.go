package natsbus

import (
	"context"
	"log/slog"
	"sync/atomic"

	"github.com/nats-io/nats.go"

	"github.com/rubato-faas/rubato/internal/base/nearest"
	"github.com/rubato-faas/rubato/internal/base/tasks"
)

// hasChoice reports whether there are several servers to choose from.
func (c *Config) hasChoice() bool { return c.InProcess == nil && len(c.URLs) > 1 }

// byDistance returns the URLs and the options that prefer near servers. Among equally near ones, the library chooses.
func (c *Config) byDistance() ([]string, []nats.Option) {
	servers := nearest.Measure(context.Background(), c.URLs...)
	if !nearest.Differ(servers) {
		return c.URLs, nil
	}
	return nearest.Addresses(servers), []nats.Option{nats.DontRandomize()}
}

// followNearest runs until the connection is closed.
func (b *Bus) followNearest(log *slog.Logger) {
	ctx, cancel := tasks.CancelOn(context.Background(), b.done)
	defer cancel()
	nearest.Follow(ctx, &movableConn{nc: b.nc, second: &b.second, log: log}, b.cfg.URLs)
}

// movableConn implements nearest.Conn.
type movableConn struct {
	nc       *nats.Conn
	second   *atomic.Pointer[Bus] // it moves too
	log      *slog.Logger
	received uint64 // messages, at the last call of Busy
}

func (c *movableConn) Server() nearest.Server {
	rtt, err := c.nc.RTT()
	if err != nil {
		return nearest.Server{}
	}
	return nearest.Server{Address: c.nc.ConnectedAddr(), RTT: rtt}
}

// Busy ignores outgoing messages, which are buffered during a reconnection.
func (c *movableConn) Busy() bool {
	before := c.received
	c.received = c.nc.Stats().InMsgs
	if second := c.second.Load(); second != nil {
		c.received += second.nc.Stats().InMsgs
	}
	return c.received != before
}

func (c *movableConn) Move(_ context.Context, servers []nearest.Server) {
	c.log.Info("reconnecting to a nearer NATS server", "rtt", servers[0].RTT)
	err := c.nc.SetServerPool(nearest.Addresses(servers))
	if err == nil {
		err = c.nc.ForceReconnect()
	}
	if err != nil {
		c.log.Warn("cannot reconnect to a nearer NATS server", "err", err)
	}
}
