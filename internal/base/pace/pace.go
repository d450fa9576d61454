// Package pace limits the bytes of requests that are in flight on a link, by how fast earlier ones completed. So bulk
// transfers leave a short queue for other messages, such as the pings that keep a connection open. It does not retry or
// time out requests. A Window is safe for concurrent use.
package pace

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"
)

const (
	// minBytes is the first and the smallest limit: one chunk of the default size.
	minBytes = 256 << 10
	// A request should complete within roundTrips, so that the queue holds twice the bandwidth-delay product. That time
	// is at least minLatency and at most maxLatency, and defaultLatency while the round trip is not known.
	roundTrips                             = 3
	minLatency, defaultLatency, maxLatency = 100 * time.Millisecond, 300 * time.Millisecond, time.Second
)

// Window is the limit for one link. The zero value is ready for use. One request is always allowed, whatever its size.
type Window struct {
	// Min replaces minBytes, for requests that can be smaller than a chunk. Set it before the first use.
	Min int

	mu       sync.Mutex
	extra    int // the limit above the smallest one
	inFlight int
	rtt      time.Duration // the shortest one seen
	waiting  []*waiter     // served in order
}

type waiter struct {
	unit, units int
	granted     chan Ticket
}

// Ticket is a request in flight. Call Done exactly once.
type Ticket struct {
	w            *Window
	bytes, ahead int
	began        time.Time
}

// RoundTrip reports the time of a request with little data.
func (w *Window) RoundTrip(d time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.rtt == 0 || d < w.rtt {
		w.rtt = d
	}
}

// Acquire waits until a request for unit bytes fits. It allows n such units, from 1 to most.
func (w *Window) Acquire(ctx context.Context, unit, most int) (t Ticket, n int, err error) {
	me := &waiter{unit: max(unit, 1), units: most, granted: make(chan Ticket, 1)}
	w.mu.Lock()
	w.waiting = append(w.waiting, me)
	w.admitLocked()
	w.mu.Unlock()
	select {
	case t = <-me.granted:
		return t, t.bytes / me.unit, nil
	case <-ctx.Done():
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if i := slices.Index(w.waiting, me); i >= 0 {
		w.waiting = slices.Delete(w.waiting, i, i+1)
	} else {
		w.inFlight -= (<-me.granted).bytes
	}
	w.admitLocked()
	return Ticket{}, 0, ctx.Err()
}

// Fits reports whether a request of this size is within the limit now.
func (w *Window) Fits(bytes int) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.freeLocked() >= bytes
}

// Take counts a request without waiting, also above the limit.
func (w *Window) Take(bytes int) Ticket {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.takeLocked(bytes)
}

// Done completes a request that has moved this many bytes; 0 if it has failed.
func (t Ticket) Done(moved int) {
	w := t.w
	w.mu.Lock()
	defer w.mu.Unlock()
	latency := defaultLatency
	if w.rtt > 0 {
		latency = min(max(roundTrips*w.rtt, minLatency), maxLatency)
	}
	took := max(time.Since(t.began), 1)
	if w.Min > 0 { // otherwise a round trip above maxLatency would keep the window at Min
		latency = max(latency, w.rtt+maxLatency/2)
	}
	sent := float64(t.ahead + moved)
	limit := min(sent*float64(latency)/float64(took), 4*sent)
	if moved > 0 && took < latency { // a small request that was fast is no reason to go below a chunk
		limit = max(limit, float64(min(w.least()+w.extra, minBytes)))
	}
	w.extra = max(int(limit)-w.least(), 0)
	w.inFlight -= t.bytes
	w.admitLocked()
}

func (w *Window) least() int { return cmp.Or(w.Min, minBytes) }

func (w *Window) freeLocked() int { return w.least() + w.extra - w.inFlight }

func (w *Window) takeLocked(bytes int) Ticket {
	t := Ticket{w: w, bytes: bytes, ahead: w.inFlight, began: time.Now()}
	w.inFlight += bytes
	return t
}

func (w *Window) admitLocked() {
	for len(w.waiting) > 0 {
		next := w.waiting[0]
		units := min(w.freeLocked()/next.unit, next.units)
		if units < 1 && w.inFlight > 0 {
			return
		}
		w.waiting = w.waiting[1:]
		next.granted <- w.takeLocked(max(units, 1) * next.unit)
	}
}
