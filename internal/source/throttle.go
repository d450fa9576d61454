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
