package process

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

const (
	// innerPort is where the Runtime API is in a network of the sandbox's own.
	innerPort = 9001
	// spareInnerPort is for web servers, which do not use it, and may listen on any other.
	spareInnerPort = 61000
)

// inner is what the node has in a network of the sandbox's own: the listener of the Runtime API, and the way out. It
// exists before the network does, which comes with the process.
type inner struct {
	port    int           // of the Runtime API
	ready   chan struct{} // closed when listener is set, or when there will be none
	once    sync.Once
	sockets chan *os.File  // those that are free, see dial
	exit    *outbound.Exit // nil if the function reaches nothing
	net.Listener
}

// newInner returns a network with a number of sockets for dial.
func newInner(port, sockets int) *inner {
	return &inner{port: port, ready: make(chan struct{}), sockets: make(chan *os.File, sockets)}
}

// network returns what the process makes. exit: it reaches other addresses.
func (i *inner) network(exit bool) (*prepare.Network, error) {
	n := &prepare.Network{Port: i.port, Sockets: cap(i.sockets)}
	if !exit {
		return n, nil
	}
	m, err := outbound.Messages()
	n.Exit, n.Route, n.Rules = outbound.Port, m.Route, m.Rules
	return n, err
}

// open takes over what the process has sent.
func (i *inner) open(in *launch.Inside, deny *outbound.DenyList) (err error) {
	i.once.Do(func() {
		defer close(i.ready)
		i.Listener, err = net.FileListener(in.Listener)
		for _, s := range in.Sockets {
			i.sockets <- s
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
			i.exit = outbound.Open(tcp, udp, deny)
		}
		err = errors.Join(err, in.TCP.Close(), in.UDP.Close())
	})
	return err
}

// Accept waits for the network first.
func (i *inner) Accept() (net.Conn, error) {
	<-i.ready
	if i.Listener == nil {
		return nil, net.ErrClosed
	}
	return i.Listener.Accept()
}

// Close ends Accept.
func (i *inner) Close() error {
	i.once.Do(func() { close(i.ready) })
	if i.Listener == nil {
		return nil
	}
	err := i.Listener.Close()
	if i.exit != nil {
		err = errors.Join(err, i.exit.Close())
	}
	for {
		select {
		case s := <-i.sockets:
			err = errors.Join(err, s.Close())
		default: // Go closes those that are still in use when nothing refers to them any more
			return err
		}
	}
}

// Addr returns the address that the process sees.
func (i *inner) Addr() net.Addr { return &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: i.port} }

// dial connects to a port in the sandbox, with one of the sockets that came from there. It waits until one is free.
func (i *inner) dial(ctx context.Context, port int) (net.Conn, error) {
	<-i.ready
	if i.Listener == nil {
		return nil, net.ErrClosed
	}
	select {
	case s := <-i.sockets:
		err := connect(ctx, int(s.Fd()), port)
		if err == nil {
			var c net.Conn
			if c, err = net.FileConn(s); err == nil {
				return &innerConn{Conn: c, socket: s, free: i.sockets}, nil
			}
		}
		disconnect(int(s.Fd()))
		i.sockets <- s
		return nil, err
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// innerConn gives its socket back when it is closed.
type innerConn struct {
	net.Conn
	socket *os.File
	free   chan<- *os.File
	once   sync.Once
}

// Close ends the connection.
func (c *innerConn) Close() (err error) {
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

// disconnect ends a socket's connection, so that it can connect again.
func disconnect(fd int) {
	_ = unix.Shutdown(fd, unix.SHUT_RDWR) // the other side sees an end, not an error
	none := unix.RawSockaddrInet4{Family: unix.AF_UNSPEC}
	_, _, _ = unix.Syscall(unix.SYS_CONNECT, uintptr(fd), uintptr(unsafe.Pointer(&none)), unsafe.Sizeof(none))
}
