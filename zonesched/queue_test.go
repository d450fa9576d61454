package zonesched

import (
	"fmt"
	"math"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
)

// full fills a node of one slot, and lets more calls wait for it.
func full(b *bed, calls int, invoke func(i int)) {
	b.node("a", 1, 1)
	b.invoke("first", "f")
	b.ran("first", "a")
	for i := range calls {
		b.after(time.Millisecond)
		invoke(i)
	}
}

// next ends the running call and returns the one that got its slot.
func next(b *bed, running string) string {
	b.t.Helper()
	b.after(10 * time.Millisecond)
	b.done(running, "a")
	a := find(b.acts, ActRun, "")
	if a == nil {
		b.t.Fatalf("nobody took the slot of %s: %v", running, text(b.acts))
	}
	return a.ID
}

func TestClassesHaveTheirTurn(t *testing.T) {
	b := newBed(t, nil)
	prio := []uint8{2, 5, 9}
	full(b, 60, func(i int) {
		b.invoke(fmt.Sprintf("p%d-%02d", prio[i%3], i), "f", func(inv *api.Invocation) { inv.Priority = prio[i%3] })
	})
	got := map[byte]int{}
	at := "first"
	for range 20 {
		at = next(b, at)
		got[at[1]]++
	}
	if got['9'] < 12 || got['5'] < 4 || got['2'] < 1 {
		t.Errorf(
			"of 20 slots latency got %d, default %d, deferrable %d: want most, one in four, one in sixteen", got['9'],
			got['5'], got['2'],
		)
	}
}

func TestTenantsFarBehindGoFirst(t *testing.T) {
	b := newBed(t, nil)
	other, _ := b.view().Function("t/f")
	other.Tenant = "u"
	b.step(&Event{Kind: EvFunctions, Functions: []api.Function{other}})
	b.z.queue.tenants.tenant(b.now, "u")
	b.z.queue.tenants.tenant(b.now, "t").used = 40 // slot-seconds
	full(b, 10, func(i int) {
		b.invoke(fmt.Sprintf("t%d", i), "f")
	})
	b.after(time.Second) // the calls of t have waited longer
	b.invoke("u", "f", func(inv *api.Invocation) { inv.Tenant = "u" })
	b.done("first", "a", func(m *wire.Completion) { m.RunMs = 1000 })
	b.ran("u", "a")
}

// Calls that go first ignore reservations of calls that come after them. They wait for the warm node instead of a
// cold start elsewhere.
func TestFirstCallsIgnoreLaterReservations(t *testing.T) {
	for name, first := range map[string]func(*api.Invocation){
		"class":  func(inv *api.Invocation) { inv.Priority = 9 },
		"tenant": func(inv *api.Invocation) { inv.Tenant = "u" },
		"":       func(*api.Invocation) {},
	} {
		b := newBed(t, nil)
		other, _ := b.view().Function("t/f")
		other.Tenant = "u"
		b.step(&Event{Kind: EvFunctions, Functions: []api.Function{other}})
		b.z.queue.tenants.tenant(b.now, "u")
		b.z.queue.tenants.tenant(b.now, "t").used = 40
		full(b, 3, func(i int) { b.invoke(fmt.Sprint("bulk", i), "f", func(inv *api.Invocation) { inv.Priority = 2 }) })
		b.invoke("x", "f", func(inv *api.Invocation) {
			inv.Priority = 2
			first(inv)
		})
		b.step(&Event{Kind: EvTick})
		c := b.z.calls["x"]
		c.unreserve() // as when it decides again
		b.z.pricer.gather(b.now, c, nil)
		for i := range b.z.pricer.cands { // the slot, and the function's sandbox in it
			if k := &b.z.pricer.cands[i]; (k.StartMs < 10) != (name != "") {
				t.Errorf(
					"%q: it expects to start in %.0f ms, where calls take 10 ms and three have waited for longer",
					name, k.StartMs,
				)
			}
		}
	}
}

func TestFullZoneServesMatchesAndOldCalls(t *testing.T) {
	b := newBed(t, nil)
	cold, _ := b.view().Function("t/f")
	cold.Name = "g"
	b.step(&Event{Kind: EvFunctions, Functions: []api.Function{cold}})
	full(b, 40, func(i int) {
		name := "f"
		if i == 0 {
			name = "g" // the oldest call; it needs a cold start
		}
		b.invoke(fmt.Sprintf("%s%02d", name, i), name)
	})
	at, slots := "first", 0
	for at = next(b, at); at != "g00"; at = next(b, at) {
		if slots++; slots > 39 {
			t.Fatal("the call without a match never got a slot")
		}
		b.invoke(fmt.Sprintf("more%02d", slots), "f")
		b.after(500 * time.Millisecond)
	}
	// A start takes a second here, and slots are freed every 500 ms.
	if waited := b.now.Sub(t0); waited < 250*time.Millisecond || waited > 2*time.Second {
		t.Errorf("the cold call went after %v and %d slots: want it a quarter of its start later than others", waited, slots)
	}
}

// A freed slot goes to the call that can still meet its deadline, although older calls of its function are late
// already or have no deadline.
func TestUrgentCallsBehindOlderOnes(t *testing.T) {
	for name, c := range map[string]struct {
		fn, other string
		budget    time.Duration
	}{
		"late":             {"deadline", "f", 0},
		"without deadline": {"f", "deadline", 5 * time.Second},
	} {
		b := newBed(t, nil)
		b.node("n", 1, 1)
		b.invoke("one", c.fn) // teaches the zone that a run takes 10 ms
		b.after(10 * time.Millisecond)
		b.done("one", "n")
		b.invoke("runs", c.other)
		for i := range 40 {
			b.invoke(fmt.Sprint("old", i), c.fn)
		}
		within := func(d time.Duration) func(*api.Invocation) {
			return func(inv *api.Invocation) { inv.BudgetMs = d.Milliseconds() }
		}
		b.after(1489 * time.Millisecond)
		b.invoke("hardly", c.fn, within(4822*time.Millisecond)) // 11 ms left when the slot is freed
		if c.budget > 0 {
			b.invoke("any time", c.fn, within(2*c.budget))
		}
		b.after(11 * time.Millisecond)
		b.invoke("in time", c.fn, within(c.budget))
		b.after(4800 * time.Millisecond)
		b.done("runs", "n", func(m *wire.Completion) { m.RunMs = 6300 })
		if find(b.acts, ActRun, "in time") == nil {
			t.Errorf("%s: the freed slot went elsewhere: %v", name, text(b.acts))
		}
	}
}

// The load that policies see has the right units.
func TestUnitsOfLoad(t *testing.T) {
	b := newBed(t, nil)
	full(b, 20, func(i int) { b.invoke(fmt.Sprint("f", i), "f") }) // one per millisecond
	p := b.z.pricer.policyCall(b.now, b.z.calls["f5"], nil)
	if math.Abs(p.PerMs-1) > .1 || p.Slots != 1 || p.Free != 0 || p.Waiting != 20 || p.Functions != 1 {
		t.Errorf("%v calls a ms for %+v", p.PerMs, p.Load)
	}
}

func TestBacklogIsBounded(t *testing.T) {
	b := newBed(t, func(c *Config) { c.MaxBacklog = 50 * time.Millisecond })
	b.node("a", 1, 1)
	b.invoke("first", "f")
	rejected := 0
	for i := range 20 {
		id := fmt.Sprintf("i%02d", i)
		if b.invoke(id, "f"); find(b.acts, ActRespond, id) != nil {
			b.responded(id, api.CodeOverloaded)
			rejected++
		}
	}
	if waiting := 20 - rejected; waiting < 4 || waiting > 7 {
		t.Errorf("%d calls of 10 ms wait for one slot, the bound is 50 ms", waiting)
	}
	at := "first"
	for b.view().Waiting() > 0 {
		at = next(b, at)
	}
	if b.z.queue.backlogMs != 0 {
		t.Errorf("%v ms of backlog without a call that waits", b.z.queue.backlogMs)
	}
	if b.invoke("again", "f"); find(b.acts, ActRespond, "again") != nil {
		t.Error("refused though nothing waits")
	}
}

// How long calls may have to wait depends on the run time of their function. Five seconds are allowed for a function
// that takes 100 ms, and twenty for one that takes two seconds. Short calls are not refused because of long ones,
// since they go first.
func TestWaitsAreBoundedByRunTimes(t *testing.T) {
	b := newBed(t, func(c *Config) { c.MaxBacklog = 0 })
	f, _ := b.view().Function("t/f")
	for _, name := range []string{"short", "long", "new"} {
		f.Name = name
		b.step(&Event{Kind: EvFunctions, Functions: []api.Function{f}})
	}
	b.z.fleet.fns["t/short"].runMs.add(100)
	b.z.fleet.fns["t/long"].runMs.add(2000)
	b.z.reindex()
	b.node("a", 1, 0)
	b.step(&Event{Kind: EvPredictor, Predictor: nearby{}}) // each call is predicted to take a second
	b.invoke("first", "f")
	wait := func(fn string) (n int) {
		for ; n < 100; n++ {
			id := fmt.Sprint(fn, n)
			if b.invoke(id, fn); find(b.acts, ActRespond, id) != nil {
				if a := b.responded(id, api.CodeOverloaded); !a.Rejected || a.RetryMs < 100 {
					t.Errorf("%s: %+v", id, a)
				}
				return n
			}
		}
		return n
	}
	if n := wait("long"); n != 21 {
		t.Errorf("%d calls of two seconds wait, want 21, for about 20 s", n)
	}
	if n := wait("short"); n != 19 { // they share a start
		t.Errorf("behind them %d calls of 100 ms, want 19, for about 5 s", n)
	}
	if n := wait("new"); n != 100 {
		t.Errorf("%d calls of a function that has not run yet, want all 100", n)
	}
}

// A zone of many nodes finds the few that matter.
func TestCandidatesOfALargeZone(t *testing.T) {
	b := newBed(t, nil)
	for i := range 300 {
		b.step(&Event{
			Kind: EvHeartbeat,
			Heartbeat: &wire.Heartbeat{
				Zone: "z", Node: fmt.Sprintf("n%03d", i), Boot: 1, Epoch: b.z.Epoch(), Slots: 1, MemMB: 1000,
			},
		})
	}
	object := api.Object{Key: "t/o", Bytes: 8 << 20}
	b.step(&Event{
		Kind: EvHeartbeat,
		Heartbeat: &wire.Heartbeat{
			Zone: "z", Node: "n123", Boot: 1, Epoch: b.z.Epoch(), Slots: 1, MemMB: 1000, Objects: []api.Object{object},
		},
	})
	b.node("n200", 1, 1)
	b.invoke("warm", "f")
	b.ran("warm", "n200")
	b.invoke("data", "deadline", func(inv *api.Invocation) { inv.Inputs = []api.Object{object} })
	b.ran("data", "n123")
	if len(b.z.pricer.cands) > b.z.cfg.Candidates {
		t.Errorf("%d candidates scored, limit %d", len(b.z.pricer.cands), b.z.cfg.Candidates)
	}
	if err := b.z.Check(); err != nil {
		t.Error(err)
	}
}

// A node that was found by one of a call's inputs has that input. Missing bytes are those of the other inputs.
func TestMissingBytesInALargeZone(t *testing.T) {
	b := newBed(t, nil)
	one, two := api.Object{Key: "t/one", Bytes: 3 << 20}, api.Object{Key: "t/two", Bytes: 5 << 20}
	for i := range 200 {
		hb := &wire.Heartbeat{Zone: "z", Node: fmt.Sprintf("n%03d", i), Boot: 1, Epoch: b.z.Epoch(), Slots: 1,
			MemMB: 1000}
		hb.Objects = [][]api.Object{nil, {one}, {two}, {one, two}}[i%4]
		b.step(&Event{Kind: EvHeartbeat, Heartbeat: hb})
	}
	for _, inputs := range [][]api.Object{
		{one}, {one, two}, {two, one}, {one, one}, {one, two, one}, {two, {Key: "t/nowhere", Bytes: 1 << 20}},
	} {
		seen := map[int64]bool{}
		for range 10 {
			if _, _, ok := b.z.Consider(b.now, &api.Invocation{ID: "i", Tenant: "t", Function: "f",
				Inputs: inputs}); !ok {
				t.Fatal("the function is not known")
			}
			for _, k := range b.z.pricer.cands {
				seen[k.MissingBytes] = true
				if want := b.z.fleet.nodes[k.Node].missing(&b.z.considered, 0); k.MissingBytes != want {
					t.Errorf(
						"inputs %v: node %s lacks %d bytes, taken for %d", inputs, b.z.fleet.nodes[k.Node].name, want,
						k.MissingBytes,
					)
				}
			}
		}
		if len(seen) < 2 {
			t.Errorf("inputs %v: all candidates lack the same, %v", inputs, seen)
		}
	}
}

func TestRemainingTime(t *testing.T) {
	for _, c := range []struct{ elapsed, mu, sigma, want float64 }{
		{0, 4, .5, 54.598}, // all of it
		{54.598, 4, .5, 21.90},
		{200, 4, .5, 24.351},
		{1, 4, .5, 53.598},
	} {
		got := remaining(c.elapsed, c.mu, c.sigma)
		if got < c.want*.99 || got > c.want*1.01 {
			t.Errorf("after %v ms of exp(N(%v, %v)): %.3f ms to go, want %.3f", c.elapsed, c.mu, c.sigma, got, c.want)
		}
	}
}

// Calls that wait for a warm node take a new sandbox if that is ready first.
func TestWaitingCallsTakeANewSandbox(t *testing.T) {
	b := newBed(t, nil)
	b.node("warm", 2, 1)
	b.node("spare", 10, 0)
	b.z.fleet.fns["t/f"].coldMs.add(20)
	b.invoke("i1", "f")
	b.ran("i1", "warm")
	for i := 2; i < 5; i++ {
		b.invoke(fmt.Sprintf("i%d", i), "f")
		if find(b.acts, ActRun, fmt.Sprintf("i%d", i)) != nil {
			t.Fatalf("a call runs at once: %v", text(b.acts))
		}
	}
	b.step(&Event{Kind: EvPrewarm, ID: "t/f", Count: 1})
	var id string
	n := b.z.fleet.byName["spare"]
	for _, r := range n.running {
		if r.prewarm {
			id = r.id
		}
	}
	if id == "" || len(n.running) > 3 {
		t.Fatalf("%d sandboxes are started for three calls", len(n.running))
	}
	b.after(5 * time.Millisecond)
	b.step(&Event{Kind: EvCompletion, Completion: &wire.Completion{
		Node: "spare", Boot: 1, ID: id, Epoch: b.z.Epoch(), InitMs: 5, Outcome: api.OutcomeOK,
		Sandboxes: []wire.SandboxReport{{Function: "t/f@1", State: api.SandboxPrepared, Idle: 1, MemoryMB: 100}},
	}})
	if a := find(b.acts, ActRun, ""); a == nil || a.Node != "spare" || a.Run.Prewarm {
		t.Fatalf("nobody took the new sandbox: %v", text(b.acts))
	}
	if a := find(b.acts, ActSample, ""); a == nil || a.Sample.StartMs != 5 || a.Sample.Usable() {
		t.Error("a prewarm is the sample of a start, not of a call")
	}
	if c := b.view().Counters(); c.UnknownCompletions != 0 || c.Prewarmed == 0 {
		t.Errorf("counters %+v", c)
	}
	// A prewarm without an answer keeps its slot until the node reports.
	for _, r := range n.running {
		if r.prewarm {
			b.step(&Event{Kind: EvWake, ID: r.id})
			if _, waited := b.z.prewarms.inProgress[r.id]; !r.adopted || waited {
				t.Error("a prewarm without an answer is still waited for")
			}
		}
	}
	if err := b.z.Check(); err != nil {
		t.Error(err)
	}
}

// Each short wait is right by itself. When such waits have added up to the cost of a sandbox, one is started, and the
// sum begins at 0 again.
func TestWaitsAddUpToASandbox(t *testing.T) {
	b := newBed(t, nil)
	b.node("warm", 1, 1)
	b.node("spare", 3, 0)
	f := b.z.fleet.fns["t/f"]
	f.coldMs.add(240) // half of the slots are busy: a sixteenth of the cost, 15 ms, is enough
	for i, want := range []uint64{0, 0, 1} {
		first, second := fmt.Sprintf("a%d", i), fmt.Sprintf("b%d", i)
		b.invoke(first, "f")
		b.ran(first, "warm")
		b.invoke(second, "f")
		if find(b.acts, ActRun, second) != nil {
			t.Fatalf("it runs at once: %v", text(b.acts))
		}
		if got := b.view().Counters().Prewarmed; got != want {
			t.Fatalf("wait %d: %d sandboxes started, want %d; paid %v ms", i, got, want, f.avoidableMs)
		}
		b.after(10 * time.Millisecond)
		b.done(first, "warm")
		b.ran(second, "warm")
		b.done(second, "warm")
	}
	if f.avoidableMs != 10 { // from the last wait, which was under way when the sandbox was started
		t.Errorf("%v ms are paid after a start", f.avoidableMs)
	}
}

// A wait from before the start of a sandbox counts for that sandbox only.
func TestWaitsBeforeAStartCountOnce(t *testing.T) {
	b := newBed(t, nil)
	b.node("warm", 1, 1)
	b.node("spare", 3, 0)
	f := b.z.fleet.fns["t/f"]
	f.coldMs.add(200)
	b.invoke("a", "f")
	b.ran("a", "warm")
	b.invoke("early", "f")
	b.after(10 * time.Millisecond)
	b.step(&Event{Kind: EvPrewarm, ID: "t/f", Count: 1})
	if got := b.view().Counters().Prewarmed; got != 1 {
		t.Fatalf("%d sandboxes started, want 1", got)
	}
	b.after(5 * time.Millisecond)
	b.done("a", "warm")
	b.ran("early", "warm")
	if f.avoidableMs != 5 {
		t.Errorf("%v ms are paid towards the next one: the call waited 15, 5 of them since the start", f.avoidableMs)
	}
}

// Waits from a busy time lead to a further sandbox later, when slots are free and it is cheaper.
func TestWaitsCountLater(t *testing.T) {
	b := newBed(t, nil)
	b.node("warm", 2, 2)
	b.node("spare", 2, 0)
	f := b.z.fleet.fns["t/f"]
	f.coldMs.add(640) // half of the slots are busy: a sixteenth of the cost, 40 ms, is enough
	f.avoidableMs = 41
	b.invoke("a", "f")
	b.ran("a", "warm")
	a := find(b.acts, ActRun, "prewarm-1-5-1")
	if a == nil || a.Node != "spare" || f.avoidableMs != 0 {
		t.Fatalf("no sandbox was started, %v ms are paid: %v", f.avoidableMs, text(b.acts))
	}
	f.avoidableMs = 1000
	b.invoke("b", "f")
	b.ran("b", "warm")
	if got := b.view().Counters().Prewarmed; got != 1 {
		t.Errorf("%d sandboxes are started, want one at a time", got)
	}
	if err := b.z.Check(); err != nil {
		t.Error(err)
	}
}

// This does not happen in the pause after a failed start, and not in the last free slot.
func TestNoPrewarmAfterAFailure(t *testing.T) {
	b := newBed(t, nil)
	b.node("warm", 2, 2)
	b.node("spare", 2, 0)
	f := b.z.fleet.fns["t/f"]
	f.coldMs.add(10)
	f.avoidableMs, f.warmAt = 1000, b.now.Add(time.Second)
	b.invoke("failed", "f")
	b.ran("failed", "warm")
	if got := b.view().Counters().Prewarmed; got != 0 {
		t.Errorf("%d sandboxes are started while starts fail", got)
	}
	b.after(2 * time.Second)
	b.invoke("again", "f")
	b.ran("again", "warm")
	if got := b.view().Counters().Prewarmed; got != 1 {
		t.Errorf("%d sandboxes are started after the pause, want 1", got)
	}
	last := newBed(t, nil)
	last.node("warm", 1, 1)
	last.node("spare", 1, 0)
	f = last.z.fleet.fns["t/f"]
	f.coldMs.add(10)
	f.avoidableMs = 1000
	last.invoke("a", "f")
	last.ran("a", "warm")
	if got := last.view().Counters().Prewarmed; got != 0 {
		t.Errorf("%d sandboxes are started in the last slot", got)
	}
}

// A further sandbox would not shorten a wait for data, so that does not count.
func TestWaitsForDataStartNoSandbox(t *testing.T) {
	for _, held := range []bool{true, false} {
		book := api.Object{Key: "book", Bytes: 50_000_000}
		b := newBed(t, nil)
		b.node("warm", 1, 1, book)
		if held {
			b.node("spare", 3, 0)
		} else {
			b.node("spare", 3, 0, book)
		}
		f := b.z.fleet.fns["t/f"]
		f.coldMs.add(10_000)
		reads := func(inv *api.Invocation) { inv.Inputs = []api.Object{book} }
		b.invoke("a", "f", reads)
		b.ran("a", "warm")
		b.invoke("b", "f", reads)
		if find(b.acts, ActRun, "b") != nil {
			t.Fatalf("it runs at once: %v", text(b.acts))
		}
		b.after(10 * time.Millisecond)
		b.done("a", "warm")
		b.ran("b", "warm")
		if want := map[bool]float64{true: 0, false: 10}[held]; f.avoidableMs != want {
			t.Errorf("data only where the call waits: %v; %v ms are paid, want %v", held, f.avoidableMs, want)
		}
	}
}

// If more functions wait than one search looks at, all of them still get slots.
func TestAllOfManyFunctionsRun(t *testing.T) {
	b := newBed(t, func(c *Config) { c.MaxBacklog = 0 })
	const functions = 150
	var specs []api.Function
	for i := range functions {
		f, _ := b.view().Function("t/f")
		f.Name = fmt.Sprintf("g%03d", i)
		specs = append(specs, f)
	}
	b.step(&Event{Kind: EvFunctions, Functions: specs})
	b.node("a", 1, 1)
	b.invoke("first", "f")
	id := 0
	call := func(fn string) {
		id++
		b.invoke(fmt.Sprintf("%s-%d", fn, id), fn)
	}
	for range 3 {
		for i := range functions {
			call(specs[i].Name)
		}
	}
	b.invoke("urgent", specs[functions-1].Name, func(inv *api.Invocation) { inv.Priority = 9 })
	ran, at, urgent := map[string]int{}, "first", 0
	for slot := range 1500 {
		at = next(b, at)
		if at == "urgent" {
			urgent = slot + 1
			continue
		}
		ran[at[:4]]++
		call(at[:4])
	}
	if len(ran) != functions || urgent == 0 || urgent > 10 {
		t.Errorf("%d of %d functions ran in 1,500 slots; the latency call took slot %d", len(ran), functions, urgent)
	}
}

func TestClassSharesInTheLongRun(t *testing.T) {
	b := newBed(t, nil)
	prio := []uint8{2, 5, 9}
	id := 0
	call := func(p uint8) {
		id++
		b.invoke(fmt.Sprintf("p%d-%d", p, id), "f", func(inv *api.Invocation) { inv.Priority = p })
	}
	full(b, 9, func(i int) { call(prio[i%3]) })
	got, at := map[byte]int{}, "first"
	for range 800 {
		at = next(b, at)
		got[at[1]]++
		call(at[1] - '0')
	}
	if got['5'] < 190 || got['2'] < 47 || got['9'] < 500 {
		t.Errorf(
			"of 800 slots latency got %d, default %d, deferrable %d: want at least one in four for default, "+
				"one in sixteen for deferrable",
			got['9'], got['5'], got['2'],
		)
	}
}

func TestCallThatWaitsAgainKeepsItsPlace(t *testing.T) {
	b := newBed(t, nil)
	full(b, 20, func(i int) { b.invoke(fmt.Sprintf("i%02d", i), "f") })
	if at := next(b, "first"); at != "i00" {
		t.Fatalf("%s went first", at)
	}
	b.done("i00", "a", func(c *wire.Completion) { c.Outcome, c.Code = api.OutcomeRefused, api.CodeOverloaded })
	if w := b.z.queue.waiting[0].inv.ID; w != "i00" {
		t.Errorf("%s is the first that waits, want the one that was refused", w)
	}
}

func TestACanceledCallIsChargedForItsSlot(t *testing.T) {
	b := newBed(t, nil)
	b.node("a", 1, 1)
	b.invoke("i1", "f")
	b.after(8 * time.Second)
	b.step(&Event{Kind: EvCancel, ID: "i1", Reason: "gone"})
	b.done("i1", "a", func(c *wire.Completion) { c.RunMs, c.Outcome = 8000, api.OutcomeCanceled })
	if used := b.z.queue.tenants.byName["t"].used; used < 7 {
		t.Errorf("8 s of a slot count as %.2f", used)
	}
}

func TestTenantsAreForgotten(t *testing.T) {
	b := newBed(t, nil)
	b.node("a", 1, 1)
	for i := range maxTenants + 10 {
		b.z.queue.tenants.tenant(b.now, fmt.Sprintf("t%d", i))
	}
	if n := len(b.z.queue.tenants.byName); n != maxTenants {
		t.Errorf("%d tenants remembered, limit %d", n, maxTenants)
	}
	b.z.queue.tenants.byName["t1"].used = headStart + 5
	b.step(&Event{Kind: EvTick})
	if n := len(b.z.queue.tenants.byName); n != 1 {
		t.Errorf("%d tenants remembered that used nothing", n-1)
	}
	if u := b.z.queue.tenants.tenant(b.now, "new"); u.used != 5 {
		t.Errorf("a tenant that comes while nobody has calls begins at %v, want 5, headStart below the other one",
			u.used)
	}
}

// People see what a tenant has used itself, and not with what use it began. Looking changes no decision.
func TestTenantsShowTheirOwnUse(t *testing.T) {
	b := newBed(t, nil)
	b.node("a", 1, 1)
	b.invoke("i1", "f")
	b.after(time.Second)
	b.z.queue.tenants.byName["t"].used = 2 * headStart
	b.step(&Event{Kind: EvTick})
	b.z.queue.tenants.tenant(b.now, "new")
	before := *b.z.queue.tenants.byName["new"]
	b.now = b.now.Add(time.Second)
	v := b.view().Tenants(b.now)
	if len(v) != 2 || v[0].Tenant != "new" || v[0].SlotS > .01 || v[1].Running != 1 || v[1].SlotS < 1 {
		t.Errorf("%+v", v)
	}
	if !reflect.DeepEqual(*b.z.queue.tenants.byName["new"], before) || before.used < .9 {
		t.Errorf("%+v was %+v", b.z.queue.tenants.byName["new"], before)
	}
}

// A long call is charged when it ends. Until then its tenant is remembered.
func TestATenantWhoseCallsRunIsRemembered(t *testing.T) {
	b := newBed(t, nil)
	b.node("a", 1, 1)
	b.invoke("i1", "f")
	b.step(&Event{Kind: EvTick})
	b.after(8 * time.Second)
	b.done("i1", "a", func(c *wire.Completion) { c.RunMs = 8000 })
	if u := b.z.queue.tenants.byName["t"]; u == nil || u.used < 7 || u.running != 0 {
		t.Errorf("8 s of a slot: %+v", u)
	}
}

// A function is deleted or replaced while its calls run. What is known of its sandboxes is neither lost too early nor
// kept for ever.
func TestHoldingsOutliveTheirFunction(t *testing.T) {
	for name, after := range map[string]func(b *bed){
		"deleted": func(b *bed) { b.step(&Event{Kind: EvFunctions, Deleted: []string{"t/f"}}) },
		"replaced": func(b *bed) {
			f, _ := b.view().Function("t/f")
			f.Version = 2
			b.step(&Event{Kind: EvFunctions, Functions: []api.Function{f}})
		},
	} {
		b := newBed(t, nil)
		b.node("a", 2, 2)
		b.invoke("i1", "f")
		b.invoke("i2", "f")
		b.done("i1", "a", func(c *wire.Completion) {
			c.Sandboxes = []wire.SandboxReport{{Function: "t/f@1", State: api.SandboxNone}}
		})
		after(b)
		hb := &wire.Heartbeat{Zone: "z", Node: "a", Boot: 1, Epoch: b.z.Epoch(), SeenSeq: 9, Slots: 2, MemMB: 1000,
			Running: []wire.RunningReport{{ID: "i2", Function: "t/f@1"}}, Sandboxes: []wire.SandboxReport{{
				Function: "t/f@1", State: api.SandboxPrepared, Busy: 1, MemoryMB: 100,
			}}}
		b.step(&Event{Kind: EvHeartbeat, Heartbeat: hb})
		b.done("i2", "a", func(c *wire.Completion) { c.Sandboxes = nil })
		if err := b.z.Check(); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestAffinityDecidesAmongEquals(t *testing.T) {
	b := newBed(t, nil)
	names := []string{"a", "b", "c", "d"}
	for _, n := range names {
		b.node(n, 4, 1)
	}
	with := func(inv *api.Invocation) { inv.Affinity = "session-7" }
	b.invoke("i0", "f", with)
	home := find(b.acts, ActRun, "i0").Node
	b.done("i0", home)
	for i := range 20 {
		id := fmt.Sprintf("i%d", i+1)
		b.invoke(id, "f", with)
		b.ran(id, home)
		b.done(id, home)
	}
	// A warm sandbox elsewhere counts for more than the affinity key.
	b.after(2 * time.Second) // late enough for its report to count
	b.node(home, 4, 0)
	b.invoke("away", "f", with)
	if a := find(b.acts, ActRun, "away"); a == nil || a.Node == home {
		t.Errorf("the hint outweighed a cold start: %v", text(b.acts))
	}
	var a affinities
	for k := range uint64(maxAffinities + 5) {
		a.ran(t0, k+1, 1, 0, 0)
	}
	if len(a.byKey) != maxAffinities || a.of(1) != nowhere || a.of(maxAffinities + 5).nodes[0] != 1 || a.of(0) != nowhere {
		t.Errorf("%d keys remembered, limit %d", len(a.byKey), maxAffinities)
	}
}

func TestCallsThatWillBeLate(t *testing.T) {
	for _, c := range []struct {
		when     string
		budget   int64
		rejected bool
	}{
		{LateRun, 300, false}, {LateReject, 300, true}, {LateReject, 3000, false}, {LateReject, 0, false},
		{LateForward, 300, false},
	} {
		b := newBed(t, func(cfg *Config) { cfg.WhenLate = c.when })
		b.node("cold", 1, 0) // a start takes a second
		b.invoke("i1", "f", func(inv *api.Invocation) { inv.BudgetMs = c.budget })
		if c.rejected {
			b.responded("i1", api.CodeDeadline)
		} else {
			b.ran("i1", "cold")
		}
	}
	cfg := DefaultConfig()
	cfg.WhenLate = "drop"
	if err := cfg.Validate(); err == nil || !strings.Contains(err.Error(), "when_late") {
		t.Errorf("when_late: drop gives %v", err)
	}
}

// Property: at most cfg.Candidates candidates are scored, however many nodes give two of them.
func TestNoMoreCandidatesThanWanted(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		nodes := rapid.IntRange(1, 60).Draw(rt, "nodes")
		limit := rapid.SampledFrom([]int{2, 8, 32}).Draw(rt, "candidates")
		b := newBed(t, func(c *Config) { c.Candidates = limit })
		for i := range nodes {
			b.node(fmt.Sprint("n", i), 4, 1)
		}
		for i := range rapid.IntRange(1, 2*nodes).Draw(rt, "busy") {
			b.invoke(fmt.Sprint("i", i), "f") // most nodes now have a busy sandbox and free slots: two candidates
			if n := len(b.z.pricer.cands); n > limit {
				rt.Fatalf("%d candidates of %d nodes: want at most %d", n, nodes, limit)
			}
		}
	})
}

// An overloaded zone refuses deferrable calls first, and latency calls last.
func TestClassesAreRefusedInOrder(t *testing.T) {
	b := newBed(t, func(c *Config) { c.MaxWaiting = 8 })
	b.node("a", 1, 1)
	b.invoke("runs", "f")
	with := func(p uint8) func(*api.Invocation) { return func(i *api.Invocation) { i.Priority = p } }
	fill := func(name string, p uint8, want int) {
		t.Helper()
		n := 0
		for ; n <= 2*want; n++ {
			id := fmt.Sprint(name, n)
			b.invoke(id, "f", with(p))
			if a := find(b.acts, ActRespond, id); a != nil {
				if a.Response.Code != api.CodeOverloaded || a.Response.RetryMs <= 0 {
					t.Fatalf("%s: %+v", id, a.Response)
				}
				break
			}
		}
		if n != want {
			t.Errorf("%d %s calls found room, want %d", n, name, want)
		}
	}
	fill("deferrable", 2, 4)
	fill("default", 0, 4)
	fill("latency", 9, 1)
}

// A call that is refused for lack of room does not use its grant.
func TestRefusedCallUsesNoGrant(t *testing.T) {
	b := newBed(t, func(c *Config) { c.MaxWaiting = 1 })
	b.node("a", 1, 1)
	b.z.grantor.given["edge"] = &grantOut{id: 1, left: 1, expires: b.now.Add(time.Second)}
	b.invoke("runs", "f")
	b.invoke("waits", "f")
	b.step(&Event{
		Kind: EvArrive, Call: &api.Invocation{ID: "x", Tenant: "t", Function: "f", Forwarded: "edge"}, GrantID: 1,
		GrantEpoch: b.z.Epoch(),
	})
	if a := b.responded("x", api.CodeOverloaded); !a.Rejected {
		t.Fatalf("%+v", a)
	}
	b.done("runs", "a")
	f, _ := b.view().Function("t/f")
	f.Name, f.Needs = "g", api.Labels{Tags: []string{"nowhere"}}
	b.step(&Event{Kind: EvFunctions, Functions: []api.Function{f}})
	b.step(&Event{
		Kind: EvArrive, Call: &api.Invocation{ID: "y", Tenant: "t", Function: "g", Forwarded: "edge"}, GrantID: 1,
		GrantEpoch: b.z.Epoch(),
	})
	if a := b.responded("y", api.CodeUnavailable); !a.Rejected {
		t.Fatalf("no node has what it needs: %+v", a)
	}
	if g := b.z.grantor.given["edge"]; g.left != 1 {
		t.Errorf("%d slots are left of the grant, want 1", g.left)
	}
}

// Calls that lack memory do not decide again for each freed slot. A call with two reasons to decide again does so
// once.
func TestCallsWithoutMemoryAreNotAsked(t *testing.T) {
	b := newBed(t, nil)
	f, _ := b.view().Function("t/f")
	f.Name, f.MemoryMB = "big", 950
	b.step(&Event{Kind: EvFunctions, Functions: []api.Function{f}})
	b.node("a", 4, 0)
	b.invoke("small1", "f")
	b.invoke("small2", "f")
	b.invoke("big", "big") // two slots and 800 MB are free
	b.ran("big", "")
	before, _ := b.view().Decision("big")
	ended := func(id string, usedMB int) {
		b.done(id, "a", func(c *wire.Completion) { c.MemUsedMB, c.Sandboxes = usedMB, nil })
	}
	ended("small1", 100)
	if d, _ := b.view().Decision("big"); d.Decisions != before.Decisions {
		t.Errorf("decided %d times, %d before a slot was freed that has no room for it", d.Decisions, before.Decisions)
	}
	w := b.z.calls["big"]
	b.z.queue.decideAgain(w)
	b.z.queue.decideAgain(w)
	b.z.settle(b.now, nil)
	if d, _ := b.view().Decision("big"); d.Decisions != before.Decisions+1 {
		t.Errorf("decided %d times, want once more than %d", d.Decisions, before.Decisions)
	}
	ended("small2", 0)
	b.ran("big", "a")
}

// Property: a call finds the only warm and free node, however many busy nodes there are.
func TestTheFreeWarmNodeIsAlwaysACandidate(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		b := newBed(t, nil)
		n := rapid.IntRange(1, 32).Draw(rt, "nodes")
		for i := range n {
			b.node(fmt.Sprint("n", i), 4, 1)
		}
		for i := range n {
			b.invoke(fmt.Sprint("i", i), "f")
		}
		b.after(5 * time.Millisecond)
		free := b.z.fleet.nodes[rapid.IntRange(0, n-1).Draw(rt, "free")]
		for _, r := range slices.Clone(free.running) {
			b.done(r.id, free.name)
		}
		b.invoke("next", "f")
		if a := find(b.acts, ActRun, "next"); a == nil || a.Node != free.name {
			rt.Fatalf("%s is warm and free: %v", free.name, text(b.acts))
		}
	})
}

// A tenant that has filled the queue while nobody else called does not shut others out.
func TestAQuietTenantFindsRoom(t *testing.T) {
	b := newBed(t, func(c *Config) { c.MaxWaiting = 32 })
	f, _ := b.view().Function("t/f")
	f.Tenant = "quiet"
	b.step(&Event{Kind: EvFunctions, Functions: []api.Function{f}})
	b.node("a", 1, 1)
	rejected := func(id string, of string) bool {
		b.step(&Event{Kind: EvArrive, Call: &api.Invocation{ID: id, Tenant: of, Function: "f"}})
		return find(b.acts, ActRespond, id) != nil
	}
	loud := 0
	for ; loud < 100 && !rejected(fmt.Sprint("loud", loud), "t"); loud++ {
	}
	if loud != 33 { // one runs
		t.Fatalf("%d calls of the loud tenant were taken, want 33", loud)
	}
	quiet := 0
	for ; quiet < 100 && !rejected(fmt.Sprint("quiet", quiet), "quiet"); quiet++ {
	}
	if quiet != 2 { // until then it has less than a sixteenth of 32
		t.Errorf("%d calls of the quiet tenant were taken, want 2", quiet)
	}
}

// largeAndSmall makes a function that needs nearly all of a node's memory, and one that needs a tenth of it and never
// waits while a slot is free.
func largeAndSmall(t *testing.T) (b *bed, big api.Function) {
	b = newBed(t, nil)
	big, _ = b.view().Function("t/f")
	small := big
	big.Name, big.MemoryMB = "big", 950
	small.Name, small.DelayOff = "small", true
	b.step(&Event{Kind: EvFunctions, Functions: []api.Function{big, small}})
	return b, big
}

// A call that needs nearly all of a node's memory gets a node that is kept free for it, although other calls always
// run there.
func TestLargeCallsRun(t *testing.T) {
	b, _ := largeAndSmall(t)
	alive := func(used int) {
		hb := b.report("a", 2, 0)
		hb.MemUsedMB = used
		b.step(&Event{Kind: EvHeartbeat, Heartbeat: hb})
	}
	alive(0)
	var running []string
	next := 0
	more := func() {
		next++
		b.invoke(fmt.Sprint("s", next), "small")
	}
	hear := func() (began bool) {
		for _, a := range b.acts {
			if a.Kind == ActRun && a.ID != "big" {
				running = append(running, a.ID)
			}
		}
		return find(b.acts, ActRun, "big") != nil
	}
	for range 3 { // one more than there are slots
		more()
		hear()
	}
	b.invoke("big", "big")
	b.ran("big", "")
	for began := b.now; b.now.Sub(began) < 20*time.Second; {
		b.after(100 * time.Millisecond)
		id := running[0]
		running = running[1:]
		b.done(id, "a", func(c *wire.Completion) { c.MemUsedMB, c.Sandboxes = 100*len(running), nil })
		if hear() {
			if waited := b.now.Sub(began); waited < minClearWait {
				t.Errorf("it went first after %v, want others first until it is old", waited)
			}
			return
		}
		if len(running) > 0 {
			alive(100 * len(running))
		}
		b.step(&Event{Kind: EvTick})
		hear()
		more()
		hear()
		if err := b.z.Check(); err != nil {
			t.Fatal(err)
		}
	}
	t.Error("it waited for 20 s, and still does")
}

// keepable is a zone with two nodes that have room for the large call i0 only after their runs: n1 after one run of
// ten minutes, and n2 after two short ones.
func keepable(t *testing.T) (b *bed, tick func(time.Duration)) {
	b, _ = largeAndSmall(t)
	for i, name := range []string{"n1", "n2"} {
		b.step(&Event{Kind: EvHeartbeat, Heartbeat: b.report(name, 1+i, 0)})
		for k := range 1 + i {
			id := fmt.Sprint(name, "s", k)
			b.invoke(id, "small")
			b.ran(id, name)
		}
	}
	for _, r := range b.z.fleet.byName["n1"].running {
		r.mu = math.Log(600_000)
	}
	b.invoke("big", "big")
	b.ran("big", "")
	return b, func(d time.Duration) {
		b.after(d)
		for _, n := range b.z.fleet.nodes {
			n.contact.lastSeen = b.now
		}
		b.step(&Event{Kind: EvTick})
	}
}

// A node that will have room only in ten minutes does not prevent that another one is kept free.
func TestTheSoonestNodeIsKept(t *testing.T) {
	b, tick := keepable(t)
	if tick(9 * time.Second); b.z.queue.clearing.n == nil || b.z.queue.clearing.n.name != "n2" {
		t.Fatalf("kept is %+v, want n2", b.z.queue.clearing)
	}
}

// A call that has reserved the kept node decides again. A kept node that drains is released, whatever ends there.
func TestAKeptNodeThatDrains(t *testing.T) {
	b, tick := keepable(t)
	b.invoke("big2", "big")
	b.ran("big2", "")
	waits := b.z.calls["big2"]
	waits.reserved = b.z.fleet.byName["n2"]
	tick(9 * time.Second)
	if b.z.queue.clearing.n == nil || b.z.queue.clearing.c == waits {
		t.Fatalf("kept is %+v, want n2 for the first call", b.z.queue.clearing)
	}
	if waits.state != callWaiting || waits.reserved == b.z.queue.clearing.n {
		t.Error("a call waits for a node that is kept for another one")
	}
	b.z.queue.clearing.n.health.draining = true
	for k := range 2 {
		b.done(fmt.Sprint("n2s", k), "n2", func(c *wire.Completion) { c.MemUsedMB, c.Sandboxes = 0, nil })
		b.ran("big", "")
	}
	if b.z.queue.clearing.n != nil {
		t.Error("a node that drains is still kept")
	}
}

// If a zone has more nodes than one tick looks at, the last ones have their turn too.
func TestEveryNodeIsLookedAtForRoom(t *testing.T) {
	b, _ := keepable(t)
	found := 0
	for range 2 {
		left := 1
		if n, _ := b.z.queue.nodeToClear(b.now, b.z.calls["big"], &left); n != nil {
			found++
		}
	}
	if found != 1 {
		t.Errorf("of two looks at one node each %d found one: want n2 from one of them", found)
	}
}

// A kept node is released when it will never have room for its call. No node is kept for some time after that.
func TestAKeptNodeIsReleased(t *testing.T) {
	b, big := largeAndSmall(t)
	report := func() { b.step(&Event{Kind: EvHeartbeat, Heartbeat: b.report("a", 2, 0)}) }
	report()
	b.invoke("s1", "small")
	b.invoke("s0", "small")
	b.ran("s0", "a")
	b.invoke("big", "big")
	b.ran("big", "")
	tick := func(d time.Duration) {
		b.after(d)
		b.z.fleet.nodes[0].contact.lastSeen = b.now
		b.step(&Event{Kind: EvTick})
	}
	if tick(minClearWait - time.Millisecond); b.z.queue.clearing.n != nil {
		t.Fatalf("a node is kept for a call that has waited for less than %v", minClearWait)
	}
	b.z.fleet.nodes[0].health.avoidUntil = b.now.Add(2 * time.Second)
	if tick(1500 * time.Millisecond); b.z.queue.clearing.n != nil {
		t.Fatal("a node that rests after failures is kept")
	}
	if tick(500 * time.Millisecond); b.z.queue.clearing.c == nil || b.z.queue.clearing.c.inv.ID != "big" {
		t.Fatal("no node is kept for an old call")
	}
	if v := b.view().Nodes(b.now)[0]; v.KeptFor != "big" {
		t.Errorf("the view says kept for %q", v.KeptFor)
	}
	b.done("s0", "a", func(c *wire.Completion) { c.MemUsedMB, c.Sandboxes = 100, nil })
	b.invoke("s2", "small")
	b.ran("s2", "") // a slot is free, but the node is kept
	big.Version, big.MemoryMB = 2, 2000
	b.step(&Event{Kind: EvFunctions, Functions: []api.Function{big}})
	if tick(time.Second); b.z.queue.clearing.n != nil {
		t.Error("it is kept for a call that has become too large for it")
	}
	if v := b.view().Nodes(b.now)[0]; v.KeptFor != "" {
		t.Errorf("let go, the view says kept for %q", v.KeptFor)
	}
	big.Version, big.MemoryMB = 3, 950
	b.step(&Event{Kind: EvFunctions, Functions: []api.Function{big}})
	if tick(time.Second); b.z.queue.clearing.n != nil {
		t.Error("it is kept again a second after it was for a second: the others are to have seven times as long")
	}
	if tick(10 * time.Second); b.z.queue.clearing.n == nil {
		t.Error("it is not kept again after eleven seconds")
	}
	if tick(time.Hour); b.z.queue.clearing.n != nil {
		t.Error("it is kept for an hour for a run that does not end")
	}
}

// Running calls count as use. Otherwise a tenant with long calls would seem to use nothing.
func TestUseCountsWhileCallsRun(t *testing.T) {
	b := newBed(t, nil)
	b.node("a", 2, 2)
	b.invoke("i1", "f")
	b.after(10 * time.Second)
	b.invoke("i2", "f")
	b.after(20 * time.Second)
	u := b.z.queue.tenants.byName["t"]
	if got := u.now(b.now); got != 50 {
		t.Errorf("30 s and 20 s of slots that go on count as %v", got)
	}
	b.done("i1", "a")
	b.done("i2", "a")
	if got := u.now(b.now); got < 48 || got > 50 || u.starts != 0 {
		t.Errorf("once they have ended as %v, and %d is left of their starts", got, u.starts)
	}
}

// Slots that a class could not use do not count for its turn.
func TestTurnsCountUsableSlots(t *testing.T) {
	b := newBed(t, nil)
	f, _ := b.view().Function("t/f")
	g := f
	g.Name, g.Needs = "g", api.Labels{Tags: []string{"gpu"}}
	b.step(&Event{Kind: EvFunctions, Functions: []api.Function{g}})
	b.node("plain", 1, 1)
	hb := b.report("special", 1, 0)
	hb.Labels.Tags = []string{"gpu"}
	b.step(&Event{Kind: EvHeartbeat, Heartbeat: hb})
	call := func(id, fn string, priority uint8) {
		b.invoke(id, fn, func(i *api.Invocation) { i.Priority = priority })
	}
	call("g0", "g", 5)
	b.ran("g0", "special")
	call("f0", "f", 9)
	b.ran("f0", "plain")
	call("deferrable", "g", 1)
	call("latency", "g", 9)
	for i := range 20 {
		call(fmt.Sprint("f", i+1), "f", 9)
		b.after(20 * time.Millisecond)
		b.done(fmt.Sprint("f", i), "plain")
		b.ran(fmt.Sprint("f", i+1), "plain")
	}
	b.done("g0", "special", func(c *wire.Completion) {
		c.Sandboxes = []wire.SandboxReport{{Function: "t/g@1", State: api.SandboxPrepared, Idle: 1, MemoryMB: 100}}
	})
	b.ran("latency", "special")
}
