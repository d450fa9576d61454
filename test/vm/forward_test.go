//go:build compat

package vm

import (
	"io"
	"net"
	"sync"
	"testing"

	"github.com/rubato-faas/rubato/internal/testkit/vmtest"
)

// expose makes a server on the host reachable at a loopback address inside the machine.
func expose(t *testing.T, m *vmtest.Machine, inside, host string) {
	t.Helper()
	listener, err := m.Listen(inside)
	check(t, err)
	forward(t, listener, func() (net.Conn, error) { return net.Dial("tcp", host) })
}

// forward connects each client of a listener to a new connection from dial, until the test completes.
func forward(t *testing.T, listener net.Listener, dial func() (net.Conn, error)) {
	var all sync.WaitGroup
	t.Cleanup(func() { _ = listener.Close(); all.Wait() })
	all.Go(func() {
		for {
			client, err := listener.Accept()
			if err != nil {
				return
			}
			all.Go(func() {
				defer func() { _ = client.Close() }()
				server, err := dial()
				if err != nil {
					return
				}
				defer func() { _ = server.Close() }()
				closed := make(chan struct{}, 2)
				all.Go(func() { _, _ = io.Copy(server, client); closed <- struct{}{} })
				all.Go(func() { _, _ = io.Copy(client, server); closed <- struct{}{} })
				select {
				case <-closed:
				case <-t.Context().Done():
				}
			})
		}
	})
}
