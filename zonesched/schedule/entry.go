package schedule

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/rubato-faas/rubato/api"
)

const (
	// A pending run is looked up after a quarter of its age, within these limits. maxWaitingPoll applies while a tick
	// waits for it.
	minPoll        = 100 * time.Millisecond
	maxPoll        = 30 * time.Second
	maxWaitingPoll = time.Second
	// maxPending limits the runs whose results are looked up. A further one replaces the newest, whose result is lost.
	maxPending = 32
	// maxMessage limits the characters of an error in a state. The rest is truncated.
	maxMessage = 200
)

// entry is one schedule. It has at most one action in progress, so its ticks are queued in order.
type entry struct {
	Definition
	state State
	busy  bool
	// unsure: the queue may have ticks after state.ThroughMs, from an earlier leader or from an attempt that failed.
	unsure    bool
	checkedAt time.Time // when the last lookup of the oldest pending run began
	retryAt   time.Time
	announced time.Time // the last tick of an ActExpect
	problem   error     // of the last action
	request   *Request  // a manual run that waits for its turn
	manualMs  int64     // the time of the last manual run
}

func (e *entry) snapshot() State {
	s := e.state
	s.Pending, s.Earlier = slices.Clone(s.Pending), slices.Clone(s.Earlier)
	s.Recent, s.Failures = slices.Clone(s.Recent), slices.Clone(s.Failures)
	return s
}

// advance starts the entry's next action, or sets its timer.
func (c *Core) advance(e *entry) {
	if e.Expr == nil {
		c.reply(e, fmt.Errorf("%w: %w", api.ErrInvalid, e.Invalid))
		return
	}
	if c.now.Before(e.retryAt) {
		c.reply(e, fmt.Errorf("%w: the queue of asynchronous calls fails: %w", api.ErrUnavailable, e.problem))
		c.timers.Set(e.key(), 0, e.retryAt)
		return
	}
	if e.RepeatTicks && e.position().Sub(c.now) > maxSkew {
		e.startOver(c.now)
		c.changed(urgentSaveInterval)
	} else if e.farAhead(c.now) {
		e.jump(c.now.UnixMilli())
		c.changed(urgentSaveInterval)
	}
	tick := e.nextTick(c.now)
	if e.unsure = e.unsure && !tick.After(c.now); e.unsure {
		c.start(e, Action{Kind: ActLookUp, Ticks: e.unsureTicks(tick, c.now)})
		return
	}
	if e.request != nil && c.serveRequest(e) {
		return
	}
	if e.Paused {
		tick = never(c.now)
	}
	if c.now.Sub(tick) > MaxCatchUp {
		c.skipToLatest(e)
		tick = e.nextTick(c.now)
	}
	due, pending := !tick.After(c.now), e.state.Pending
	if due && (e.Overlap || len(pending) == 0) {
		c.start(e, Action{Kind: ActFire, Ticks: []int64{tick.UnixMilli()}, Call: e.call(tick)})
		return
	}
	next := c.announce(e, tick)
	if len(pending) == 0 {
		c.timers.Set(e.key(), 0, next)
	} else if at := c.nextCheck(e, tick); at.After(c.now) {
		if !due {
			at = earlier(at, next)
		}
		c.timers.Set(e.key(), 0, at)
	} else {
		c.check(e)
	}
}

// check looks up the oldest pending run.
func (c *Core) check(e *entry) {
	e.checkedAt = c.now
	c.start(e, Action{Kind: ActLookUp, Ticks: []int64{e.state.Pending[0].TickMs}})
}

// announce emits ActExpect once for a tick that is near. It returns when the tick needs attention next.
func (c *Core) announce(e *entry, tick time.Time) time.Time {
	if at := tick.Add(-Lead); at.After(c.now) {
		return at
	}
	if tick.After(c.now) && !tick.Equal(e.announced) {
		e.announced = tick
		c.out = append(c.out, Action{Kind: ActExpect, Tenant: e.Tenant, Name: e.Name, Call: e.call(tick)})
	}
	return tick
}

func (c *Core) start(e *entry, a Action) {
	a.Tenant, a.Name, a.entry, a.definition, e.busy = e.Tenant, e.Name, e, e.Definition, true
	c.out = append(c.out, a)
}

// unsureTicks returns the due ticks that may have been queued but not stored, latest first.
func (e *entry) unsureTicks(first, now time.Time) (ticks []int64) {
	last := earlier(now, first.Add(MaxCatchUp))
	for t := first; !t.IsZero() && !t.After(last); t = e.Expr.Next(t) {
		ticks = append(ticks, t.UnixMilli())
	}
	slices.Reverse(ticks)
	return ticks
}

// skipToLatest skips all due ticks but the latest.
func (c *Core) skipToLatest(e *entry) {
	if n, latest := e.Expr.Span(e.position(), c.now); n > 1 {
		e.skipped(Missed, e.Expr.Next(e.position()), n-1)
		e.jump(latest.UnixMilli() - 1)
		e.state.Missed += n - 1
		c.count(e, Missed, n-1)
	}
}

// lag returns how late the newest pending run was queued. The next tick waits as long for it. So every run has its
// whole interval, and missed ticks run one after another instead of being skipped as overlaps.
func (e *entry) lag() time.Duration {
	r := e.state.Pending[len(e.state.Pending)-1]
	return min(time.Duration(max(r.QueuedMs-r.TickMs, 0))*time.Millisecond, MaxCatchUp)
}

// nextCheck returns when to look up the oldest pending run: at intervals, and whenever tick depends on it.
func (c *Core) nextCheck(e *entry, tick time.Time) time.Time {
	limit := maxPoll
	if !tick.After(c.now) {
		limit = maxWaitingPoll
	}
	age := e.checkedAt.Sub(time.UnixMilli(e.state.Pending[0].QueuedMs))
	at := e.checkedAt.Add(min(max(age/4, minPoll), limit))
	for _, t := range [...]time.Time{tick, tick.Add(e.lag())} {
		if t.After(e.checkedAt) {
			at = earlier(at, t)
		}
	}
	return at
}

// done handles the outcome of the entry's action.
func (c *Core) done(e *entry, ev *Event) {
	a := ev.Action
	if e.busy = false; !e.unsure { // a lookup between two failed attempts solves nothing
		e.problem = nil
	}
	switch {
	case a.Request != nil:
		c.requestDone(e, ev)
	case a.Kind == ActFire && ev.Err == nil:
		c.queued(e, a.Ticks[0], c.now.UnixMilli())
		c.count(e, Queued, 1)
	case a.Kind == ActFire && (errors.Is(ev.Err, api.ErrNotFound) || errors.Is(ev.Err, api.ErrInvalid)):
		e.state.ThroughMs = a.Ticks[0]
		e.state.Last = &Run{
			ID: a.Call.ID, TickMs: a.Ticks[0], Result: string(api.CodeOf(ev.Err)), Message: clip(ev.Err.Error()),
		}
		e.record(c.now, *e.state.Last)
		c.count(e, Rejected, 1)
	case ev.Err != nil:
		e.problem, e.retryAt = ev.Err, c.now.Add(retryDelay)
		e.unsure = e.unsure || a.Kind == ActFire && !errors.Is(ev.Err, api.ErrOverloaded)
	case e.unsure:
		if e.unsure = false; ev.Found != 0 { // earlier ticks were queued or skipped before this one
			c.queued(e, ev.Found, ev.Found)
		}
	case ev.Found != 0 && ev.Result == nil:
		c.skipOverlaps(e)
	default:
		c.completed(e, ev)
	}
	c.wake(e)
}

func (c *Core) queued(e *entry, tickMs, atMs int64) {
	e.state.ThroughMs = tickMs
	e.track(c.now, Run{ID: e.callID(tickMs), TickMs: tickMs, QueuedMs: atMs})
	if e.Expr != nil && e.Expr.Next(e.position()).Sub(e.position()) > MaxCatchUp {
		c.changed(urgentSaveInterval)
	}
	c.changed(saveInterval)
}

func (e *entry) track(now time.Time, run Run) {
	s := &e.state
	if len(s.Pending) == 0 {
		e.checkedAt = now
	}
	s.Pending = append(s.Pending[:min(len(s.Pending), maxPending-1)], run)
}

// skipOverlaps skips the ticks that have waited long enough for a run that is still pending.
func (c *Core) skipOverlaps(e *entry) {
	if e.Overlap || e.Paused || e.Expr == nil || e.checkedAt.Before(c.started.Add(failoverGrace)) {
		return
	}
	if n, latest := e.Expr.Span(e.position(), e.checkedAt.Add(-e.lag())); n > 0 {
		e.skipped(Overlapped, e.Expr.Next(e.position()), n)
		e.state.ThroughMs = latest.UnixMilli()
		e.state.Overlapped += n
		c.count(e, Overlapped, n)
	}
}

func (c *Core) completed(e *entry, ev *Event) {
	run := e.state.Pending[0]
	run.Result, run.Message = resultUnknown, "the result expired before a leader read it"
	if r := ev.Result; r != nil {
		run.Result, run.Message = e.resultOf(r)
	}
	e.record(c.now, run)
	if last := e.state.Last; last == nil || last.TickMs <= run.TickMs || last.TickMs > e.state.ThroughMs {
		e.state.Last = &run
	}
	e.state.Pending, e.checkedAt = e.state.Pending[1:], time.Time{}
	c.changed(saveInterval)
}

func (c *Core) count(e *entry, o Outcome, n uint64) {
	c.out = append(c.out, Action{Kind: ActCount, Tenant: e.Tenant, Name: e.Name, Outcome: o, Count: n})
	c.changed(saveInterval)
}

func clip(s string) string { return fmt.Sprintf("%.*s", maxMessage, s) }
