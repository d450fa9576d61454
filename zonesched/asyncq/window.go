package asyncq

import (
	"context"
	"sync"
	"time"

	"github.com/rubato-faas/rubato/internal/base/stall"
	"github.com/rubato-faas/rubato/internal/base/tasks"
)

const (
	// windowDelay is how long the bytes in flight should take to arrive. Heartbeats and completions wait behind them.
	windowDelay = 200 * time.Millisecond
	// The window stays between minWindow and maxWindow bytes. A larger message is read alone.
	minWindow, maxWindow = 128 << 10, 16 << 20
	// Reads of up to smallRead bytes do not wait for the window, since maxReads of them fit into it.
	smallRead = minWindow / maxReads
	// progressInterval is how often a waiting read restarts its stall timeout, if other reads complete.
	progressInterval = time.Second
)

// window limits the bytes of messages in flight from the server to what the link has delivered in windowDelay. Further
// reads wait. It is safe for concurrent use.
type window struct {
	// A read passes the gate of its kind, and then head. So scans and loads take turns, however many of them wait.
	scans, loads, head chan struct{}
	freed              chan struct{} // wakes the read at the head

	mu              sync.Mutex
	limit, inFlight int
	delivered       int // all bytes so far
	recent          int // the largest recent message
	mean            int // of the messages in the stream
}

func newWindow() *window {
	gate := func() chan struct{} { return make(chan struct{}, 1) }
	return &window{scans: gate(), loads: gate(), head: gate(), freed: gate(), limit: minWindow}
}

// flight is a read that the window has admitted.
type flight struct {
	bytes     int // as expected
	delivered int // window.delivered at its start
	started   time.Time
}

// acquire waits until a message of this size fits. A scan passes 0, since it does not know the size.
func (w *window) acquire(ctx context.Context, bytes int) (flight, error) {
	if f, ok := w.admit(bytes, false); ok {
		return f, nil
	}
	own := w.loads
	if bytes == 0 {
		own = w.scans
	}
	defer w.reportProgress(ctx)()
	for _, gate := range [...]chan struct{}{own, w.head} {
		select {
		case gate <- struct{}{}:
			defer func() { <-gate }()
		case <-ctx.Done():
			return flight{}, ctx.Err()
		}
	}
	for {
		if f, ok := w.admit(bytes, true); ok {
			return f, nil
		}
		if !tasks.Await(ctx, w.freed) {
			return flight{}, ctx.Err()
		}
	}
}

// admit starts a read that is small, or that is at the head and fits.
func (w *window) admit(bytes int, atHead bool) (flight, bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if bytes == 0 {
		bytes = max(w.recent, w.mean)
	}
	switch {
	case bytes <= smallRead:
		return flight{}, true
	case !atHead || w.inFlight > 0 && w.inFlight+bytes > w.limit:
		return flight{}, false
	}
	w.inFlight += bytes
	return flight{bytes, w.delivered, time.Now()}, true
}

// reportProgress keeps ctx from stalling while messages arrive, until stop.
func (w *window) reportProgress(ctx context.Context) (stop func()) {
	waiting, cancel := context.WithCancel(ctx)
	var reporter sync.WaitGroup
	last := w.total()
	reporter.Go(func() {
		tasks.Every(waiting, progressInterval, func() {
			if now := w.total(); now != last {
				last = now
				stall.Progress(ctx)
			}
		})
	})
	return func() { cancel(); reporter.Wait() }
}

func (w *window) total() int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.delivered
}

// release ends a read that has delivered this many bytes. The zero flight is a read that has bypassed the window.
func (w *window) release(f flight, bytes int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.delivered += bytes
	w.recent = max(bytes, w.recent*7/8)
	if f.bytes > 0 {
		fits := float64(w.delivered-f.delivered) * float64(windowDelay) / float64(max(time.Since(f.started), 1))
		w.limit = max(int(min(fits, float64(w.limit+bytes), maxWindow)), minWindow)
		w.inFlight -= f.bytes
		tasks.Notify(w.freed)
	}
}

// setMean sets the mean size of the stream's messages.
func (w *window) setMean(bytes int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.mean = bytes
}

// estimate returns the expected size of an unknown message, and how many of them fit into the window, at least one.
func (w *window) estimate() (bytes, fit int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	bytes = max(w.recent, w.mean, 1)
	return bytes, max(w.limit/bytes, 1)
}
