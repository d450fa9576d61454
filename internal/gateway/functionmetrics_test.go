package gateway

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/zonesched/async"
)

func TestOnlyOperatorsSeeMetricsOfFunctions(t *testing.T) {
	d := newFixture(t, "on")
	open := prometheus.NewRegistry()
	deps := d.deps()
	deps.Registry = open
	g := d.serve(t, deps)
	d.want(d.do("POST", invokeF, acmeToken, ""), 200, "")
	g.AsyncAttempted(&api.Invocation{Tenant: "acme", Function: "f"},
		&wire.Response{Code: api.CodeFunction, Timing: wire.Timing{QueueMs: 6e5, RunMs: 2000}}, true)

	d.want(d.do("GET", "/v1/metrics", "", ""), 401, "Bearer TOKEN")
	d.want(d.do("GET", "/v1/metrics", acmeToken, ""), 403, "only operators")
	for _, want := range []string{
		`rubato_function_calls_total{code="ok",function="f",tenant="acme",zone="test"} 1`,
		`rubato_function_calls_total{code="function_error",function="f",tenant="acme",zone="test"} 1`,
		`rubato_function_starts_total{function="f",start="warm",tenant="acme",zone="test"} 1`,
		`rubato_function_phase_seconds_total{function="f",phase="queue",tenant="acme",zone="test"} 600`,
		`rubato_function_seconds_bucket{function="f",phase="run",tenant="acme",zone="test",le="0.0025"} 1`,
		`rubato_function_seconds_count{function="f",phase="run",tenant="acme",zone="test"} 2`,
		`rubato_function_seconds_count{function="f",phase="total",tenant="acme",zone="test"} 1`,
		`rubato_function_in_progress{function="f",tenant="acme",zone="test"} 0`,
	} {
		d.want(d.do("GET", "/v1/metrics", opToken, ""), 200, want+"\n")
	}
	families, err := open.Gather()
	if err != nil || len(families) == 0 {
		t.Fatal(families, err)
	}
	for _, f := range families {
		if text := f.String(); strings.Contains(text, "acme") {
			t.Errorf("everybody can read %s", text)
		}
	}
}

func TestRunSecondsAreThoseThatRan(t *testing.T) {
	d := newFixture(t, "on")
	g := d.serve(t, d.deps())
	ran := func(id string, ms float64) *wire.Response {
		return &wire.Response{ID: id, Timing: wire.Timing{RunMs: ms}}
	}
	for _, id := range []string{"first", "repeats it"} {
		inv := &api.Invocation{ID: id, Tenant: "acme", Function: "f", IdemKey: "k"}
		g.Calls.byFunction.of(inv, time.Now()).observeSync(inv, ran("first", 1000), time.Second)
	}
	g.AsyncAttempted(&api.Invocation{Tenant: "acme", Function: "f"}, ran("a", 10_000), false)
	g.AsyncAttempted(&api.Invocation{Tenant: "acme", Function: "f"}, ran("a", 10_000), true)
	g.ExecutionCanceled("acme/f", 100_000)
	for _, want := range []string{
		`rubato_function_calls_total{code="ok",function="f",tenant="acme",zone="test"} 3`,
		`rubato_function_phase_seconds_total{function="f",phase="run",tenant="acme",zone="test"} 121`,
	} {
		d.want(d.do("GET", "/v1/metrics", opToken, ""), 200, want+"\n")
	}
}

func TestFunctionsWithMetricsHaveALimit(t *testing.T) {
	m, now := newFunctionMetrics("z"), time.Now()
	count := func(name string, at time.Time) *functionCounts {
		return m.of(&api.Invocation{Tenant: "t", Function: name}, at)
	}
	deployed := make([]api.Function, maxTracked)
	for i := range deployed {
		deployed[i] = api.Function{Tenant: "t", Name: fmt.Sprint("f", i)}
		count(deployed[i].Name, now)
	}
	if m.others != nil {
		t.Fatal("there was room for all")
	}
	if count("late", now) != m.others {
		t.Error("there is no limit")
	}
	has := func(when string, n int, names ...string) {
		t.Helper()
		known := *m.known.Load()
		for _, name := range names {
			if known[functionName{"t", name}] == nil {
				t.Errorf("%s: %s has no metrics of its own", when, name)
			}
		}
		if got := series(t, m.calls); len(known) != n || got != 12*(n+1) {
			t.Errorf("%s: %d functions with %d series of calls, want %d functions and all others", when, len(known), got, n)
		}
	}

	later := now.Add(metricsRetention)
	count("f1", later)
	count("f2", later)
	m.reconcile(later.Add(-time.Second), deployed)
	has("within the hour", maxTracked)
	m.reconcile(later, deployed)
	has("too many are deployed", 2, "f1", "f2")
	m.reconcile(later, deployed[2:9])
	has("there is room", 8, "f1", "f2", "f3", "f8")
	m.reconcile(later.Add(metricsRetention), deployed[2:9])
	has("f1 was deleted an hour ago", 7, "f2", "f3", "f8")
}

func series(t *testing.T, c prometheus.Collector) int {
	t.Helper()
	reg := prometheus.NewRegistry()
	reg.MustRegister(c)
	families, err := reg.Gather()
	if err != nil {
		t.Fatal(err)
	}
	return len(families[0].GetMetric())
}

func TestCountingByFunctionAllocatesNothing(t *testing.T) {
	m, now := newFunctionMetrics("z"), time.Now()
	inv, a := &api.Invocation{Tenant: "t", Function: "f"}, &wire.Response{Timing: wire.Timing{RunMs: 1}}
	if n := testing.AllocsPerRun(100, func() { m.of(inv, now).observeSync(inv, a, time.Millisecond) }); n > 0 {
		t.Errorf("%v allocations", n)
	}
}

func BenchmarkCountByFunction(b *testing.B) {
	m, now, calls := newFunctionMetrics("z"), time.Now(), make([]*api.Invocation, maxTracked)
	for i := range calls {
		calls[i] = &api.Invocation{Tenant: "tenant", Function: fmt.Sprint("function", i)}
	}
	a, i := &wire.Response{Timing: wire.Timing{RunMs: 1}}, 0
	for b.Loop() {
		m.of(calls[i%maxTracked], now).observeSync(calls[i%maxTracked], a, time.Millisecond)
		i++
	}
	if m.of(calls[0], now) == m.others {
		b.Fatal("the function has no metrics of its own")
	}
}

func BenchmarkScrapeOfFunctions(b *testing.B) {
	d := newFixture(b, "off")
	d.serve(b, d.deps())
	for i := range maxTracked - 10 {
		d.z.Put(api.Function{Tenant: "tenant", Name: fmt.Sprint("function", i)})
	}
	for b.Loop() {
		if w := d.do("GET", "/v1/metrics", "", "", "Accept-Encoding: gzip"); w.Code != 200 {
			b.Fatal(w.Code)
		} else {
			b.ReportMetric(float64(w.Body.Len()), "bytes")
		}
	}
}

func TestBacklogsBeyondTheCapAreAggregated(t *testing.T) {
	d := newFixture(t, "on")
	deps := d.deps()
	deps.Backlogs = func(context.Context) (all []async.Backlog, _ error) {
		for i := range maxTracked + 2 {
			age := time.Duration(i+1) * time.Second
			all = append(all, async.Backlog{Function: fmt.Sprint("t/f", i), Calls: 3, Oldest: age, Stalled: age})
		}
		return all, nil
	}
	d.serve(t, deps)
	for _, want := range []string{
		`rubato_function_backlog_oldest_seconds{function="f2",tenant="t",zone="test"} 3`,
		`rubato_function_backlog{function="(other)",tenant="(other)",zone="test"} 6`,
		`rubato_function_backlog_stalled_seconds{function="(other)",tenant="(other)",zone="test"} 2`,
	} {
		d.want(d.do("GET", "/v1/metrics", opToken, ""), 200, want+"\n")
	}
}
