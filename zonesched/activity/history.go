package activity

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/rubato-faas/rubato/api/wire"
)

const (
	// MaxMinutes is how far a History reaches back, including the current minute.
	MaxMinutes = 60
	// maxPerList limits a tenant's failed calls, and its rejected calls. The oldest are dropped. If all lists together
	// exceed maxFailures, the longest ones are cut.
	maxPerList, maxFailures = 500, 20_000
	// maxRangeVersions limits a function's versions in a range of minutes.
	maxRangeVersions = MaxMinutes * maxVersions

	minuteMs = 60_000
	// maxRewind is by how many minutes the clock may go back while calls still count toward the newest minute. After a
	// larger step, the counts start again.
	maxRewind = 5
)

// History is a zone's last hour. A function with calls in each minute takes about 28 kB.
type History struct {
	startMs   int64
	functions map[functionKey]*series
	lists     map[listKey]*list
	failures  int   // in all lists
	current   int64 // start of the minute of the last report, in Unix ms
}

// series has the minutes with calls, oldest first.
type series []functionMinute

type functionMinute struct {
	Minute
	versions []wire.VersionTally
}

type list struct {
	calls     []wire.CallSummary // in the order of arrival
	droppedMs int64              // time of the newest call that was dropped
}

// NewHistory returns a history that starts now.
func NewHistory(now time.Time) *History {
	return &History{startMs: now.UnixMilli(), functions: map[functionKey]*series{}, lists: map[listKey]*list{}}
}

// RangeStart returns the start, in Unix ms, of a range of so many minutes of which the current one is the last.
func RangeStart(now time.Time, minutes int) int64 {
	return (now.UnixMilli()/minuteMs - int64(minutes) + 1) * minuteMs
}

// Merge adds a report to the current minute.
func (h *History) Merge(now time.Time, report *wire.Activity) {
	if h.current-RangeStart(now, 1) > maxRewind*minuteMs {
		*h = *NewHistory(now)
	}
	if minute := RangeStart(now, 1); minute > h.current {
		h.current = minute
		h.expire(RangeStart(now, MaxMinutes))
	}
	for i := range report.Functions {
		f := &report.Functions[i]
		s := entry(h.functions, functionKey{f.Tenant, f.Function})
		if s == nil {
			continue
		}
		if len(*s) == 0 || (*s)[len(*s)-1].UnixMs != h.current {
			*s = append(*s, functionMinute{UnixMs: h.current})
		}
		m := &(*s)[len(*s)-1]
		merge(&m.Tally, &f.Tally)
		m.versions = mergeVersions(m.versions, maxVersions, f.Versions...)
	}
	for _, c := range report.Failures {
		k := listKey{c.Tenant, c.Status}
		if h.lists[k] == nil {
			h.lists[k] = &list{}
		}
		h.lists[k].calls = append(h.lists[k].calls, c)
		h.failures += 1 - h.lists[k].keep(maxPerList)
	}
	for length := maxPerList; h.failures > maxFailures; {
		length = length * 9 / 10
		for _, l := range h.lists {
			h.failures -= l.keep(length)
		}
	}
}

// keep drops all but the newest n calls, and returns how many it has dropped.
func (l *list) keep(n int) int {
	drop := max(len(l.calls)-n, 0)
	for i := range drop {
		l.droppedMs = max(l.droppedMs, l.calls[i].UnixMs)
	}
	clear(l.calls[:drop])
	l.calls = l.calls[drop:]
	return drop
}

func (h *History) expire(beforeMs int64) {
	maps.DeleteFunc(h.functions, func(_ functionKey, s *series) bool {
		*s = slices.DeleteFunc(*s, func(m functionMinute) bool { return m.UnixMs < beforeMs })
		return len(*s) == 0
	})
	h.failures = 0
	maps.DeleteFunc(h.lists, func(_ listKey, l *list) bool {
		l.calls = slices.DeleteFunc(l.calls, func(c wire.CallSummary) bool { return c.UnixMs < beforeMs })
		h.failures += len(l.calls)
		return len(l.calls) == 0 && l.droppedMs < beforeMs
	})
}

// Forget removes the counts and failures of a tenant.
func (h *History) Forget(tenant string) {
	maps.DeleteFunc(h.functions, func(k functionKey, _ *series) bool { return k.tenant == tenant })
	maps.DeleteFunc(h.lists, func(k listKey, l *list) bool {
		if k.tenant == tenant {
			h.failures -= len(l.calls)
		}
		return k.tenant == tenant
	})
}

// Tallies returns the counts of the calls in a scope. Only a scope of one function has counts by version.
func (h *History) Tallies(now time.Time, scope Scope) Tallies {
	from := RangeStart(now, scope.Minutes)
	out, minutes := Tallies{SinceMs: max(from, h.startMs)}, minuteSums{}
	for _, k := range slices.SortedFunc(maps.Keys(h.functions), compareKeys) {
		if !scope.has(k.tenant, k.function) {
			continue
		}
		f := wire.FunctionTally{Tenant: k.tenant, Function: k.function}
		for _, m := range *h.functions[k] {
			if m.UnixMs < from {
				continue
			}
			merge(&f.Tally, &m.Tally)
			minutes.add(&m.Minute)
			if scope.Function != "" {
				f.Versions = mergeVersions(f.Versions, maxRangeVersions, m.versions...)
			}
		}
		if f.Tally.Calls > 0 {
			out.Functions = append(out.Functions, f)
		}
	}
	for _, at := range slices.Sorted(maps.Keys(minutes)) {
		out.Minutes = append(out.Minutes, Minute{at, *minutes[at]})
	}
	return out
}

// Search returns the calls that match a filter: the failures here, and those of recent, which are the leader's records
// from recentSinceMs on. Of several records of a call, the first one counts. The leader does not know which attempt a
// call is, so Search notes that in recent, from the failure of the attempt before.
func (h *History) Search(now time.Time, f *Filter, recent []wire.CallSummary, recentSinceMs int64) Calls {
	from := RangeStart(now, f.Minutes)
	out := Calls{SinceMs: max(from, recentSinceMs), FailuresSinceMs: max(from, h.startMs)}
	var all []*wire.CallSummary
	known, previous := map[string]bool{}, map[string]*wire.CallSummary{} // previous attempts, by NextID
	for k, l := range h.lists {                                          // Calls.Sort makes the order irrelevant
		if !f.has(k.tenant, f.Function) {
			continue
		}
		if f.allows(k.status) {
			out.FailuresSinceMs = max(out.FailuresSinceMs, l.droppedMs)
		}
		for i := range l.calls {
			c := &l.calls[i]
			if all, known[c.ID] = append(all, c), true; c.NextID != "" {
				previous[c.NextID] = c
			}
		}
	}
	for i := range recent {
		c := &recent[i]
		if known[c.ID] { // the gateway's record counts, since the leader does not see every failure
			continue
		}
		if p := previous[c.ID]; p != nil {
			c.Attempt, c.FirstID = p.Attempt+1, p.FirstID
		}
		all, known[c.ID] = append(all, c), true
	}
	first := f.ID
	if i := slices.IndexFunc(all, func(c *wire.CallSummary) bool { return c.ID == f.ID }); i >= 0 {
		first = cmp.Or(all[i].FirstID, f.ID)
	}
	for _, c := range all {
		if (selects(f.ID, c.ID) || f.Attempts && c.FirstID == first) && f.matches(c, from) {
			out.Calls = append(out.Calls, *c)
		}
	}
	out.Sort(f.Limit)
	return out
}
