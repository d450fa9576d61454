package zonesched

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/api"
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

func TestWhichAbandonedCallsStop(t *testing.T) {
	for name, c := range map[string]struct {
		inv                api.Invocation
		unmarked, explicit bool
		startMs            float64
		stops              int
	}{
		"state":          {inv: api.Invocation{Affinity: "k"}},
		"slow start":     {startMs: 2000},
		"fast start":     {startMs: 20, stops: 1},
		"older function": {startMs: 2000, unmarked: true, stops: 1},
		"cancellation":   {startMs: 2000, explicit: true, stops: 1},
		"asynchronous":   {startMs: 2000, inv: api.Invocation{Async: true}, stops: 1},
		"batch":          {startMs: 2000, inv: api.Invocation{Batch: true}, stops: 1},
	} {
		w := finishing(t)
		f := w.z.fleet.fns["t/f"]
		f.marks.FinishAbandoned = !c.unmarked
		f.prepMs.add(c.startMs)
		w.arrive(c.inv)
		w.toZone(&Event{Kind: EvCancel, ID: "c", Left: !c.explicit})
		if w.stops != c.stops {
			t.Errorf("%s: %d stops", name, w.stops)
		}
	}
}

func TestAbandonedCallStopsAfterItsGraceUnlessARetryJoins(t *testing.T) {
	for _, joins := range []bool{false, true} {
		w := finishing(t)
		w.arrive(api.Invocation{Affinity: "k"})
		w.toZone(&Event{Kind: EvCancel, ID: "c", Left: true})
		w.fireAfter(unknownLoad / 2)
		if joins {
			w.toZone(&Event{Kind: EvJoin, ID: "c"})
		}
		w.fireAfter(unknownLoad / 2)
		if (w.stops == 0) != joins {
			t.Errorf("a retry joins %v: %d stops", joins, w.stops)
		}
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

func TestFullZoneStopsALongAbandonedCall(t *testing.T) {
	for runMs, stops := range map[uint32]int{100: 0, 9000: 1} {
		w := finishing(t)
		w.z.fleet.fns["t/f"].prepMs.add(2000)
		w.arrive(api.Invocation{Sketch: &api.Sketch{Route: runMs}})
		for i := range 4 {
			w.begin(fmt.Sprint("waits", i), "")
		}
		w.toZone(&Event{Kind: EvCancel, ID: "c", Left: true})
		if w.stops != stops {
			t.Errorf("a run of %d ms: %d stops", runMs, w.stops)
		}
	}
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

// retry makes an attempt with an idempotency key, whose caller disconnects after 5 s.
func (w *wired) retry(runMs uint32) {
	w.t.Helper()
	if w.z.calls["c"] == nil {
		w.arrive(api.Invocation{Keyed: &api.Keyed{Key: "k"}, Sketch: &api.Sketch{Route: runMs}})
	} else {
		w.toZone(&Event{Kind: EvJoin, ID: "c"})
	}
	w.fireAfter(5 * time.Second)
	if w.z.calls["c"] == nil {
		w.t.Fatal("the call has stopped while its caller waited")
	}
	w.toZone(&Event{Kind: EvCancel, ID: "c", Left: true})
	if w.z.calls["c"] == nil {
		w.end("c")
		w.toNode("n0", nodeagent.Event{Kind: nodeagent.EvAck, IDs: []string{"c"}, Epoch: w.z.Epoch()})
	}
}

func TestRetriesRestartAHungCallOnce(t *testing.T) {
	for runMs, want := range map[uint32][]int{10: {0, 1, 1, 1, 1, 1}, 20_000: {0, 0, 0, 0, 0, 0}} {
		w := finishing(t)
		w.z.fleet.fns["t/f"].prepMs.add(1000)
		var stops []int
		for range want {
			w.retry(runMs)
			stops = append(stops, w.stops)
		}
		w.end("c")
		if !slices.Equal(stops, want) || w.codes[len(w.codes)-1] != api.CodeOK {
			t.Errorf("predicted at %d ms: stops %v, responses %q", runMs, stops, w.codes)
		}
	}
}

func TestServerErrorAfterTheDeadlineIsATimeout(t *testing.T) {
	for _, c := range []struct {
		took   time.Duration
		status int
		want   api.Code
	}{{time.Second, 504, api.CodeDeadline}, {time.Second, 200, api.CodeOK}, {time.Second / 2, 504, api.CodeOK}} {
		w := finishing(t)
		w.arrive(api.Invocation{Affinity: "k", BudgetMs: 1000})
		w.after(c.took)
		result := fmt.Appendf(nil, `{"statusCode": %d}`, c.status)
		w.toNode("n0", nodeagent.Event{Kind: nodeagent.EvExecuted, ID: "c", Sandbox: 1, Result: result})
		if !slices.Equal(w.codes, []api.Code{c.want}) {
			t.Errorf("%+v: responses %q", c, w.codes)
		}
	}
}
