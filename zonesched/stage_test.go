package zonesched

import (
	"fmt"
	"math"
	"strings"
	"testing"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/api/zoneview"
)

// stagingBed has been leading for a while, and has the node "a".
func stagingBed(t *testing.T, slots int) *bed {
	b := newBed(t, nil)
	b.after(warmDelay)
	b.stagingNode(slots)
	return b
}

func (b *bed) stagingNode(slots int, boxes ...wire.SandboxReport) []Action {
	hb := b.report("a", slots, 0)
	hb.Sandboxes = boxes
	if n := b.z.fleet.byName["a"]; n != nil {
		hb.SeenSeq = n.seq.sent
	}
	return b.step(&Event{Kind: EvHeartbeat, Heartbeat: hb})
}

// nextVersion returns the settings of f, changed.
func (b *bed) nextVersion(change func(*api.Function)) api.Function {
	f := *b.z.fleet.fns["t/f"].spec
	if f.Version++; change != nil {
		change(&f)
	}
	return f
}

// stage steps the deployment id, and returns its dispatches.
func (b *bed) stage(id string, f api.Function, want zoneview.StageState) []*wire.Run {
	b.t.Helper()
	f.Version = 0
	b.step(&Event{Kind: EvStage, ID: id, Functions: []api.Function{f}})
	if err := b.z.Check(); err != nil {
		b.t.Fatal(err)
	}
	if v := b.view().Staged(id); v.State != want {
		b.t.Fatalf("%+v, want %s", v, want)
	}
	return runsOf(b.acts)
}

func runsOf(acts []Action) (runs []*wire.Run) {
	for _, a := range acts {
		if a.Kind == ActRun {
			runs = append(runs, a.Run)
		}
	}
	return runs
}

func (b *bed) started(r *wire.Run, box wire.SandboxReport) {
	b.done(r.Call.ID, "a", func(c *wire.Completion) {
		box.Function, box.State = r.Fn.Key(), api.SandboxPrepared
		c.Start, c.InitMs, c.RunMs, c.Sandboxes = api.SandboxNone, 5000, 0, []wire.SandboxReport{box}
	})
}

func TestStagedVersionIsWarmWhenItIsDeployed(t *testing.T) {
	b := stagingBed(t, 8)
	next := b.nextVersion(func(f *api.Function) { f.MinWarm = 2 })
	runs := b.stage("d", next, zoneview.StageStarting)
	if len(runs) != 2 || !runs[0].Prewarm || !runs[0].Staged || runs[0].Fn.Fingerprint() != next.Fingerprint() {
		t.Fatalf("want two staged starts of version 2: %s", text(b.acts))
	}
	b.started(runs[0], wire.SandboxReport{Idle: 1, Busy: 1})
	b.stage("d", next, zoneview.StageStarting)
	b.started(runs[1], wire.SandboxReport{Idle: 2})
	b.stage("d", next, zoneview.StageReady)
	if find(b.stagingNode(8, wire.SandboxReport{Function: "t/f@2", Idle: 2}), ActRetire, "") != nil {
		t.Error("its sandboxes are retired")
	}
	if runs = runsOf(b.invoke("before", "f")); runs[0].Fn.Version != 1 {
		t.Error("it gets calls before its deployment")
	}
	b.step(&Event{Kind: EvFunctions, Functions: []api.Function{next}})
	if runs = runsOf(b.invoke("after", "f")); runs[0].Fn.Version != 2 || runs[0].Echo.Sandbox != api.SandboxWarm {
		t.Errorf("the first call: %+v", runs[0])
	}
	if b.silence(TickInterval); len(runsOf(b.acts))+len(b.z.prewarms.stages) > 0 {
		t.Errorf("%d stages, actions %s", len(b.z.prewarms.stages), text(b.acts))
	}
}

func TestStagedVersionFails(t *testing.T) {
	b := stagingBed(t, 1) // a stage may take the only slot
	next := b.nextVersion(nil)
	end := func(r *wire.Run, o api.Outcome) {
		b.done(r.Call.ID, "a", func(c *wire.Completion) { c.Outcome, c.Message, c.Result = o, "why", []byte("out") })
	}
	end(b.stage("d", next, zoneview.StageStarting)[0], api.OutcomeInternal) // the node is the cause
	b.after(stageRetry)
	end(b.stage("d", next, zoneview.StageStarting)[0], api.OutcomeCrash)
	b.stage("d", next, zoneview.StageFailed)
	want := zoneview.Stage{State: zoneview.StageFailed, Reason: "why", Node: "a", Output: "out"}
	if v := b.view().Staged("d"); v != want {
		t.Errorf("%+v", v)
	}
}

func TestAbandonedStageLeavesNothing(t *testing.T) {
	for name, abandon := range map[string]func(*bed){
		"given up": func(b *bed) { b.step(&Event{Kind: EvStage, ID: "d"}) },
		"silent":   func(b *bed) { b.after(stageLease); b.stagingNode(8); b.step(&Event{Kind: EvTick}) },
		"deposed": func(b *bed) {
			b.step(&Event{Kind: EvDepose})
			b.step(&Event{Kind: EvLead, Epoch: api.Epoch{Generation: 1, Revision: 6}})
		},
	} {
		t.Run(name, func(t *testing.T) {
			b := stagingBed(t, 8)
			runs := b.stage("d", b.nextVersion(func(f *api.Function) { f.MinWarm = 2 }), zoneview.StageStarting)
			b.started(runs[0], wire.SandboxReport{Idle: 1, Busy: 1})
			if abandon(b); name == "given up" && find(b.acts, ActCancelRun, runs[1].Call.ID) == nil {
				t.Errorf("the second start is not canceled: %s", text(b.acts))
			}
			b.after(catalogDelay)
			if find(b.stagingNode(8, wire.SandboxReport{Function: "t/f@2", Idle: 1}), ActRetire, "t/f@2") == nil {
				t.Errorf("its sandbox stays: %s", text(b.acts))
			}
		})
	}
}

func TestConcurrentDeploymentsHaveDifferentNumbers(t *testing.T) {
	b := stagingBed(t, 8)
	next := b.nextVersion(nil)
	first, second := b.stage("x", next, zoneview.StageStarting)[0], b.stage("y", next, zoneview.StageStarting)[0]
	b.step(&Event{Kind: EvFunctions, Functions: []api.Function{next}}) // a third one, without a check
	again := b.stage("x", next, zoneview.StageStarting)[0]
	if got := fmt.Sprint(first.Fn.Version, second.Fn.Version, again.Fn.Version); got != "2 3 4" {
		t.Errorf("versions %s", got)
	}
}

func TestStageIsSkipped(t *testing.T) {
	for why, prepare := range map[string]func(*bed, *api.Function){
		"no suitable node": func(_ *bed, f *api.Function) { f.Needs.Accelerator = "gpu" },
		"free slot": func(b *bed, f *api.Function) {
			b.invoke("i", "f")
			b.stage("d", *f, zoneview.StageStarting)
			b.after(stageSlotTimeout)
		},
		"too many": func(b *bed, f *api.Function) {
			for i := range maxTenantStages {
				b.stage(fmt.Sprint(i), *f, zoneview.StageStarting)
			}
		},
	} {
		b := stagingBed(t, 1)
		next := b.nextVersion(nil)
		prepare(b, &next)
		runs := b.stage("d", next, zoneview.StageSkipped)
		if len(runs) > 0 || !strings.Contains(b.view().Staged("d").Reason, why) {
			t.Errorf("%s: %+v, %s", why, b.view().Staged("d"), text(b.acts))
		}
	}
}

func TestStageStartsWhatTheLoadNeeds(t *testing.T) {
	b := stagingBed(t, 16)
	b.stagingNode(16, wire.SandboxReport{Function: "t/f@1", Idle: 6})
	f := b.z.fleet.fns["t/f"]
	f.lastAt = b.now
	f.gapMs.add(10)
	f.runMs.add(20)
	b.z.reindex()
	if runs := b.stage("d", b.nextVersion(nil), zoneview.StageStarting); len(runs) != 4 {
		t.Errorf("%d starts for two calls at once, want 4", len(runs))
	}
}

func TestMinWarmCountsServers(t *testing.T) {
	b := stagingBed(t, 8)
	b.step(&Event{Kind: EvFunctions, Functions: []api.Function{
		b.nextVersion(func(f *api.Function) { f.Concurrency, f.MinWarm = 50, 2 }),
	}})
	b.stagingNode(8, wire.SandboxReport{Function: "t/f@2", Idle: 50, Servers: 1})
	b.silence(2 * TickInterval)
	runs := runsOf(b.acts)
	if len(runs) != 1 {
		t.Fatalf("want one more server: %s", text(b.acts))
	}
	b.started(runs[0], wire.SandboxReport{Idle: 100, Servers: 2})
	h := b.z.fleet.fns["t/f"].h
	if b.silence(TickInterval); len(runsOf(b.acts)) > 0 || !h.atMinWarm(0) {
		t.Errorf("two servers are not just enough: %s", text(b.acts))
	}
	b.stagingNode(8, wire.SandboxReport{Function: "t/f@2", Idle: 150, Servers: 3})
	if h.atMinWarm(0) || !h.atMinWarm(1) {
		t.Error("want one server to evict")
	}
}

// startBlind predicts the same time for cold and warm calls, as a model does that has seen only warm ones.
type startBlind struct{ times }

func (startBlind) Estimate(_ *api.Request, _ []api.Candidate, out []api.Estimate) {
	for i := range out {
		out[i] = api.Estimate{Mu: math.Log(10), Sigma: .1, UpperMs: 15, Source: api.SourceForest}
	}
}

func TestCallWaitsForTheServerThatWasStartedWithoutCalls(t *testing.T) {
	b := stagingBed(t, 8)
	b.step(&Event{Kind: EvPredictor, Predictor: startBlind{}})
	next := b.nextVersion(func(f *api.Function) { f.Concurrency = 50 })
	// A call takes its core.
	b.started(b.stage("d", next, zoneview.StageStarting)[0], wire.SandboxReport{Idle: 1, Servers: 1})
	b.step(&Event{Kind: EvFunctions, Functions: []api.Function{next}})
	b.invoke("first", "f")
	b.ran("first", "a")
	b.invoke("second", "f")
	b.ran("second", "")

	// Neither do calls wait for a second server that starts beside the first.
	f := b.z.fleet.fns["t/f"]
	f.runMs.add(10)
	if b.step(&Event{Kind: EvPrewarm, ID: "t/f", Count: 1}); runsOf(b.acts)[0].WarmShare != 0 || f.h.idle != 0 {
		t.Errorf("calls can join the prewarm, which has %d places", f.h.idle)
	}
	b.invoke("third", "f")
	if waitsMs := ms(b.z.calls["third"].finishAt.Sub(b.now)); waitsMs > 100 {
		t.Errorf("the third call expects its result in %v ms", waitsMs)
	}
}
