// Package netns is the node's side of a sandbox's private network: a listener inside it, connections into it, and the
// proxy of package outbound. Package prepare makes the network, in the sandbox's process. sandbox/process uses this
// package. A Network is safe for concurrent use.
package netns

import (
	"context"
	"errors"
	"net"
	"os"
	"sync"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/rubato-faas/rubato/sandbox/internal/launch"
	"github.com/rubato-faas/rubato/sandbox/internal/outbound"
	"github.com/rubato-faas/rubato/sandbox/internal/prepare"
)

// Network is a listener in a sandbox's network namespace. It exists before the namespace, which comes with the process.
type Network struct {
	port     int           // of the listener
	ready    chan struct{} // closed when listener is set, or when there will be none
	once     sync.Once
	listener net.Listener
	sockets  chan *os.File  // those that are free, see Dial
	exit     *outbound.Exit // nil if the function reaches nothing
}

// New returns a network that listens on a port, and has a number of sockets for Dial.
func New(port, sockets int) *Network {
	return &Network{port: port, ready: make(chan struct{}), sockets: make(chan *os.File, sockets)}
}

// Spec returns what the process must set up. With exit, it reaches other addresses.
func (n *Network) Spec(exit bool) (*prepare.Network, error) {
	spec := &prepare.Network{Port: n.port, Sockets: cap(n.sockets)}
	if !exit {
		return spec, nil
	}
	m, err := outbound.Messages()
	spec.Exit, spec.Route, spec.Rules = outbound.Port, m.Route, m.Rules
	return spec, err
}

// Attach takes over the sockets that the process has sent.
func (n *Network) Attach(in *launch.Inside, deny *outbound.DenyList) (err error) {
	n.once.Do(func() {
		defer close(n.ready)
		n.listener, err = net.FileListener(in.Listener)
		for _, s := range in.Sockets {
			n.sockets <- s
		}
		err = errors.Join(err, in.Listener.Close())
		if in.TCP == nil || err != nil {
			return
		}
		var tcp net.Listener
		if tcp, err = net.FileListener(in.TCP); err != nil {
			return
		}
		var udp net.PacketConn
		if udp, err = net.FilePacketConn(in.UDP); err == nil {
			n.exit = outbound.Open(tcp, udp, deny)
		}
		err = errors.Join(err, in.TCP.Close(), in.UDP.Close())
	})
	return err
}

// Accept waits for the network first.
func (n *Network) Accept() (net.Conn, error) {
	<-n.ready
	if n.listener == nil {
		return nil, net.ErrClosed
	}
	return n.listener.Accept()
}

// Close closes the listener, the proxy and the free sockets.
func (n *Network) Close() error {
	n.once.Do(func() { close(n.ready) })
	if n.listener == nil {
		return nil
	}
	err := n.listener.Close()
	if n.exit != nil {
		err = errors.Join(err, n.exit.Close())
	}
	for {
		select {
		case s := <-n.sockets:
			err = errors.Join(err, s.Close())
		default: // Go closes those that are still in use when nothing refers to them any more
			return err
		}
	}
}

// Addr returns the address that the process sees.
func (n *Network) Addr() net.Addr { return &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: n.port} }

// Dial connects to a port in the sandbox, with one of the sockets that came from there. It waits until one is free.
func (n *Network) Dial(ctx context.Context, port int) (net.Conn, error) {
	<-n.ready
	if n.listener == nil {
		return nil, net.ErrClosed
	}
	select {
	case s := <-n.sockets:
		err := connect(ctx, int(s.Fd()), port)
		if err == nil {
			var c net.Conn
			if c, err = net.FileConn(s); err == nil {
				return &pooledConn{Conn: c, socket: s, free: n.sockets}, nil
			}
		}
		disconnect(int(s.Fd()))
		n.sockets <- s
		return nil, err
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// pooledConn gives its socket back when it is closed.
type pooledConn struct {
	net.Conn
	socket *os.File
	free   chan<- *os.File
	once   sync.Once
}

// Close closes the connection.
func (c *pooledConn) Close() (err error) {
	c.once.Do(func() {
		err = c.Conn.Close() // a copy of the socket
		disconnect(int(c.socket.Fd()))
		c.free <- c.socket
	})
	return err
}

// connect connects a socket without waiting in the kernel.
func connect(ctx context.Context, fd, port int) error {
	if err := unix.SetNonblock(fd, true); err != nil {
		return err
	}
	to := &unix.SockaddrInet4{Port: port, Addr: [4]byte{127, 0, 0, 1}}
	err := unix.Connect(fd, to)
	for errors.Is(err, unix.EINPROGRESS) || errors.Is(err, unix.EALREADY) {
		if ctx.Err() != nil {
			return ctx.Err()
		}
		const slice = 100 // milliseconds
		_, err = unix.Poll([]unix.PollFd{{Fd: int32(fd), Events: unix.POLLOUT}}, slice)
		if err == nil || errors.Is(err, unix.EINTR) {
			if err = unix.Connect(fd, to); errors.Is(err, unix.EISCONN) {
				return nil
			}
		}
	}
	return err
}

// disconnect closes a socket's connection, so that it can connect again.
func disconnect(fd int) {
	_ = unix.Shutdown(fd, unix.SHUT_RDWR) // the other side sees EOF, not an error
	none := unix.RawSockaddrInet4{Family: unix.AF_UNSPEC}
	_, _, _ = unix.Syscall(unix.SYS_CONNECT, uintptr(fd), uintptr(unsafe.Pointer(&none)), unsafe.Sizeof(none))
}
