// Package outbound connects sandboxes that have a network of their own with the rest of the world, without privileges:
// the kernel sends all their connections to a port in the sandbox, and this program accepts them there and passes them
// on. sandbox/process uses it.
//
// Only TCP over IPv4 gets out, and questions for names. To a function, a connection that this program cannot make looks
// as if it had been reset.
package outbound

import (
	"context"
	"errors"
	"io"
	"net"
	"net/netip"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

// Limits of one sandbox.
const (
	maxConns  = 1000
	maxNames  = 100 // questions at once
	dialWait  = time.Minute
	nameWait  = 3 * time.Second // for each server
	nameBytes = 65535
)

// retryInterval is the pause after a failed accept or read, for example while the node is out of file descriptors.
// Connections and queries wait in the kernel meanwhile.
const retryInterval = 50 * time.Millisecond

// Exit passes on what one sandbox sends. Create it with Open, and call Close at the end.
type Exit struct {
	tcp       net.Listener
	udp       net.PacketConn
	deny      *DenyList
	resolvers func() []string // HOST:PORT of the node's name servers

	ctx  context.Context // ends all connections
	end  context.CancelFunc
	work sync.WaitGroup
}

// Open starts to accept connections and questions.
func Open(tcp net.Listener, udp net.PacketConn, deny *DenyList) *Exit {
	return open(tcp, udp, deny, systemResolvers)
}

func open(tcp net.Listener, udp net.PacketConn, deny *DenyList, resolvers func() []string) *Exit {
	e := &Exit{tcp: tcp, udp: udp, deny: deny, resolvers: resolvers}
	e.ctx, e.end = context.WithCancel(context.Background())
	e.work.Go(e.accept)
	e.work.Go(e.names)
	return e
}

// Close ends all connections.
func (e *Exit) Close() error {
	e.end()
	err := errors.Join(e.tcp.Close(), e.udp.Close())
	e.work.Wait()
	return err
}

// pause waits for retryInterval, or until Close.
func (e *Exit) pause() {
	select {
	case <-time.After(retryInterval):
	case <-e.ctx.Done():
	}
}

func (e *Exit) accept() {
	room := make(chan struct{}, maxConns)
	for e.ctx.Err() == nil {
		c, err := e.tcp.Accept()
		if err != nil {
			e.pause()
			continue
		}
		select {
		case room <- struct{}{}:
		default:
			reset(c)
			continue
		}
		e.work.Go(func() {
			defer func() { <-room }()
			e.pass(c)
		})
	}
}

// pass connects to where the function wanted to go, and copies both ways.
func (e *Exit) pass(from net.Conn) {
	defer func() { _ = from.Close() }()
	to, err := target(from.(*net.TCPConn))
	if err != nil || !e.deny.allows(e.ctx, to) {
		reset(from)
		return
	}
	dialer := net.Dialer{Timeout: dialWait}
	c, err := dialer.DialContext(e.ctx, "tcp", to.String())
	if err != nil {
		reset(from)
		return
	}
	defer func() { _ = c.Close() }()
	defer context.AfterFunc(e.ctx, func() { _, _ = c.Close(), from.Close() })()
	var answer sync.WaitGroup
	answer.Go(func() { half(from, c) })
	half(c, from)
	answer.Wait()
}

// half copies one way, until one side ends it.
func half(to, from net.Conn) {
	if _, err := io.Copy(to, from); err != nil {
		reset(to)
		reset(from)
		return
	}
	_ = to.(*net.TCPConn).CloseWrite() // an error means that the other side has ended everything
}

// reset closes a connection in a way that the other side notices as an error.
func reset(c net.Conn) {
	_ = c.(*net.TCPConn).SetLinger(0)
	_ = c.Close()
}

// target returns where a connection was to go before the kernel sent it here.
func target(c *net.TCPConn) (to netip.AddrPort, err error) {
	raw, err := c.SyscallConn()
	if err != nil {
		return to, err
	}
	var address *unix.IPv6Mreq // of the same size as an address of IPv4
	failed := raw.Control(func(fd uintptr) {
		address, err = unix.GetsockoptIPv6Mreq(int(fd), unix.IPPROTO_IP, unix.SO_ORIGINAL_DST)
	})
	if err = errors.Join(failed, err); err != nil {
		return to, err
	}
	b := address.Multiaddr
	return netip.AddrPortFrom(netip.AddrFrom4([4]byte(b[4:8])), uint16(b[2])<<8|uint16(b[3])), nil
}
