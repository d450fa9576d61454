package source

import (
	"container/heap"
	"slices"
	"time"
)

const (
	// Retries is how often a message that has failed alone is retried before it can become a dead letter.
	Retries = 5
	// The delay of a retry doubles from firstRetryDelay, and that of a probe from firstProbeDelay, up to maxDelay.
	firstRetryDelay = 250 * time.Millisecond
	firstProbeDelay = time.Second
	maxDelay        = 30 * time.Second
	// outageAfter is how many different messages must fail, without a success in between, before the source backs off.
	outageAfter = 16
)

// parkedKey is a key whose first message has failed alone. Its lane continues with other keys.
type parkedKey struct {
	first    *entry
	behind   []*entry
	attempts int // of first alone, except during an outage
	retryAt  time.Time
	failure  Failure
	// skipped makes first a dead letter if its running call fails. stuck is as in Status.
	skipped, stuck bool
}

// failed handles a call that has failed wholly or in part.
func (c *Core) failed(now time.Time, b *Batch, r *Result) {
	for _, e := range b.entries {
		if e.suspectedAt == 0 {
			e.suspectedAt = b.number
		}
	}
	switch l := &c.lanes[b.Lane]; {
	case b.retry != nil:
		c.retryFailed(now, b, r.Failure)
	case len(b.entries) == 1:
		c.park(now, b.entries[0], r.Failure)
	case r.Outcome == Failed:
		entries := c.withoutRevoked(b.entries)
		l.repeat(entries[len(entries)/2:])
		l.repeat(entries[:len(entries)/2])
	default:
		// A key's later messages repeat even if they were handled, so that the function gets the newest one last.
		var later []*entry
		for i, e := range b.entries {
			if _, reported := slices.BinarySearch(r.Failed, i); c.parked[e.Key] != nil {
				later = append(later, e)
			} else if reported {
				c.park(now, e, r.Failure)
			} else {
				c.deliver(e)
			}
		}
		l.repeat(c.withoutRevoked(later))
	}
}

func (c *Core) park(now time.Time, e *entry, f Failure) {
	k := &parkedKey{first: e, attempts: 1, failure: f}
	if c.failing++; e.Key != "" {
		c.parked[e.Key] = k
	}
	if c.outage.failures++; c.outage.failures == outageAfter {
		c.outage.probeFrom, c.outage.probeAt = c.calls+1, now.Add(firstProbeDelay)
	}
	c.schedule(k, now.Add(firstRetryDelay))
}

// schedule makes a parked key wait for its retry, unless its message is no longer this consumer's.
func (c *Core) schedule(k *parkedKey, at time.Time) {
	switch {
	case k.first.partition.revoked:
		c.forget(k.first)
		c.unpark(k)
	case k.skipped:
		c.giveUp(k)
	default:
		k.retryAt = at
		heap.Push(&k.first.lane.retries, k)
	}
}

func (c *Core) retryFailed(now time.Time, b *Batch, f Failure) {
	k := b.retry
	if k.failure = f; !c.outage.active() {
		if k.attempts++; k.attempts > Retries {
			k.skipped = k.skipped || b.isolated
			c.setStuck(k, true)
		}
	}
	c.schedule(k, now.Add(backoff(firstRetryDelay, maxDelay, k.attempts-1)))
}

func (c *Core) setStuck(k *parkedKey, stuck bool) {
	if k.stuck != stuck {
		if k.stuck = stuck; stuck {
			c.stuck++
		} else {
			c.stuck--
		}
	}
}

// giveUp makes a dead letter of a key's first message. The key stays parked until that is stored.
func (c *Core) giveUp(k *parkedKey) {
	c.setStuck(k, false)
	c.letters.waiting = append(c.letters.waiting, &Letter{
		Record: &k.first.Record, Attempts: k.attempts, Failure: k.failure, entry: k.first, parked: k,
	})
}

// unpark lets a key continue after its first message.
func (c *Core) unpark(k *parkedKey) {
	c.setStuck(k, false)
	c.failing--
	delete(c.parked, k.first.Key)
	for _, e := range k.behind {
		e.suspectedAt = 0 // the successes that isolated first say nothing about these
	}
	k.first.lane.repeat(c.withoutRevoked(k.behind))
}

func (c *Core) skip() {
	for i := range c.lanes {
		l := &c.lanes[i]
		if l.running != nil && l.running.retry != nil {
			l.running.retry.skipped = true
		}
		for _, k := range l.retries {
			c.giveUp(k)
		}
		l.retries = nil
	}
	c.outage = outage{}
}

// outage detects a function that fails for every message. Then the source only sends probes: one message at a time,
// with a backoff.
type outage struct {
	failures  int    // different messages that have failed alone since the last success
	probeFrom uint64 // the number of the first probe's call
	probes    int    // that have failed
	probeAt   time.Time
}

func (o *outage) active() bool { return o.failures >= outageAfter }

func (o *outage) probeFailed(now time.Time, call uint64) {
	if call >= o.probeFrom {
		o.probes++
		o.probeAt = now.Add(backoff(firstProbeDelay, maxDelay, o.probes))
	}
}

// endOutage notes a success. After an outage, all parked keys are retried at once.
func (c *Core) endOutage() {
	if c.outage.active() {
		for i := range c.lanes {
			for _, k := range c.lanes[i].retries {
				k.retryAt = time.Time{}
			}
		}
	}
	c.outage = outage{}
}

// retryHeap is a container/heap with the earliest retry first.
type retryHeap []*parkedKey

func (h retryHeap) Len() int           { return len(h) }
func (h retryHeap) Less(i, j int) bool { return h[i].retryAt.Before(h[j].retryAt) }
func (h retryHeap) Swap(i, j int)      { h[i], h[j] = h[j], h[i] }
func (h *retryHeap) Push(k any)        { *h = append(*h, k.(*parkedKey)) }

func (h *retryHeap) Pop() any {
	last := len(*h) - 1
	k := (*h)[last]
	(*h)[last], *h = nil, (*h)[:last]
	return k
}
