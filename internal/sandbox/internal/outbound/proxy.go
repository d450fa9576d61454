package outbound

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"sync"
	"time"
)

const (
	// maxConns limits the connections of a sandbox, including those that are connecting. Further ones are rejected.
	maxConns = 1000
	// connectTimeout is a little longer than Linux retransmits a SYN by default. The function's connect has timed out by
	// then.
	connectTimeout = 135 * time.Second
)

// Sandbox is what a proxy needs of its sandbox.
type Sandbox struct {
	// Sockets are in its network, in the order that prepare.Proxy describes. The caller closes them after Open.
	Sockets []*os.File
	// WebPort is that of the function's web server, to which the node itself connects before it is open; or 0.
	WebPort int
	// Store is the one that the network was set up for, or nil.
	Store *Store
	// Note adds a line to the function's log.
	Note func(line string)
}

// Proxy forwards the connections and DNS queries of one sandbox. Create it with Host.Open.
type Proxy struct {
	host     *Host
	listener *net.TCPListener
	raw      *net.IPConn
	clients  *clientTable
	hint     *loopbackHint
	store    *Store // can be nil
	// These add their line to the function's log once.
	noteFull, noteModelServer, noteRange func()
	noteTLS                              func(error)

	slots   chan struct{} // has an element for each connection
	mu      sync.Mutex
	pending map[flow]*handshake

	open    context.Context // done at Close: no more connections and queries
	stop    context.CancelFunc
	readers sync.WaitGroup // exit when open is done
	closing sync.Once

	alive context.Context // done after the drain: resets all connections
	reset context.CancelFunc
	work  sync.WaitGroup // exits when alive is done
}

// handshake is a connection that the listener has not accepted yet.
type handshake struct {
	syn      segment // the latest one; guarded by Proxy.mu, like dialed
	dialed   bool
	accepted chan *net.TCPConn // holds one
}

// Open starts the proxy of a sandbox.
func (h *Host) Open(s Sandbox) (*Proxy, error) {
	in, err := openSockets(s.Sockets)
	if err != nil {
		return nil, fmt.Errorf("outbound proxy: %w", err)
	}
	var tlsNoted sync.Once
	p := &Proxy{
		host: h, listener: in.listener, raw: in.raw, clients: &clientTable{diag: in.diag},
		store: s.Store, hint: &loopbackHint{own: []int{dnsPort, s.WebPort, s.Store.LoopbackPort()}, note: s.Note},
		noteFull: sync.OnceFunc(func() {
			s.Note(fmt.Sprintf("rubato: a connection was rejected, because this sandbox has reached its limit of %d "+
				"outbound connections\n", maxConns))
		}),
		noteModelServer: sync.OnceFunc(func() {
			s.Note("rubato: a connection to an attached model server was denied: call its models through a gateway\n")
		}),
		noteRange: sync.OnceFunc(func() {
			s.Note("rubato: a connection was denied, because its address is in a range that the operator has closed\n")
		}),
		noteTLS: func(err error) {
			tlsNoted.Do(func() {
				s.Note(fmt.Sprintf("rubato: TLS with the node's proxy for the S3 store failed (%v). "+
					"Let the client trust the file $SSL_CERT_FILE, or deploy without --s3\n", err))
			})
		},
		slots: make(chan struct{}, maxConns), pending: map[flow]*handshake{},
	}
	p.alive, p.reset = context.WithCancel(h.ctx)
	p.open, p.stop = context.WithCancel(p.alive)
	p.work.Go(func() { serve(p.alive, p.accept) })
	p.readers.Go(func() { serveDNS(p.open, in.udp, h.nameServers) })
	p.readers.Go(func() { receive(p.open, in.raw, p.onPacket) })
	if in.raw6 != nil {
		p.readers.Go(func() { receive(p.open, in.raw6, p.hint.observe) })
	}
	return p, nil
}

// Close is for when the sandbox's processes have exited. It does not wait for peers: the host delivers what the
// function has written.
func (p *Proxy) Close() {
	p.closing.Do(func() {
		p.stop()
		p.readers.Wait()
		p.host.adopt(p)
	})
}

// awaitIdle reports whether all connections have finished within the timeout.
func (p *Proxy) awaitIdle(timeout time.Duration) bool {
	ctx, cancel := context.WithTimeout(p.alive, timeout)
	defer cancel()
	return poll(ctx, func() bool { return len(p.slots) == 0 })
}

// release resets the remaining connections, and closes the last sockets in the sandbox's network.
func (p *Proxy) release() {
	p.reset()
	_ = p.listener.Close() // nothing is written to either
	p.work.Wait()
	_ = p.clients.diag.Close()
}

// proxied reports whether the rules send a TCP connection to the proxy.
func (p *Proxy) proxied(to netip.AddrPort) bool {
	return to.Addr() != address && (!to.Addr().IsLoopback() || to.Port() == dnsPort || p.store.isLoopback(to))
}

// onPacket handles a packet from the raw IPv4 socket.
func (p *Proxy) onPacket(packet []byte) {
	s, ok := parseSegment(packet)
	switch {
	case !ok:
	case s.isSYN() && p.proxied(s.to):
		p.onSYN(s)
	case s.from.Addr().IsLoopback():
		p.hint.observe(s.header)
	}
}

func (p *Proxy) onSYN(syn segment) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if h := p.pending[syn.flow]; h != nil { // a retransmission
		if h.syn = syn; h.dialed {
			p.inject(syn.packet())
		}
		return
	}
	if !p.clients.connecting(syn.flow) {
		return // the SYN has waited in the queue for too long
	}
	select {
	case p.slots <- struct{}{}:
	default:
		p.noteFull()
		p.inject(syn.reset())
		return
	}
	h := &handshake{syn: syn, accepted: make(chan *net.TCPConn, 1)}
	p.pending[syn.flow] = h
	p.work.Go(func() {
		defer func() { <-p.slots }()
		ctx, done := p.host.models.watch(p.alive, syn.to)
		defer done()
		if inner, outer := p.establish(ctx, syn.flow, h); inner != nil {
			p.carry(ctx, syn.flow, inner, outer)
		}
	})
}

// carry relays or intercepts an established connection until it is over.
func (p *Proxy) carry(ctx context.Context, f flow, inner, outer *socket) {
	closed := func() bool { return p.open.Err() != nil || p.clients.closed(f) }
	if !p.store.claims(ctx, f.to, inner, outer) {
		relay(ctx, inner, outer, closed)
		return
	}
	_ = outer.conn.SetLinger(-1) // servers log resets
	outer.close()
	(&intercepted{store: p.store, inner: inner, closed: closed, log: p.host.log, noteTLS: p.noteTLS}).serve(ctx)
}

// connect dials the destination of a function's connection, if that is allowed.
func (p *Proxy) connect(ctx context.Context, to netip.AddrPort) (*socket, error) {
	if p.store.isLoopback(to) {
		return p.store.dial(ctx)
	}
	return p.host.connect(ctx, to)
}

// establish dials the peer, and then completes or fails the function's handshake. It returns the sockets towards the
// function and towards the peer, or neither.
func (p *Proxy) establish(ctx context.Context, f flow, h *handshake) (inner, outer *socket) {
	ctx, cancel := context.WithTimeout(ctx, connectTimeout)
	var watcher sync.WaitGroup
	defer watcher.Wait()
	defer cancel()
	watcher.Go(func() { // a function that gives up sends nothing
		if sleep(ctx, minPollInterval) && poll(ctx, func() bool { return p.clients.gone(f) }) {
			cancel()
		}
	})
	outer, err := p.connect(ctx, f.to)
	if errors.Is(err, errModelServer) {
		p.noteModelServer()
	} else if errors.Is(err, errClosedRange) {
		p.noteRange()
	}
	if err == nil {
		p.mu.Lock()
		h.dialed = true
		p.inject(h.syn.packet())
		p.mu.Unlock()
		select {
		case accepted := <-h.accepted:
			return newSocket(accepted).limitBuffers(), outer
		case <-ctx.Done():
			outer.close()
		}
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.pending[f] == h {
		delete(p.pending, f)
	} else {
		newSocket(<-h.accepted).close()
	}
	if ctx.Err() == nil && !os.IsTimeout(err) { // the function's connect times out by itself
		p.inject(h.syn.failure(err))
	}
	return nil, nil
}

// accept hands the next connection to its handshake. It resets others, such as those made directly to the listener.
func (p *Proxy) accept() error {
	c, err := p.listener.AcceptTCP()
	if err != nil {
		return err
	}
	f := flow{from: addrPort(c.RemoteAddr()), to: addrPort(c.LocalAddr())}
	p.mu.Lock()
	defer p.mu.Unlock()
	if h := p.pending[f]; h != nil && h.dialed {
		delete(p.pending, f)
		h.accepted <- c
	} else {
		newSocket(c).close()
	}
	return nil
}

func addrPort(a net.Addr) netip.AddrPort {
	tcp, _ := a.(*net.TCPAddr) // nil gives the zero value
	return netip.AddrPortFrom(tcp.AddrPort().Addr().Unmap(), tcp.AddrPort().Port())
}

// inject sends an IPv4 packet in the sandbox's network. If that fails, the function retransmits its SYN.
func (p *Proxy) inject(packet []byte) {
	_, _ = p.raw.WriteToIP(packet, &net.IPAddr{IP: packet[dstOffset : dstOffset+4]})
}
