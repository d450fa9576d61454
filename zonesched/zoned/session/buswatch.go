package session

import (
	"sync/atomic"
	"time"

	"github.com/rubato-faas/rubato/internal/base/tasks"
)

const (
	// busPingInterval is the pause between two round trips to the bus.
	busPingInterval = 250 * time.Millisecond
	// busStallTimeout is how long a round trip may take before new calls wait for it.
	busStallTimeout = time.Second
)

// busWatch detects a connection to the bus that looks open, but carries nothing. After a partition, TCP retransmits
// only seconds later, and the server may close the connection first. A call that is sent meanwhile is lost, and nobody
// can tell that it has not run. The connection is left open: if it recovers, so do the calls in flight.
type busWatch struct {
	pingedAt atomic.Pointer[time.Time] // of the oldest ping since the last reply; nil if there is none
}

func (w *busWatch) stalled(now time.Time) bool {
	since := w.pingedAt.Load()
	return since != nil && now.Sub(*since) >= busStallTimeout
}

// WatchBus pings the bus until the scheduler stops. While it does not reply, calls for another scheduler wait.
func (m *Manager) WatchBus(connected func() bool) {
	ctx, w := m.env.Tasks.Ctx, &m.deliverer.bus
	for tasks.Sleep(ctx, busPingInterval) {
		w.pingedAt.CompareAndSwap(nil, new(time.Now()))
		if !connected() {
			continue // a failed reconnect drops buffered pings, and the client then matches replies to the wrong ones
		}
		err := m.env.Conn.Bus().Flush(ctx)
		if err == nil {
			w.pingedAt.Store(nil)
		}
	}
}
