package cron

import (
	"time"

	gocron "github.com/netresearch/go-cron"
)

// Expr is a parsed expression in a time zone.
type Expr struct {
	// every is the interval of "@every" in seconds. Its ticks are multiples in Unix time, so all schedulers agree.
	every int64
	// spec only gets wall-clock times, written as UTC. In a real time zone, the library matches a repeated hour twice.
	spec gocron.Schedule
	loc  *time.Location
	// fixed: neither the minute nor the hour begins with "*".
	fixed bool
}

// Interval returns that of "@every", or 0 for any other expression.
func (e *Expr) Interval() time.Duration { return time.Duration(e.every) * time.Second }

// Next returns the first tick after a time, in the expression's time zone, or the zero time if there is none.
//
// Changes of the UTC offset are handled as in Vixie cron. A fixed time of day that is skipped fires at the change, and
// one that is repeated fires the first time. Other expressions fire whenever the wall clock matches.
func (e *Expr) Next(after time.Time) time.Time {
	if e.every > 0 {
		return time.Unix((after.Unix()/e.every+1)*e.every, 0).In(e.loc)
	}
	limit := after.AddDate(searchYears, 0, 0)
	for at := after; at.Before(limit); { // each round searches one period with a constant offset
		start, end := at.In(e.loc).ZoneBounds()
		if !end.IsZero() && !end.After(at) { // package time ends leap years a day early
			end = at.Truncate(time.Second).Add(24 * time.Hour)
		}
		offset := e.offset(at)
		from := after.UTC().Add(offset)
		if before := start.Add(-time.Second); e.fixed && !start.IsZero() {
			if seen := before.UTC().Add(e.offset(before)); seen.After(from) {
				from = seen
			}
		}
		wall := e.spec.Next(from)
		switch tick := wall.Add(-offset); {
		case wall.IsZero():
			return wall
		case end.IsZero() || tick.Before(end):
			return tick.In(e.loc)
		case e.fixed && wall.Add(-e.offset(end)).Before(end):
			return end.In(e.loc)
		}
		at, after = end, end.Add(-time.Second)
	}
	return time.Time{}
}

func (e *Expr) offset(at time.Time) time.Duration {
	_, seconds := at.In(e.loc).Zone()
	return time.Duration(seconds) * time.Second
}

// MaxCount limits the ticks that Span counts one by one. Further ones are left out of its count.
const MaxCount = 10_000

// Span returns the number of ticks after one time and up to another, and the latest of them.
func (e *Expr) Span(after, through time.Time) (count uint64, latest time.Time) {
	if e.every > 0 {
		first, last := after.Unix()/e.every, through.Unix()/e.every
		if last <= first {
			return 0, time.Time{}
		}
		return uint64(last - first), time.Unix(last*e.every, 0).In(e.loc)
	}
	due := func(t time.Time) bool { return !t.IsZero() && !t.After(through) }
	for t := e.Next(after); due(t) && count < MaxCount; t = e.Next(t) {
		count, latest = count+1, t
	}
	if count < MaxCount {
		return count, latest
	}
	for low, high := latest.Unix(), through.Unix(); low < high; { // bisects for the first second without a later tick
		if middle := (low + high) / 2; due(e.Next(time.Unix(middle, 0))) {
			low = middle + 1
		} else {
			high = middle
		}
		latest = time.Unix(low, 0).In(e.loc)
	}
	return count, latest
}
