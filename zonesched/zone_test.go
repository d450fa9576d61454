package zonesched

import (
	"cmp"
	"fmt"
	"math"
	"strings"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
)

// times predicts 10 ms in a warm sandbox, 1,000 ms otherwise, and 100 ms for each missing MB.
type times struct{ upper float64 }

func (times) Version() uint64 { return 7 }

func (times) RunMs(*api.Request, []float64) bool { return false }

func (p times) Estimate(_ *api.Request, cands []api.Candidate, out []api.Estimate) {
	for i := range cands {
		ms := 10.0
		if cands[i].Sandbox != api.SandboxWarm {
			ms = 1000
		}
		ms += float64(cands[i].MissingBytes) / (1 << 20) * 100
		out[i] = api.Estimate{Mu: math.Log(ms), Sigma: .1, UpperMs: ms * p.upper, Source: api.SourceForest}
	}
}

var t0 = time.Date(2030, 1, 1, 12, 0, 0, 0, time.UTC)

// bed drives a zone and keeps its last actions.
type bed struct {
	warmKey string // the version of f whose sandboxes nodes report, if not the first
	t       *testing.T
	z       *Zone
	now     time.Time
	acts    []Action
	boot    map[string]uint64
}

func (b *bed) view() *Inspector { return b.z.Inspect() }

func newBed(t *testing.T, change func(*Config)) *bed {
	cfg := DefaultConfig()
	cfg.Zone, cfg.PolicyConfig.Explore = "z", 0
	if change != nil {
		change(&cfg)
	}
	z, err := New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	b := &bed{t: t, z: z, now: t0, boot: map[string]uint64{}}
	f := api.Function{
		Tenant: "t", Name: "f", Version: 1, Runtime: api.RuntimeProcess, Artifact: strings.Repeat("a", 64),
		ArtifactBytes: 1, MemoryMB: 100, Timeout: 10 * time.Second,
	}
	slow := f
	slow.Name, slow.Objective.Deadline = "deadline", 5*time.Second
	b.step(&Event{Kind: EvFunctions, Functions: []api.Function{f, slow}})
	b.step(&Event{Kind: EvLead, Epoch: api.Epoch{Generation: 1, Revision: 5}})
	b.step(&Event{Kind: EvPredictor, Predictor: times{1.5}})
	return b
}

func (b *bed) step(ev *Event) []Action {
	b.acts = b.z.Step(b.now, ev, nil)
	return b.acts
}

// node reports a node with slots and warm sandboxes of f.
func (b *bed) node(name string, slots, warm int, objects ...api.Object) []Action {
	return b.step(&Event{Kind: EvHeartbeat, Heartbeat: b.report(name, slots, warm, objects...)})
}

func (b *bed) report(name string, slots, warm int, objects ...api.Object) *wire.Heartbeat {
	b.boot[name]++
	hb := &wire.Heartbeat{
		Zone: "z", Node: name, Boot: 1, Epoch: b.z.Epoch(), Slots: slots, MemMB: 1000, MemUsedMB: warm * 100,
		Objects: objects,
	}
	if warm > 0 {
		hb.Sandboxes = []wire.SandboxReport{
			{Function: cmp.Or(b.warmKey, "t/f@1"), State: api.SandboxPrepared, Idle: warm, MemoryMB: 100},
			{Function: "t/deadline@1", State: api.SandboxPrepared, Idle: warm, MemoryMB: 100},
		}
	}
	return hb
}

func (b *bed) invoke(id, fn string, change ...func(*api.Invocation)) []Action {
	inv := &api.Invocation{ID: id, Tenant: "t", Function: fn}
	for _, c := range change {
		c(inv)
	}
	return b.step(&Event{Kind: EvArrive, Call: inv})
}

// done completes a call on a node.
func (b *bed) done(id, node string, change ...func(*wire.Completion)) []Action {
	c := &wire.Completion{Node: node, Boot: 1, ID: id, Epoch: b.z.Epoch(), RunMs: 10, Start: api.SandboxWarm,
		MemUsedMB: 200,
		Sandboxes: []wire.SandboxReport{
			{Function: cmp.Or(b.warmKey, "t/f@1"), State: api.SandboxPrepared, Idle: 1, MemoryMB: 100},
			{Function: "t/deadline@1", State: api.SandboxPrepared, Idle: 1, MemoryMB: 100},
		}}
	for _, f := range change {
		f(c)
	}
	return b.step(&Event{Kind: EvCompletion, Completion: c})
}

func (b *bed) after(d time.Duration) { b.now = b.now.Add(d) }

// silence lets time pass with its ticks, and without reports.
func (b *bed) silence(d time.Duration) {
	var acts []Action
	for end := b.now.Add(d); b.now.Before(end); {
		b.after(TickInterval)
		acts = append(acts, b.step(&Event{Kind: EvTick})...)
	}
	b.acts = acts
}

func find(acts []Action, kind ActionKind, id string) *Action {
	for i := range acts {
		if acts[i].Kind == kind && (id == "" || acts[i].ID == id) {
			return &acts[i]
		}
	}
	return nil
}

// ran asserts that the last step dispatched id to node ("" for none).
func (b *bed) ran(id, node string) {
	b.t.Helper()
	a := find(b.acts, ActRun, id)
	switch {
	case a == nil && node != "":
		b.t.Fatalf("%s was not dispatched: %v", id, text(b.acts))
	case a != nil && a.Node != node:
		b.t.Fatalf("%s went to %q, want %q", id, a.Node, node)
	}
}

func (b *bed) responded(id string, code api.Code) *wire.Response {
	b.t.Helper()
	a := find(b.acts, ActRespond, id)
	if a == nil || a.Response.Code != code {
		b.t.Fatalf("%s: want an answer %q, got %v", id, code, text(b.acts))
	}
	return a.Response
}

func text(acts []Action) string {
	var s []string
	for i := range acts {
		s = append(s, acts[i].String())
	}
	return strings.Join(s, "; ")
}

func TestRunsOnTheWarmNode(t *testing.T) {
	b := newBed(t, nil)
	b.node("cold", 1, 0)
	b.node("warm", 1, 1)
	b.invoke("i1", "f")
	b.ran("i1", "warm")
	b.done("i1", "warm")
	a := b.responded("i1", api.CodeOK)
	if a.Timing.Node != "warm" || a.Timing.Decision != api.DecisionRun {
		t.Fatalf("answer %+v", a)
	}
	if find(b.acts, ActAck, "i1") == nil {
		t.Fatal("the completion was not acknowledged")
	}
}

func TestDelaysForTheWarmNodeAndTakesItsFreedSlot(t *testing.T) {
	b := newBed(t, nil)
	b.node("cold", 1, 0)
	b.node("warm", 1, 1)
	b.invoke("i1", "f")
	b.ran("i1", "warm")
	b.invoke("i2", "f")
	b.ran("i2", "")
	if d, ok := b.view().Decision("i2"); !ok || d.Kind != "delayed" ||
		!strings.Contains(d.Explain(), "It skipped cold (free, but cold) and waited for warm.") {
		t.Fatalf("decision %+v", d)
	}
	b.after(8 * time.Millisecond)
	b.done("i1", "warm")
	b.ran("i2", "warm")
	b.after(10 * time.Millisecond)
	b.done("i2", "warm")
	a := b.responded("i2", api.CodeOK)
	if a.Timing.DelayMs < 7 || a.Timing.QueueMs != 0 || a.Timing.Decision != api.DecisionDelayed {
		t.Fatalf("timing %+v", a.Timing)
	}
}

func TestDelayIsBoundedFromArrivalAndNeverReset(t *testing.T) {
	b := newBed(t, nil)
	b.node("cold", 1, 0)
	b.node("warm", 1, 1)
	b.invoke("i1", "f")
	b.invoke("i2", "f")
	for i := 0; b.now.Sub(t0) < 5*time.Second; i++ {
		w := find(b.acts, ActWake, "i2")
		if w == nil {
			t.Fatalf("no wake after %v: %v", b.now.Sub(t0), text(b.acts))
		}
		b.now = w.At
		b.node("cold", 1, 0) // alive
		b.node("warm", 1, 1)
		if b.step(&Event{Kind: EvWake, ID: "i2", Gen: w.Gen}); find(b.acts, ActRun, "i2") != nil {
			break
		}
	}
	b.ran("i2", "cold")
	if waited := b.now.Sub(t0); waited > 2*time.Second {
		t.Fatalf("delayed for %v, DelayMax is 2 s", waited)
	}
}

func TestUntrainedFunctionWaitsForAFarBetterNode(t *testing.T) {
	b := newBed(t, nil)
	b.step(&Event{Kind: EvPredictor, Predictor: times{math.Inf(1)}})
	b.node("cold", 1, 0)
	b.node("warm", 1, 1)
	b.invoke("i1", "deadline")
	b.invoke("i2", "deadline")
	b.done("i1", "warm")
	b.ran("i2", "warm")
}

func TestNoFreeSlotQueuesAndBindsLate(t *testing.T) {
	b := newBed(t, nil)
	b.node("a", 1, 1)
	b.node("b", 1, 1)
	b.invoke("i1", "f")
	b.invoke("i2", "f")
	other := "b"
	if find(b.acts, ActRun, "i2").Node == "b" {
		other = "a"
	}
	b.invoke("i3", "f")
	b.ran("i3", "")
	b.after(5 * time.Millisecond)
	b.done("i1", other)
	b.ran("i3", other)
	b.done("i3", other)
	if a := b.responded("i3", api.CodeOK); a.Timing.QueueMs < 4 || a.Timing.DelayMs != 0 ||
		a.Timing.Decision != api.DecisionQueued {
		t.Fatalf("timing %+v", a.Timing)
	}
}

func TestDataLocality(t *testing.T) {
	b := newBed(t, nil)
	in := api.ObjectOf("t", "big", 8<<20, strings.Repeat("d", 64))
	b.node("near", 1, 1, in)
	b.node("far", 1, 1)
	b.invoke("i1", "f", func(i *api.Invocation) { i.Inputs = []api.Object{in} })
	b.ran("i1", "near")
	b.done("i1", "near", func(c *wire.Completion) { c.Evicted = []string{in.Key} })
	b.node("third", 1, 1, in)
	b.invoke("i2", "f", func(i *api.Invocation) { i.Inputs = []api.Object{in} })
	b.ran("i2", "third")
}

func TestRefusalIsDecidedAgain(t *testing.T) {
	b := newBed(t, nil)
	b.node("a", 1, 1)
	b.invoke("i1", "f")
	b.node("b", 1, 1)
	b.done("i1", "a", func(c *wire.Completion) {
		c.Outcome, c.Code, c.RunMs, c.Sandboxes = api.OutcomeRefused, api.CodeOverloaded, 0, nil
	})
	b.ran("i1", "b")
	fenced := func(attempt uint8, by api.Epoch) func(c *wire.Completion) {
		return func(c *wire.Completion) {
			c.Attempt, c.Outcome, c.Code, c.RunMs, c.Epoch = attempt, api.OutcomeRefused, api.CodeFenced, 0, by
		}
	}
	b.after(time.Second)
	b.node("a", 1, 1)
	b.node("b", 1, 1)
	higher := b.z.Epoch()
	higher.Revision++
	// The node answers a dispatch of an earlier leader that does not know of its end yet.
	b.done("i1", "b", fenced(1, b.z.Epoch()))
	if c := b.z.calls["i1"]; c.run.node == nil || c.run.node.name != "b" || c.run.number != 1 ||
		find(b.acts, ActRun, "") != nil {
		t.Fatalf("what runs was sent again: %v", text(b.acts))
	}
	// Another leader has a higher epoch.
	b.done("i1", "b", fenced(1, higher))
	if a := b.responded("i1", api.CodeUnavailable); !a.Rejected {
		t.Fatalf("it never ran, and its gateway may send it elsewhere: %+v", a)
	}
	if f := find(b.acts, ActFenced, ""); f == nil || f.Epoch != higher {
		t.Fatalf("a higher epoch was not reported: %v", text(b.acts))
	}
}

// The calls of an earlier leader have ended when a report of this epoch does not show them, even if another dispatch
// is always on its way.
func TestSlotsOfAnEarlierLeaderAreFreed(t *testing.T) {
	b := newBed(t, nil)
	hb := b.report("a", 2, 1)
	hb.Running = []wire.RunningReport{{ID: "former", Function: "t/f@1"}}
	b.step(&Event{Kind: EvHeartbeat, Heartbeat: hb})
	b.invoke("i1", "f")
	b.ran("i1", "a")
	b.step(&Event{Kind: EvHeartbeat, Heartbeat: b.report("a", 2, 1)}) // it has not seen i1
	if n := b.z.fleet.byName["a"]; len(n.running) != 1 || n.running[0].id != "i1" {
		t.Errorf("%d run on the node, want i1 alone", len(n.running))
	}
}

func TestReportOfAHigherEpochFences(t *testing.T) {
	b := newBed(t, nil)
	b.node("a", 1, 1)
	if find(b.acts, ActFenced, "") != nil {
		t.Fatal("fenced by the own epoch")
	}
	e := b.z.Epoch()
	e.Generation++
	b.step(&Event{
		Kind: EvHeartbeat, Heartbeat: &wire.Heartbeat{Zone: "z", Node: "a", Boot: 1, Epoch: e, Slots: 1, MemMB: 1000},
	})
	if f := find(b.acts, ActFenced, ""); f == nil || f.Epoch != e {
		t.Fatalf("not told: %v", text(b.acts))
	}
}

func TestLostNode(t *testing.T) {
	b := newBed(t, nil)
	b.node("a", 2, 2)
	b.invoke("sync", "f")
	b.invoke("async", "f", func(i *api.Invocation) { i.Async = true })
	b.after(2 * time.Second)
	b.node("b", 2, 2)
	b.after(1500 * time.Millisecond) // a has been silent for 3.5 s
	b.step(&Event{Kind: EvTick})
	b.responded("sync", api.CodeUnavailable)
	b.ran("async", "b")
	if find(b.acts, ActNodeLost, "") == nil {
		t.Fatal("the loss is not reported")
	}
	b.node("a", 2, 2) // it was only cut off, and has ended the call
	b.done("async", "a")
	b.responded("async", api.CodeOK)
	if a := find(b.acts, ActCancelRun, "async"); a == nil || a.Node != "b" {
		t.Errorf("the second run goes on: %v", text(b.acts))
	}
}

func TestCancelReachesTheNode(t *testing.T) {
	b := newBed(t, nil)
	b.node("a", 1, 1)
	b.invoke("i1", "f")
	b.invoke("i2", "f")
	b.step(&Event{Kind: EvCancel, ID: "i2", Reason: "gone"})
	b.responded("i2", api.CodeCanceled)
	b.step(&Event{Kind: EvCancel, ID: "i1", Reason: "gone"})
	b.responded("i1", api.CodeCanceled)
	if a := find(b.acts, ActCancelRun, "i1"); a == nil || a.Node != "a" {
		t.Fatal("the node was not told")
	}
	if b.z.fleet.nodes[0].free() != 0 {
		t.Fatal("the slot counts as free before the node has said so")
	}
	b.done("i1", "a", func(c *wire.Completion) { c.Outcome = api.OutcomeCanceled })
	if b.z.fleet.nodes[0].free() != 1 || !b.view().Idle() {
		t.Fatal("the slot was not given back")
	}
}

func TestDispatchWithoutAnAnswerTimesOut(t *testing.T) {
	b := newBed(t, nil)
	b.node("a", 1, 1)
	b.invoke("i1", "f")
	w := find(b.acts, ActWake, "i1")
	b.now = w.At
	b.step(&Event{Kind: EvWake, ID: "i1", Gen: w.Gen})
	b.responded("i1", api.CodeDeadline)
}

func TestLimits(t *testing.T) {
	b := newBed(t, func(c *Config) { c.MaxWaiting = 2 })
	b.invoke("i0", "f")
	b.responded("i0", api.CodeUnavailable) // no node yet
	b.node("a", 1, 1)
	b.invoke("none", "nothing")
	b.responded("none", api.CodeNotFound)
	for i := range 3 {
		b.invoke(fmt.Sprint("i", i), "f")
	}
	b.invoke("i3", "f")
	if a := b.responded("i3", api.CodeOverloaded); a.RetryMs <= 0 || !a.Rejected {
		t.Fatalf("refusal %+v", a)
	}
}

// outgrown is a zone with a long queue of calls that zone core has refused. It has a grant of one slot there, which
// the next call uses.
func outgrown(t *testing.T) *bed {
	b := newBed(t, func(c *Config) { c.MaxWaitRuns = 0 })
	b.node("a", 1, 1)
	b.invoke("i0", "f")
	b.done("i0", "a", func(c *wire.Completion) { c.RunMs = 1000 })
	b.invoke("i1", "f")
	for i := range 30 { // a long queue
		b.invoke(fmt.Sprint("q", i), "f")
		b.z.calls[fmt.Sprint("q", i)].noFwd = true
	}
	b.step(&Event{
		Kind: EvGrant,
		Grant: &wire.Grant{
			ID: 3, From: "core", To: "z", Epoch: api.Epoch{Generation: 1, Revision: 9}, Slots: 1, TTLMs: 1000,
		},
	})
	b.step(&Event{Kind: EvPredictor, Predictor: nearby{}})
	return b
}

// A delayed call goes to another zone if that answers sooner. With few waiting calls, that zone must have run the
// function lately, so that a sandbox is there. Many waiting calls share one cold start.
func TestDelayedCallsGoToOtherZones(t *testing.T) {
	b := newBed(t, nil)
	b.node("warm", 1, 1)
	b.node("cold", 1, 0)
	b.invoke("one", "f") // teaches the zone that a run takes 10 ms
	b.after(10 * time.Millisecond)
	b.done("one", "warm")
	b.invoke("first", "f")
	for i := range 5 {
		b.invoke(fmt.Sprint("c", i), "f")
	}
	b.step(&Event{Kind: EvGrant, Grant: &wire.Grant{ID: 3, From: "core", To: "z",
		Epoch: api.Epoch{Generation: 1, Revision: 9}, Slots: 100, TTLMs: 1000}})
	b.invoke("stays", "f")
	if c := b.z.calls["stays"]; find(b.acts, ActForward, "") != nil || !c.delayed {
		t.Fatalf("it is not delayed here, though it would start cold there: %v", text(b.acts))
	}
	c0 := b.z.calls["c0"] // as if it had run there
	b.z.send(b.now.Add(-20*time.Millisecond), c0, &quote{to: b.z.peers.grants["core"]}, nil, "")
	b.step(&Event{Kind: EvForwardDone, ID: "c0", Response: &wire.Response{ID: "c0", Timing: wire.Timing{Zone: "core"}}})
	b.invoke("goes", "f")
	if find(b.acts, ActForward, "goes") == nil {
		t.Fatalf("not forwarded: %v", text(b.acts))
	}
	b.z.fleet.fns["t/f"].remotes = remotes{}
	for i := range 40 {
		b.invoke(fmt.Sprint("many", i), "f")
	}
	if find(b.acts, ActForward, "many39") == nil {
		t.Fatalf("forty calls wait rather than share a start there: %v", text(b.acts))
	}
}

// A canceled call is also canceled in the zone that works on it.
func TestCancelFollowsAForward(t *testing.T) {
	b := outgrown(t)
	b.invoke("i2", "f")
	const id = "i2"
	if find(b.acts, ActForward, id) == nil {
		t.Fatalf("not forwarded: %v", text(b.acts))
	}
	b.step(&Event{Kind: EvCancel, ID: id, Reason: "its caller left"})
	if a := find(b.acts, ActCancelForward, id); a == nil || a.To != "core" {
		t.Fatalf("the other zone is not told: %v", text(b.acts))
	}
	b.responded(id, api.CodeCanceled)
	b.step(&Event{Kind: EvForwardDone, ID: id, Response: &wire.Response{ID: id, Code: api.CodeCanceled}})
	if find(b.acts, ActRespond, id) != nil {
		t.Fatal("answered twice")
	}
}

func TestForwardsUnderAGrantOnceOnly(t *testing.T) {
	b := outgrown(t)
	b.invoke("i2", "f")
	a := find(b.acts, ActForward, "i2")
	if a == nil || a.To != "core" || a.GrantID != 3 || a.Call.Forwarded != "z" {
		t.Fatalf("not forwarded: %v", text(b.acts))
	}
	b.invoke("i3", "f")
	if find(b.acts, ActForward, "i3") != nil {
		t.Fatal("a grant of one slot was used twice")
	}
	b.step(&Event{Kind: EvForwardDone, ID: "i2", Response: &wire.Response{ID: "i2", Rejected: true,
		Code: api.CodeOverloaded}})
	if find(b.acts, ActForward, "i2") != nil || find(b.acts, ActRespond, "i2") != nil {
		t.Fatalf("a refused forward must wait here: %v", text(b.acts))
	}
	// The other direction: a call from another zone needs a grant.
	b.invoke("x1", "f", func(i *api.Invocation) { i.Forwarded = "edge" })
	if an := b.responded("x1", api.CodeOverloaded); !an.Rejected {
		t.Fatal("a call without a grant was taken")
	}
}

// nearby predicts a second for every call, here and in other zones.
type nearby struct{ times }

func (nearby) Estimate(_ *api.Request, cands []api.Candidate, out []api.Estimate) {
	for i := range cands {
		out[i] = api.Estimate{Mu: math.Log(1000), Sigma: .1, UpperMs: 1500, Source: api.SourceForest}
	}
}

// Three slots, one of them busy, can start two calls now, and one more for each call that ends until the next tick.
// One own call began since the last tick, so another one is expected.
func TestGrantsAreWhatTheZoneCanBegin(t *testing.T) {
	b := newBed(t, nil)
	b.node("a", 3, 0)
	b.invoke("i1", "f")
	b.step(&Event{
		Kind: EvShares,
		Shares: []api.Share{
			{Class: "*", From: "x", To: "z", Permille: 700}, {Class: "*", From: "y", To: "z", Permille: 700},
		},
	})
	b.step(&Event{Kind: EvTick})
	sum, least := 0, math.MaxInt
	for _, a := range b.acts {
		if a.Kind == ActGrant {
			sum, least = sum+a.Grant.Slots, min(least, a.Grant.Slots)
		}
	}
	if want := 2 + int(3*callsPerSlot(b.z.fleet.meanMs())) - 1; sum != 2*want || least != want {
		t.Fatalf("granted room for %d calls, at least %d to each of two zones; want %d each", sum, least, want)
	}
}

func TestConditionalMedian(t *testing.T) {
	// Log-normal with a median of 100 ms: half of the calls that have just begun need 100 ms more.
	if r := remaining(0, math.Log(100), .5); math.Abs(r-100) > 1e-9 {
		t.Fatalf("remaining at the start: %v", r)
	}
	for last, e := 101.0, 1.0; e < 100; e += 10 {
		r := remaining(e, math.Log(100), .2)
		if r >= last {
			t.Fatalf("after %v ms it needs %v ms, not less than before", e, r)
		}
		last = r
	}
	if r := remaining(1000, math.Log(100), .2); r < 1 {
		t.Fatalf("a call far beyond expectations needs %v ms", r)
	}
}

func BenchmarkArrival(b *testing.B) {
	for _, n := range []int{10, 100, 1000} {
		b.Run(fmt.Sprint(n), func(b *testing.B) {
			t := &testing.T{}
			bed := newBed(t, nil)
			for i := range n {
				bed.node(fmt.Sprint("n", i), 4, i%2)
			}
			inv := &api.Invocation{ID: "i", Tenant: "t", Function: "f"}
			var out []Action
			b.ReportAllocs()
			for b.Loop() {
				inv.Attempt = 0
				out = bed.z.Step(bed.now, &Event{Kind: EvArrive, Call: inv}, out[:0])
				node := find(out, ActRun, "i").Node
				out = bed.z.Step(bed.now, &Event{
					Kind: EvCompletion, Completion: &wire.Completion{Node: node, Boot: 1, ID: "i", RunMs: 1,
						Start: api.SandboxWarm},
				}, out[:0])
			}
		})
	}
}

// A reader of decisions asks a new leader for the earlier leader's position.
func TestPositionsOfAnEarlierLeader(t *testing.T) {
	b := newBed(t, nil)
	b.node("n1", 1, 1)
	b.invoke("i1", "f")
	all, next := b.view().Decisions(0, 10)
	if len(all) != 1 || next == 0 {
		t.Fatalf("%d decisions, next %d", len(all), next)
	}
	if again, _ := b.view().Decisions(next, 10); len(again) != 0 {
		t.Errorf("%d decisions are told twice", len(again))
	}
	if got, n := b.view().Decisions(next+5000, 10); len(got) != 1 || n != next {
		t.Errorf("%d decisions and next %d for who comes from a former leader, want 1 and %d", len(got), n, next)
	}
}
