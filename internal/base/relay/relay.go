// Package relay forwards TCP connections over a link that can be slowed down or cut. A cut link still accepts
// connections and reads, but nothing arrives, as if packets were lost. `rubato up` has one for each site, and benchmarks
// and tests use it. A Relay is safe for concurrent use.
package relay

import (
	"bytes"
	"net"
	"sync"
	"sync/atomic"
	"time"
)

// Relay is a link to one address. Create it with New, and call Close at the end.
type Relay struct {
	ln       net.Listener
	to       string
	cut      atomic.Bool
	up, down lane
	closing  chan struct{}
	loops    sync.WaitGroup

	mu     sync.Mutex
	conns  map[net.Conn]struct{}
	closed bool
}

// New returns a relay that forwards the connections of ln to an address.
func New(ln net.Listener, to string) *Relay {
	r := &Relay{ln: ln, to: to, conns: map[net.Conn]struct{}{}, closing: make(chan struct{})}
	r.loops.Go(r.accept)
	return r
}

// Addr is where the relay listens.
func (r *Relay) Addr() string { return r.ln.Addr().String() }

// Cut cuts the link, or heals it. Connections that have lost data stay broken.
func (r *Relay) Cut(cut bool) { r.cut.Store(cut) }

// Close closes all connections.
func (r *Relay) Close() {
	_ = r.ln.Close()
	r.mu.Lock()
	if !r.closed {
		r.closed = true
		close(r.closing)
	}
	for c := range r.conns {
		_ = c.Close()
	}
	r.mu.Unlock()
	r.loops.Wait()
}

func (r *Relay) accept() {
	for {
		in, err := r.ln.Accept()
		if err != nil {
			return
		}
		out, err := net.Dial("tcp", r.to)
		if err != nil {
			_ = in.Close()
			continue
		}
		r.mu.Lock()
		r.conns[in], r.conns[out] = struct{}{}, struct{}{}
		if r.closed {
			_, _ = in.Close(), out.Close()
		}
		r.mu.Unlock()
		r.loops.Go(func() { r.forward(in, out, &r.up) })
		r.loops.Go(func() { r.forward(out, in, &r.down) })
	}
}

// packet is data that arrives at a time. Without data, it closes the connection.
type packet struct {
	data []byte
	due  time.Time
}

// maxPackets limits the packets of one connection that are on their way: 32 MiB at most.
const maxPackets = 1024

// forward drops everything after the first bytes that are lost, including the close.
func (r *Relay) forward(from, to net.Conn, l *lane) {
	packets := make(chan packet, maxPackets)
	r.loops.Go(func() { r.deliver(packets, to) })
	defer func() {
		close(packets)
		_ = from.Close()
		r.mu.Lock()
		delete(r.conns, from)
		r.mu.Unlock()
	}()
	buf := make([]byte, maxPacketBytes)
	for lost := false; ; {
		n, err := from.Read(buf[:l.packetBytes()])
		if lost = lost || r.cut.Load(); !lost {
			admitted, due := l.enqueue(time.Now(), n)
			r.sleepUntil(admitted)
			if n > 0 {
				packets <- packet{bytes.Clone(buf[:n]), due}
			}
			if err != nil {
				packets <- packet{due: due}
			}
		}
		if err != nil {
			return
		}
	}
}

func (r *Relay) deliver(packets <-chan packet, to net.Conn) {
	for p := range packets {
		if r.sleepUntil(p.due); p.data == nil {
			_ = to.Close()
		} else {
			_, _ = to.Write(p.data) // if it fails, the other direction stops, too
		}
	}
}

// sleepUntil returns early when the relay closes.
func (r *Relay) sleepUntil(t time.Time) {
	if d := time.Until(t); d > 0 {
		select {
		case <-time.After(d):
		case <-r.closing:
		}
	}
}
