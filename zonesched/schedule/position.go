package schedule

import (
	"cmp"
	"fmt"
	"slices"
	"time"
)

// A schedule handles its ticks in order, from State.FromMs through State.ThroughMs. When it jumps, over an outage or
// back with the clock, it keeps that span in State.Earlier, and later passes over it. So no tick is repeated, and a
// clock that was far ahead for a minute costs the ticks of that minute.
const (
	// maxRewindPause is how long a schedule waits for the clock to reach its position again, even if the ticks in
	// between have not run. Beyond it, the old time counts as wrong.
	maxRewindPause = time.Hour
	// For @every it is the interval, but at least minRewindPause.
	minRewindPause = time.Minute
	// maxEarlier limits State.Earlier. The span that was added first is forgotten.
	maxEarlier = 4
	// maxSkew is how far a position may be ahead of the clock before the status says so.
	maxSkew = 5 * time.Second
)

func (e *entry) fromMs() int64 { return cmp.Or(e.state.FromMs, e.state.SinceMs) }

// position returns the time after which ticks are still to be handled.
func (e *entry) position() time.Time { return time.UnixMilli(max(e.state.ThroughMs, e.fromMs())) }

// closeSpan adds the current span to the earlier ones.
func (e *entry) closeSpan() {
	if s := &e.state; s.ThroughMs > e.fromMs() {
		kept := s.Earlier[max(len(s.Earlier)+1-maxEarlier, 0):]
		s.Earlier = append(kept, Span{e.fromMs(), s.ThroughMs})
	}
}

// jump moves the position without handling the ticks in between.
func (e *entry) jump(toMs int64) {
	e.closeSpan()
	e.state.FromMs, e.state.ThroughMs = toMs, toMs
}

// farAhead reports whether the position is so far in the future that the schedule must jump back to now. It need not
// if all ticks in between are handled.
func (e *entry) farAhead(now time.Time) bool {
	pause := maxRewindPause
	if interval := e.Expr.Interval(); interval > 0 { // a poll has no time of day to wait for
		pause = min(max(interval, minRewindPause), maxRewindPause)
	}
	return e.position().Sub(now) > pause && e.fromMs() > now.UnixMilli()
}

// startOver continues at now, and forgets which ticks have run. It stops following pending runs, whose IDs are of the
// previous round.
func (e *entry) startOver(now time.Time) {
	e.jump(now.UnixMilli())
	e.state.Earlier = nil
	e.state.Pending = nil
	e.state.Rewinds++
	e.rewinds = e.state.Rewinds
}

// never stands for the next tick of a schedule that has none.
func never(now time.Time) time.Time { return now.AddDate(1, 0, 0) }

// nextTick moves the position over earlier spans, and returns the first tick that is still to be handled.
func (e *entry) nextTick(now time.Time) time.Time {
	for s := &e.state; ; {
		tick := e.Expr.Next(e.position())
		if tick.IsZero() { // none within decades
			return never(now)
		}
		i := slices.IndexFunc(s.Earlier, func(o Span) bool {
			return o.FromMs < tick.UnixMilli() && tick.UnixMilli() <= o.ThroughMs
		})
		if i < 0 {
			return tick
		}
		s.FromMs, s.ThroughMs = min(e.fromMs(), s.Earlier[i].FromMs), s.Earlier[i].ThroughMs
		s.Earlier = slices.Delete(s.Earlier, i, i+1)
	}
}

// rewound returns why the schedule passes over its next tick, or nil.
func (e *entry) rewound(now time.Time) error {
	until := e.position()
	if e.Expr == nil || e.Paused || until.Sub(now) <= maxSkew || e.Expr.Next(now).After(until) {
		return nil
	}
	return fmt.Errorf("the leader's clock has gone back: so that no tick runs twice, ticks resume after %s",
		until.UTC().Format(time.RFC3339))
}
