package zonesched

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/nodeagent"
	"github.com/rubato-faas/rubato/zonesched/policy"
)

// endAfter completes a call on the node n0 with this run time.
func (w *wired) endAfter(id string, took time.Duration, outcome api.Outcome) {
	w.t.Helper()
	ev := nodeagent.Event{Kind: nodeagent.EvExecuted, ID: id, Took: took, Outcome: outcome}
	ev.Broken = outcome != api.OutcomeOK
	if _, err := fmt.Sscanf(w.in[id], "n0/%d", &ev.Sandbox); err != nil {
		w.t.Fatalf("%s does not run: %v", id, err)
	}
	w.after(took)
	w.toNode("n0", ev)
}

// taught has one sandbox, whose first call has taken so long, and its later ones 10 ms.
func taught(t *testing.T, first time.Duration, change func(*api.Function)) (*wired, *function) {
	w := newWired(t, 1, 4, change)
	w.begin("first", "")
	w.endAfter("first", first, api.OutcomeOK)
	for range minLaterCalls {
		w.call("")
	}
	return w, w.z.fleet.fns["t/f"]
}

// addUnused prewarms a sandbox on n0.
func (w *wired) addUnused(f *function) {
	w.after(time.Second)
	sent := w.z.sendPrewarm(w.now, f, w.z.fleet.byName["n0"], "prewarm", nil)
	w.toNode("n0", nodeagent.Event{Kind: nodeagent.EvRun, Run: sent[0].Run})
}

func TestWhatFirstCallsAdd(t *testing.T) {
	for name, c := range map[string]struct {
		first, want float64
		later       []float64
	}{
		"a load":              {6100, 6000, []float64{100, 100, 100, 100, 100}},
		"too few later calls": {6100, 0, []float64{100, 100, 100, 100}},
		"chance":              {6100, 0, []float64{100, 6000, 100, 10, 3000}},
		"a slow route":        {6100, 0, append([]float64{6000}, slices.Repeat([]float64{100}, 200)...)},
		"a load beside it":    {6100, 6000, append([]float64{2000}, slices.Repeat([]float64{100}, 200)...)},
		"below the threshold": {4, 0, []float64{0.2, 0.2, 0.2, 0.2, 0.2}},
	} {
		var fc firstCalls
		fc.begin(1)
		fc.add(wire.TurnFirst, c.first)
		fc.add(wire.TurnBeside, c.first/2)
		for _, runMs := range c.later {
			fc.add(wire.TurnLater, runMs)
		}
		if math.Abs(fc.extraMs-c.want) > 1 {
			t.Errorf("%s: %v ms, want %v", name, fc.extraMs, c.want)
		}
	}
}

func TestAVersionInheritsItsLoadUntilItIsMeasured(t *testing.T) {
	_, f := taught(t, 6*time.Second, nil)
	fc := &f.firstCalls
	fc.begin(2)
	fc.add(wire.TurnFirst, 10)
	for range minLaterCalls {
		if fc.extraMs == 0 {
			t.Fatal("the load is forgotten too early")
		}
		fc.add(wire.TurnLater, 10)
	}
	if fc.extraMs != 0 {
		t.Errorf("the new version has a load of %v ms", fc.extraMs)
	}
}

func TestCallsAvoidAnUnusedSandboxOnlyIfFirstCallsAreSlow(t *testing.T) {
	for first, isSlow := range map[time.Duration]bool{6 * time.Second: true, 10 * time.Millisecond: false} {
		w, f := taught(t, first, nil)
		w.addUnused(f)
		if costMs := f.h.evictMs(w.now, 0); costMs > 5000 != isSlow {
			t.Errorf("%v: an eviction costs %v ms", first, costMs)
		}
		prefersUsed := w.begin("a", "") == w.in["first"]
		waits := w.begin("b", "") == ""
		d, _ := w.view().Decision("b")
		explains := strings.Contains(d.Explain(), "5990 ms more for a first call")
		if prefersUsed != isSlow || waits != isSlow || explains != isSlow {
			t.Errorf("%v: %v\n%s", first, w.in, d.Explain())
		}
	}
}

func TestWaitsPayForAFirstCall(t *testing.T) {
	w, f := taught(t, 6*time.Second, nil)
	w.begin("a", "")
	f.avoidableMs = 7000
	w.arrive(api.Invocation{BudgetMs: 1000})
	if w.in["c"] != "" || w.begin("b", "") == "" || w.begin("d", "") != "" {
		t.Fatalf("only b should load: %v", w.in)
	}
	w.endAfter("b", 6*time.Second, api.OutcomeOK)
	d, _ := w.view().Decision("b")
	if learned := w.samples[len(w.samples)-1].RunMs; learned > 11 || f.runMs.v > 11 || d.Timing.RunMs != 6000 {
		t.Errorf("run times: %v learned, %v on average, %v reported", learned, f.runMs.v, d.Timing.RunMs)
	}
}

func TestLoadsContendOnlyForSaturatedCores(t *testing.T) {
	w, f := taught(t, 6*time.Second, nil)
	n := w.z.fleet.byName["n0"]
	f.h.loading = 2
	for pressure, wantMs := range map[float64]float64{0: 0, 1: 200} {
		n.spec.pressure = pressure
		k := policy.Candidate{FirstMs: 100}
		n.contendLoad(f, &k)
		if k.ContentionMs != wantMs {
			t.Errorf("pressure %v: %v ms", pressure, k.ContentionMs)
		}
	}
}

func TestCallsShareTheLoadOfAServer(t *testing.T) {
	w := newWired(t, 1, 4, func(f *api.Function) { f.Concurrency = 4 }, func(c *nodeagent.Config) { c.ByUse = false })
	w.toZone(&Event{Kind: EvHistories, Histories: []StoredHistory{{Function: "t/f", FirstMs: 6000}}})
	w.begin("a", "")
	w.after(3 * time.Second)
	w.begin("b", "")
	if loading := w.z.fleet.fns["t/f"].h.loading; w.in["b"] != w.in["a"] || loading != 1 {
		t.Errorf("%d loads: %v", loading, w.in)
	}
	if stored, _ := w.view().Histories(); stored[0].FirstMs != 6000 {
		t.Errorf("the next leader gets %+v", stored)
	}
}

func TestOnlyUnexplainedTimeCountsAsALoad(t *testing.T) {
	for name, c := range map[string]struct {
		affinity uint64
		hints    []api.Object
		want     uint32
	}{
		"download of a model":  {want: 1},
		"download of an input": {hints: []api.Object{{Key: "k"}}},
		"state of a key":       {affinity: 1},
	} {
		f := newWired(t, 1, 1, func(f *api.Function) { f.Concurrency = 4 }).z.fleet.fns["t/f"]
		first := call{fn: f, version: f.spec.Version, affinity: c.affinity, inv: &api.Invocation{Hints: c.hints}}
		m := &wire.Completion{Turn: wire.TurnFirst, RunMs: 1000}
		m.S3.DownloadedBytes = 1e6
		first.learnFirst(m)
		if got := f.firstCalls.first.n; got != c.want {
			t.Errorf("%s: %d samples", name, got)
		}
	}
}
