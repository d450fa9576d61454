// Package netns is the node's side of a sandbox's private network: a listener inside it, connections into it, and the
// proxy of package outbound. Package prepare makes the network, in the sandbox's process. sandbox/process uses this
// package. A Network is safe for concurrent use.
package netns

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"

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
	sockets  *socketSource
	exit     *outbound.Exit // nil if the function reaches nothing
}

// New returns a network that listens on a port.
func New(port int) *Network {
	return &Network{port: port, ready: make(chan struct{})}
}

// Spec returns what the process must set up. With exit, it reaches other addresses.
func (n *Network) Spec(exit bool) (*prepare.Network, error) {
	spec := &prepare.Network{Port: n.port, Sockets: 2} // see socketSource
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
		n.sockets = &socketSource{listener: in.Sockets[0], client: in.Sockets[1]}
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

// WatchLoopback is that of the proxy, if there is one. Call it after Attach.
func (n *Network) WatchLoopback(in *launch.Inside, own int, report func(port int)) error {
	if n.exit == nil {
		return nil
	}
	return n.exit.WatchLoopback(in.Raw, own, report)
}

// Accept waits for the network first.
func (n *Network) Accept() (net.Conn, error) {
	<-n.ready
	if n.listener == nil {
		return nil, net.ErrClosed
	}
	return n.listener.Accept()
}

// Close closes the listener and the proxy. Connections from Dial stay open.
func (n *Network) Close() error {
	n.once.Do(func() { close(n.ready) })
	if n.listener == nil {
		return nil
	}
	err := n.listener.Close()
	if n.exit != nil {
		err = errors.Join(err, n.exit.Close())
	}
	return errors.Join(err, n.sockets.close())
}

// Addr returns the address that the process sees.
func (n *Network) Addr() net.Addr { return &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: n.port} }

// Dial connects to a port in the sandbox.
func (n *Network) Dial(ctx context.Context, port int) (net.Conn, error) {
	<-n.ready
	if n.sockets == nil {
		return nil, net.ErrClosed
	}
	s, err := n.sockets.take(ctx)
	if err != nil {
		return nil, fmt.Errorf("socket in the function's network: %v", err) // no error of the server
	}
	defer func() { _ = s.Close() }()
	if err := connect(ctx, int(s.Fd()), port); err != nil {
		return nil, err
	}
	return net.FileConn(s)
}
