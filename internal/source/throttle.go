package source

import "time"

const (
	// The delay after a rejection doubles from firstRejectionDelay to maxRejectionDelay, while no other call runs.
	firstRejectionDelay = 50 * time.Millisecond
	maxRejectionDelay   = 5 * time.Second
	// growInterval is the time without a rejection after which the window doubles.
	growInterval = time.Second
)

// throttle keeps a source within what its zone accepts, such as the function's or the tenant's concurrency limit.
type throttle struct {
	window  int // limits the running calls
	growAt  time.Time
	retryAt time.Time
	// Since the last call that was not rejected: the first rejection, and how many had a delay.
	since   time.Time
	delayed int
}

// rejected shrinks the window to the calls that still run.
func (t *throttle) rejected(now time.Time, running int, retryAfter time.Duration) {
	t.window, t.growAt = max(min(running, t.window), 1), now.Add(growInterval)
	if running > 0 {
		return
	}
	if t.delayed == 0 {
		t.since = now
	}
	delay := backoff(firstRejectionDelay, maxRejectionDelay, t.delayed)
	t.retryAt = now.Add(max(delay, min(retryAfter, maxRejectionDelay)))
	t.delayed++
}

func (t *throttle) accepted(now time.Time) {
	if t.since, t.delayed = (time.Time{}), 0; !now.Before(t.growAt) {
		t.window, t.growAt = min(2*t.window, Lanes), now.Add(growInterval)
	}
}

// Slots describes a zone: all its slots, the free ones, and the calls that run in the others.
type Slots struct{ Total, Free, Calls int }

// MaxCalls returns Event.MaxCalls for a source with some running calls, beside other sources that have some. Sources
// share all slots but one equally, and one of them may use what the others leave free.
func (s Slots) MaxCalls(running, otherSources int) int {
	if s.Total == 0 { // its calls go to other zones, or make this one start nodes
		return Lanes
	}
	return max((s.Total-1)/(otherSources+1), min(running, s.Calls)+s.Free-1, 1)
}
