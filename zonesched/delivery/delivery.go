// Package delivery takes one call to the leader of a zone, and on to the next leader if that one fails, is replaced or
// accepts no calls. A gateway does so for each of its calls, and a leader for each call that it forwards to another
// zone. Delivery is a plain state machine: no goroutine, no clock, no I/O. Its shells are zonesched/zoned/session and
// the failover simulation.
//
// Only a call that has certainly not run is sent as a new one. The next leader learns from its nodes what has become of
// any other. If nobody knows, a call without an idempotency key gets the error that it may have run.
//
// NATS loses the messages in flight when either side reconnects. So the sender probes a leader that takes long. If that
// leader does not know the call, the sender resumes it there. The leader has kept the response, or knows that the call
// has never arrived.
package delivery

import (
	"cmp"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
)

// Config is the same for all calls of a scheduler to one zone.
type Config struct {
	Zone string
	// Forwarded: the calls belong to another zone, which gets a rejection if this one does not accept a call.
	Forwarded bool
	// ProbeInterval is the interval at which a leader is asked whether it still has the call.
	ProbeInterval time.Duration
	// Grace is how long after the end of a call's time its leader has certainly responded.
	Grace time.Duration
}

const (
	// retryInterval is the time between two attempts at the same leader.
	retryInterval = 100 * time.Millisecond
	// LeaderTimeout limits how long a call looks for a leader. That is as long as a failover takes.
	LeaderTimeout = 40 * retryInterval
	// An error within rejectionTimeout of sending is a plain rejection. A later one means that a leader had accepted the
	// call, and failed.
	rejectionTimeout = time.Second
	// reprobeDelay is the time after which the zone's own leader is probed again if it did not know a call.
	reprobeDelay = 250 * time.Millisecond
	// maxResends limits how often a call without an idempotency key is sent again because it was lost. Then it fails.
	maxResends = 3
	// maxWaited limits the waiting time that is reported to the leader. Part of it, the call may have run for a leader
	// that failed.
	maxWaited = time.Minute
)

// Delivery is one call on its way. Make one with New.
type Delivery struct {
	cfg         *Config
	call        *api.Invocation // as it came
	began       time.Time
	disconnects uint64 // at the beginning
	// mayHaveEnded: a leader may have responded, and the response was lost.
	mayHaveEnded bool
	confirmedAt  time.Time // the call had not completed before this time
	resumed      bool      // a leader had the call, and may have started it
	firstLeader  api.Epoch // see wire.Invoke
	resends      int
	last         *wire.Response
	searchBegan  time.Time // since when no leader accepts it
	wake         time.Time

	// The current attempt. While it is not sent, the call searches for a leader.
	attempt int
	sent    bool
	leader  *LeaderView // that has the call, or had it
	sentAt  time.Time
	until   time.Time // when the same leader may get it again or, once it is sent, its response is overdue

	// The results of probes.
	probeAt     time.Time
	askedAt     time.Time // of the oldest probe without a reply; zero if there is none
	probedAt    time.Time // when the leader last replied, or the call was sent
	unknown     bool      // it did not know the call
	unreachable bool      // the zone has had no leader for a while
}

// New takes a call. Its first event is EvTick. resumed: an earlier leader of that zone may have the call already.
func New(cfg *Config, call *api.Invocation, resumed bool) Delivery {
	return Delivery{cfg: cfg, call: call, resumed: resumed}
}

// Step handles one event, and appends what to do to out.
func (c *Delivery) Step(now time.Time, ev *Event, out []Action) []Action {
	if c.began.IsZero() {
		c.began, c.disconnects = now, ev.Disconnects
		c.confirmedAt = now
	}
	if ev.Attempt != 0 && (!c.sent || ev.Attempt != c.attempt) {
		return out
	}
	switch ev.Kind {
	case EvResponse:
		return c.attemptEnded(now, ev, ev.Response, out)
	case EvNoResponders:
		return c.attemptEnded(now, ev, c.rejection("zone "+c.cfg.Zone+" has no leader now"), out)
	case EvProbed:
		if !ev.Known && c.unknown { // probed twice, since the response may be on its way
			return c.resend(now, ev, out)
		}
		if ev.Known && !c.mayHaveEnded && !c.askedAt.IsZero() {
			c.confirmedAt = c.askedAt
		}
		c.askedAt = time.Time{}
		c.probedAt, c.unknown = now, !ev.Known
		if c.unknown && !c.cfg.Forwarded { // a response from another zone may wait for a slow link
			c.probeAt = now.Add(min(reprobeDelay, c.cfg.ProbeInterval))
		}
	case EvProbeFailed:
		if now.Sub(c.probedAt) >= 2*c.cfg.ProbeInterval {
			c.unreachable = true
			const why = "the zone that had the call does not respond: the link to it is down, or it has no leader"
			return c.attemptEnded(now, ev, c.lost(why, true), out)
		}
	case EvLeave:
		return c.cancel(&wire.Response{ID: c.call.ID, Code: api.CodeCanceled, Message: "the caller went away"}, out)
	case EvStop:
		if c.last == nil || c.sent {
			c.last = &wire.Response{ID: c.call.ID, Code: api.CodeUnavailable, Message: "the scheduler stopped", RetryMs: 500}
		}
		return c.end(c.last, out)
	}
	return c.advance(now, ev, out)
}

// resend ends an attempt whose request or response was lost.
func (c *Delivery) resend(now time.Time, ev *Event, out []Action) []Action {
	if !c.resumed {
		c.firstLeader = c.leader.Epoch
	}
	c.mayHaveEnded = true
	c.resends++
	const why = "the leader does not know the call, and no response has arrived"
	return c.attemptEnded(now, ev, c.lost(why, c.call.Retryable() || c.resends <= maxResends), out)
}

// advance acts on the time and the current leader.
func (c *Delivery) advance(now time.Time, ev *Event, out []Action) []Action {
	budget := time.Duration(c.call.BudgetMs) * time.Millisecond
	if c.call.Awaited && c.resumed { // it may still run
		budget = 0
	}
	c.wake = time.Time{}
	switch {
	case c.sent && c.leader.Mine: // this scheduler's own loop responds, also when it steps down
	case c.sent && c.replaced(now, ev.Leader):
		return c.attemptEnded(now, ev, c.lost("the zone's leader failed or was replaced while it had the call", true), out)
	case c.sent && c.due(now, c.until):
		return c.cancel(&wire.Response{ID: c.call.ID, Code: api.CodeDeadline, Message: "no response in time"}, out)
	case c.sent:
		if c.due(now, c.probeAt) {
			c.probeAt = now.Add(c.cfg.ProbeInterval)
			c.askedAt = cmp.Or(c.askedAt, now)
			c.due(now, c.probeAt)
			out = append(out, Action{Kind: ActProbe, Attempt: c.attempt})
		}
	case budget > 0 && c.due(now, c.began.Add(budget)):
		return c.end(&wire.Response{ID: c.call.ID, Code: api.CodeDeadline,
			Message: "the deadline passed while the gateway looked for the zone's leader"}, out)
	case c.leader != nil && ev.Leader.same(c.leader) && !c.due(now, c.until): // it had the call just now
	case !ev.Leader.Mine && !ev.Leader.Accepts() && !c.due(now, ev.Leader.helloDeadline): // it may be dead
	default:
		return c.send(now, ev, out)
	}
	if !c.wake.IsZero() {
		out = append(out, Action{Kind: ActWake, At: c.wake})
	}
	return out
}

// due reports whether a time has come. If not, it sets the timer for it.
func (c *Delivery) due(now, at time.Time) bool {
	if !now.Before(at) {
		return true
	}
	if c.wake.IsZero() || at.Before(c.wake) {
		c.wake = at
	}
	return false
}

// Abandons reports whether Step would give up the current attempt because its leader was replaced. If that leader's
// response has arrived, the shell must pass it instead of ev: the next leader may know nothing of a completed call.
func (c *Delivery) Abandons(now time.Time, ev *Event) bool {
	waits := ev.Kind == EvTick || ev.Kind == EvProbed || ev.Kind == EvProbeFailed
	return waits && c.sent && !c.leader.Mine && c.replaced(now, ev.Leader)
}

// replaced reports whether another leader has the call by now. Until that one has said that it accepts calls, the
// earlier one may still respond, and nodes then forget the call. A call that must not run twice waits for that.
// For others, helloTimeout is enough.
func (c *Delivery) replaced(now time.Time, view *LeaderView) bool {
	return !c.leader.Epoch.IsZero() && !view.same(c.leader) &&
		(view.Accepts() || c.call.Retryable() && c.due(now, view.helloDeadline))
}

func (c *Delivery) send(now time.Time, ev *Event, out []Action) []Action {
	if c.outlivesTerm(ev.Leader) {
		a := &wire.Response{ID: c.call.ID, Code: api.CodeUnavailable, Message: "the zone's leader was replaced"}
		return c.end(a, out)
	}
	c.leader, c.sentAt, c.probedAt, c.probeAt = ev.Leader, now, now, now.Add(c.cfg.ProbeInterval)
	if ev.Leader.Nobody() && !c.cfg.Forwarded {
		return c.attemptEnded(now, ev, c.rejection("zone "+c.cfg.Zone+" has no leader"), out)
	}
	if ev.Stalled && !ev.Leader.Mine && !c.cfg.Forwarded {
		return c.attemptEnded(now, ev, c.rejection("this gateway's connection to NATS does not respond"), out)
	}
	c.attempt++
	c.sent, c.unknown, c.unreachable = true, false, false
	call := c.remaining(now)
	send := Action{Kind: ActSend, Attempt: c.attempt, Call: call, Resumed: c.resumed, FirstLeader: c.firstLeader}
	if ev.Leader.Mine {
		return append(out, send)
	}
	most := 2 * api.MaxTimeout // the longest wait and the longest run
	if call.BudgetMs > 0 && !call.Awaited {
		most = time.Duration(call.BudgetMs) * time.Millisecond
	}
	c.until = now.Add(most + c.cfg.Grace)
	send.At = c.until
	return c.advance(now, ev, append(out, send))
}

// outlivesTerm reports whether the call is a source's batch, and the term of its consumer has ended. The next consumer
// repeats its messages, and would not wait for a call that arrives late, even at the same scheduler.
func (c *Delivery) outlivesTerm(view *LeaderView) bool {
	return c.call.Batch && !c.cfg.Forwarded && (!view.Mine || c.leader != nil && !view.same(c.leader))
}

// remaining returns the call as it is after some time on the way.
func (c *Delivery) remaining(now time.Time) *api.Invocation {
	gone := now.Sub(c.began)
	if gone < time.Millisecond && !c.mayHaveEnded {
		return c.call
	}
	call := *c.call
	call.WaitedMs += float64(min(gone, maxWaited)) / 1e6
	if c.mayHaveEnded && !call.MayHaveEnded { // otherwise its doubt is older than this delivery
		call.MayHaveEnded = true
		call.UnconfirmedMs = now.Sub(c.confirmedAt).Milliseconds() + 1
	}
	if call.BudgetMs > 0 {
		call.BudgetMs = max(call.BudgetMs-gone.Milliseconds(), 1)
	}
	if call.StartWithinMs > 0 {
		call.StartWithinMs = max(call.StartWithinMs-gone.Milliseconds(), 1)
	}
	return &call
}

// attemptEnded takes the outcome of an attempt, and decides whether there is another one.
func (c *Delivery) attemptEnded(now time.Time, ev *Event, a *wire.Response, out []Action) []Action {
	c.sent, c.last = false, a
	c.mayHaveEnded = c.mayHaveEnded || a.Moved && ev.Disconnects != c.disconnects
	had := a.Moved && !a.Rejected
	c.resumed = c.resumed || had
	if c.searchBegan.IsZero() || now.Sub(c.sentAt) > rejectionTimeout { // a leader had it and failed: search again
		c.searchBegan = now
	}
	notStarted := a.Rejected && !a.Unsupported && (a.Moved || a.Code == api.CodeUnavailable || ev.CatalogStale)
	again := had || notStarted && (c.resumed || !c.cfg.Forwarded)
	if !again || c.cfg.Forwarded && c.unreachable || now.Sub(c.searchBegan) > LeaderTimeout {
		return c.end(a, out)
	}
	c.until = now.Add(retryInterval)
	return c.advance(now, ev, out)
}

// cancel ends a call that a leader may have: nobody waits for its response any more.
func (c *Delivery) cancel(a *wire.Response, out []Action) []Action {
	if c.sent {
		out = append(out, Action{Kind: ActCancel, Attempt: c.attempt})
	}
	return c.end(a, out)
}

// end ends the call. A rejection is final if an earlier leader may have started a call that must not run twice.
func (c *Delivery) end(a *wire.Response, out []Action) []Action {
	c.sent, c.attempt = false, c.attempt+1
	if c.resumed && (a.Rejected || a.Moved) {
		b := *a
		if c.call.Retryable() {
			b.Rejected = b.Rejected || c.cfg.Forwarded // its own zone may run it again
		} else {
			b.Rejected, b.Moved, b.Message = false, false, a.Message+inDoubt
		}
		a = &b
	}
	return append(out, Action{Kind: ActEnd, Response: a})
}

func (c *Delivery) rejection(why string) *wire.Response {
	return &wire.Response{ID: c.call.ID, Code: api.CodeUnavailable, Message: why, RetryMs: 500, Rejected: true}
}

const inDoubt = "; the call may or may not have run"

// lost is the response to a call whose leader will not respond. moved: the next leader may take it.
func (c *Delivery) lost(why string, moved bool) *wire.Response {
	a := &wire.Response{ID: c.call.ID, Code: api.CodeUnavailable, Message: why, RetryMs: 100, Moved: moved}
	if !moved {
		a.Message += inDoubt
	}
	return a
}
