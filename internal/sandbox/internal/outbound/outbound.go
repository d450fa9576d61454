// Package outbound connects sandboxes that have a private network to other hosts, without privileges. It is a
// transparent proxy for TCP over IPv4 and for DNS. Package netns runs one for each such sandbox.
//
// The kernel does all of TCP on both sides. The proxy only delays the handshake, so that connect has the result that
// it would have without a proxy:
//
//  1. The sandbox's firewall rules hide the function's SYN from TCP. The proxy reads it from a raw socket.
//  2. The proxy checks the deny list, and dials the peer.
//  3. If that fails, it injects a reset or an ICMP error. Otherwise it injects the SYN again, with a mark.
//  4. The rules pass the marked SYN to the proxy's listener (TPROXY), which completes the handshake.
//
// Nothing leaves a sandbox except through sockets that the proxy dials. So the rules in the sandbox only make
// connections work; the deny list does not depend on them.
//
// A sandbox can have an S3 store. Connections to its port are established like others. If the function then names the
// store, by SNI or Host, the proxy closes its connection to the peer, terminates TLS, and passes the requests to the
// store's handler.
package outbound

import (
	"context"
	"log/slog"
	"net/netip"
	"slices"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sync/semaphore"
)

const (
	// drainTimeout limits the delivery of what a function has written to a connection that it has closed, also by
	// exiting. After it, the peer gets a reset.
	drainTimeout = 5 * time.Minute
	// maxDraining limits the connections of a node that outlive their sandboxes by more than resetTimeout. Those of
	// further sandboxes are reset.
	maxDraining = 1000
	// shutdownTimeout replaces drainTimeout when the node shuts down.
	shutdownTimeout = 5 * time.Second
)

// Host is what the proxies of a node share. It owns the connections that outlive their sandboxes. It is safe for
// concurrent use.
type Host struct {
	deny      *denyList
	models    *modelServers
	resolvers func() []netip.AddrPort // the node's name servers
	draining  *semaphore.Weighted
	log       *slog.Logger

	ctx   context.Context // resets all connections
	reset context.CancelFunc

	mu     sync.Mutex // held by Close
	drains sync.WaitGroup
}

// NewHost returns a host whose functions cannot connect to the denied servers, each HOST:PORT. A loopback, unspecified
// or empty HOST stands for all addresses of this machine. An entry can also be a range in CIDR notation.
func NewHost(denied []string, log *slog.Logger) *Host {
	h := &Host{
		deny: newDenyList(denied, log), models: newModelServers(), resolvers: systemResolvers,
		draining: semaphore.NewWeighted(maxDraining), log: log,
	}
	h.ctx, h.reset = context.WithCancel(context.Background())
	return h
}

// DenyModelServers replaces the addresses of model servers, each HOST:PORT. It resets open connections to the IP
// addresses among them.
func (h *Host) DenyModelServers(addresses []string) { h.models.replace(addresses) }

// Close waits up to shutdownTimeout for the connections of closed proxies. Then it resets all connections.
func (h *Host) Close() {
	h.mu.Lock()
	defer h.mu.Unlock()
	defer h.reset()
	defer time.AfterFunc(shutdownTimeout, h.reset).Stop()
	h.drains.Wait()
}

// adopt lets the connections of a closed proxy finish in the background.
func (h *Host) adopt(p *Proxy) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.drains.Go(func() {
		defer p.release()
		if p.awaitIdle(resetTimeout) {
			return
		}
		if n := int64(len(p.slots)); h.draining.TryAcquire(n) {
			defer h.draining.Release(n)
			if p.awaitIdle(drainTimeout) {
				return
			}
		}
		h.log.Warn("resetting connections of a closed sandbox: their peers have not received all data",
			"connections", len(p.slots))
	})
}

// connect dials the destination of a function's connection, if that is allowed.
func (h *Host) connect(ctx context.Context, to netip.AddrPort) (s *socket, err error) {
	if to.Port() == dnsPort && !to.Addr().IsGlobalUnicast() { // a name server on loopback, or that of a cloud
		for _, server := range h.nameServers(to) {
			if s, err = dial(ctx, server); err == nil {
				break
			}
		}
		return s, err
	}
	if h.models.has(ctx, to) {
		return nil, errModelServer
	}
	if h.closes(to) {
		return nil, errClosedRange
	}
	if !h.deny.allows(ctx, to) {
		return nil, syscall.ECONNREFUSED
	}
	return dial(ctx, to)
}

// closes reports whether a denied range has the address. The node's name servers are exempt: they are often in a
// private range, and large responses need TCP.
func (h *Host) closes(to netip.AddrPort) bool {
	return h.deny.inRange(to.Addr()) && (to.Port() != dnsPort || !slices.Contains(h.resolvers(), to))
}

// Intervals of poll.
const (
	minPollInterval = 2 * time.Millisecond
	maxPollInterval = time.Second
)

// poll waits for a state that has no event, at growing intervals. It returns false if ctx is done first.
func poll(ctx context.Context, reached func() bool) bool {
	for interval := minPollInterval; !reached(); interval = min(2*interval, maxPollInterval) {
		if !sleep(ctx, interval) {
			return false
		}
	}
	return true
}

// sleep returns false if ctx is done first.
func sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-ctx.Done():
		return false
	}
}

// retryInterval is the pause after a failed accept or read, for example while the node is out of file descriptors.
// Connections and queries wait in the kernel meanwhile.
const retryInterval = 50 * time.Millisecond

// serve calls receive until ctx is done.
func serve(ctx context.Context, receive func() error) {
	for ctx.Err() == nil {
		if receive() != nil {
			sleep(ctx, retryInterval)
		}
	}
}
