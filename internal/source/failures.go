package source

import (
	"cmp"
	"container/heap"
	"math"
	"slices"
	"time"
)

const (
	// Forever as Config.RetryFor makes no dead letters of failing messages.
	Forever time.Duration = math.MaxInt64
	// The delay of a retry doubles from firstRetryDelay up to maxDelay.
	firstRetryDelay = 250 * time.Millisecond
	maxDelay        = 30 * time.Second
	// stalledAfter is the number of failed attempts after which a message's retries count against the function's
	// version, unless another message has succeeded. Blocked keys make no other calls that a rollout could judge.
	stalledAfter = 3
	// stuckAfter is the number of attempts after which a key counts as stuck, see Status.
	stuckAfter = 6
)

// skipMode says what a user wants to become dead letters.
type skipMode uint8

const (
	skipNothing skipMode = iota
	skipFirst
	skipBacklog
)

// parkedKey is a key whose first message runs alone, because it has failed or follows a dead letter. Its lane continues
// with other keys.
type parkedKey struct {
	first       *entry
	behind      []*entry
	behindBytes int
	// attempts counts the failures of first alone, and waited is the sum of the delays after them. Neither includes the
	// retries during an outage.
	attempts int
	waited   time.Duration
	retryAt  time.Time
	failure  Failure
	// skip applies if the running call fails.
	skip     skipMode
	stuck    bool // see Status
	shedding bool // see Core.sheds
	// letters counts its dead letters that are not stored yet. The key waits for all of them.
	letters int
}

func (k *parkedKey) hold(e *entry) {
	e.suspectedAt = 0 // first explains why their batch has failed
	k.behind = append(k.behind, e)
	k.behindBytes += e.bytes()
}

// pop removes the oldest message behind first.
func (k *parkedKey) pop() *entry {
	e := k.behind[0]
	k.behind[0] = nil
	k.behind = k.behind[1:]
	k.behindBytes -= e.bytes()
	return e
}

// failed handles a call that has failed wholly or in part.
func (c *Core) failed(now time.Time, b *Batch, r *Result) {
	for _, e := range b.entries {
		e.suspectedAt = cmp.Or(e.suspectedAt, c.calls+1)
	}
	switch l := &c.lanes[b.Lane]; {
	case b.retry != nil:
		c.failedAlone(now, b.retry, r.Failure, b.isolated)
	case len(b.entries) == 1:
		l.clearSuspicion()
		c.failedAlone(now, c.park(b.entries[0]), r.Failure, false)
	case r.Outcome == Failed:
		entries := c.withoutRevoked(b.entries)
		l.repeat(entries[len(entries)/2:])
		l.repeat(entries[:len(entries)/2])
	default:
		c.failedInPart(now, b, r)
	}
}

// clearSuspicion notes that the cause of a split is found, so the other parts have not begun to fail.
func (l *lane) clearSuspicion() {
	for _, part := range l.again {
		for _, e := range part {
			e.suspectedAt = 0
		}
	}
}

// failedInPart parks the keys of the messages that the function has listed. A key's later messages repeat even if they
// were handled, so that the function gets the newest one last.
func (c *Core) failedInPart(now time.Time, b *Batch, r *Result) {
	var keys []*parkedKey
	beforeSuccess := 0
	for i, e := range b.entries {
		_, listed := slices.BinarySearch(r.Failed, i)
		switch k := c.parked[e.Key]; {
		case k != nil:
			k.hold(e)
		case listed:
			keys = append(keys, c.park(e))
		default:
			c.deliver(e)
			beforeSuccess = len(keys)
		}
	}
	for _, k := range keys[:beforeSuccess] {
		k.first.suspectedAt = b.number // the function has worked after it, in this call
	}
	for _, k := range keys {
		c.failedAlone(now, k, r.Failure, false)
	}
}

func (c *Core) park(e *entry) *parkedKey {
	k := &parkedKey{first: e}
	c.failing++
	if e.Key != "" {
		c.parked[e.Key] = k
		delete(c.keys.healthy, e.Key)
	}
	return k
}

// failedAlone retries a key's first message, or gives it up. isolated is as in Batch.
func (c *Core) failedAlone(now time.Time, k *parkedKey, f Failure, isolated bool) {
	k.failure = f
	if k.attempts > 0 && c.outage.active() {
		c.schedule(k, now.Add(firstRetryDelay))
		return
	}
	k.attempts++
	if k.attempts == 1 && c.keys.broken[k.first.Key] == 0 {
		c.outage.noteFailure(now, c.calls)
	}
	expired := isolated && k.waited >= c.cfg.RetryFor
	if (expired || c.keepsFailing(k)) && !k.first.partition.revoked {
		c.giveUp(k)
		return
	}
	c.setStuck(k, k.attempts >= stuckAfter && !isolated)
	delay := backoff(firstRetryDelay, maxDelay, k.attempts-1)
	if left := c.cfg.RetryFor - k.waited; left > 0 && left <= delay+firstRetryDelay {
		delay = left // the last retry
	}
	k.waited += delay
	c.schedule(k, now.Add(delay))
}

// schedule makes a parked key wait for its next attempt, unless its message is no longer this consumer's.
func (c *Core) schedule(k *parkedKey, at time.Time) {
	switch {
	case k.first.partition.revoked:
		c.forget(k.first)
		c.unpark(k)
	case k.skip != skipNothing:
		c.giveUp(k)
	default:
		k.retryAt = at
		heap.Push(&k.first.lane.retries, k)
	}
}

func (c *Core) setStuck(k *parkedKey, stuck bool) {
	switch {
	case stuck && !k.stuck:
		c.stuck++
	case !stuck && k.stuck:
		c.stuck--
	}
	k.stuck = stuck
}

// unpark lets a key continue after its first message.
func (c *Core) unpark(k *parkedKey) {
	c.setStuck(k, false)
	c.failing--
	delete(c.parked, k.first.Key)
	k.first.lane.repeat(c.withoutRevoked(k.behind))
}

// skip gives up the messages that wait for a retry, and with skipBacklog all that their keys have in the buffer.
func (c *Core) skip(mode skipMode) {
	mark := func(k *parkedKey) {
		switch {
		case mode == skipBacklog:
			k.skip = mode
			c.skipped += 1 + len(k.behind)
		case k.attempts > 0:
			k.skip = max(k.skip, mode)
			c.skipped++
		}
	}
	for i := range c.lanes {
		l := &c.lanes[i]
		c.gather(l)
		if l.running != nil && l.running.retry != nil {
			mark(l.running.retry)
		}
		waiting := l.retries
		l.retries = nil
		for _, k := range waiting {
			mark(k)
			c.schedule(k, k.retryAt)
		}
	}
	c.outage = outage{}
}

// gather moves all of a lane's messages of parked keys to those keys.
func (c *Core) gather(l *lane) {
	move := func(e *entry) bool {
		k := c.parked[e.Key]
		if k != nil {
			k.hold(e)
		}
		return k != nil
	}
	for i := range slices.Backward(l.again) {
		l.again[i] = slices.DeleteFunc(l.again[i], move)
	}
	l.queue = slices.DeleteFunc(l.queue, move)
}

// Before puts the earliest retry first.
func (k *parkedKey) Before(o *parkedKey) bool { return k.retryAt.Before(o.retryAt) }
