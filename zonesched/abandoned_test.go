package zonesched

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/nodeagent"
)

// finishing has one sandbox of a function with api.Controls.FinishAbandoned.
func finishing(t *testing.T) *wired {
	w := newWired(t, 1, 1, func(f *api.Function) { f.Timeout = time.Minute })
	w.z.fleet.fns["t/f"].marks.FinishAbandoned = true
	return w
}

func (w *wired) arrive(inv api.Invocation) {
	inv.ID, inv.Tenant, inv.Function = "c", "t", "f"
	w.toZone(&Event{Kind: EvArrive, Call: &inv})
}

func (w *wired) fireAfter(d time.Duration) {
	w.after(d)
	w.toZone(&Event{Kind: EvWake, ID: "c", Gen: w.z.calls["c"].gen})
}

var orderKey = &api.Keyed{Key: "order"}

func TestWhichAbandonedCallsStop(t *testing.T) {
	for name, c := range map[string]struct {
		inv                     api.Invocation
		unmarked, web, explicit bool
		stops                   int
	}{
		"handler":               {},
		"owner's choice":        {unmarked: true, stops: 1},
		"key despite the owner": {unmarked: true, inv: api.Invocation{Keyed: orderKey}},
		"web request":           {web: true, stops: 1},
		"web request with key":  {web: true, inv: api.Invocation{Keyed: orderKey}},
		"cancellation":          {explicit: true, inv: api.Invocation{Keyed: orderKey}, stops: 1},
		"batch":                 {inv: api.Invocation{Batch: true}, stops: 1},
	} {
		w := finishing(t)
		f := w.z.fleet.fns["t/f"]
		f.marks.FinishAbandoned = !c.unmarked
		w.arrive(c.inv)
		if c.web {
			f.spec.Web = &api.Web{}
		}
		for i := range 20 { // a full zone changes nothing
			waiting := &api.Invocation{ID: fmt.Sprint("waits", i), Tenant: "t", Function: "deadline"}
			w.toZone(&Event{Kind: EvArrive, Call: waiting})
		}
		w.toZone(&Event{Kind: EvCancel, ID: "c", Left: !c.explicit})
		if w.z.calls["c"] != nil {
			w.fireAfter(50 * time.Second)
		}
		if w.stops != c.stops {
			t.Errorf("%s: %d stops", name, w.stops)
		}
	}
}

func TestAbandonedCallStopsAtItsRunTimeout(t *testing.T) {
	w := finishing(t)
	w.arrive(api.Invocation{Keyed: orderKey})
	w.toZone(&Event{Kind: EvCancel, ID: "c", Left: true})
	w.fireAfter(time.Minute + w.z.cfg.DispatchGrace)
	if w.stops != 1 || w.z.calls["c"] != nil {
		t.Errorf("%d stops, responses %q", w.stops, w.codes)
	}
}

func TestAsynchronousCallGetsItsResultAfterItsDeadline(t *testing.T) {
	w := finishing(t)
	w.arrive(api.Invocation{Async: true, BudgetMs: 1000})
	w.after(time.Second)
	w.toNode("n0", nodeagent.Event{Kind: nodeagent.EvDeadline, ID: "c", Gen: 1})
	w.fireAfter(time.Second)
	w.end("c")
	if !slices.Equal(w.codes, []api.Code{api.CodeOK}) || w.stops > 0 {
		t.Errorf("responses %q, %d stops", w.codes, w.stops)
	}
}

func TestCallerGetsItsDeadlineWhileTheCallFinishes(t *testing.T) {
	w := finishing(t)
	w.arrive(api.Invocation{Affinity: "k", BudgetMs: 1000})
	w.after(time.Second)
	w.toNode("n0", nodeagent.Event{Kind: nodeagent.EvDeadline, ID: "c", Gen: 1})
	w.fireAfter(2 * deadlineReport)
	w.fireAfter(8 * time.Second)
	w.end("c")
	if !slices.Equal(w.codes, []api.Code{api.CodeDeadline, api.CodeOK}) || w.stops > 0 {
		t.Errorf("responses %q, %d stops", w.codes, w.stops)
	}
	if runs := w.view().AllRuns(); runs.Errors != 1 {
		t.Errorf("the missed deadline is not counted: %+v", runs)
	}
}

func TestAbandonedCallDoesNotBeginToExecute(t *testing.T) {
	w := finishing(t)
	w.hold = true
	w.arrive(api.Invocation{Affinity: "k"})
	w.toZone(&Event{Kind: EvCancel, ID: "c", Left: true})
	w.release()
	if w.in["c"] != "" || !slices.Equal(w.codes, []api.Code{api.CodeCanceled}) {
		t.Errorf("it runs in %q, responses %q", w.in["c"], w.codes)
	}
}

func TestWhichHungCallsAreReclaimed(t *testing.T) {
	for name, c := range map[string]struct {
		keyed           *api.Keyed
		hung, waiting   int
		limit, reclaims bool
	}{
		"others wait":           {hung: 2, waiting: 1, reclaims: true},
		"a limit holds others":  {hung: 2, waiting: 1, limit: true, reclaims: true},
		"nobody waits":          {hung: 2},
		"it has a key":          {hung: 2, waiting: 1, keyed: orderKey},
		"one call is just long": {hung: 1, waiting: 1},
	} {
		sandboxes := c.hung
		if c.limit {
			sandboxes = 8
		}
		w := newWired(t, 1, sandboxes, func(f *api.Function) { f.Timeout, f.DelayOff = time.Minute, true })
		w.call("")
		if c.limit {
			specs := []api.Function{*w.z.fleet.fns["t/f"].spec}
			w.toZone(&Event{Kind: EvFunctions, Functions: specs, MaxRunning: map[string]int{"t/f": c.hung}})
			w.after(w.z.cfg.NodeTimeout) // a new leader cannot count the running calls yet
			w.toNode("n0", nodeagent.Event{Kind: nodeagent.EvTick})
		}
		w.z.fleet.fns["t/f"].marks.FinishAbandoned = true
		w.z.fleet.fns["t/f"].newVersion = false // these starts take no time, and are not measured
		w.arrive(api.Invocation{Keyed: c.keyed})
		for i := range c.hung - 1 + c.waiting {
			w.begin(fmt.Sprint("other", i), "")
		}
		w.toZone(&Event{Kind: EvCancel, ID: "c", Left: true})
		w.after(2 * time.Second)
		w.z.fleet.findStuck(w.now)
		w.fireAfter(TickInterval)
		if (w.stops > 0) != c.reclaims {
			t.Errorf("%s: %d stops", name, w.stops)
		}
	}
}

func TestHungAttemptIsJudgedOnceAndEarly(t *testing.T) {
	w := finishing(t)
	w.call("")
	w.arrive(api.Invocation{Keyed: orderKey})
	f := w.z.fleet.fns["t/f"]
	want := func(when string, failures int) {
		t.Helper()
		givenUp := w.view().Runs("t/f").Runs[0].GivenUp
		if f.sick.inRow != failures || givenUp != uint64(failures) {
			t.Errorf("%s: %d failures on the node, and %d calls given up; want %d", when, f.sick.inRow, givenUp, failures)
		}
	}
	w.toZone(&Event{Kind: EvCancel, ID: "c", Left: true})
	w.fireAfter(minHang / 2)
	want("before it seems hung", 0)
	w.fireAfter(minHang)
	want("when it seems hung", 1)
	w.toZone(&Event{Kind: EvJoin, ID: "c"})
	w.toZone(&Event{Kind: EvCancel, ID: "c", Left: true})
	w.fireAfter(time.Minute + w.z.cfg.DispatchGrace)
	want("after a retry and its timeout", 1)
}

func TestVersionCountsWhatCallersSaw(t *testing.T) {
	w := finishing(t)
	w.arrive(api.Invocation{Affinity: "k"})
	w.toZone(&Event{Kind: EvCancel, ID: "c", Left: true})
	w.end("c")
	w.toZone(&Event{Kind: EvArrive, Call: &api.Invocation{ID: "r", Tenant: "t", Function: "f", Retry: true}})
	w.end("r")
	runs, all := w.view().Runs("t/f").Runs[0], w.view().AllRuns()
	if runs.GivenUp != 1 || runs.Calls != 0 || all.Calls != 1 {
		t.Errorf("the version has %+v, and the zone %+v", runs, all)
	}
}

// forwardKeyed forwards the call c, which has an idempotency key.
func forwardKeyed(t *testing.T, budgetMs int64) (neighbors, Action) {
	t.Helper()
	w := newNeighbors(t)
	w.refresh()
	w.invoke("c", "f", func(inv *api.Invocation) {
		inv.PayBytes, inv.Sketch = 600, &api.Sketch{}
		inv.IdemKey, inv.Keyed, inv.BudgetMs = "order", orderKey, budgetMs
	})
	forward := find(w.acts, ActForward, "c")
	if forward == nil || !forward.Call.Awaited {
		t.Fatalf("the call was not forwarded, or its result is not awaited: %v", w.acts)
	}
	return w, *forward
}

func TestForwardedCallWithAKeyOutlivesItsCaller(t *testing.T) {
	for name, budgetMs := range map[string]int64{"disconnect": 0, "deadline": 5000} {
		w, forward := forwardKeyed(t, budgetMs)
		if budgetMs == 0 {
			w.step(&Event{Kind: EvCancel, ID: "c", Left: true})
		} else {
			w.now = forward.At
			w.step(&Event{Kind: EvWake, ID: "c", Gen: forward.Gen})
		}
		hasDeadline := find(w.acts, ActDeadline, "c") != nil
		if find(w.acts, ActLeaveForward, "c") == nil || w.z.calls["c"] == nil || hasDeadline != (budgetMs > 0) {
			t.Fatalf("%s: %v", name, w.acts)
		}
		w.step(&Event{Kind: EvJoin, ID: "c"})
		w.step(&Event{Kind: EvForwardDone, ID: "c", Response: &wire.Response{ID: "c", Result: []byte("paid")}})
		if a := find(w.acts, ActRespond, "c"); a == nil || string(a.Response.Result) != "paid" {
			t.Errorf("%s: the retry gets %v", name, w.acts)
		}
	}
}

func TestForwardedCallThatHasNotBegunStaysStopped(t *testing.T) {
	for name, c := range map[string]struct {
		there    wire.Response
		joins    bool
		want     api.Code
		rejected bool
	}{
		"dropped":             {there: wire.Response{Code: api.CodeCanceled}, want: api.CodeCanceled},
		"rejected":            {there: wire.Response{Code: api.CodeOverloaded, Rejected: true}, want: api.CodeCanceled},
		"dropped, and joined": {wire.Response{Code: api.CodeCanceled}, true, api.CodeUnavailable, true},
	} {
		w, _ := forwardKeyed(t, 0)
		w.step(&Event{Kind: EvCancel, ID: "c", Left: true})
		if c.joins {
			w.step(&Event{Kind: EvJoin, ID: "c"})
		}
		w.step(&Event{Kind: EvForwardDone, ID: "c", Response: &c.there})
		if a := find(w.acts, ActRespond, "c"); a == nil || a.Response.Code != c.want || a.Response.Rejected != c.rejected {
			t.Errorf("%s: %v", name, w.acts)
		}
	}
}

func TestZoneIsJudgedWhileAForwardedCallHangs(t *testing.T) {
	w, _ := forwardKeyed(t, 0)
	c := w.z.calls["c"]
	w.step(&Event{Kind: EvCancel, ID: "c", Left: true})
	for range 3 {
		w.after(3 * time.Second)
		w.step(&Event{Kind: EvWake, ID: "c", Gen: c.gen})
	}
	if _, health := c.healthThere(w.now, 0); health.failures != 1 || w.z.calls["c"] == nil {
		t.Errorf("the zone has %d failures, and the call is %v", health.failures, w.z.calls["c"])
	}
}

func TestCallWhoseTimeIsOverDoesNotBegin(t *testing.T) {
	for _, inv := range []api.Invocation{{Async: true, StartWithinMs: 1}, {BudgetMs: 1, IdemKey: "k", Keyed: orderKey}} {
		w := finishing(t)
		w.call("")
		inv.ID, inv.Tenant, inv.Function = "c", "t", "f"
		acts := w.step(&Event{Kind: EvArrive, Call: &inv})
		if find(acts, ActRun, "c") != nil || find(acts, ActRespond, "c") == nil {
			t.Errorf("%+v: %v", inv, acts)
		}
	}
}

// A lost dispatch is not sent again if nobody wants the call to begin. It must not wait for its run timeout either.
func TestLostDispatchOfAnAbandonedCallEndsSoon(t *testing.T) {
	for name, inv := range map[string]api.Invocation{
		"its caller leaves": {}, "its deadline passes": {BudgetMs: 800},
		"it has a key": {BudgetMs: 800, IdemKey: "k", Keyed: orderKey},
	} {
		w := finishing(t)
		var timer Action
		dispatches := 0
		step := func(ev *Event) {
			for _, a := range w.step(ev) {
				switch {
				case a.Kind == ActWake && a.ID == "c":
					timer = a
				case a.Kind == ActRun && a.ID == "c":
					dispatches++
				}
			}
		}
		inv.ID, inv.Tenant, inv.Function = "c", "t", "f"
		step(&Event{Kind: EvArrive, Call: &inv})
		if inv.BudgetMs == 0 {
			step(&Event{Kind: EvCancel, ID: "c", Left: true})
		}
		for range 20 {
			w.after(500 * time.Millisecond)
			step(&Event{Kind: EvHeartbeat, Heartbeat: w.nodes["n0"].Heartbeat(w.now)})
			if !w.now.Before(timer.At) {
				step(&Event{Kind: EvWake, ID: "c", Gen: timer.Gen})
			}
		}
		if w.z.calls["c"] != nil || dispatches != 1 {
			t.Errorf("%s: after %d dispatches, the zone has %v", name, dispatches, w.z.calls)
		}
	}
}

func TestForwardedCallWithAKeyStopsUnlessItsSenderWaits(t *testing.T) {
	for _, awaited := range []bool{true, false} {
		w := finishing(t)
		w.arrive(api.Invocation{IdemKey: "k", Keyed: orderKey, Awaited: awaited})
		w.z.calls["c"].inv.Forwarded = "site"
		w.toZone(&Event{Kind: EvCancel, ID: "c", Left: true})
		if continues := w.z.calls["c"] != nil; continues != awaited {
			t.Errorf("awaited %v: it continues: %v", awaited, continues)
		}
	}
}

// A dispatch that counted as lost may only have been late. Its call then runs to its end, like any other.
func TestLateDispatchKeepsItsRunTimeout(t *testing.T) {
	w := finishing(t)
	inv := api.Invocation{ID: "c", Tenant: "t", Function: "f", BudgetMs: 800, IdemKey: "k", Keyed: orderKey}
	w.step(&Event{Kind: EvArrive, Call: &inv})
	c := w.z.calls["c"]
	whole := c.timeoutAt
	heartbeat := func(running ...wire.RunningReport) {
		w.after(750 * time.Millisecond)
		hb := w.nodes["n0"].Heartbeat(w.now)
		hb.Running = running
		w.step(&Event{Kind: EvHeartbeat, Heartbeat: hb})
	}
	heartbeat()
	heartbeat()
	if !c.timeoutAt.Before(whole) {
		t.Fatal("the dispatch does not count as lost")
	}
	heartbeat(wire.RunningReport{ID: "c"})
	if !c.timeoutAt.Equal(whole) {
		t.Errorf("the call times out %v early", whole.Sub(c.timeoutAt))
	}
}
