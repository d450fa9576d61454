package zoned

import (
	"math"
	"sync/atomic"
	"time"
)

// busyWindow is the time over which the busy share for operators is averaged.
const busyWindow = 30 * time.Second

// busyMeter measures how much of its time the loop works. The loop is serial, so that limits the zone. It is wall
// time: a loop that waits for a core is as unable to take more calls as one that computes.
type busyMeter struct {
	total atomic.Int64  // in ns; any goroutine may read it
	steps atomic.Uint64 // completed messages; likewise

	// Owned by the loop.
	sampledAt    time.Time
	sampledTotal int64
	share        float64 // exponentially weighted, over busyWindow
}

// sample updates share, and returns the busy share since the last call.
func (m *busyMeter) sample(now time.Time) (latest float64) {
	total, elapsed := m.total.Load(), now.Sub(m.sampledAt)
	if elapsed <= 0 {
		return m.share
	}
	latest = min(float64(total-m.sampledTotal)/float64(elapsed), 1)
	weight := 1 - math.Exp(-elapsed.Seconds()/busyWindow.Seconds())
	m.share += weight * (latest - m.share)
	m.sampledAt = now
	m.sampledTotal = total
	return latest
}

// LoopBusy returns for how long the loop has worked since the start.
func (d *Daemon) LoopBusy() time.Duration { return time.Duration(d.sched.busy.total.Load()) }
