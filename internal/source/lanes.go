package source

import (
	"container/heap"
	"slices"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/base/minheap"
)

// fillTimeout limits how long a lane waits for a backlog to fill its batch.
const fillTimeout = 500 * time.Millisecond

// lane delivers the messages of some keys, one batch at a time. For each key, these are in order: those of the running
// call, those of its parkedKey, those in again, and those in queue.
type lane struct {
	running *Batch
	// again has the parts of failed and rejected batches. The last one is next.
	again [][]*entry
	queue []*entry
	// fillUntil is fillTimeout after queue was last empty.
	fillUntil time.Time
	// retries are the parked keys that wait for their retry. retried lets them take turns with the other keys.
	retries minheap.Of[*parkedKey]
	retried bool
}

// LaneOf returns the lane of a key. It is the same under every leader.
func LaneOf(key string) int { return int(api.Hash(key) % Lanes) }

func (c *Core) laneOf(key string) *lane {
	if key == "" {
		c.unordered = (c.unordered + 1) % Lanes
		return &c.lanes[c.unordered]
	}
	return &c.lanes[LaneOf(key)]
}

// mayCall reports whether another call may start.
func (c *Core) mayCall(now time.Time) bool {
	if c.paused || c.letters.err != nil || c.running >= c.throttle.window || now.Before(c.throttle.retryAt) {
		return false
	}
	return c.running < c.window.calls() && (!c.outage.active() || c.running == 0)
}

func (c *Core) startCalls(now time.Time, out []Action) []Action {
	for n, first := 0, c.turn; n < Lanes && c.mayCall(now); n++ {
		i := (first + n) % Lanes
		l := &c.lanes[i]
		if l.running != nil || c.released&(1<<i) == 0 {
			continue
		}
		b := c.nextBatch(now, l)
		if b == nil {
			continue
		}
		c.calls, c.running, c.turn = c.calls+1, c.running+1, (i+1)%Lanes
		b.Lane, b.number, b.Records = i, c.calls, make([]*Record, len(b.entries))
		for k, e := range b.entries {
			b.Records[k] = &e.Record
			b.repeats = b.repeats || e.suspectedAt != 0
			e.partition.busy++
			e.partition.called = max(e.partition.called, e.Offset+1)
		}
		l.running, out = b, append(out, Action{Kind: ActCall, Batch: b})
	}
	return out
}

// nextBatch takes the next call of an idle lane, if it has one.
func (c *Core) nextBatch(now time.Time, l *lane) *Batch {
	untried := !now.Before(c.outage.untriedAt)
	for untried && len(l.again) > 0 {
		last := &l.again[len(l.again)-1]
		entries := c.take(last)
		if len(*last) == 0 {
			l.again = l.again[:len(l.again)-1]
		}
		if len(entries) > 0 {
			return &Batch{entries: entries}
		}
	}
	due := func() bool {
		return len(l.retries) > 0 && !now.Before(l.retries[0].retryAt) && !now.Before(c.outage.retryAt)
	}
	if untried && (!due() || l.retried) && !c.fills(now, l) {
		if entries := c.take(&l.queue); len(entries) > 0 {
			l.retried = false
			return &Batch{entries: entries}
		}
	}
	if !due() { // take may have parked a key
		return nil
	}
	k := heap.Pop(&l.retries).(*parkedKey)
	l.retried = true
	isolated := k.attempts > 0 && c.succeeded >= k.first.suspectedAt
	stalled := !isolated && k.attempts+c.outage.retries >= stalledAfter
	return &Batch{entries: []*entry{k.first}, retry: k, isolated: isolated, stalled: stalled}
}

// fills reports whether a lane waits for messages that the broker already has. Otherwise each fetch would start a small
// call in every lane, and these would take the CPU that fetching needs.
func (c *Core) fills(now time.Time, l *lane) bool {
	return c.behind && !c.draining && !c.full() && len(l.queue) < c.batchSize.now && now.Before(l.fillUntil)
}

// take removes a batch from the front of a list. It moves the entries of parked keys that it passes to those keys.
func (c *Core) take(from *[]*entry) (batch []*entry) {
	size, bytes, list := c.batchSize.now, 0, *from
	if c.outage.active() {
		size = 1 // any bad message would fail a larger probe
	}
	batch = slices.Grow(batch, min(size, len(list)))
	for len(list) > 0 && len(batch) < size {
		e := list[0]
		if k := c.parked[e.Key]; k != nil {
			k.hold(e)
		} else if c.keys.broken[e.Key] > 0 { // it would probably fail the batch
			c.schedule(c.park(e), c.now)
		} else if bytes += len(e.Data); bytes <= c.cfg.BatchBytes || len(batch) == 0 {
			batch = append(batch, e)
		} else {
			break
		}
		list[0], list = nil, list[1:]
	}
	if *from = list; len(list) == 0 {
		*from = nil // frees the array of a backlog
	}
	return batch
}

func (c *Core) called(now time.Time, b *Batch, r *Result) {
	l := &c.lanes[b.Lane]
	if r.Outcome != Rejected {
		c.window.completed(c.running)
		c.batchSize.observe(len(b.entries), r)
	}
	l.running, c.running = nil, c.running-1
	for _, e := range b.entries {
		e.partition.busy--
	}
	if r.Outcome == Rejected {
		c.throttle.rejected(now, c.running, r.RetryAfter)
		if b.retry != nil {
			c.schedule(b.retry, now)
		} else {
			l.repeat(c.withoutRevoked(b.entries))
		}
		return
	}
	c.throttle.accepted(now)
	before := c.counters.Delivered
	if r.Outcome == Failed || len(r.Failed) > 0 {
		c.counters.FailedCalls++
		c.failed(now, b, r)
	} else {
		c.handled(b)
	}
	if c.counters.Delivered > before {
		c.succeeded = max(c.succeeded, b.number)
		c.endOutage()
	} else if c.outage.active() {
		c.outage.probeFailed(now, b)
	}
}

func (c *Core) handled(b *Batch) {
	for _, e := range b.entries {
		c.deliver(e)
	}
	if b.retry != nil {
		c.unpark(b.retry)
	}
}

func (c *Core) deliver(e *entry) {
	c.counters.Delivered++
	if c.failing > 0 {
		c.keys.succeeded(e.Key)
	}
	c.finish(e)
}

// repeat makes entries the lane's next batch.
func (l *lane) repeat(entries []*entry) {
	if len(entries) > 0 {
		l.again = append(l.again, slices.Clone(entries))
	}
}
