package async

import (
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
)

const (
	// minLostAttempts is the least number of lost attempts before a call is given up, and Config.GiveUp the least time,
	// since a store or nodes can be down for a while. Without a limit, a call that crashes its nodes would go from node
	// to node forever.
	minLostAttempts = 5
	// maxDelay limits the backoff after failures of Rubato, before jitter, unless the zone asks for more.
	maxDelay = time.Minute
	// storageDelay is the first backoff after a storage error.
	storageDelay = time.Second
	// Each rejection pauses its function for rejectionPause, up to maxPause, so that a large backlog does not cycle
	// through a zone that cannot run it.
	rejectionPause, maxPause = 5 * time.Millisecond, time.Second
	// maxBlocked limits how long a completed call waits for capacity for its destination. After that it leaves a dead
	// letter, since a queue that is full of such calls would never drain.
	maxBlocked = time.Minute
	// maxFailedOn limits the nodes that a retry avoids.
	maxFailedOn = 4
)

// lost reports whether a call may have run without a result. A missed deadline is a result if the call ran, or the zone
// rejected it as too late. Otherwise its node did not respond, no slot became free, or the start took too long.
func lost(a *wire.Response) bool {
	missed := a.Timing.RunMs > 0 || a.Timing.Decision == api.DecisionRefused
	return !a.Moved && !a.Rejected && (a.Code == api.CodeUnavailable || a.Code == api.CodeDeadline && !missed)
}

// Requeues reports whether a response is no result of the function, so that the same attempt is repeated. That can
// succeed after a rejection: a node that is large enough may come back, for example.
func Requeues(a *wire.Response) bool {
	return a.Moved || a.Limited || lost(a) || a.Rejected && a.RetryMs > 0 ||
		a.Rejected && a.Code == api.CodeExists || a.Code == api.CodeOverloaded || a.Code == api.CodeUnavailable
}

// responded decides what becomes of a call after the zone's response.
func (q *Queue) responded(now time.Time, c *call, a *wire.Response, catalogStale bool) {
	q.setInZone(c, false)
	c.lane.measure(a.Timing.RunMs)
	q.pace(c.fn)
	delay := time.Duration(max(a.RetryMs, 100)) * time.Millisecond
	if lost(a) {
		c.lost++
	}
	switch age := c.age(now); {
	case a.Rejected && a.Code == api.CodeNotFound && catalogStale: // the function existed when the call was accepted
		q.backOff(now, c, time.Second)
	case !Requeues(a):
		q.store(now, c, c.checkGroup(a))
		return
	case q.isCanceled(c): // it must not expire, or be given up, with a dead letter
		q.end(now, c, api.CodeCanceled, bulkReason)
		return
	case a.Rejected && !a.Moved && q.facts(now, c).Expired(): // a pause would let the next calls expire too
		q.end(now, c, api.CodeDeadline, whyTooLate(q.facts(now, c)))
		return
	case lost(a) && c.lost >= minLostAttempts && age > q.cfg.GiveUp:
		last := *a // a copy, since other callers may share the response
		last.Message = fmt.Sprintf("given up %v after it was accepted, and after at least %d attempts: %s",
			age.Round(time.Second), minLostAttempts, a.Message)
		q.store(now, c, &last)
		return
	case a.Moved: // to the next leader
	case a.Limited: // waiting is no failure
		c.due = now.Add(delay)
	default:
		q.backOff(now, c, delay)
	}
	if f := c.fn; a.Rejected && !a.Moved {
		f.resumeAt = now.Add(min(max(f.resumeAt.Sub(now), 0)+rejectionPause, maxPause))
	}
	q.out = append(q.out, Action{Kind: ActSettle, Op: Op{ID: c.id}, Attempt: c.attempt})
	q.requeue(now, c)
}

// backOff delays a call after a failure of Rubato. Later calls do not take its place in the function's limit until the
// backoff has reached maxDelay: they would lose their order, but a call that no node can run must not block them
// forever.
func (q *Queue) backOff(now time.Time, c *call, first time.Duration) {
	delay := c.nextDelay(first)
	if c.due = now.Add(delay); delay >= maxDelay*3/4 {
		q.admit(c, false)
	}
}

// nextDelay counts a failure. The delay doubles with each one, and varies by a quarter, so that calls that failed
// together do not return together. first is the delay that this kind of failure would have as the call's first.
func (c *call) nextDelay(first time.Duration) time.Duration {
	delay := first
	for n := 0; n < c.failures && delay < maxDelay; n++ {
		delay = min(2*delay, maxDelay)
	}
	// first can jump from milliseconds to seconds when the zone asks for a longer delay. Doubling that for each earlier
	// failure would overshoot, so the delay grows to first, or to twice the last one.
	delay = min(delay, max(first, 2*c.lastDelay))
	c.lastDelay = delay
	c.failures++
	return delay*3/4 + delay/2/256*time.Duration(api.Hash(c.id+strconv.Itoa(c.failures))%256)
}

// storageError has a call looked up again later.
func (q *Queue) storageError(now time.Time, c *call) {
	if c.slot == runSlot {
		q.backOff(now, c, storageDelay)
		c.checkAt = c.due
	} else {
		c.checkAt = now.Add(c.nextDelay(storageDelay))
	}
	c.storageFailed = true
	q.requeue(now, c)
}

// end gives a call that may not start any more its result.
func (q *Queue) end(now time.Time, c *call, code api.Code, why string) {
	q.store(now, c, &wire.Response{ID: c.nextAttempt(now).ID, Code: code, Message: why})
}

// store saves the result of an attempt: as the backoff of a retry, or as the final record.
func (q *Queue) store(now time.Time, c *call, a *wire.Response) {
	q.detach(c)
	q.admit(c, false)
	a = new(*a) // other callers may share the response
	a.Timing.BacklogMs = c.backlogMs(now)
	if c.attempt != nil {
		a.Timing.BacklogMs = c.attempt.BacklogMs
	}
	if g := c.msg.Call.Group; g == nil || g.Root == "" { // only the record of a root names a group
		a.Group = ""
	}
	c.fn.stalledSince = time.Time{}
	c.state, c.save, c.failures = saving, &Action{Kind: ActSave, Response: a}, 0
	if delay, ok := q.facts(now, c).Retry(a); ok {
		c.save.Backoff = Backoff{c.retries + 1, now.Add(delay)}
		if node := a.Timing.Node; node != "" && !slices.Contains(c.failedOn, node) {
			c.failedOn = slices.Concat(c.failedOn[max(len(c.failedOn)+1-maxFailedOn, 0):], []string{node})
		}
	}
	q.emit(c, *c.save)
}

// saved repeats a failed write, also after the term: without it, the attempt could run again.
func (q *Queue) saved(now time.Time, c *call, ev *Event) {
	if ev.Err != nil {
		q.timers.Set(c.id, 0, now.Add(storageDelay))
		return
	}
	if c.attempt != nil {
		q.out = append(q.out, Action{Kind: ActSettle, Op: Op{ID: c.id}, Attempt: c.attempt, Response: c.save.Response})
	}
	if ev.Record.Response != nil {
		q.finish(now, c, ev.Record)
		return
	}
	c.retries, c.due = c.save.Backoff.Retries, c.save.Backoff.Due
	q.renewBackoff(now, c)
	q.requeue(now, c)
}

// finish begins what follows a final record.
func (q *Queue) finish(now time.Time, c *call, r Record) {
	q.detach(c)
	q.admit(c, false)
	c.state = finishing
	facts := q.facts(now, c)
	q.emit(c, Action{Kind: ActFinish, Response: r.Response, FollowUp: &FollowUp{
		Plan: facts.After(r.Response), Call: *facts, Overdue: now.Sub(r.Written) > min(maxBlocked, q.cfg.Keep/4),
	}})
}

func (q *Queue) finished(now time.Time, c *call, err error) {
	if err != nil {
		q.storageError(now, c)
	} else {
		q.forget(c)
	}
}
