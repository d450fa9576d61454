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
	// queueInterval is the longest pause between two looks at the accept queue of a server that loads.
	queueInterval = 25 * time.Millisecond
	// acceptTimeout limits the wait for an accept if the start timeout is longer, so that the deployment does not fail.
	acceptTimeout = zoneview.StageTimeout / 2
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
	for pause := connectInterval; ; pause = min(pause*5/4, queueInterval) {
		_ = c.SetReadDeadline(time.Now().Add(pause)) // c is open
		_, err := c.Read(make([]byte, 1))
		if !errors.Is(err, os.ErrDeadlineExceeded) {
			return err == nil || errors.Is(err, io.EOF)
		}
		if !s.hasQueued() {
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

// hasQueued reports whether a connection is known to wait in the server's accept queue.
func (s *webServer) hasQueued() bool {
	s.meter.mu.Lock()
	pids, _ := s.processes() // without them it is not known
	s.meter.mu.Unlock()
	for _, pid := range pids { // some processes of gVisor have another network
		if queued, listens := sockdiag.Queued(pid, s.port); listens {
			return queued
		}
	}
	return false
}

// Overdue implements sandbox.Server.
func (s *webServer) Overdue() bool { return s.overdue }
