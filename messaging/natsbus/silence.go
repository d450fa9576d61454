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
//
// On a slow uplink, pings wait behind other messages, and a healthy server has nothing to reply to. So a backlog that
// advances counts like received bytes. Acknowledgements alone do not, since the kernel of a hung server sends them too.
//
// The kernel keeps retransmitting the bytes of a closed socket. A server that returns would get those requests long
// after their senders have sent them again. So a silent socket is reset, which discards them, also if it is the library
// that gives it up. Any other socket still delivers its bytes, as a shutdown or a move to a nearer server needs.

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
	silent      atomic.Bool // Close resets the connection
	detector    detector    // only for check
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
		s.silent.Store(false)
	}
	return n, err
}

// Close implements net.Conn.
func (s *socket) Close() error {
	tcp, isTCP := s.Conn.(*net.TCPConn)
	if isTCP && s.silent.Load() {
		_ = tcp.SetLinger(0) // it fails only for a closed socket
	}
	return s.Conn.Close()
}

// abandon makes the library reconnect. Unlike its ForceReconnect, that fails no request that waits for a reply.
func (s *socket) abandon() {
	s.established.Store(false)
	_ = s.Close() // the library may have closed it already
}

// check updates s.silent.
func (s *socket) check() {
	received := s.received.Swap(false)
	silent := s.detector.check(received, sendQueueOf(s.Conn))
	s.silent.Store(silent)
}

// sendQueue is the kernel's count of a socket's outgoing bytes. It is zero where that is not available.
type sendQueue struct {
	acked  uint64 // by the peer, since the connection began
	queued uint64 // written, and not acknowledged yet
	unsent uint64 // the part of queued that waits for the link or for the peer's window
}

// silenceChecks is the number of checks within Config.silentAfter.
const silenceChecks = 6

// detector decides whether a server is silent. It counts checks, not time: if this process was paused, it has sent no
// ping, and the server had no reason to send anything.
type detector struct {
	quietChecks int       // in a row
	previous    sendQueue // at the last check
}

// check reports whether the server is silent. received: bytes have arrived since the last check.
func (d *detector) check(received bool, q sendQueue) bool {
	advances := q.acked > d.previous.acked
	hasBacklog := q.unsent > 0 || q.acked < d.previous.acked+d.previous.queued
	uploads := advances && hasBacklog
	d.previous = q
	d.quietChecks++
	if received || uploads {
		d.quietChecks = 0
	}
	return d.quietChecks >= silenceChecks-1 // the last bytes have arrived up to one interval before the first of them
}

// watchSilence runs until the connection is closed.
func (b *Bus) watchSilence(log *slog.Logger) {
	ctx, cancel := tasks.CancelOn(context.Background(), b.done)
	defer cancel()
	for tasks.Sleep(ctx, max(b.cfg.silentAfter()/silenceChecks, time.Millisecond)) {
		s := b.sockets.current.Load()
		if !s.established.Load() {
			continue
		}
		s.check()
		if s.silent.Load() && b.cfg.leavesSilentServer() {
			log.Warn("the NATS server is silent: moving to another one", "server", s.RemoteAddr().String())
			s.abandon()
		}
	}
}
