package noded

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/rubato-faas/rubato/internal/base/tasks"
	"github.com/rubato-faas/rubato/internal/sandbox"
)

const (
	// A server has settled when it has used less than settleBusy of CPU time during settleIdle. gunicorn can be idle
	// for 2 s between the failure of its worker and its exit.
	settleIdle     = 3 * time.Second
	settleBusy     = 50 * time.Millisecond
	settleInterval = 50 * time.Millisecond
	// settleTimeout limits the wait for that. A server that still computes then counts as started.
	settleTimeout = 10 * time.Second
	// nearlyFullPercent of a function's memory, if its start takes that much, leaves too little for calls.
	nearlyFullPercent = 75
	// ampleMB of free memory need no warning, however large the function is.
	ampleMB = 128
)

// settle waits until a staged web server has finished its start, and fails if it exits. Some servers accept
// connections while they still load. Only a request could tell for certain, and a staged version gets none.
// With fast, it also ends when the server accepts a connection, which gunicorn leaves to a worker that has loaded.
func settle(ctx context.Context, sb sandbox.Sandbox, fast bool) error {
	m, ok := sb.(sandbox.Metered)
	if !ok {
		return nil
	}
	var probing sync.WaitGroup
	defer probing.Wait()
	ctx, cancel := context.WithTimeout(ctx, settleTimeout)
	defer cancel()
	if server, ok := sb.(sandbox.Server); ok && fast {
		probing.Go(func() {
			if server.Accepts(ctx) {
				cancel()
			}
		})
	}
	var busy time.Duration // until idleFrom
	for idleFrom := time.Now(); time.Since(idleFrom) < settleIdle && tasks.Sleep(ctx, settleInterval); {
		u, err := m.Usage()
		if err != nil {
			return fmt.Errorf("%w: the web server exited right after it had begun to listen", sandbox.ErrCrashed)
		}
		if u.CPUTime+u.CPUWait-busy >= settleBusy {
			busy, idleFrom = u.CPUTime+u.CPUWait, time.Now()
		}
	}
	return nil
}

// startWarning says why calls may fail in a sandbox that has passed its start check, or is empty.
func startWarning(sb sandbox.Sandbox, limitMB int) string {
	if server, ok := sb.(sandbox.Server); ok && server.Overdue() {
		return "its server had opened its port, but accepted no connection in time"
	}
	if m, ok := sb.(sandbox.Metered); ok {
		usage, _ := m.Usage() // zero if it has exited
		usedMB := megabytes(usage.Memory)
		if 100*usedMB > nearlyFullPercent*limitMB && limitMB-usedMB < ampleMB {
			return fmt.Sprintf("it uses %d of %d MB before its first call: raise --memory", usedMB, limitMB)
		}
	}
	return ""
}
