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
	"github.com/rubato-faas/rubato/zonesched/term"
)

// A call that has two reasons to decide again in one step is answered once.
func TestAnsweredCallsAreNotDecidedAgain(t *testing.T) {
	b := newBed(t, nil)
	b.node("a", 1, 1)
	b.invoke("i1", "f")
	b.invoke("i2", "f", func(i *api.Invocation) { i.BudgetMs = 100 })
	c := b.z.calls["i2"]
	b.z.queue.redo = append(b.z.queue.redo, c, c)
	b.after(200 * time.Millisecond)
	b.z.settle(b.now, nil) // the first round answers it
	b.z.queue.redo = append(b.z.queue.redo, c)
	if acts := b.z.settle(b.now, nil); len(acts) != 0 {
		t.Fatalf("an answered call was decided again: %v", text(acts))
	}
	if n := b.view().Counters().Completed; n != 1 {
		t.Fatalf("answered %d times", n)
	}
}

func TestNewVersionWhileACallWaits(t *testing.T) {
	b := newBed(t, nil)
	b.node("a", 1, 1)
	b.node("cold", 1, 0)
	b.invoke("i1", "f")
	b.invoke("i2", "f") // it waits for a's sandbox
	n := b.z.fleet.byName["a"]
	if n.reserved.addBox(b.z.fleet.holdings["t/f@1"], 0) != 1 {
		t.Fatalf("reservations %v", n.reserved.boxes)
	}
	next, _ := b.view().Function("t/f")
	next.Version = 2
	b.step(&Event{Kind: EvFunctions, Functions: []api.Function{next}})
	a := find(b.acts, ActRun, "i2") // at once, since it waited for a sandbox of the old version
	if a == nil || a.Run.Fn.Version != 2 || a.Run.Call.Version != 2 {
		t.Fatalf("dispatch %+v", a)
	}
	if len(n.reserved.boxes) != 0 || n.reserved.slots.from(0) != 0 {
		t.Fatalf("reservations that nobody holds: %v, %d", n.reserved.boxes, n.reserved.slots)
	}
	b.done("i2", a.Node, func(c *wire.Completion) { c.Sandboxes = nil })
	if ans := b.responded("i2", api.CodeOK); ans.Timing.Version != 2 {
		t.Fatalf("ran version 2, reported %d", ans.Timing.Version)
	}
}

// A running call continues when its function is deployed again, and ends as the version that it began with.
func TestNewVersionWhileACallRuns(t *testing.T) {
	b := newBed(t, nil)
	b.node("a", 1, 1)
	b.invoke("i1", "f")
	next, _ := b.view().Function("t/f")
	next.Version = 2
	b.step(&Event{Kind: EvFunctions, Functions: []api.Function{next}})
	if find(b.acts, ActCancelRun, "i1") != nil || find(b.acts, ActRespond, "i1") != nil {
		t.Fatalf("it is dropped: %v", text(b.acts))
	}
	b.done("i1", "a")
	if ans := b.responded("i1", api.CodeOK); ans.Timing.Version != 1 {
		t.Fatalf("ran version 1, reported %d", ans.Timing.Version)
	}
}

// After a node restarts, nothing is decided from its old state.
func TestRestartedNode(t *testing.T) {
	b := newBed(t, nil)
	b.node("a", 1, 1)
	b.invoke("i1", "f", func(i *api.Invocation) { i.Async = true })
	b.ran("i1", "a")
	b.after(100 * time.Millisecond)
	b.step(&Event{
		Kind:      EvHeartbeat,
		Heartbeat: &wire.Heartbeat{Zone: "z", Node: "a", Boot: 2, Epoch: b.z.Epoch(), Slots: 1, MemMB: 1000},
	})
	a := find(b.acts, ActRun, "i1")
	if a == nil || a.Run.Seq != 1 || a.Run.Call.Attempt != 1 || a.Run.Echo.Sandbox != api.SandboxNone {
		t.Fatalf("sent again as %v", text(b.acts))
	}
	b.done("i1", "a", func(c *wire.Completion) { c.Boot, c.Attempt = 2, 1 })
	b.responded("i1", api.CodeOK)
	if !b.view().Idle() || b.z.fleet.nodes[0].free() != 1 {
		t.Fatal("the slot was not given back")
	}
}

func TestRefusalsAreNotExecutions(t *testing.T) {
	b := newBed(t, nil)
	b.node("a", 1, 1)
	b.node("b", 1, 1)
	b.invoke("i1", "f", func(i *api.Invocation) { i.Async = true })
	on := func() string { return b.z.calls["i1"].run.node.name }
	for i := range uint8(4) { // more than MaxAttempts
		b.done(
			"i1", on(), func(c *wire.Completion) {
				c.Attempt, c.Outcome, c.Code = i, api.OutcomeRefused,
					api.CodeOverloaded
			},
		)
		b.after(time.Second)
		b.node("a", 1, 1)
		b.node("b", 1, 1)
		b.step(&Event{Kind: EvTick})
	}
	lost, other := on(), "a"
	if lost == "a" {
		other = "b"
	}
	for range 2 {
		b.silence(time.Second)
		b.node(other, 1, 1)
	}
	b.silence(1500 * time.Millisecond)
	b.ran("i1", other)
}

func TestEventsAreNotChanged(t *testing.T) {
	b := newBed(t, nil)
	b.node("a", 1, 1)
	b.node("b", 1, 1)
	inv := &api.Invocation{ID: "i1", Tenant: "t", Function: "f"}
	b.step(&Event{Kind: EvArrive, Call: inv})
	b.done("i1", find(b.acts, ActRun, "i1").Node, func(c *wire.Completion) { c.Outcome = api.OutcomeRefused })
	if find(b.acts, ActRun, "i1").Run.Call.Attempt != 1 {
		t.Fatalf("after a refusal: %v", text(b.acts))
	}
	if inv.Attempt != 0 || inv.Version != 0 {
		t.Fatal("the core changed its event: a replay of it would differ")
	}
}

func TestDrainingZoneRefuses(t *testing.T) {
	b := newBed(t, nil)
	b.step(&Event{
		Kind: EvHeartbeat,
		Heartbeat: &wire.Heartbeat{Zone: "z", Node: "a", Boot: 1, Epoch: b.z.Epoch(), Slots: 1, MemMB: 1000,
			Draining: true},
	})
	b.invoke("i1", "f")
	if a := b.responded("i1", api.CodeUnavailable); !strings.Contains(a.Message, "no node") {
		t.Fatalf("answer %+v", a)
	}
}

// A call that waits for a node decides again when the node is lost, and not only at its timer.
func TestCallsOfALostNodeDecideAgain(t *testing.T) {
	b := newBed(t, nil)
	b.node("cold", 1, 0)
	b.node("warm", 1, 1)
	b.invoke("i1", "f")
	b.invoke("i2", "f")
	b.ran("i2", "")
	n := b.z.fleet.byName["warm"]
	n.contact.lastSeen = b.now.Add(-time.Minute)
	b.step(&Event{Kind: EvTick})
	b.ran("i2", "cold")
}

func TestDelayOffAndDeadlineThatIsMissedAnyway(t *testing.T) {
	b := newBed(t, nil)
	off, _ := b.view().Function("t/f")
	off.Version, off.DelayOff = 2, true
	late, _ := b.view().Function("t/deadline")
	late.Version, late.Objective.Deadline = 2, time.Millisecond
	b.node("cold", 1, 0)
	b.step(&Event{Kind: EvHeartbeat, Heartbeat: &wire.Heartbeat{Zone: "z", Node: "warm", Boot: 1, Epoch: b.z.Epoch(),
		Slots: 1, MemMB: 1000, Sandboxes: []wire.SandboxReport{
			{
				Function: "t/f@2", State: api.SandboxPrepared, Idle: 1, MemoryMB: 100,
			}, {Function: "t/deadline@2", State: api.SandboxPrepared, Idle: 1, MemoryMB: 100}}}})
	b.step(&Event{Kind: EvFunctions, Functions: []api.Function{off, late}})
	b.invoke("i1", "deadline")
	b.ran("i1", "warm")
	b.invoke("late", "deadline")
	b.ran("late", "") // a cold start would be late, too
	b.invoke("off", "f")
	b.ran("off", "cold")
	// This was the fallback of the waiting call: it decides again at once, and queues.
	if c := b.z.calls["late"]; c.delayed || c.fallback != nil || find(b.acts, ActWake, "late") == nil {
		t.Fatalf("the fallback's loss went unnoticed: %v", text(b.acts))
	}
}

func TestFreedSlotGoesToTheHighestResponseRatio(t *testing.T) {
	b := newBed(t, nil)
	in := api.ObjectOf("t", "big", 8<<20, strings.Repeat("d", 64))
	b.node("a", 1, 1)
	b.invoke("i1", "f")
	b.invoke("long", "f", func(i *api.Invocation) { i.Inputs = []api.Object{in} }) // 800 ms to fetch
	b.after(5 * time.Millisecond)
	b.invoke("short", "f")
	b.after(5 * time.Millisecond)
	b.done("i1", "a")
	b.ran("short", "a")
}

// A lost node comes back while it still runs the call, and the call is sent to it again. This is one call in one
// slot, which is free when the call ends.
func TestCallSentAgainToTheNodeThatRunsIt(t *testing.T) {
	b := newBed(t, nil)
	b.node("a", 2, 2)
	b.invoke("i1", "f", func(i *api.Invocation) { i.Async = true })
	b.after(4 * time.Second)
	b.step(&Event{Kind: EvTick}) // the node is lost, and the call waits
	report := &wire.Heartbeat{
		Zone: "z", Node: "a", Boot: 1, Epoch: b.z.Epoch(), SeenSeq: 1, Slots: 2, MemMB: 1000, MemUsedMB: 100,
		Running: []wire.RunningReport{{ID: "i1", Function: "t/f@1", Elapsed: 4000}},
	}
	b.step(&Event{Kind: EvHeartbeat, Heartbeat: report})
	b.ran("i1", "a")
	if n := b.z.fleet.byName["a"]; n.free() != 1 {
		t.Fatalf("%d slots free, one of two is taken", n.free())
	}
	b.done("i1", "a", func(c *wire.Completion) { c.Attempt = 1 })
	b.responded("i1", api.CodeOK)
	b.node("a", 2, 2)
	if n := b.z.fleet.byName["a"]; n.free() != 2 {
		t.Fatalf("%d slots free, nothing runs", n.free())
	}
}

// A report and a completion may arrive in either order: the call has ended and its sandbox is idle.
func TestReportAndCompletionCross(t *testing.T) {
	for _, reportFirst := range []bool{false, true} {
		b := newBed(t, nil)
		b.node("a", 2, 1)
		b.invoke("i1", "f")
		report := &wire.Heartbeat{
			Zone: "z", Node: "a", Boot: 1, Epoch: b.z.Epoch(), SeenSeq: 1, CompletionSeq: 1, Slots: 2, MemMB: 1000,
			MemUsedMB: 100,
			Running:   []wire.RunningReport{{ID: "i1", Function: "t/f@1", Elapsed: 5}},
			Sandboxes: []wire.SandboxReport{{Function: "t/f@1", State: api.SandboxPrepared, Busy: 1, MemoryMB: 100}},
		}
		over := func(c *wire.Completion) { // this was true when it was sent
			c.CompletionSeq, c.SeenSeq, c.Epoch, c.MemUsedMB = 2, 1, b.z.Epoch(), 100
			c.Sandboxes = []wire.SandboxReport{{Function: "t/f@1", State: api.SandboxPrepared, Idle: 1, MemoryMB: 100}}
		}
		if reportFirst { // another call has run there since and evicted the sandbox
			report.Running, report.Sandboxes, report.CompletionSeq, report.MemUsedMB = nil, nil, 3, 0
			b.step(&Event{Kind: EvHeartbeat, Heartbeat: report})
			b.done("i1", "a", over)
			n := b.z.fleet.byName["a"]
			if n.free() != 2 || n.load.usedMB != 0 || n.sandbox(b.z.fleet.fns["t/f"].h) != nil {
				t.Errorf("an old completion is believed: %d slots free, %d MB in use", n.free(), n.load.usedMB)
			}
		} else {
			b.done("i1", "a", over)
			b.step(&Event{Kind: EvHeartbeat, Heartbeat: report})
			if n := b.z.fleet.byName["a"]; n.free() != 2 {
				t.Errorf("an old report is believed: %d slots free, nothing runs", n.free())
			}
			b.sees(1, 0, 100)
			report.CompletionSeq = 0 // a node that does not count its messages
			b.step(&Event{Kind: EvHeartbeat, Heartbeat: report})
			if n := b.z.fleet.byName["a"]; n.free() != 1 {
				t.Errorf("%d slots free: the report of an older node is not taken", n.free())
			}
		}
		if err := b.z.Check(); err != nil {
			t.Error(err)
		}
	}
}

// Completions are counted from each start of a node. A report is not old because of completions from before a
// restart, or of the node that had its place before. A completion counts while the node is lost.
func TestOldReportsAfterARestart(t *testing.T) {
	b := newBed(t, nil)
	running := func(name string, boot, told uint64, ids ...string) int {
		report := b.report(name, 2, 1)
		report.Boot, report.CompletionSeq, report.SeenSeq = boot, told, 1<<40
		for _, id := range ids {
			report.Running = append(report.Running, wire.RunningReport{ID: id, Function: "t/f@1", Elapsed: 5})
		}
		b.step(&Event{Kind: EvHeartbeat, Heartbeat: report})
		return len(b.z.fleet.byName[name].running)
	}
	markLost := func(d time.Duration) { b.silence(d) }
	running("a", 1, 1)
	b.invoke("i1", "f")
	b.done("i1", "a", func(c *wire.Completion) { c.CompletionSeq = 100 })
	if n := running("a", 1, 99, "i1"); n != 0 {
		t.Errorf("%d calls run by a report that is older than a completion", n)
	}
	if n := running("a", 2, 1, "x"); n != 1 {
		t.Errorf("%d calls run on a node that has started again and says 1", n)
	}
	b.done("x", "a", func(c *wire.Completion) { c.Boot, c.CompletionSeq = 2, 50 })
	markLost(b.z.cfg.NodeTimeout + time.Second)
	b.done("y", "a", func(c *wire.Completion) { c.Boot, c.CompletionSeq = 2, 51 })
	if n := running("a", 2, 50, "y"); n != 0 {
		t.Errorf("%d calls run by an old report of a node that was taken for lost", n)
	}
	if n := running("a", 2, 51, "z"); n != 1 {
		t.Errorf("%d calls run by its next one", n)
	}
	markLost(b.z.cfg.NodeTimeout + time.Second)
	b.after(nodeRetention)
	running("b", 2, 1)
	if n := running("b", 2, 1, "w"); n != 1 || len(b.z.fleet.nodes) != 1 {
		t.Errorf("%d calls run on a new node in the place of a lost one, %d nodes", n, len(b.z.fleet.nodes))
	}
}

// If completions arrive seconds late, a sandbox that seems busy will not be free soon, so calls do not wait for it.
func TestNoWaitsWithLateReports(t *testing.T) {
	for _, late := range []float64{1, 5000} {
		b := newBed(t, nil)
		b.node("cold", 1, 0)
		b.node("warm", 1, 1)
		b.z.fleet.linkMs = ewma{w: .05, v: late, n: 100}
		b.invoke("i1", "f")
		b.after(5 * time.Millisecond)
		b.invoke("i2", "f")
		if at, want := find(b.acts, ActRun, "i2") != nil, late > 1000; at != want {
			t.Errorf("reports late by %v ms: runs at once: %v, want %v", late, at, want)
		}
	}
}

// columnist is a predictor that checks the columns of nodes: they are those that it has made itself, for the node as
// it is now.
type columnist struct {
	times
	t     *testing.T
	id    uint8
	count *int
}

func (p columnist) Estimate(req *api.Request, cands []api.Candidate, out []api.Estimate) {
	for i := range cands {
		c, to := &cands[i], cands[i].Columns
		if c.Stale && (to.Key == 0 || to.Residual != p.id) { // a node may give two candidates
			*p.count++
			if to.Key != 0 && (to.Class != c.Class || to.Link != uint8(c.LinkMbps) || to.Hash != api.Hash(c.Node)) {
				p.t.Errorf(
					"node %s of class %d and %v Mbit/s is handed over with %+v, made of another one", c.Node, c.Class,
					c.LinkMbps,
					*to,
				)
			}
			*to = api.NodeColumns{Key: 1, Hash: api.Hash(c.Node), Class: c.Class, Link: uint8(c.LinkMbps), Residual: p.id}
		}
		if *to != (api.NodeColumns{Key: 1, Hash: api.Hash(c.Node), Class: c.Class, Link: uint8(c.LinkMbps),
			Residual: p.id}) {
			p.t.Errorf("node %s of class %d and %v Mbit/s, model %d: columns %+v", c.Node, c.Class, c.LinkMbps, p.id,
				*to)
		}
	}
	p.times.Estimate(req, cands, out)
}

func TestNodeColumnsAreRenewed(t *testing.T) {
	b, count := newBed(t, nil), 0
	b.node("a", 8, 0)
	b.node("b", 8, 0)
	model := func(id uint8) { b.step(&Event{Kind: EvPredictor, Predictor: columnist{t: t, id: id, count: &count}}) }
	say := func(class uint8, mbps float64) {
		hb := b.report("a", 8, 0)
		hb.Class, hb.LinkMbps, hb.SeenSeq = class, mbps, 1<<40
		b.step(&Event{Kind: EvHeartbeat, Heartbeat: hb})
	}
	another := func() { // takes the place of b, which was lost long ago
		b.after(time.Hour)
		b.step(&Event{Kind: EvTick})
		say(3, 7)
		b.after(time.Hour)
		b.step(&Event{Kind: EvTick})
		b.node("c", 8, 0)
		if c := b.z.fleet.byName["c"]; c == nil || len(b.z.fleet.nodes) != 2 {
			t.Fatalf("%d places", len(b.z.fleet.nodes))
		}
	}
	calls := 0
	for i, step := range []struct {
		change func()
		made   int
	}{
		{func() { model(1) }, 2}, {func() {}, 2}, {func() { model(2) }, 4}, {func() { say(3, 0) }, 5},
		{func() { say(3, 7) }, 6}, {func() { say(3, 7) }, 6}, {another, 7},
	} {
		step.change()
		calls++
		b.invoke(strings.Repeat("i", calls), "f")
		if count != step.made {
			t.Errorf("step %d: columns made %d times, want %d", i, count, step.made)
		}
	}
}

// Several calls would start in the same slot if their waits fail. When that slot is lost, the call that must start
// first decides first.
func TestEarliestStartDecidesFirst(t *testing.T) {
	b := newBed(t, nil)
	off, _ := b.view().Function("t/f")
	off.Name, off.DelayOff = "off", true
	b.step(&Event{Kind: EvFunctions, Functions: []api.Function{off}})
	b.node("warm", 1, 1)
	b.node("cold", 1, 0)
	b.invoke("i1", "f")
	b.ran("i1", "warm")
	within := func(d time.Duration) func(*api.Invocation) {
		return func(inv *api.Invocation) { inv.BudgetMs = d.Milliseconds() }
	}
	b.invoke("any time", "f")
	b.invoke("later", "deadline", within(4*time.Second))
	b.invoke("sooner", "deadline", within(3*time.Second))
	b.invoke("takes it", "off")
	b.ran("takes it", "cold")
	var order []string
	for _, a := range b.acts {
		if a.Kind == ActWake && a.ID != "takes it" {
			order = append(order, a.ID)
		}
	}
	if want := []string{"sooner", "later", "any time"}; !slices.Equal(order, want) {
		t.Errorf("they decide again in the order %v, want %v", order, want)
	}
}

// The margin before a deadline is the 99th percentile of the last dispatches.
func TestTail(t *testing.T) {
	var l tail
	for range 3 {
		l.add(5)
	}
	if l.v != 5 {
		t.Errorf("of three: %v", l.v)
	}
	l.add(math.NaN())
	for i := range 2000 {
		l.add(float64(i%100) + 1)
	}
	if l.v < 98 || l.v > 100 {
		t.Errorf("99th percentile of 1-100: %v", l.v)
	}
	for range 300 {
		l.add(1)
	}
	if l.v != 1 {
		t.Errorf("what is long past still counts: %v", l.v)
	}
}

// If reports are seconds late, a start that is older than starts take has ended, although the zone has not heard of
// it.
func TestOldStartsHaveEnded(t *testing.T) {
	b := newBed(t, nil)
	b.node("a", 4, 0)
	b.invoke("i1", "f")
	b.ran("i1", "a")
	f := b.z.fleet.fns["t/f"]
	b.z.fleet.linkMs = ewma{w: .05, v: 20_000, n: 100}
	b.after(3 * time.Second)
	if got := b.z.fleet.pendingStartMs(b.now, f, api.SandboxNone); got == 0 {
		t.Error("nothing is known of its starts: this one may still go on")
	}
	f.freshMs.add(1000)
	if got := b.z.fleet.pendingStartMs(b.now, f, api.SandboxNone); got != 0 {
		t.Errorf("it began 3 s ago, starts take one second: %v ms", got)
	}
	b.now = b.now.Add(-2 * time.Second)
	if got := b.z.fleet.pendingStartMs(b.now, f, api.SandboxNone); got == 0 {
		t.Error("it began a second ago")
	}
	if got := b.z.fleet.pendingStartMs(b.now, f, api.SandboxFetched); got == 0 {
		t.Error("on its own node, where the artifact is by now, another start is no quicker")
	}
	if got := b.z.fleet.pendingStartMs(b.now, f, api.SandboxPrepared); got != 0 {
		t.Errorf("it began from nothing, and says nothing of a start from what is prepared: %v ms", got)
	}
}

// A failed call says nothing about the link: its node does not report the time of the part that failed.
func TestFailedStartsDoNotMeasureTheLink(t *testing.T) {
	b := newBed(t, nil)
	b.node("a", 1, 1)
	link := b.z.fleet.linkMs.v
	b.invoke("i1", "f")
	b.after(2 * time.Second)
	b.done(
		"i1", "a", func(c *wire.Completion) {
			c.Outcome, c.Code, c.RunMs = api.OutcomeFunctionError, api.CodeFunction,
				0
		},
	)
	b.responded("i1", api.CodeFunction)
	if b.z.fleet.linkMs.v != link {
		t.Errorf("the way to a node takes %v ms, %v before a start failed after 2 s", b.z.fleet.linkMs.v, link)
	}
}

// A call from another zone has less time here: the link takes a part of its deadline.
func TestTheLinkTakesPartOfTheDeadline(t *testing.T) {
	from, to := outgrown(t), newBed(t, nil)
	rtt := from.z.peers.grants["core"].link.RTTMs(from.now)
	from.invoke("i2", "f", func(i *api.Invocation) { i.BudgetMs = 500 })
	fwd := find(from.acts, ActForward, "i2")
	if fwd == nil || rtt == 0 {
		t.Fatalf("it was not forwarded over %v ms: %v", rtt, text(from.acts))
	}
	to.node("a", 1, 1)
	to.step(&Event{Kind: EvShares, Shares: []api.Share{{From: "y", To: "z", Permille: 1000}}})
	to.step(&Event{Kind: EvTick})
	g := find(to.acts, ActGrant, "")
	if g == nil {
		t.Fatalf("nothing was granted: %v", text(to.acts))
	}
	fwd.Call.Forwarded = "y"
	to.step(&Event{Kind: EvArrive, Call: fwd.Call, GrantID: g.Grant.ID, GrantEpoch: to.z.Epoch()})
	c := to.z.calls["i2"]
	if c == nil {
		t.Fatalf("it was refused: %v", text(to.acts))
	}
	if soft, hard := ms(c.soft.Sub(to.now)), ms(c.hard.Sub(to.now)); math.Abs(soft-(500-rtt)) > 1 || hard != 500 {
		t.Errorf("it has %v ms, and is cut off after %v, want %v and 500", soft, hard, 500-rtt)
	}
}

// A forwarded call that failed says nothing about the link either.
func TestFailedForwardsDoNotMeasureTheLink(t *testing.T) {
	b := outgrown(t)
	b.invoke("i2", "f")
	rtt := b.z.peers.grants["core"].link.RTTMs(b.now)
	b.after(5 * time.Second)
	b.step(&Event{
		Kind: EvForwardDone, ID: "i2",
		Response: &wire.Response{ID: "i2", Code: api.CodeUnavailable, Timing: wire.Timing{Zone: "core"}},
	})
	b.responded("i2", api.CodeUnavailable)
	if got := b.z.peers.grants["core"].link.RTTMs(b.now); got != rtt {
		t.Errorf("the way to core is %+v, %+v before a call failed there after 5 s", got, rtt)
	}
}

// No call waits for a node that is too small for its function, even if the node has the input and will be free soon.
func TestNoCallWaitsForASmallNode(t *testing.T) {
	b := newBed(t, nil)
	f, _ := b.view().Function("t/f")
	f.Name, f.MemoryMB = "big", 1500
	b.step(&Event{Kind: EvFunctions, Functions: []api.Function{f}})
	in := api.ObjectOf("t", "big", 64<<20, strings.Repeat("d", 64))
	b.node("small", 2, 1, in)
	b.invoke("i1", "f", func(i *api.Invocation) { i.Inputs = []api.Object{in} })
	b.ran("i1", "small")
	hb := b.report("large", 2, 0)
	hb.MemMB = 4000
	b.step(&Event{Kind: EvHeartbeat, Heartbeat: hb})
	b.invoke("i2", "big", func(i *api.Invocation) { i.Inputs = []api.Object{in} })
	b.ran("i2", "large")
}

// With fixed delay in a full zone, a call takes a freed slot that has nothing of it once it has waited for the
// existing levels, and not before.
func TestFixedDelayWaitsForExistingLevels(t *testing.T) {
	for name, c := range map[string]struct {
		warm  int // sandboxes on the other node, which stays full
		after time.Duration
		want  string
	}{
		"nothing anywhere":  {0, time.Millisecond, "cold"},
		"warm, too early":   {1, 150 * time.Millisecond, ""},
		"warm, long enough": {1, 250 * time.Millisecond, "cold"},
	} {
		b := newBed(t, func(c *Config) { c.Policy = "fixed-delay" })
		f, _ := b.view().Function("t/f")
		g, h := f, f
		g.Name, h.Name = "g", "h"
		b.step(&Event{Kind: EvFunctions, Functions: []api.Function{g, h}})
		b.node("cold", 1, 0)
		b.invoke("g1", "g")
		b.ran("g1", "cold")
		b.node("other", 1, c.warm)
		if c.warm > 0 {
			b.invoke("f1", "f")
			b.ran("f1", "other")
		} else {
			b.invoke("h1", "h")
			b.ran("h1", "other")
		}
		b.invoke("f2", "f")
		b.ran("f2", "")
		b.after(c.after)
		b.done("g1", "cold", func(c *wire.Completion) { c.MemUsedMB, c.Sandboxes = 0, nil })
		if a := find(b.acts, ActRun, "f2"); a == nil && c.want != "" || a != nil && a.Node != c.want {
			t.Errorf("%s: %v, want f2 on %q", name, text(b.acts), c.want)
		}
	}
}

// Other policies ignore what a choice costs other calls. So do the predictions that their waiting calls are compared
// with.
func TestBaselinesIgnoreCostsForOthers(t *testing.T) {
	for name, want := range map[string]bool{"rubato": true, "metronome": false} {
		b := newBed(t, func(c *Config) { c.Policy = name })
		b.priced("a", 1, 1000)
		b.weighted(api.Objective{PriceWeight: 1e6})
		b.invoke("i1", "w")
		b.invoke("i2", "w")
		c := b.z.calls["i2"]
		if priced := c.finishAt.Sub(b.now) > 2*time.Second; priced != want {
			t.Errorf(
				"%s: the call is predicted to end in %v, with prices: %v, want %v", name, c.finishAt.Sub(b.now),
				priced, want,
			)
		}
	}
}

// A zone whose link was overloaded counts as far for ten seconds, and as near again ten seconds later.
func TestAFarZoneIsTriedAgain(t *testing.T) {
	b := outgrown(t)
	b.invoke("i2", "f")
	b.after(20 * time.Second)
	b.step(&Event{
		Kind: EvForwardDone, ID: "i2", Response: &wire.Response{ID: "i2", Timing: wire.Timing{Zone: "core", RunMs: 10}},
	})
	b.responded("i2", api.CodeOK)
	far := b.z.peers.grants["core"].link.RTTMs(b.now)
	if far < 10_000 {
		t.Fatalf("the way takes %v ms, a call that ran for 10 ms there 20 s", far)
	}
	for i := range 80 { // four grants a second
		b.after(250 * time.Millisecond)
		b.step(&Event{
			Kind: EvGrant,
			Grant: &wire.Grant{
				From: "core", To: "z", ID: uint64(100 + i), Epoch: api.Epoch{Generation: 1, Revision: 9}, Slots: 1,
				TTLMs: 1000,
			},
		})
		if rtt := b.z.peers.grants["core"].link.RTTMs(b.now); i < 36 && rtt != far {
			t.Fatalf("after %d grants the way takes %v ms, %v when it was measured", i, rtt, far)
		}
	}
	if rtt := b.z.peers.grants["core"].link.RTTMs(b.now); rtt > far/20 {
		t.Errorf("twenty seconds later the way still takes %v ms of %v", rtt, far)
	}
	// The next measurement counts in full, as the first one does.
	measuresTheLink(b, "i3")
}

// measuresTheLink forwards a call that comes back after 300 ms, 10 of which it ran. The link must then take the rest.
func measuresTheLink(b *bed, id string) {
	b.t.Helper()
	b.invoke(id, "f")
	if find(b.acts, ActForward, id) == nil {
		b.t.Fatalf("it was not forwarded: %v", text(b.acts))
	}
	b.after(300 * time.Millisecond)
	b.step(&Event{
		Kind: EvForwardDone, ID: id, Response: &wire.Response{ID: id, Timing: wire.Timing{Zone: "core", RunMs: 10}},
	})
	if rtt := b.z.peers.grants["core"].link.RTTMs(b.now); rtt < 280 || rtt > 300 {
		b.t.Errorf("the way takes %v ms: want the 290 that were measured", rtt)
	}
}

// Until the link to a zone is measured, the configured round trip counts. The first measurement replaces it.
func TestTheFirstMeasurementOfALinkCountsInFull(t *testing.T) {
	b := outgrown(t)
	before := b.z.peers.grants["core"].link.RTTMs(b.now)
	for i := range 100 {
		b.after(250 * time.Millisecond)
		b.step(&Event{
			Kind: EvGrant,
			Grant: &wire.Grant{
				From: "core", To: "z", ID: uint64(100 + i), Epoch: api.Epoch{Generation: 1, Revision: 9}, Slots: 1,
				TTLMs: 1000,
			},
		})
	}
	if rtt := b.z.peers.grants["core"].link.RTTMs(b.now); rtt != before {
		t.Errorf("without a measurement the way became %v ms from %v", rtt, before)
	}
	measuresTheLink(b, "i2")
}

// A new leader sends no calls to nodes that fell silent under the earlier one.
func TestANewLeaderKnowsLostNodes(t *testing.T) {
	for _, ticks := range []bool{false, true} {
		b := newBed(t, nil)
		b.z.term.End() // a standby
		b.node("gone", 4, 2)
		b.after(b.z.cfg.NodeTimeout + time.Second)
		b.node("here", 4, 0)
		if ticks {
			b.step(&Event{Kind: EvTick})
			if b.z.fleet.byName["gone"].health.live {
				t.Error("a standby takes a silent node for one that lives")
			}
			for _, a := range b.acts {
				if a.Kind != ActNodeLost {
					t.Errorf("a standby acts: %v", text(b.acts))
				}
			}
		}
		b.step(&Event{Kind: EvLead, Epoch: api.Epoch{Generation: 1, Revision: 6}})
		b.invoke("i1", "f")
		b.node("here", 4, 0)
		b.ran("i1", "here")
	}
}

// A machine can die with the leader and a node. The next leader waits a moment for all nodes, so that new calls get the
// best one. Then it sends calls only to those that have reported.
func TestANewLeaderWaitsForItsNodes(t *testing.T) {
	b := newBed(t, nil)
	b.z.term.End() // a standby
	b.node("dead", 4, 2)
	b.node("warm", 4, 2)
	b.node("cold", 4, 0)
	b.step(&Event{Kind: EvLead, Epoch: api.Epoch{Generation: 1, Revision: 6}})
	b.invoke("i1", "f")
	wake := find(b.acts, ActWake, "i1")
	b.node("cold", 4, 0)
	b.ran("i1", "")
	b.node("warm", 4, 2)
	b.ran("i1", "")
	b.after(term.PlacementTimeout)
	b.step(&Event{Kind: EvWake, ID: "i1", Gen: wake.Gen})
	b.ran("i1", "warm")
	b.invoke("i2", "f")
	b.ran("i2", "warm")
}

// Many old calls that fit no node do not keep other calls from deciding again about a free slot.
func TestCallsWithoutANodeDoNotHideOthers(t *testing.T) {
	b := newBed(t, func(c *Config) { c.MaxWaiting = 10000 })
	b.node("a", 1, 1)
	gpu, _ := b.view().Function("t/f")
	gpu.Name, gpu.Needs = "gpu", api.Labels{Accelerator: "gpu"}
	b.step(&Event{Kind: EvFunctions, Functions: []api.Function{gpu}})
	hb := b.report("g", 1, 0)
	hb.Labels = api.Labels{Accelerator: "gpu"}
	b.step(&Event{Kind: EvHeartbeat, Heartbeat: hb})
	b.invoke("first", "f")
	for i := range redoScan + 10 {
		b.invoke(fmt.Sprint("g", i), "gpu")
	}
	b.invoke("i", "f")
	if w := b.z.calls["i"]; w.state != callWaiting {
		t.Fatalf("it does not wait: %v", text(b.acts))
	}
	// A node without its sandbox frees a slot. The call would not take it for its wait, but that time is over.
	b.after(500 * time.Millisecond)
	hb = b.report("c", 1, 0)
	before := b.z.records.At(b.z.calls["i"].rec).Decisions
	b.step(&Event{Kind: EvHeartbeat, Heartbeat: hb})
	if c := b.z.calls["i"]; c.state == callWaiting && b.z.records.At(c.rec).Decisions == before {
		t.Error("a slot stood free, and the call that could use it was not asked")
	}
}

// A call that no node can take ends after maxWait.
func TestWaitingEndsInTime(t *testing.T) {
	b := newBed(t, nil)
	b.node("a", 1, 1)
	b.invoke("first", "f")
	b.invoke("i", "f")
	for a := find(b.acts, ActWake, "i"); a != nil; a = find(b.acts, ActWake, "i") {
		if a.At.Sub(t0) > maxWait+2*time.Millisecond {
			t.Fatalf("it looks again after %v, longer than anything waits", a.At.Sub(t0))
		}
		wake := &Event{Kind: EvWake, ID: "i", Gen: a.Gen}
		b.now = a.At
		b.node("a", 1, 0) // the node is alive and busy
		b.step(wake)
	}
	if a := find(b.acts, ActRespond, "i"); a == nil {
		t.Errorf("it was not answered: %v", text(b.acts))
	}
}

// A call that came from another zone is not forwarded again, whatever other zones have room. Otherwise calls could go
// round in circles.
func TestForwardedCallsStay(t *testing.T) {
	for _, guest := range []bool{false, true} {
		b := newBed(t, nil)
		b.node("a", 1, 1)
		b.step(&Event{Kind: EvShares, Shares: []api.Share{{From: "y", To: "z", Permille: 1000}}})
		b.step(&Event{Kind: EvTick})
		g := find(b.acts, ActGrant, "")
		if g == nil || g.To != "y" {
			t.Fatalf("nothing was granted: %v", text(b.acts))
		}
		b.invoke("own", "deadline") // uses the grant
		b.ran("own", "a")
		b.after(3 * time.Second) // and longer than it should
		b.node("a", 1, 0)
		b.step(&Event{
			Kind:  EvGrant,
			Grant: &wire.Grant{ID: 1, From: "x", To: "z", Epoch: api.Epoch{Revision: 1}, Slots: 4, TTLMs: 60000},
		})
		b.z.grantor.given["y"].expires = b.now.Add(time.Minute)
		ev := &Event{Kind: EvArrive, Call: &api.Invocation{ID: "i", Tenant: "t", Function: "f"}}
		if guest {
			ev.Call.Forwarded, ev.GrantID, ev.GrantEpoch = "y", g.Grant.ID, b.z.Epoch()
		}
		b.step(ev)
		if forwarded := find(b.acts, ActForward, "i") != nil; forwarded == guest || guest && b.z.calls["i"] == nil {
			t.Errorf("from another zone %t: %v", guest, text(b.acts))
		}
	}
}

// A scheduler that was paused gets the reports of that time only after its next tick.
func TestNoNodeIsLostInAPause(t *testing.T) {
	b := newBed(t, nil)
	b.node("a", 4, 4)
	b.silence(time.Second)
	b.invoke("i1", "f")
	b.ran("i1", "a")
	b.after(time.Minute)
	b.step(&Event{Kind: EvTick})
	if len(b.acts) > 0 && find(b.acts, ActNodeLost, "") != nil || b.z.calls["i1"] == nil {
		t.Fatalf("after a pause: %s", text(b.acts))
	}
	b.silence(b.z.cfg.NodeTimeout) // now the node is really silent
	b.responded("i1", api.CodeUnavailable)
}

// said makes a report that a node has sent at a time. The clock of the node c is an hour ahead.
func said(b *bed, name string, at time.Time) *wire.Heartbeat {
	if name == "c" {
		at = at.Add(time.Hour)
	}
	hb := b.report(name, 4, 4)
	hb.HealthCheck = &wire.HealthCheck{UnixMs: at.UnixMilli()}
	return hb
}

// slowly reads the reports that the nodes a, b and c send from now on every half second, slow times as slowly as they
// come, and returns when they have sent them for d. Ticks are in time.
func slowly(b *bed, slow int, d time.Duration) {
	const step = 10 * time.Millisecond
	start, next := b.now, 0
	for b.now.Sub(start) < time.Duration(slow)*d {
		b.after(step)
		if b.now.Sub(start)%TickInterval == 0 {
			if b.step(&Event{Kind: EvTick}); find(b.acts, ActNodeLost, "") != nil {
				b.t.Fatalf("after %v: %v", b.now.Sub(start), text(b.acts))
			}
		}
		sent := time.Duration(next) * 500 * time.Millisecond / 3
		if b.now.Sub(start) < time.Duration(slow)*sent {
			continue
		}
		name := string(rune('a' + next%3))
		hb := said(b, name, start.Add(sent))
		for _, r := range b.z.fleet.byName[name].running {
			hb.Running = append(hb.Running, wire.RunningReport{ID: r.id, Function: "t/f@1"})
		}
		b.step(&Event{Kind: EvHeartbeat, Heartbeat: hb})
		next++
	}
}

func threeNodes(t *testing.T) *bed {
	b := newBed(t, nil)
	for _, name := range []string{"a", "b", "c"} {
		b.step(&Event{Kind: EvHeartbeat, Heartbeat: said(b, name, b.now)})
	}
	slowly(b, 1, time.Second)
	return b
}

// A scheduler that has too little CPU reads reports later and later. The nodes are well, and so are their clocks.
func TestNoNodeIsLostWhileItsReportsWait(t *testing.T) {
	b := threeNodes(t)
	b.invoke("i1", "f")
	node := find(b.acts, ActRun, "i1").Node
	slowly(b, 8, 1500*time.Millisecond) // each node is heard every 4 s
	if b.z.calls["i1"] == nil || b.z.fleet.behind < maxLateness {
		t.Errorf("the call ended, or a delay of 10 s counts as %v", b.z.fleet.behind)
	}
	for name, want := range map[string]int64{"a": 0, "b": 0, "c": time.Hour.Milliseconds()} {
		if got := b.view().Node(b.now, name).HealthCheck.AheadMs; got < want-100 || got > want+100 {
			t.Errorf("the clock of %s is said to be %d ms ahead, want %d", name, got, want)
		}
	}
	b.done("i1", node)
	b.responded("i1", api.CodeOK)
}

// A switch that fails silences all nodes at once, although the scheduler reads everything at once. Their calls run
// again as soon as one comes back.
func TestAllSilentNodesAreLost(t *testing.T) {
	b := threeNodes(t)
	b.invoke("i1", "f", func(i *api.Invocation) { i.Async = true })
	b.silence(b.z.cfg.NodeTimeout + TickInterval)
	if lost := b.view().Counters().NodesLost; lost != 3 {
		t.Fatalf("%d nodes are lost, want 3", lost)
	}
	b.step(&Event{Kind: EvHeartbeat, Heartbeat: said(b, "b", b.now)})
	b.ran("i1", "b")
}

// Nodes that fail while the scheduler is late are lost, too, and a wrong clock cannot hide that for long.
func TestLateReportsHideNoLossForLong(t *testing.T) {
	b := threeNodes(t)
	b.after(time.Hour) // in which the clock of a stands still
	b.step(&Event{Kind: EvHeartbeat, Heartbeat: said(b, "a", b.now.Add(-time.Hour))})
	if c := b.view().Node(b.now, "a").HealthCheck; c.AheadMs != -time.Hour.Milliseconds() {
		t.Errorf("a clock that stood still for an hour is %d ms ahead", c.AheadMs)
	}
	b.step(&Event{Kind: EvTick})
	b.silence(b.z.cfg.NodeTimeout + maxLateness + TickInterval)
	if lost := b.view().Counters().NodesLost; lost != 3 {
		t.Errorf("%d nodes are lost, want 3", lost)
	}
	for range 3 { // its clock stays as it is
		b.after(clockWindow)
		b.step(&Event{Kind: EvHeartbeat, Heartbeat: said(b, "a", b.now.Add(-time.Hour))})
	}
	if c := b.view().Node(b.now, "a").HealthCheck; b.z.fleet.behind != 0 || c.AheadMs != -time.Hour.Milliseconds() {
		t.Errorf("a clock that stood still long ago: %v late, %d ms ahead", b.z.fleet.behind, c.AheadMs)
	}
}

// A clock step is no delay: the first report after it has the true offset.
func TestClockStepsAreNoDelay(t *testing.T) {
	b := threeNodes(t)
	for _, ahead := range []time.Duration{2 * time.Hour, 0, -5 * time.Second, -2 * time.Hour, 0} {
		b.after(500 * time.Millisecond)
		b.step(&Event{Kind: EvHeartbeat, Heartbeat: said(b, "a", b.now.Add(ahead))})
		got := b.view().Node(b.now, "a").HealthCheck.AheadMs
		if got != ahead.Milliseconds() || b.z.fleet.behind != 0 {
			t.Errorf("after a step to %v: %d ms ahead, %v late", ahead, got, b.z.fleet.behind)
		}
	}
}

// What a late report does not show may have come after it was sent.
func TestLateReportsProveLittle(t *testing.T) {
	b := threeNodes(t)
	b.invoke("i1", "f")
	run := find(b.acts, ActRun, "i1")
	wake := find(b.acts, ActWake, "i1")
	sent := b.now
	b.after(3 * time.Second)
	b.step(&Event{Kind: EvHeartbeat, Heartbeat: said(b, run.Node, sent)})
	if a := find(b.acts, ActRun, "i1"); a != nil {
		t.Errorf("sent again because of a report from before the call: %v", a)
	}
	if heard, _, _ := b.view().Reported(sent, sent.Add(time.Second)); heard != 0 {
		t.Error("a node counts as heard, but sent nothing since then")
	}
	b.now = b.z.calls["i1"].timeoutAt
	running := said(b, run.Node, b.now.Add(-2*time.Second))
	running.Running = []wire.RunningReport{{ID: "i1"}}
	b.step(&Event{Kind: EvHeartbeat, Heartbeat: running})
	b.step(&Event{Kind: EvWake, ID: "i1", Gen: wake.Gen})
	if wake = find(b.acts, ActWake, "i1"); wake == nil || wake.At.Sub(b.now) != 2*time.Second {
		t.Fatalf("its completion may wait to be read, too: %v", text(b.acts))
	}
	b.now = wake.At
	b.step(&Event{Kind: EvWake, ID: "i1", Gen: wake.Gen})
	b.responded("i1", api.CodeDeadline)
}

// A lost dispatch frees its slot, even if another dispatch is always on its way when the node reports.
func TestLostDispatchesFreeTheirSlots(t *testing.T) {
	b := newBed(t, nil)
	b.node("a", 2, 2)
	b.invoke("lost", "f")
	wake := find(b.acts, ActWake, "lost")
	a := b.z.fleet.byName["a"]
	b.after(wake.At.Sub(b.now) - 20*time.Millisecond)
	b.invoke("i1", "f")
	b.after(20 * time.Millisecond)
	b.step(&Event{Kind: EvWake, ID: "lost", Gen: wake.Gen})
	b.responded("lost", api.CodeDeadline)
	hb := b.report("a", 2, 0) // sent before i1 arrived there
	hb.SeenSeq = a.seq.sent - 1
	b.step(&Event{Kind: EvHeartbeat, Heartbeat: hb})
	if len(a.running) != 1 || a.running[0].id != "i1" {
		t.Errorf("%d slots are taken, by %s first: want that of i1 only", len(a.running), a.running[0].id)
	}
}

func TestReportsFromBeforeARestartAreIgnored(t *testing.T) {
	b := newBed(t, nil)
	old := b.report("a", 2, 2)
	hb := b.report("a", 2, 2)
	hb.Boot = 2
	b.step(&Event{Kind: EvHeartbeat, Heartbeat: hb})
	b.invoke("i1", "f")
	b.ran("i1", "a")
	if acts := b.step(&Event{Kind: EvHeartbeat, Heartbeat: old}); b.z.calls["i1"] == nil {
		t.Errorf("a late report ended the call: %s", text(acts))
	}
}

// A restarted node must recognise every dispatch to its earlier life, and refuse it. That refusal is no reason to avoid
// the node.
func TestDispatchesNameTheNodesBoot(t *testing.T) {
	b := newBed(t, nil)
	boot := func(n uint64) {
		hb := b.report("a", 4, 1)
		hb.Boot = n
		b.step(&Event{Kind: EvHeartbeat, Heartbeat: hb})
	}
	for life := uint64(1); life <= 2; life++ {
		boot(life)
		warm := find(b.step(&Event{Kind: EvPrewarm, ID: "t/f", Count: 1}), ActRun, "")
		if warm == nil || !warm.Run.Prewarm {
			t.Fatalf("life %d: no prewarm was sent: %v", life, text(b.acts))
		}
		call := find(b.invoke(fmt.Sprint("i", life), "f"), ActRun, "")
		if call == nil || call.Run.Boot != life || warm.Run.Boot != life {
			t.Errorf("life %d: the prewarm names boot %d, the call %v", life, warm.Run.Boot, call)
		}
		boot(life + 1)
		b.done(warm.ID, "a", func(c *wire.Completion) {
			c.Boot, c.Outcome, c.Code = life+1, api.OutcomeRefused, api.CodeUnavailable
		})
		b.invoke(fmt.Sprint("next", life), "f")
		b.ran(fmt.Sprint("next", life), "a")
		b.done(fmt.Sprint("next", life), "a", func(c *wire.Completion) { c.Boot = life + 1 })
	}
}

func TestForgottenTenantsDoNotGoFirst(t *testing.T) {
	b := newBed(t, nil)
	for i := range maxTenants {
		b.z.queue.tenants.tenant(b.now, fmt.Sprint("x", i)).used = 100
	}
	b.step(&Event{Kind: EvTick})
	if u := b.z.queue.tenants.tenant(b.now, "new"); u.used < b.z.queue.tenants.leastUse {
		t.Errorf("a new tenant begins with a use of %v, the least of the others is %v", u.used,
			b.z.queue.tenants.leastUse)
	}
}

// While calls wait although nodes are free, a tick and the nodes' reports only look at a few nodes.
func TestFewFreeNodesAreOfferedAgain(t *testing.T) {
	const nodes, held = 300, 25
	b := newBed(t, nil)
	var fns []api.Function
	for i := range held {
		fns = append(fns, api.Function{
			Tenant: "t", Name: fmt.Sprint("h", i), Version: 1, Runtime: api.RuntimeProcess,
			Artifact:      fmt.Sprintf("%064d", i),
			ArtifactBytes: 1, MemoryMB: 100, Timeout: 10 * time.Second,
		})
	}
	b.step(&Event{Kind: EvFunctions, Functions: fns})
	p := &counting{times: times{1.5}}
	b.step(&Event{Kind: EvPredictor, Predictor: p})
	for i := range nodes {
		hb := b.report(fmt.Sprint("n", i), 4, 0)
		if i < held {
			hb.Sandboxes = []wire.SandboxReport{{Function: fns[i].Key(), State: api.SandboxPrepared, Idle: 1,
				MemoryMB: 100}}
		}
		b.step(&Event{Kind: EvHeartbeat, Heartbeat: hb})
	}
	for i := range held {
		b.invoke(fmt.Sprint("a", i), fns[i].Name)
		b.invoke(fmt.Sprint("b", i), fns[i].Name)
	}
	if b.view().Waiting() < held/2 {
		t.Fatalf("%d calls are delayed: want most of %d", b.view().Waiting(), held)
	}
	p.all = 0
	b.step(&Event{Kind: EvTick})
	for i := range nodes {
		b.step(&Event{Kind: EvHeartbeat, Heartbeat: b.report(fmt.Sprint("n", i), 4, 0)})
	}
	if most := 2 * maxOffered * (held + 1); p.all > most {
		t.Errorf("%d estimates for a tick and a round of reports: want at most %d", p.all, most)
	}
}

// In a full zone of many nodes, the only free slot may be of no use to a function. Its calls still reserve busy
// nodes, and count in the backlog.
func TestAUselessFreeSlotHidesNoOther(t *testing.T) {
	b := newBed(t, nil)
	b.step(&Event{
		Kind: EvFunctions,
		Functions: []api.Function{{
			Tenant: "t", Name: "g", Version: 1, Runtime: api.RuntimeProcess, Artifact: fmt.Sprintf("%064d", 7),
			ArtifactBytes: 1, MemoryMB: 500, Timeout: 10 * time.Second,
		}},
	})
	for i := range 40 {
		b.node(fmt.Sprint("n", i), 1, 1)
	}
	for i := range 40 {
		b.invoke(fmt.Sprint("i", i), "f")
	}
	small := b.report("small", 1, 0)
	small.MemMB = 400
	b.step(&Event{Kind: EvHeartbeat, Heartbeat: small})
	b.invoke("g1", "g")
	if c := b.z.calls["g1"]; c == nil || c.reserved == nil || b.z.queue.backlog() == 0 {
		t.Errorf("call %+v, backlog %v: want one that waits for a node, and its work", c, b.z.queue.backlog())
	}
}

// After a pause, the scheduler finds reports that are older than its last dispatches. These are not lost.
func TestNothingIsSentAgainAfterAPause(t *testing.T) {
	b := newBed(t, nil)
	b.node("a", 2, 2)
	b.step(&Event{Kind: EvTick})
	b.invoke("i1", "f")
	b.ran("i1", "a")
	b.after(2 * seenTimeout)
	b.step(&Event{Kind: EvTick})
	b.step(&Event{Kind: EvHeartbeat, Heartbeat: b.report("a", 2, 2)})
	if a := find(b.acts, ActRun, "i1"); a != nil {
		t.Errorf("sent again: %v", a)
	}
}

// A lost dispatch is sent again once the node's reports show neither the call nor its end. It has the time that is
// left.
func TestLostDispatchesAreSentAgain(t *testing.T) {
	b := newBed(t, nil)
	b.node("a", 2, 2)
	b.invoke("i1", "f")
	first := find(b.acts, ActRun, "i1").Run
	var ended []wire.EndedReport
	report := func(after time.Duration, told uint64, ids ...string) *Action {
		b.after(after)
		hb := b.report("a", 2, 2)
		hb.CompletionSeq, hb.Ended = told, ended
		for _, id := range ids {
			hb.Running = append(hb.Running, wire.RunningReport{ID: id, Function: "t/f@1", Elapsed: 5})
		}
		b.step(&Event{Kind: EvHeartbeat, Heartbeat: hb})
		return find(b.acts, ActRun, "i1")
	}
	if report(500*time.Millisecond, 0) != nil {
		t.Error("sent again while the first one may be on its way")
	}
	if report(time.Second, 0, "i1") != nil {
		t.Error("sent again although it runs")
	}
	if report(500*time.Millisecond, 1) != nil {
		t.Error("sent again although a completion is on its way")
	}
	ended = []wire.EndedReport{{ID: "i1", Attempt: first.Call.Attempt}}
	if report(0, 1) != nil {
		t.Error("sent again although it has ended")
	}
	ended = nil
	again := report(500*time.Millisecond, 1)
	if again == nil {
		t.Fatal("a lost dispatch is not sent again")
	}
	if r := again.Run; r.Seq <= first.Seq || r.Call.Attempt != first.Call.Attempt ||
		r.TimeoutMs != first.TimeoutMs || !r.Retransmitted || b.view().Counters().Resent != 1 {
		t.Errorf("sent again as %+v after %+v", r, first)
	}
	if report(500*time.Millisecond, 1) != nil {
		t.Error("and at once once more")
	}
	// The first copy was late and was refused: the second one gets its own answer.
	b.done("i1", "a", func(c *wire.Completion) {
		c.CompletionSeq, c.Seq, c.Outcome, c.Code = 2, first.Seq, api.OutcomeRefused, api.CodeOverloaded
	})
	if b.z.calls["i1"] == nil || find(b.acts, ActRun, "i1") != nil {
		t.Errorf("after the refusal of the first copy: %s", text(b.acts))
	}
	// Or it ran. Its end is not acknowledged before the node repeats it. Otherwise the second copy could reach a node
	// that has forgotten the call.
	done := func(c *wire.Completion) { c.CompletionSeq, c.Seq = 3, first.Seq }
	b.done("i1", "a", done)
	b.responded("i1", api.CodeOK)
	if find(b.acts, ActAck, "i1") != nil {
		t.Error("acknowledged while the second copy is on its way")
	}
	b.done("i1", "a", done)
	if find(b.acts, ActAck, "i1") == nil {
		t.Error("never acknowledged")
	}
	if n := b.z.fleet.byName["a"]; n.free() != 2 || !b.view().Idle() {
		t.Errorf("%d of 2 slots are free", n.free())
	}
}

// A call that a node cannot start goes to another node, and the caller does not notice.
func TestCallsLeaveANodeThatCannotStartThem(t *testing.T) {
	b := newBed(t, nil)
	b.node("full", 2, 2)
	b.invoke("i1", "f")
	b.ran("i1", "full")
	b.node("well", 2, 0)
	unstarted := func(c *wire.Completion) {
		c.Outcome, c.Code, c.RunMs, c.Message, c.Attempt = api.OutcomeInternal, api.CodeUnavailable, 0,
			"no space left on device", b.z.calls["i1"].run.number
	}
	b.done("i1", "full", unstarted)
	b.ran("i1", "well")
	for range 10 {
		if c := b.z.calls["i1"]; c == nil {
			break
		} else if c.state == callRunning {
			b.done("i1", c.run.node.name, unstarted)
		}
		b.silence(time.Second)
		b.node("full", 2, 2)
		b.node("well", 2, 2)
	}
	if c := b.z.calls["i1"]; c != nil {
		t.Errorf("it is tried for ever: %d refusals", c.rejections)
	}
}
