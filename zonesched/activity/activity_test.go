package activity

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/rubato-faas/rubato/api/wire"
)

var start = time.Date(2026, 1, 1, 12, 0, 0, 0, time.UTC)

func call(id, function string, status wire.CallStatus, ms float64) wire.CallSummary {
	tenant, _, _ := strings.Cut(function, "/")
	return wire.CallSummary{ID: id, Tenant: tenant, Function: function, Status: status, DurationMs: ms}
}

// report passes calls to h as a gateway's messages do.
func report(t rapid.TB, h *History, now time.Time, calls ...wire.CallSummary) {
	var r Recorder
	for _, c := range calls {
		c.UnixMs = now.UnixMilli()
		r.Add(&c)
	}
	for _, sent := range r.Take("s1") {
		var received wire.Activity
		b, err := wire.Encode(sent)
		if err == nil {
			err = wire.Decode(b, &received)
		}
		if err != nil {
			t.Fatal(err)
		}
		h.Merge(now, &received)
	}
}

func TestMergedPercentilesAreThoseOfAllCalls(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		latencies := rapid.SliceOfN(rapid.Float64Range(0.1, 1e6), 1, 200).Draw(t, "latencies")
		zones := []*History{NewHistory(start), NewHistory(start)}
		for i, ms := range latencies {
			zone := zones[rapid.IntRange(0, 1).Draw(t, "zone")]
			report(t, zone, start.Add(time.Duration(i)*5*time.Second),
				call("", fmt.Sprint("t/f", i%3), wire.CallSucceeded, ms))
		}
		now, scope := start.Add(20*time.Minute), Scope{Minutes: MaxMinutes}
		got := Summarize(now, scope.Minutes, []Tallies{zones[0].Tallies(now, scope), zones[1].Tallies(now, scope)}).Total
		slices.Sort(latencies)
		for q, ms := range map[float64]float64{0.5: got.P50Ms, 0.99: got.P99Ms} {
			want := latencies[int(math.Ceil(q*float64(len(latencies))))-1]
			if math.Abs(ms/want-1) > 0.05 || got.Calls != uint64(len(latencies)) {
				t.Fatalf("quantile %v of %d calls is %v ms, want %v ms of %d", q, got.Calls, ms, want, len(latencies))
			}
		}
	})
}

func TestSummaryCoversOnePeriod(t *testing.T) {
	t.Parallel()
	h := NewHistory(start.Add(30 * time.Second))
	cold := call("", "a/f", wire.CallSucceeded, 100)
	cold.Cold = true
	report(t, h, start.Add(40*time.Second), cold, call("", "a/f", wire.CallFailed, 100),
		call("", "b/f", wire.CallFailed, 1))
	report(t, h, start.Add(125*time.Second), call("", "a/g", wire.CallRejected, 1))
	summary := func(after time.Duration, scope Scope) string {
		now := start.Add(after)
		s := Summarize(now, scope.Minutes, []Tallies{h.Tallies(now, scope)})
		var rates []string
		for _, m := range s.Minutes {
			rates = append(rates, fmt.Sprintf("%.2f", m.PerSecond))
		}
		return fmt.Sprintf("%d calls, %.2f/s, %d failed, %d rejected, %d cold, p50 %.0f, %d functions, %s", s.Total.Calls,
			s.Total.PerSecond, s.Total.Failed, s.Total.Rejected, s.Total.Cold, s.Total.P50Ms, len(s.Functions), rates)
	}
	for _, test := range []struct {
		scope Scope
		want  string
	}{
		{Scope{Minutes: 5}, "4 calls, 0.04/s, 2 failed, 1 rejected, 1 cold, p50 98, 3 functions, [0.10 0.00 0.10]"},
		{Scope{Tenant: "b", Minutes: 5},
			"1 calls, 0.01/s, 1 failed, 0 rejected, 0 cold, p50 1, 1 functions, [0.03 0.00 0.00]"},
		{Scope{Function: "a/g", Minutes: 1}, "1 calls, 0.10/s, 0 failed, 1 rejected, 0 cold, p50 0, 1 functions, [0.10]"},
	} {
		if got := summary(130*time.Second, test.scope); got != test.want {
			t.Errorf("%+v:\n got %s\nwant %s", test.scope, got, test.want)
		}
	}
	report(t, h, start.Add(63*time.Minute), call("", "a/f", wire.CallSucceeded, 1))
	if len(h.functions) != 1 || len(h.lists) != 0 || h.failures != 0 {
		t.Errorf("after an hour: %d functions, %d lists, %d failures", len(h.functions), len(h.lists), h.failures)
	}
}

func TestSearch(t *testing.T) {
	t.Parallel()
	h, now := NewHistory(start), start.Add(10*time.Minute)
	report(t, h, start, call("old", "a/f", wire.CallFailed, 5))
	report(t, h, now, call("http500", "a/f", wire.CallFailed, 50), call("other", "b/f", wire.CallRejected, 0))
	recent := []wire.CallSummary{
		call("http500", "a/f", wire.CallSucceeded, 50), call("fine", "a/g", wire.CallSucceeded, 900),
		call("long", "a/g", wire.CallRunning, 6e5), call("fine", "a/g", wire.CallRejected, 0), // an earlier arrival
	}
	recent[0].UnixMs, recent[1].UnixMs, recent[1].Node, recent[1].Async = now.UnixMilli(), now.UnixMilli(), "n1", true
	for want, f := range map[string]Filter{
		"other http500 fine old long": {},
		"other http500 fine long":     {Scope: Scope{Minutes: 5}},
		"other":                       {Scope: Scope{Tenant: "b"}},
		"":                            {Scope: Scope{Tenant: "b", Function: "a/f"}},
		"http500 old":                 {Statuses: []wire.CallStatus{wire.CallFailed}},
		"fine":                        {Statuses: []wire.CallStatus{wire.CallSucceeded}, Node: "n1", Async: true},
		"fine long":                   {MinMs: 100},
		"old":                         {ID: "old"},
		"other http500 +3":            {Limit: 2},
	} {
		if f.Minutes == 0 {
			f.Minutes = MaxMinutes
		}
		if f.Limit == 0 {
			f.Limit = 10
		}
		list := h.Search(now, &f, recent, 0)
		var got []string
		for _, c := range list.Calls {
			got = append(got, c.ID)
		}
		if list.More > 0 {
			got = append(got, fmt.Sprint("+", list.More))
		}
		if strings.Join(got, " ") != want {
			t.Errorf("%+v: %q, want %q", f, got, want)
		}
	}
}

// The attempt that succeeds is among the leader's records only.
func TestAttemptsAreFoundByAnyOfThem(t *testing.T) {
	t.Parallel()
	h, one, two := NewHistory(start), call("1", "a/f", wire.CallFailed, 1), call("2", "a/f", wire.CallFailed, 1)
	one.Attempt, one.FirstID, one.NextID = 1, "1", "2"
	two.Attempt, two.FirstID, two.NextID = 2, "1", "3"
	report(t, h, start, one, two, call("other", "a/f", wire.CallFailed, 1))
	for _, c := range []struct {
		f    Filter
		want string
	}{
		{Filter{ID: "1", Attempts: true}, "[2:2 1:1 3:3]"},
		{Filter{ID: "2", Attempts: true}, "[2:2 1:1 3:3]"},
		{Filter{ID: "3", Attempts: true}, "[2:2 1:1 3:3]"},
		{Filter{ID: "3"}, "[3:3]"},
		{Filter{ID: "other", Attempts: true}, "[other:0]"},
		{Filter{ID: "unknown", Attempts: true}, "[]"},
		{Filter{ID: "1", Attempts: true, Tenant: "b"}, "[]"},
	} {
		c.f.Minutes, c.f.Limit = 1, 10
		var got []string
		for _, found := range h.Search(start, &c.f, []wire.CallSummary{call("3", "a/f", wire.CallRunning, 1)}, 0).Calls {
			got = append(got, fmt.Sprint(found.ID, ":", found.Attempt))
		}
		if fmt.Sprint(got) != c.want {
			t.Errorf("%+v: %s, want %s", c.f, got, c.want)
		}
	}
}

// A flood is counted in full and listed in part. It displaces neither other tenants nor the tenant's failed calls.
func TestFloodsAreBounded(t *testing.T) {
	t.Parallel()
	h, now := NewHistory(start), start
	report(t, h, now, call("quiet", "quiet/f", wire.CallFailed, 1), call("failed", "t0/f", wire.CallFailed, 1))
	const seconds, tenants, each = 40, 20, 150
	for second := range seconds {
		var flood []wire.CallSummary
		for i := range tenants * each {
			c := call("", fmt.Sprintf("t%d/f%d", second%4*tenants+i%tenants, i), wire.CallRejected, 0)
			c.Message = strings.Repeat("é", maxText)
			flood = append(flood, c)
		}
		now = now.Add(time.Second)
		report(t, h, now, flood...)
	}
	search := func(tenant string, status wire.CallStatus) Calls {
		f := Filter{Scope: Scope{tenant, "", 1}, Statuses: []wire.CallStatus{status}, Limit: maxFailures}
		return h.Search(now, &f, nil, 0)
	}
	if got := search("", wire.CallFailed); len(got.Calls) != 2 || got.FailuresSinceMs != start.UnixMilli() {
		t.Errorf("failed calls: %+v", got)
	}
	if got := search("", wire.CallRejected); got.More > 0 || len(got.Calls) < maxFailures/2 ||
		got.FailuresSinceMs <= start.UnixMilli() || len(got.Calls[0].Message) > maxText {
		t.Errorf("%d and %d more rejected calls since %d", len(got.Calls), got.More, got.FailuresSinceMs)
	}
	total := Summarize(now, 1, []Tallies{h.Tallies(now, Scope{Minutes: 1})}).Total
	if total.Rejected != seconds*tenants*each || len(h.functions) > 2*maxFunctions {
		t.Errorf("%d rejected calls of %d functions", total.Rejected, len(h.functions))
	}
}

func TestInvalidHistogramsAreIgnored(t *testing.T) {
	t.Parallel()
	sum := wire.Tally{First: 3, Buckets: []uint32{1}}
	merge(&sum, &wire.Tally{Calls: 1, First: 255, Buckets: []uint32{1, 1}})
	if sum.Calls != 1 || len(sum.Buckets) != 1 {
		t.Errorf("%+v", sum)
	}
}

func TestCountsFollowAClockThatHasGoneBack(t *testing.T) {
	t.Parallel()
	h, e := NewHistory(start), NewExecutions()
	for _, now := range []time.Time{start.Add(2 * time.Hour), start} {
		report(t, h, now, call("a", "t/f", wire.CallSucceeded, 1))
		e.Add(now, sample("t/f", 1, 1))
	}
	if got := h.Tallies(start, Scope{Minutes: 1}).Minutes; len(got) != 1 || got[0].UnixMs != start.UnixMilli() {
		t.Errorf("calls: %+v", got)
	}
	if got := e.Of(start, "t/f"); len(got) != 1 || got[0].At != start {
		t.Errorf("executions: %+v", got)
	}
}

func TestCallsAreCountedByVersion(t *testing.T) {
	t.Parallel()
	of := func(version uint64, status wire.CallStatus) wire.CallSummary {
		c := call("", "a/f", status, 1)
		c.Version = version
		return c
	}
	edge, core, now := NewHistory(start), NewHistory(start), start.Add(2*time.Minute)
	report(t, edge, start, of(2, wire.CallFailed), of(1, wire.CallSucceeded), of(0, wire.CallRejected))
	report(t, edge, now, of(2, wire.CallSucceeded))
	report(t, core, now, of(2, wire.CallFailed), of(3, wire.CallCanceled))
	versions := func(scope Scope) []wire.VersionTally {
		return Summarize(now, scope.Minutes, []Tallies{edge.Tallies(now, scope), core.Tallies(now, scope)}).Versions
	}
	for scope, want := range map[Scope]string{
		{Function: "a/f", Minutes: 5}: "[{1 1 0} {2 3 2} {3 1 0}]",
		{Function: "a/f", Minutes: 1}: "[{2 2 1} {3 1 0}]",
		{Minutes: 5}:                  "[]",
	} {
		if got := fmt.Sprint(versions(scope)); got != want {
			t.Errorf("%+v: got %s, want %s", scope, got, want)
		}
	}
	for version := range uint64(2 * maxVersions) {
		report(t, edge, now, of(version, wire.CallSucceeded))
	}
	if n := len(versions(Scope{Function: "a/f", Minutes: 1})); n != maxVersions {
		t.Errorf("%d versions in a minute, want %d", n, maxVersions)
	}
}

func TestCountingAVersionAgainAllocatesNothing(t *testing.T) {
	var r Recorder
	c := call("", "a/f", wire.CallSucceeded, 1)
	c.Version = 7
	if n := testing.AllocsPerRun(100, func() { r.Add(&c) }); n != 0 {
		t.Errorf("%v allocations per call", n)
	}
}
