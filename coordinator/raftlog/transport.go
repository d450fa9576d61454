package raftlog

import (
	"context"
	"crypto/tls"
	"fmt"
	"maps"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

// rpcTimeout limits one exchange with a peer. For a snapshot, raft adds time by its size.
const rpcTimeout = 10 * time.Second

// transport is raft's network transport without the fast path for heartbeats.
//
// The fast path handles heartbeats on the connection's goroutine, and not in raft's main loop.
// If the main loop of a replaced leader is busy, the fast path raises its term while it still thinks that it leads.
// The next entry that it accepts then gets the new leader's term. So two different entries can have the same index
// and term, which raft must never allow. Without the fast path, heartbeats wait in the same queue as all other
// requests.
//
// The fast path was made for slow disks, which can make followers start elections. Pre-vote solves that as well.
// The embedded transport supports it: raft looks for the method RequestPreVote.
type transport struct {
	*raft.NetworkTransport
	layer *streamLayer
}

var (
	_ raft.Transport   = transport{}
	_ raft.WithPreVote = transport{}
	_ raft.WithClose   = transport{}
)

// SetHeartbeatHandler does nothing, on purpose: see transport.
func (transport) SetHeartbeatHandler(func(raft.RPC)) {}

// Close also closes the pooled connections, which the embedded Close leaves open.
func (t transport) Close() error {
	err := t.NetworkTransport.Close()
	t.CloseStreams()
	return err
}

func newTransport(streams *streamLayer, log hclog.Logger) transport {
	return transport{raft.NewNetworkTransportWithConfig(&raft.NetworkTransportConfig{
		Stream: streams, MaxPool: 3, Timeout: rpcTimeout, Logger: log,
	}), streams}
}

// peerAddr is the address at which peers reach this replica. It can differ from the address that it listens on.
type peerAddr string

func (a peerAddr) Network() string { return "tcp" }
func (a peerAddr) String() string  { return string(a) }

// streamLayer makes raft's connections, with TCP or TLS. Close closes the accepted ones. Raft's transport would wait
// for the other side to do that.
type streamLayer struct {
	listener  net.Listener
	advertise peerAddr
	tls       *tls.Config
	log       atomic.Pointer[Log] // set once its raft runs

	mu     sync.Mutex
	closed bool
	conns  map[*trackedConn]struct{}
}

func newStreamLayer(l net.Listener, advertise string, cfg *tls.Config) *streamLayer {
	return &streamLayer{listener: l, advertise: peerAddr(advertise), tls: cfg, conns: map[*trackedConn]struct{}{}}
}

// Accept returns the next connection. If there are already maxConns, it closes new ones.
func (s *streamLayer) Accept() (net.Conn, error) {
	for {
		conn, err := s.listener.Accept()
		if err != nil {
			return nil, err
		}
		if s.tls != nil {
			conn = tls.Server(conn, s.tls)
		}
		if c := s.track(conn); c != nil {
			return c, nil
		}
		_ = conn.Close() // the peer sees the end of the stream
	}
}

func (s *streamLayer) track(conn net.Conn) *trackedConn {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed || len(s.conns) >= maxConns {
		return nil
	}
	c := &trackedConn{Conn: conn, owner: s}
	s.conns[c] = struct{}{}
	return c
}

// headStart is how long a peer's address in the log is tried before its configured one. It leaves time for a vote.
const headStart = defaultTimeout / 2

// Dial connects to a peer at its address in the log. If that fails, the peer may have moved to its configured address.
func (s *streamLayer) Dial(address raft.ServerAddress, timeout time.Duration) (net.Conn, error) {
	if l := s.log.Load(); l != nil && l.newAddress(address) != "" {
		if conn, err := s.dial(address, headStart); err == nil {
			return conn, nil
		}
		if conn, err := s.dial(l.newAddress(address), timeout); err == nil {
			return conn, nil
		}
	}
	return s.dial(address, timeout)
}

// newAddress returns the configured address of the peer at an address of the log. It is empty if the log has that
// address too: a replica that responds for two peers would count twice in a majority.
func (l *Log) newAddress(logged raft.ServerAddress) raft.ServerAddress {
	configured := map[raft.ServerAddress]raft.ServerAddress{}
	for _, s := range l.raft.GetConfiguration().Configuration().Servers {
		configured[s.Address] = raft.ServerAddress(l.cfg.Peers[string(s.ID)])
	}
	if _, inLog := configured[configured[logged]]; inLog {
		return ""
	}
	return configured[logged]
}

func (s *streamLayer) dial(address raft.ServerAddress, timeout time.Duration) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	dial := (&net.Dialer{}).DialContext
	if s.tls != nil {
		dial = (&tls.Dialer{Config: s.tls}).DialContext
	}
	conn, err := dial(ctx, "tcp", string(address))
	if err != nil {
		return nil, err
	}
	return watchedConn{conn, s}, nil
}

// Close stops listening and closes every accepted connection.
func (s *streamLayer) Close() error {
	err := s.listener.Close()
	s.mu.Lock()
	s.closed = true
	open := slices.Collect(maps.Keys(s.conns))
	s.mu.Unlock()
	for _, c := range open {
		_ = c.Close() // the error helps nobody here
	}
	if err != nil {
		return fmt.Errorf("raftlog close listener: %w", err)
	}
	return nil
}

// Addr returns the address that raft uses for this replica.
func (s *streamLayer) Addr() net.Addr { return s.advertise }

// trackedConn removes itself from its layer's list when it is closed.
type trackedConn struct {
	net.Conn
	owner *streamLayer
}

func (c *trackedConn) Close() error {
	c.owner.mu.Lock()
	delete(c.owner.conns, c)
	c.owner.mu.Unlock()
	return c.Conn.Close()
}
