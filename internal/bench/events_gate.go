package bench

import (
	"context"
	"io"
	"net"
	"sync"
	"time"

	"github.com/rubato-faas/rubato/internal/base/freeport"
)

// gate forwards TCP connections to a broker while it is open. An MQTT broker has a backlog only for a client that is
// disconnected, and a source cannot be told to disconnect: a paused one still spools.
type gate struct {
	ln      net.Listener
	to      string
	running sync.WaitGroup

	mu     sync.Mutex
	opened context.Context // done while the gate is shut
	cancel context.CancelFunc
	first  time.Time // of the first connection since it was opened
	// accepted counts all connections, and active those that are not closed.
	accepted, active int
}

// newGate returns an open gate on loopback. The result must be closed.
func newGate(to string) (*gate, error) {
	ln, err := freeport.Listen()
	if err != nil {
		return nil, err
	}
	g := &gate{ln: ln, to: to}
	g.open()
	g.running.Go(func() {
		for conn, err := ln.Accept(); err == nil; conn, err = ln.Accept() {
			g.running.Go(func() { g.forward(conn) })
		}
	})
	return g, nil
}

func (g *gate) address() string { return g.ln.Addr().String() }

// open must only follow shut.
func (g *gate) open() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.opened, g.cancel = context.WithCancel(context.Background())
	g.first = time.Time{}
}

// shut closes all connections, and further ones as they come.
func (g *gate) shut() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.cancel()
}

// firstConnection returns when a client first connected after open.
func (g *gate) firstConnection() time.Time {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.first
}

func (g *gate) connections() (accepted, active int) {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.accepted, g.active
}

func (g *gate) forward(client net.Conn) {
	defer func() {
		_ = client.Close()
		g.mu.Lock()
		defer g.mu.Unlock()
		g.active--
	}()
	g.mu.Lock()
	g.accepted, g.active = g.accepted+1, g.active+1
	opened := g.opened
	if g.first.IsZero() {
		g.first = time.Now()
	}
	g.mu.Unlock()
	server, err := (&net.Dialer{Timeout: brokerTimeout}).DialContext(opened, "tcp", g.to)
	if err != nil {
		return // the client sees its connection close
	}
	closeBoth := func() { _, _ = client.Close(), server.Close() }
	defer context.AfterFunc(opened, closeBoth)()
	pipe := func(to, from net.Conn) {
		defer closeBoth()
		_, _ = io.Copy(to, from) // both peers see their connections close
	}
	g.running.Go(func() { pipe(server, client) })
	pipe(client, server)
}

func (g *gate) close() {
	_ = g.ln.Close() // it was open
	g.shut()
	g.running.Wait()
}
