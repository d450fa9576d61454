package natsbus

import (
	"context"
	"log/slog"
	"net"
	"sync/atomic"
	"time"

	"github.com/rubato-faas/rubato/internal/base/tasks"
)

// A server that hangs or loses its power closes no connection. The client library notices that only by its pings, and
// its check needs a lock that a blocked write holds for up to a minute. So the bus dials its own sockets, sees whether
// anything arrives, and closes a silent socket itself. The library then reconnects to the next server.

// sockets dials for the client library, and has its latest socket. It is safe for concurrent use.
type sockets struct {
	dialer  net.Dialer
	current atomic.Pointer[socket]
}

// socket is a TCP connection to a server.
type socket struct {
	net.Conn
	established atomic.Bool // the handshake is over, which has its own timeout
	received    atomic.Bool // since the last check
}

// Dial implements nats.CustomDialer.
func (s *sockets) Dial(network, address string) (net.Conn, error) {
	conn, err := s.dialer.Dial(network, address)
	if err != nil {
		return nil, err
	}
	dialed := &socket{Conn: conn}
	s.current.Store(dialed)
	return dialed, nil
}

// Read implements net.Conn.
func (s *socket) Read(p []byte) (int, error) {
	n, err := s.Conn.Read(p)
	if n > 0 {
		s.received.Store(true)
	}
	return n, err
}

// abandon makes the library reconnect. Unlike its ForceReconnect, that fails no request that waits for a reply.
func (s *socket) abandon() {
	s.established.Store(false)
	_ = s.Close() // the library may have closed it already
}

// silenceChecks is the number of checks within Config.SilenceTimeout.
const silenceChecks = 6

// watchSilence runs until the connection is closed. It counts checks, not time: if this process was paused, it has sent
// no ping, and the server had no reason to send anything.
func (b *Bus) watchSilence(log *slog.Logger) {
	ctx, cancel := tasks.CancelOn(context.Background(), b.done)
	defer cancel()
	silent := 0
	for tasks.Sleep(ctx, max(b.cfg.SilenceTimeout/silenceChecks, time.Millisecond)) {
		s := b.sockets.current.Load()
		received := s.received.Swap(false)
		if received || !s.established.Load() {
			silent = 0
			continue
		}
		silent++
		if silent >= silenceChecks-1 { // the last bytes have arrived up to one interval before the first silent check
			log.Warn("the NATS server is silent: moving to another one", "server", s.RemoteAddr().String())
			s.abandon()
		}
	}
}
