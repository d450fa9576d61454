package process

import (
	"context"
	"errors"
	"io"
	"net"
	"os"
	"time"

	"github.com/rubato-faas/rubato/api/zoneview"
	"github.com/rubato-faas/rubato/internal/sandbox/internal/sockdiag"
)

const (
	// queueInterval is the longest pause between two looks at the accept queue of a server that loads. A look
	// takes milliseconds of CPU time, and most servers end the wait sooner by closing the connection.
	queueInterval = 250 * time.Millisecond
	// acceptTimeout limits the wait for an accept if the start timeout is longer, so that the deployment does not fail.
	acceptTimeout = zoneview.StageTimeout / 2
	// resetTimeout limits the wait for a reset after the listener has disappeared. The listener of a process that exits
	// disappears before the kernel resets the connections in its queue.
	resetTimeout = 2 * time.Second
)

// awaitAccept waits until the server has taken c from its accept queue, and closes c. The kernel completes connections
// as soon as the port is open, and gunicorn opens it before it loads the application. It returns false if c was reset,
// the server has exited, or ctx was canceled. In doubt, and at a timeout, the server counts as started.
func (s *webServer) awaitAccept(ctx context.Context, c net.Conn) (started bool) {
	defer func() { _ = c.Close() }() // nothing was sent
	ctx, cancel := context.WithTimeout(ctx, acceptTimeout)
	defer cancel()
	if tcp, ok := c.(*net.TCPConn); ok {
		_ = tcp.CloseWrite() // most servers then close their side; Read reports a failure
	}
	searchUntil := time.Now().Add(2 * connectInterval) // for a listener that was never found
	for pause := connectInterval; ; pause = min(pause*5/4, queueInterval) {
		_ = c.SetReadDeadline(time.Now().Add(pause)) // c is open
		_, err := c.Read(make([]byte, 1))
		if !errors.Is(err, os.ErrDeadlineExceeded) {
			return err == nil || errors.Is(err, io.EOF)
		}
		lookedAt := time.Now()
		queued, listens := s.acceptQueue()
		switch {
		case queued:
			searchUntil = time.Now().Add(resetTimeout)
		case listens, lookedAt.After(searchUntil):
			return true
		}
		select {
		case <-s.group.exited:
			return false
		case <-ctx.Done():
			s.overdue = errors.Is(ctx.Err(), context.DeadlineExceeded)
			return s.overdue
		default:
		}
	}
}

// acceptQueue reports whether a connection waits in the server's accept queue, and whether its listener was found.
func (s *webServer) acceptQueue() (queued, listens bool) {
	s.meter.mu.Lock()
	pids, _ := s.processes() // without them it is not known
	s.meter.mu.Unlock()
	for _, pid := range pids { // some processes of gVisor have another network
		if queued, listens := sockdiag.Queued(pid, s.port); listens {
			return queued, true
		}
	}
	return false, false
}

// Overdue implements sandbox.Server.
func (s *webServer) Overdue() bool { return s.overdue }
