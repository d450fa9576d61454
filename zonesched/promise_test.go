package zonesched

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/zonesched/policy"
)

// Property: waits in other zones count. A call is delayed here only for the rest of DelayMax, and a forwarded call
// takes the time with it that it has waited.
func TestForwardingDoesNotResetTheWait(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		b := newBed(t, nil)
		delayMax := policy.DefaultConfig().DelayMax
		before := time.Duration(rapid.IntRange(0, 3000).Draw(rt, "waited_ms")) * time.Millisecond
		b.node("cold", 1, 0)
		b.node("warm", 1, 1)
		b.invoke("i1", "f")
		b.ran("i1", "warm")
		b.after(time.Duration(rapid.IntRange(0, 9).Draw(rt, "later_ms")) * time.Millisecond)
		arrived := b.now
		b.invoke("i2", "f", func(i *api.Invocation) { i.WaitedMs = ms(before) })
		for find(b.acts, ActRun, "i2") == nil {
			w := needed(rt, b.acts, ActWake, "i2", "it neither runs nor is there a wake")
			b.now = w.At
			b.node("cold", 1, 0)
			b.node("warm", 1, 1)
			b.step(&Event{Kind: EvWake, ID: "i2", Gen: w.Gen})
			if waited := before + b.now.Sub(arrived); waited > delayMax+time.Millisecond {
				rt.Fatalf("%v elsewhere and %v here: want no more than %v in all", before, b.now.Sub(arrived), delayMax)
			}
		}
		// Now no slot is free, and another zone has room.
		b.invoke("i3", "f", func(i *api.Invocation) { i.WaitedMs = ms(before) })
		here := time.Duration(rapid.IntRange(3000, 9000).Draw(rt, "here_ms")) * time.Millisecond
		from := b.now
		b.after(here)
		b.step(&Event{
			Kind: EvGrant,
			Grant: &wire.Grant{
				ID: 1, From: "core", To: "z", Epoch: api.Epoch{Generation: 1, Revision: 9}, Slots: 1, TTLMs: 1000,
			},
		})
		a := needed(rt, b.acts, ActForward, "i3", "not forwarded")
		if want := ms(before + b.now.Sub(from)); a.Call.WaitedMs != want {
			rt.Fatalf("it left with %v ms waited, want %v", a.Call.WaitedMs, want)
		}
	})
}

// Property: in a full zone, a call without a match gets one of the next eight slots once it is the oldest and has
// waited for four times DelayMax.
func TestAgeIsBoundedInAFullZone(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		b := newBed(t, nil)
		g, _ := b.view().Function("t/f")
		g.Name = "g"
		b.step(&Event{Kind: EvFunctions, Functions: []api.Function{g}})
		b.node("a", 1, 1)
		b.invoke("first", "f")
		ahead := rapid.IntRange(0, 5).Draw(rt, "ahead")
		for i := range ahead {
			b.invoke(fmt.Sprint("ahead", i), "f")
		}
		b.after(time.Millisecond)
		b.invoke("g", "g")
		arrived, at, slots := b.now, "first", 0
		for i := 0; ; i++ {
			for k := range rapid.IntRange(1, 4).Draw(rt, "more") {
				b.invoke(fmt.Sprint("more", i, "-", k), "f")
			}
			b.after(time.Duration(rapid.IntRange(20, 1500).Draw(rt, "run_ms")) * time.Millisecond)
			old := b.now.Sub(arrived) > 4*policy.DefaultConfig().DelayMax && b.z.queue.waiting[0].inv.ID == "g"
			b.done(at, "a")
			a := needed(rt, b.acts, ActRun, "", "a freed slot stays empty")
			if at = a.ID; at == "g" {
				return
			}
			if old {
				slots++
			}
			if slots >= policy.StartPart {
				rt.Fatalf("%d slots since the call is old and the oldest, and it has none", slots)
			}
		}
	})
}

// Property: in a full zone, each waiting class gets its share of the freed slots. A waiting tenant is never much
// further behind the mean of its class than the limit from which it goes first. Calls run for up to 3 s.
func TestClassesAndTenantsGetTheirShare(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		b := newBed(t, nil)
		f, _ := b.view().Function("t/f")
		oneClass := rapid.Bool().Draw(rt, "one class")
		tenants := []string{"t", "u", "v"}[:rapid.IntRange(2, 3).Draw(rt, "tenants")]
		fns := []api.Function{f}
		for _, name := range tenants[1:] {
			g := f
			g.Tenant = name
			fns = append(fns, g)
		}
		b.step(&Event{Kind: EvFunctions, Functions: fns})
		b.node("a", 1, 1)
		b.invoke("first", "f")
		waiting := map[string]*api.Invocation{}
		n := 0
		come := func(tenant string) {
			n++
			inv := &api.Invocation{ID: fmt.Sprint("i", n), Tenant: tenant, Function: "f", Priority: 5}
			if !oneClass {
				inv.Priority = rapid.SampledFrom([]uint8{1, 5, 9}).Draw(rt, "priority")
			}
			if b.step(&Event{Kind: EvArrive, Call: inv}); find(b.acts, ActRespond, inv.ID) == nil {
				waiting[inv.ID] = inv
			}
		}
		at, of := "first", "t" // the running call and its tenant
		var passed [classes]uint32
		for range 100 {
			for _, name := range tenants { // each tenant has a waiting call, and t has many
				if b.z.queue.tenants.tenantWaiting(name) == 0 {
					come(name)
				}
			}
			for range rapid.IntRange(0, 6).Draw(rt, "more") {
				come("t")
			}
			took := rapid.IntRange(20, 3000).Draw(rt, "run_ms")
			b.after(time.Duration(took) * time.Millisecond)
			b.done(at, "a", func(m *wire.Completion) {
				m.RunMs = float64(took)
				m.Sandboxes = []wire.SandboxReport{{Function: of + "/f@1", State: api.SandboxPrepared, Idle: 1,
					MemoryMB: 100}}
			})
			a := needed(rt, b.acts, ActRun, "", "a freed slot stays empty")
			got, inClass, inTenant := waiting[a.ID], map[class]bool{}, map[string]bool{}
			for _, inv := range waiting {
				inClass[classOf(inv.Priority)], inTenant[inv.Tenant] = true, true
			}
			for k := range classes {
				switch {
				case classOf(got.Priority) == k || !inClass[k]:
					passed[k] = 0
				default:
					passed[k]++
				}
				// one more, since both can be due at once
				if k != classLatency && passed[k] > map[class]uint32{classDeferrable: 16, classDefault: 4}[k] {
					rt.Fatalf("class %d waits, and %d freed slots have passed it", k, passed[k])
				}
			}
			if err := b.z.Check(); err != nil {
				rt.Fatal(err)
			}
			delete(waiting, a.ID)
			at, of = a.ID, got.Tenant
			if oneClass && len(inTenant) == len(tenants) {
				mean := 0.
				for _, name := range tenants {
					mean += b.z.queue.tenants.tenant(b.now, name).decay(b.now) / float64(len(tenants))
				}
				for _, name := range tenants {
					if u := b.z.queue.tenants.tenant(b.now, name).used; mean-u > farBehind+3*float64(len(tenants)) {
						rt.Fatalf("tenant %s waits, and is %v slot-seconds behind the mean of %v", name, mean-u, mean)
					}
				}
			}
		}
	})
}

// Property: at most a third of the nodes are in quarantine, and never the only one.
func TestQuarantineLeavesTwoThirds(t *testing.T) {
	most := 0
	rapid.Check(t, func(rt *rapid.T) {
		b := newBed(t, nil)
		n := rapid.IntRange(1, 9).Draw(rt, "nodes")
		running := map[string]string{}
		for i := range rapid.IntRange(1, 60).Draw(rt, "calls") {
			for k := range n {
				if name := fmt.Sprint("n", k); b.z.fleet.byName[name] == nil ||
					len(b.z.fleet.byName[name].running) == 0 {
					b.node(name, 1, 1)
				}
			}
			id := fmt.Sprint("i", i)
			b.invoke(id, "f")
			if a := find(b.acts, ActRun, id); a != nil {
				running[id] = a.Node
				outcome := rapid.SampledFrom([]api.Outcome{
					api.OutcomeInternal, api.OutcomeInternal, api.OutcomeInternal, api.OutcomeOK,
				}).Draw(rt, "outcome")
				b.after(time.Millisecond)
				b.done(id, a.Node, func(c *wire.Completion) { c.Outcome = outcome })
			}
			out := 0
			for _, node := range b.z.fleet.nodes {
				if node.health.quarantined {
					out++
				}
			}
			if most = max(most, out); 3*out > n || out == n {
				rt.Fatalf("%d of %d nodes are in quarantine", out, n)
			}
			b.after(time.Duration(rapid.IntRange(0, 800).Draw(rt, "pause_ms")) * time.Millisecond)
			b.step(&Event{Kind: EvTick})
		}
	})
	if most == 0 {
		t.Error("no node was ever in quarantine: nothing was tested")
	}
}

// A call does not wait for a node that is in quarantine.
func TestNoCallWaitsForANodeInQuarantine(t *testing.T) {
	b := newBed(t, nil)
	b.node("warm", 1, 1)
	b.node("cold", 1, 0)
	b.node("other", 1, 0)
	b.invoke("i1", "f")
	b.ran("i1", "warm")
	b.invoke("i2", "f")
	b.ran("i2", "")
	for range quarantineAfter {
		b.z.quarantine(b.now, b.z.fleet.byName["warm"])
	}
	b.step(&Event{Kind: EvWake, ID: "nobody"})
	if a := find(b.acts, ActRun, "i2"); a == nil || a.Node == "warm" {
		t.Errorf("it waits on: %v", text(b.acts))
	}
}

// A node stays in use if no other one with its labels is in service. Draining nodes do not count. A short pause does
// not end a quarantine.
func TestQuarantineNeverTakesTheLast(t *testing.T) {
	for name, alike := range map[string]func(n *node, i int){
		"the others drain":             func(n *node, i int) { n.health.draining = i > 0 },
		"the others have other labels": func(n *node, i int) { n.profile = &profile{} },
		"the others are quarantined":   func(n *node, i int) { n.health.quarantined = i > 0 },
		"":                             func(*node, int) {},
	} {
		b := newBed(t, nil)
		for i := range 4 {
			b.node(fmt.Sprint("n", i), 1, 1)
			alike(b.z.fleet.nodes[i], i)
		}
		n := b.z.fleet.nodes[0]
		for range quarantineAfter {
			b.z.quarantine(b.now, n)
		}
		if n.health.quarantined != (name == "") {
			t.Errorf("%s: quarantined %v", name, n.health.quarantined)
		}
		until := n.health.avoidUntil
		if n.health.pause(b.now); name == "" && n.health.avoidUntil != until {
			t.Errorf("a pause ends the quarantine at %v instead of %v", n.health.avoidUntil, until)
		}
	}
}

// Property (I13): whatever nodes fail, retries of calls that may have run stay within their budget, and every call is
// answered once.
func TestRetriesStayWithinTheirBudget(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		b := newBed(t, func(c *Config) { c.RetryBudget = .1 })
		const nodes = 3
		boots := [nodes]uint64{}
		beat := func(k int) {
			hb := b.report(fmt.Sprint("n", k), 4, 4)
			hb.Boot = 1 + boots[k]
			b.step(&Event{Kind: EvHeartbeat, Heartbeat: hb})
		}
		answers := map[string]int{}
		count := func() {
			for i := range b.acts {
				if a := &b.acts[i]; a.Kind == ActRespond {
					answers[a.ID]++
				}
			}
		}
		for k := range nodes {
			beat(k)
		}
		calls := 0
		for range rapid.IntRange(50, 250).Draw(rt, "events") {
			if rapid.IntRange(0, 2).Draw(rt, "event") > 0 {
				b.invoke(fmt.Sprint("i", calls), "f", func(i *api.Invocation) { i.IdemKey = "k" })
				calls++
			} else {
				k := rapid.IntRange(0, nodes-1).Draw(rt, "node")
				boots[k]++
				beat(k) // its calls are lost
			}
			count()
			b.after(time.Millisecond)
			c := b.view().Counters()
			if limit := 11 + .1*float64(c.Accepted); float64(c.Retries) > limit {
				rt.Fatalf("%d retries of %d calls: want at most %v", c.Retries, c.Accepted, limit)
			}
		}
		for id, n := range answers {
			if n != 1 {
				rt.Fatalf("%s was answered %d times", id, n)
			}
		}
		if got := len(answers) + b.view().InProgress(); got != calls {
			rt.Fatalf("%d answered and %d under way, of %d calls", len(answers), b.view().InProgress(), calls)
		}
	})
}

// Property (I12): the grants to other zones are never for more calls than the zone's slots can start until the next
// grants.
func TestGrantsAreLimitedByFreeSlots(t *testing.T) {
	promised := 0
	rapid.Check(t, func(rt *rapid.T) {
		b := newBed(t, nil)
		shares := []api.Share{{Class: "*", From: "z", To: "a", Permille: 500}} // not for this zone
		for i := range rapid.IntRange(1, 5).Draw(rt, "zones") {
			shares = append(shares, api.Share{
				Class: "*", From: fmt.Sprint("from", i), To: "z",
				Permille: rapid.IntRange(0, 1000).Draw(rt, "permille"),
			})
		}
		b.step(&Event{Kind: EvShares, Shares: shares})
		nodes := rapid.SampledFrom([]int{1, 1, 1, 2, 4}).Draw(rt, "nodes")
		for i := range rapid.IntRange(1, 40).Draw(rt, "steps") {
			for k := range nodes {
				if name := fmt.Sprint("n", k); b.z.fleet.byName[name] == nil {
					b.node(name, rapid.IntRange(1, 4).Draw(rt, "slots"), 1)
				}
			}
			for range rapid.IntRange(0, 3).Draw(rt, "calls") {
				b.invoke(fmt.Sprintf("i%d-%d", i, b.view().Counters().Accepted), "f")
			}
			b.after(250 * time.Millisecond)
			free, slots := 0, 0
			for _, n := range b.z.fleet.nodes {
				if n.health.usable(b.now) {
					free += max(n.free(), 0)
					slots += max(n.free(), 0) + len(n.running)
				}
			}
			sum := 0
			b.step(&Event{Kind: EvTick})
			for k := range b.acts {
				if a := &b.acts[k]; a.Kind == ActGrant {
					sum += a.Grant.Slots
				}
			}
			if promised += sum; float64(sum)/overcommit > float64(free)+float64(slots)*callsPerSlot(b.z.fleet.meanMs()) {
				rt.Fatalf("%d calls are promised room, %d of %d slots are free", sum, free, slots)
			}
			for _, n := range b.z.fleet.nodes {
				if len(n.running) > 0 && rapid.Bool().Draw(rt, "ends") {
					b.done(n.running[0].id, n.name)
				}
			}
		}
	})
	if promised == 0 {
		t.Error("nothing was ever promised: nothing was tested")
	}
}

// Property: prewarms take at most half of the free slots and evict nothing that a function asks for. Beyond warmStep
// in the zone, a node starts one for each core. Each failure in a row makes the pause longer. If one node has room for
// all sandboxes that functions ask for, they get them in the end.
func TestPrewarmsKeepTheirLimits(t *testing.T) {
	begun, evicted, failed, settled := 0, 0, 0, 0
	rapid.Check(t, func(rt *rapid.T) {
		b := newBed(t, nil)
		var fns []api.Function
		asked, askedMB := 0, 0
		for i := range rapid.IntRange(1, 5).Draw(rt, "functions") {
			f := api.Function{
				Tenant: "t", Name: fmt.Sprint("g", i), Version: 1, Runtime: api.RuntimeProcess,
				Artifact: strings.Repeat(fmt.Sprint(i), 64), Timeout: 10 * time.Second,
			}
			f.MemoryMB, f.MinWarm = 100*rapid.IntRange(1, 3).Draw(rt, "memory"),
				rapid.IntRange(0, 4).Draw(rt, "min_warm")
			asked, askedMB = asked+f.MinWarm, askedMB+f.MinWarm*f.MemoryMB
			fns = append(fns, f)
		}
		b.step(&Event{Kind: EvFunctions, Functions: fns})
		nodes := rapid.SampledFrom([]int{1, 1, 1, 2, 4}).Draw(rt, "nodes")
		for k := range nodes {
			hb := b.report(fmt.Sprint("n", k), rapid.SampledFrom([]int{1, 2, 3, 4, 6, 24}).Draw(rt, "slots"), 0)
			hb.Cores = 1
			hb.MemMB = 300 * rapid.IntRange(1, 6).Draw(rt, "node_memory")
			b.step(&Event{Kind: EvHeartbeat, Heartbeat: hb})
		}
		have := func(f *api.Function) int { return b.z.fleet.holdings[f.Key()].idle + b.z.fleet.holdings[f.Key()].refs }
		var inProgress []*Action
		retryAt, pauses := map[string]time.Time{}, map[string]time.Duration{}
		event := func(ev *Event, most int) {
			before := map[string]int{}
			for i := range fns {
				before[fns[i].Key()] = have(&fns[i])
			}
			n := 0
			for _, a := range b.step(ev) {
				if a.Kind != ActRun {
					continue
				}
				n++
				coreIsTaken := slices.ContainsFunc(inProgress, func(other *Action) bool { return other.Node == a.Node })
				if coreIsTaken && len(inProgress) >= warmStep {
					rt.Fatalf("%s starts a second sandbox on its core, beside %d in the zone", a.Node, len(inProgress))
				}
				inProgress = append(inProgress, &a)
				evicted += len(a.Run.Evict)
				if id := a.Run.Fn.ID(); ev.Kind == EvTick && b.now.Before(retryAt[id]) {
					rt.Fatalf("%s is tried again %v before its time", id, retryAt[id].Sub(b.now))
				}
			}
			if begun += n; n > most {
				rt.Fatalf("%d prewarms at once: want at most %d", n, most)
			}
			if s := &b.z.fleet.totals; n > 0 && s.warming > s.free {
				rt.Fatalf("%d slots start sandboxes, %d are free", s.warming, s.free)
			}
			for i := range fns {
				if f := &fns[i]; have(f) < min(f.MinWarm, before[f.Key()]) {
					rt.Fatalf(
						"%s asks for %d sandboxes, and has %d of the %d that it had", f.ID(), f.MinWarm, have(f),
						before[f.Key()],
					)
				}
			}
			if err := b.z.Check(); err != nil {
				rt.Fatal(err)
			}
		}
		end := func(k int, outcome api.Outcome) {
			a := inProgress[k]
			inProgress = append(inProgress[:k], inProgress[k+1:]...)
			f, n := &a.Run.Fn, b.z.fleet.byName[a.Node]
			s := n.sandbox(b.z.fleet.holdings[f.Key()])
			m := &wire.Completion{
				Node: a.Node, Boot: 1, ID: a.ID, Epoch: b.z.Epoch(), Outcome: outcome, InitMs: 100,
				MemUsedMB: n.load.usedMB,
			}
			box := wire.SandboxReport{
				Function: f.Key(), State: api.SandboxPrepared, Idle: s.idle, Busy: s.busy - 1, MemoryMB: f.MemoryMB,
			}
			if outcome == api.OutcomeOK {
				box.Idle++
				pauses[f.ID()] = 0
			} else {
				m.MemUsedMB -= f.MemoryMB
				failed++
				pauses[f.ID()] = min(max(2*pauses[f.ID()], warmRetry), warmRetryMax)
				retryAt[f.ID()] = b.now.Add(pauses[f.ID()])
			}
			m.Sandboxes = []wire.SandboxReport{box}
			b.step(&Event{Kind: EvCompletion, Completion: m})
		}
		for range rapid.IntRange(1, 60).Draw(rt, "events") {
			switch rapid.IntRange(0, 3).Draw(rt, "event") {
			case 0:
				f := &fns[rapid.IntRange(0, len(fns)-1).Draw(rt, "function")]
				count := rapid.IntRange(1, 6).Draw(rt, "count")
				event(&Event{Kind: EvPrewarm, ID: f.ID(), Count: count}, count)
			case 1, 2:
				b.after(time.Duration(rapid.SampledFrom([]int{50, 200, 300, 600, 2000}).Draw(rt,
					"ms")) * time.Millisecond)
				event(&Event{Kind: EvTick}, warmBatch)
			case 3:
				if len(inProgress) > 0 {
					end(rapid.IntRange(0, len(inProgress)-1).Draw(rt, "ends"), rapid.SampledFrom([]api.Outcome{
						api.OutcomeOK, api.OutcomeInternal,
					}).Draw(rt, "outcome"))
				}
			}
			for k := range nodes {
				b.z.fleet.byName[fmt.Sprint("n", k)].contact.lastSeen = b.now
			}
		}
		// From now on no prewarm fails.
		for range 40 {
			for len(inProgress) > 0 {
				end(0, api.OutcomeOK)
			}
			b.after(warmRetryMax)
			for k := range nodes {
				b.z.fleet.byName[fmt.Sprint("n", k)].contact.lastSeen = b.now
			}
			event(&Event{Kind: EvTick}, warmBatch)
		}
		// of several nodes, one may have the slots and another the memory
		if n := b.z.fleet.nodes[0]; nodes > 1 || b.z.fleet.totals.slots < 2 || n.spec.memMB < askedMB+300 {
			return
		}
		settled += min(asked, 1)
		for i := range fns {
			if f := &fns[i]; have(f) < f.MinWarm {
				rt.Fatalf("%s asks for %d sandboxes, and has %d though there is room", f.ID(), f.MinWarm, have(f))
			}
		}
	})
	if testing.Short() {
		return // too few tries
	}
	if begun == 0 || evicted == 0 || failed == 0 || settled == 0 {
		t.Errorf(
			"%d prewarms, %d sandboxes evicted, %d failures, %d beds with room for all: hardly anything was tested",
			begun, evicted, failed, settled,
		)
	}
}

// An eviction costs what calls lose without the sandbox in ten seconds, but at most one new start. Each call misses
// the only sandbox. One of several is missed only by calls that find the others busy.
func TestCostOfAnEviction(t *testing.T) {
	b := newBed(t, nil)
	b.node("a", 8, 1)
	f, h := b.z.fleet.fns["t/f"], b.z.fleet.fns["t/f"].h
	f.lastAt = b.now
	for _, c := range []struct {
		rate, runMs, coldMs, prepMs float64
		idle, busy, gone            int
		silent                      time.Duration
		want                        float64
	}{
		{rate: .05, runMs: 100, coldMs: 2000, idle: 1, want: 1000}, // once in 20 s: half a start
		// the function asks for all of them
		{rate: 5, runMs: 100, coldMs: 2000, idle: 1, want: 2000},
		{rate: 5, runMs: 100, coldMs: 2000, prepMs: 30, idle: 1, want: 30}, // the node keeps what it has compiled
		// the other one is busy for a fifth of the time: M/M/1
		{rate: 2, runMs: 100, coldMs: 2000, idle: 2, want: 10 * 2 * 100 * .2 / (1 - .2)},
		// the same, whether or not it is busy now
		{rate: 2, runMs: 100, coldMs: 2000, idle: 1, busy: 1, want: 20 * 100 * .2 / .8},
		// one of three is evicted already
		{rate: 2, runMs: 100, coldMs: 2000, idle: 3, gone: 1, want: 20 * 100 * .2 / .8},
		{rate: 2, runMs: 600, coldMs: 2000, idle: 2, want: 2000}, // one sandbox cannot serve them
		// no call for 20 s
		{rate: 5, runMs: 100, coldMs: 2000, idle: 1, silent: 20 * time.Second, want: 1000},
		// after longer gaps the forecast counts, and the history is empty
		{rate: 5, runMs: 100, coldMs: 2000, idle: 1, silent: 100 * time.Second, want: 0},
		{rate: 5, runMs: 100, coldMs: 0, idle: 1, want: 0}, // the time of a start is not known
	} {
		f.gapMs, f.prepMs, h.loss = ewma{v: 1000 / c.rate, n: 1}, ewma{}, loss{}
		if c.prepMs > 0 {
			f.prepMs = ewma{v: c.prepMs, n: 1}
		}
		f.runMs.v, f.coldMs.v, h.idle, h.refs = c.runMs, c.coldMs, c.idle, c.busy
		if got := h.evictMs(b.now.Add(c.silent), c.gone); math.Abs(got-c.want) > 1e-6*(1+c.want) {
			t.Errorf("%+v: %v", c, got)
		}
	}
	// One of many is hardly missed: in M/M/4 at half its capacity, a call waits for .087 of a run (Erlang C), and by
	// the approximation for .112.
	f.gapMs, f.runMs.v, f.coldMs.v, h.idle, h.refs, h.loss = ewma{v: 50, n: 1}, 100, 2000, 5, 0, loss{}
	if got := h.lossMs(b.now, 0) / 20 / 100; got < .08 || got > .12 {
		t.Errorf("one of five, of which two are busy: a mean wait of %v runs", got)
	}
	if got := (&holding{key: "deleted@1"}).evictMs(b.now, 0); got != 0 {
		t.Errorf("of a function that is gone: %v", got)
	}
}

// needed is like find, but ends the test with the message fault if there is no such action.
func needed(t rapid.TB, acts []Action, kind ActionKind, id, fault string) *Action {
	t.Helper()
	if a := find(acts, kind, id); a != nil {
		return a
	}
	t.Fatalf("%s: %v", fault, text(acts))
	return nil
}
