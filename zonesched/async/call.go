package async

import (
	"container/heap"
	"fmt"
	"slices"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/base/callid"
	"github.com/rubato-faas/rubato/zonesched/followup"
)

// prefetchTTL is how long the next call under a limit can start without another load. That would halve the throughput
// of a short function, and matters little for a longer one.
const prefetchTTL = 100 * time.Millisecond

// maxPrefetchBytes limits the size of a call that is prefetched. A larger one costs too much if it is read in vain.
const maxPrefetchBytes = 16 << 10

// state is where a call is in its life. DESIGN.md has the transitions.
type state uint8

const (
	idle      state = iota // in Queue.inherited, or forgotten
	held                   // until its group has ended
	delayed                // until call.due
	waiting                // in lane.waiting
	starting               // in function.starting
	running                // the zone has it
	saving                 // its result is being stored
	finishing              // it has a final record
)

// call is the index entry of a message.
type call struct {
	id         string
	seq        uint64
	fn         *function
	lane       *lane
	accepted   time.Time
	budget     time.Duration // 0 means none
	bytes      int
	inherited  bool
	groups     []*group  // see api.Group.All
	after      *group    // of which it is the final call, or nil
	releasedAt time.Time // when that had ended

	state      state
	slot       slot
	admitted   bool // it counts in its function's limit
	wantsCheck bool // it is in Queue.checks
	peek       bool // that check only looks for a record or a backoff
	inZone     bool // it is running, and counts in slots.inZone
	resting    bool // it is delayed, and not by a failure of Rubato
	loading    bool // ActLoad is in progress
	// storageFailed is set from a storage error until the next lookup, which waits for checkAt.
	storageFailed bool
	gen           uint64 // of the action in progress
	pos           int    // in lane.waiting

	due, checkAt time.Time // it does not start before due, and is looked up at checkAt
	queuedAt     time.Time // when it last became waiting
	retries      int       // attempts that the function has failed
	failures     int       // consecutive rejections, lost attempts and storage errors
	lost         int       // attempts that may have run, without a result
	failedOn     []string  // the last nodes on which the function has failed, up to maxFailedOn; a failover forgets them

	lastDelay time.Duration // the backoff after its last failure, without jitter

	prefetchedAt time.Time // when msg was loaded, if it is the next call under a limit

	// Otherwise these are set only while it has a slot.
	msg     *Message
	attempt *api.Invocation
	save    *Action
	held    time.Duration // see ActRun
}

// requeue is the only way into the queue, and back to it. The call keeps its position, and waits until c.due.
func (q *Queue) requeue(now time.Time, c *call) {
	if !q.serving {
		q.forget(c)
		return
	}
	q.release(c)
	switch {
	case q.isCanceled(c) && !c.storageFailed:
		q.admit(c, false)
		c.state = delayed
		q.removals = append(q.removals, c)
		return
	case q.hold(now, c):
	case c.due.After(now):
		c.state, c.resting = delayed, c.failures == 0
		if c.resting {
			c.fn.resting++
		}
	default:
		q.admit(c, false)
		c.state, c.queuedAt = waiting, now
		heap.Push(&c.lane.waiting, c)
		q.markReady(c.fn)
	}
	q.setTimer(c)
}

// forget removes a call from the index.
func (q *Queue) forget(c *call) {
	q.release(c)
	q.admit(c, false)
	delete(q.calls, c.id)
	c.fn.remove(c)
	q.leave(c)
}

// release takes a call's slot and payload, and abandons its action.
func (q *Queue) release(c *call) {
	q.detach(c)
	q.setInZone(c, false)
	q.setSlot(c, noSlot)
	c.msg, c.attempt, c.save, c.gen, c.loading = nil, nil, nil, 0, false
	c.prefetchedAt = time.Time{}
}

// detach takes a call out of the place of its state.
func (q *Queue) detach(c *call) {
	if f := c.fn; c.state == waiting {
		heap.Remove(&c.lane.waiting, c.pos)
	} else if i := slices.Index(f.starting, c); i >= 0 {
		f.starting = slices.Delete(f.starting, i, i+1)
	}
	if c.resting {
		c.fn.resting--
	}
	if c.state == held {
		c.fn.held--
	}
	c.state, c.wantsCheck, c.peek, c.resting = idle, false, false, false
	q.timers.Remove(c.id)
}

// setTimer wakes a call in the queue when it is due, or must be looked up.
func (q *Queue) setTimer(c *call) {
	at := c.checkTime()
	if c.state == delayed {
		at = earliest(at, c.due)
	}
	if !at.IsZero() {
		q.timers.Set(c.id, 0, at)
	}
}

// checkTime returns when a call must be looked up even if it cannot start, or zero.
func (c *call) checkTime() time.Time {
	if c.storageFailed || !c.ages() {
		return c.checkAt
	}
	at := c.checkAt
	if c.budget > 0 {
		at = earliest(at, c.agesFrom().Add(c.budget))
	}
	if ms := c.fn.Async.MaxAgeMs; ms > 0 {
		at = earliest(at, c.agesFrom().Add(time.Duration(ms+1)*time.Millisecond))
	}
	return at
}

// ages reports whether the call's budget and maximum age are running.
func (c *call) ages() bool { return !c.fn.Tenant.blocked() && c.state != held }

// readyAt is when the call was accepted, or a final call released.
func (c *call) readyAt() time.Time {
	if c.releasedAt.After(c.accepted) {
		return c.releasedAt
	}
	return c.accepted
}

// agesFrom is readyAt, or when the call's tenant was resumed if that is later. The catalog does not know for how long
// it was suspended.
func (c *call) agesFrom() time.Time {
	if ms := c.fn.Tenant.SinceMs; ms > c.readyAt().UnixMilli() {
		return time.UnixMilli(ms)
	}
	return c.readyAt()
}

// age is what counts against the call's budget and maximum age.
func (c *call) age(now time.Time) time.Duration {
	if !c.ages() {
		return 0
	}
	return max(now.Sub(c.agesFrom()), 0)
}

func (c *call) backlogMs(now time.Time) float64 {
	return float64(max(now.Sub(c.accepted).Milliseconds(), 0))
}

// earliest ignores a zero a.
func earliest(a, b time.Time) time.Time {
	if a.IsZero() || b.Before(a) {
		return b
	}
	return a
}

func (q *Queue) wake(now time.Time, c *call) {
	switch at := c.checkTime(); {
	case c.state == saving:
		q.emit(c, *c.save)
	case c.state == starting:
		q.runLoaded(now, c.fn)
	case !at.IsZero() && !now.Before(at):
		q.check(c)
	default:
		q.requeue(now, c)
	}
}

// check has a call in the queue looked up. It keeps its position meanwhile.
func (q *Queue) check(c *call) {
	if c.state >= held && c.state <= waiting && c.slot == noSlot && !c.wantsCheck {
		q.timers.Remove(c.id)
		c.wantsCheck, q.checks = true, append(q.checks, c)
	}
}

// cancel relies on the record that was written before, so a cancellation by another tenant ends no waiting call.
func (q *Queue) cancel(c *call, reason string) {
	switch {
	case c.state == running:
		q.out = append(q.out, Action{Kind: ActCancel, Op: Op{c.id, c.gen}, Attempt: c.attempt, Reason: reason})
	case c.state == starting || c.loading: // the lookup may have missed the record
		q.load(c)
	case c.state < starting:
		c.msg, c.prefetchedAt = nil, time.Time{}
		q.check(c)
	}
}

// emit begins an action that has an outcome. It abandons the call's earlier one.
func (q *Queue) emit(c *call, a Action) {
	q.gen++
	c.gen, a.Op, a.Message = q.gen, Op{c.id, q.gen}, c.msg
	q.out = append(q.out, a)
}

// start gives a waiting call a slot, and loads it.
func (q *Queue) start(now time.Time, c *call) {
	f := c.fn
	if c.held = 0; (f.MaxRunning != nil || f.Tenant.MaxRunning > 0) && now.After(c.queuedAt) {
		c.held = min(now.Sub(c.readyAt()), now.Sub(c.due))
	}
	if !c.inherited {
		c.lane.unchecked = nil // they have all started
	}
	q.detach(c)
	q.setSlot(c, runSlot)
	q.admit(c, true)
	c.state, f.starting = starting, append(f.starting, c)
	if now.Before(c.prefetchedAt.Add(prefetchTTL)) {
		q.timers.Set(c.id, 0, now) // ActRun must not follow EvResponse
	} else if !c.loading {
		q.load(c)
	}
}

func (q *Queue) load(c *call) {
	if !c.prefetchedAt.IsZero() {
		c.msg, c.prefetchedAt = nil, time.Time{}
	}
	a := Action{
		Kind: ActLoad, Seq: c.seq, Tenant: c.fn.tenant.name, Bytes: c.bytes, WithBackoff: c.inherited || c.retries > 0,
		WithGroup: c.after != nil && !q.startedBefore(c), Peek: c.peek,
	}
	if c.inherited && !q.isCanceled(c) {
		a.Filters = c.filters()
	}
	q.emit(c, a)
	c.loading, c.wantsCheck, c.peek = true, false, false
}

// loaded continues with a call as the disk has it.
func (q *Queue) loaded(now time.Time, c *call, ev *Event) {
	f := c.fn
	defer q.runLoaded(now, f)
	if ev.Cancellation.covers(c) && !q.isCanceled(c) { // an earlier leader has begun it
		q.cancelAll(ev.Cancellation)
	}
	switch {
	case ev.Err != nil:
		q.storageError(now, c)
		return
	case ev.Skipped && c.state == starting:
		q.load(c)
		return
	case ev.Skipped:
		q.requeue(now, c)
		return
	}
	c.msg, c.loading, c.storageFailed = ev.Message, false, false
	if ev.Record.Response != nil || ev.Backoff.Retries > c.retries { // an earlier leader has started it
		c.lane.checked--
		q.checkInherited(c.lane)
	}
	if ev.Backoff.Retries > c.retries {
		c.retries, c.due = ev.Backoff.Retries, ev.Backoff.Due
	}
	q.renewBackoff(now, c)
	switch facts := q.facts(now, c); {
	case c.msg == nil:
		q.forget(c)
	case ev.Record.Response != nil:
		q.finish(now, c, ev.Record)
	case q.isCanceled(c):
		q.end(now, c, api.CodeCanceled, bulkReason)
	case c.state == held:
		q.requeue(now, c)
	case ev.GroupPending:
		q.admit(c, false)
		c.due = now.Add(groupRecheck)
		q.requeue(now, c)
	case ev.GroupFailure != "":
		q.store(now, c, &wire.Response{ID: c.id, Code: api.CodePrecondition, Message: ev.GroupFailure, Rejected: true})
	case whyTooLate(facts) != "" && !q.startedBefore(c):
		q.end(now, c, api.CodeDeadline, whyTooLate(facts))
	case whyTooLate(facts) != "" && c.state != starting: // it runs already, so it only needs its result
		q.start(now, c)
	case c.state != starting:
		if q.requeue(now, c); c.state == waiting && c.pos == 0 && f.admitted > 0 {
			c.msg, c.prefetchedAt = ev.Message, now
		}
	case c.due.After(now):
		q.admit(c, false)
		q.requeue(now, c)
	}
}

// whyTooLate says why a call may not start any more, or returns "".
func whyTooLate(facts *followup.Call) string {
	switch {
	case facts.Expired():
		return fmt.Sprintf("the call exceeded its maximum age of %v", time.Duration(facts.Policy.MaxAgeMs)*time.Millisecond)
	case facts.Budget > 0 && facts.Age >= facts.Budget:
		return "the deadline passed while the call was queued"
	}
	return ""
}

// renewBackoff plans the next lookup of a call with a backoff, which would otherwise expire like a record.
func (q *Queue) renewBackoff(now time.Time, c *call) {
	if c.checkAt = (time.Time{}); c.retries > 0 {
		c.checkAt = now.Add(q.cfg.Keep / 4)
	}
}

// runLoaded gives the zone the loaded calls of a function, in order.
func (q *Queue) runLoaded(now time.Time, f *function) {
	for len(f.starting) > 0 && !f.starting[0].loading {
		c := f.starting[0]
		if q.isCanceled(c) {
			q.requeue(now, c)
			continue
		}
		q.detach(c)
		c.state, c.attempt = running, c.nextAttempt(now)
		q.setInZone(c, true)
		q.emit(c, Action{Kind: ActRun, Attempt: c.attempt, Held: c.held})
		if next := f.head(); f.MaxRunning != nil && next != nil && next.msg == nil && next.bytes <= maxPrefetchBytes {
			q.check(next) // prefetches it
		}
		c.lane.window--
		c.lane.delivered = append(c.lane.delivered, c.attempt.ID)
	}
}

// nextAttempt returns a copy of the call with the rest of its budget. A retry has its own ID and idempotency key.
func (c *call) nextAttempt(now time.Time) *api.Invocation {
	inv := new(*c.msg.Call)
	if c.retries > 0 {
		first := inv.Keyed
		if inv = callid.Again(inv, callid.Retry(c.retries)); first != nil {
			inv.Keyed = api.NewKeyed(inv)
			inv.Keyed.Bytes, inv.Keyed.Digest = first.Bytes, first.Digest
		}
	}
	inv.BacklogMs = c.backlogMs(now)
	c.addGroup(inv)
	if c.retries > 1 { // the first retry uses the warm sandbox, since most failures do not depend on the node
		inv.FailedOn = c.failedOn
	}
	if c.budget > 0 {
		inv.BudgetMs = max((c.budget - c.age(now)).Milliseconds(), 1)
	}
	if maxAgeMs := c.fn.Async.MaxAgeMs; maxAgeMs > 0 {
		inv.StartWithinMs = max(maxAgeMs-c.age(now).Milliseconds(), 0) + 1
	}
	return inv
}

// facts returns a call as package followup sees it, under its function's current policy.
func (q *Queue) facts(now time.Time, c *call) *followup.Call {
	f := c.fn
	q.refresh(f)
	facts := &followup.Call{
		ID: c.id, Policy: f.Async, Retries: c.retries, Age: c.age(now), Budget: c.budget,
		AtMostOnce: f.AtMostOnce, Web: f.Web,
	}
	if c.msg != nil {
		facts.Depth, facts.Batch = c.msg.Depth, c.msg.Call.Batch
		facts.Group = c.msg.Call.Group
	}
	return facts
}
