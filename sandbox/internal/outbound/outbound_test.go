package outbound

import (
	"errors"
	"log/slog"
	"net"
	"sync"
	"syscall"
	"testing"
	"time"
)

// failingListener fails its first calls of Accept, as in a process that is out of file descriptors.
type failingListener struct {
	net.Listener
	failures int
}

func (l *failingListener) Accept() (net.Conn, error) {
	if l.failures--; l.failures >= 0 {
		return nil, syscall.EMFILE
	}
	return l.Listener.Accept()
}

// failingConn fails its first reads.
type failingConn struct {
	net.PacketConn
	failures int
}

func (c *failingConn) ReadFrom(b []byte) (int, net.Addr, error) {
	if c.failures--; c.failures >= 0 {
		return 0, nil, syscall.ENOMEM
	}
	return c.PacketConn.ReadFrom(b)
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// failingProxy starts a proxy on loopback whose sockets fail twice.
func failingProxy(t *testing.T, resolvers ...string) *Exit {
	t.Helper()
	tcp, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	udp, err := net.ListenPacket("udp", "127.0.0.1:0")
	must(t, err)
	e := open(&failingListener{tcp, 2}, &failingConn{udp, 2}, NewDenyList(nil, slog.New(slog.DiscardHandler)),
		func() []string { return resolvers })
	t.Cleanup(func() { must(t, e.Close()) })
	return e
}

// exchange sends a message and returns the response.
func exchange(t *testing.T, to net.Addr, message string) (string, error) {
	t.Helper()
	c, err := net.Dial(to.Network(), to.String())
	if err != nil {
		return "", err
	}
	defer func() { _ = c.Close() }()
	must(t, c.SetDeadline(time.Now().Add(30*time.Second)))
	if _, err := c.Write([]byte(message)); err != nil {
		return "", err
	}
	b := make([]byte, 100)
	n, err := c.Read(b)
	return string(b[:n]), err
}

// The proxy resets a connection that the kernel has not redirected. One that it never accepts times out.
func TestProxySurvivesAcceptErrors(t *testing.T) {
	t.Parallel()
	if _, err := exchange(t, failingProxy(t).tcp.Addr(), "hello"); !errors.Is(err, syscall.ECONNRESET) {
		t.Errorf("got %v, want a reset", err)
	}
}

func TestDNSProxySurvivesReadErrors(t *testing.T) {
	t.Parallel()
	resolver, err := net.ListenPacket("udp", "127.0.0.1:0")
	must(t, err)
	var serving sync.WaitGroup
	defer serving.Wait()
	defer func() { _ = resolver.Close() }()
	serving.Go(func() {
		b := make([]byte, 100)
		if n, from, err := resolver.ReadFrom(b); err == nil {
			_, _ = resolver.WriteTo(append([]byte("response to "), b[:n]...), from) // the client notices a failure
		}
	})
	e := failingProxy(t, resolver.LocalAddr().String())
	if got, err := exchange(t, e.udp.LocalAddr(), "query"); err != nil || got != "response to query" {
		t.Errorf("got %q, %v", got, err)
	}
}
