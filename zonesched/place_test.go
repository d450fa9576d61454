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
)

// machine is a real node in this test.
type machine struct {
	name     string
	labels   api.Labels
	slots    int
	memMB    int
	boot     uint64
	booted   time.Time
	down     bool
	draining bool
	runs     map[string]*wire.Run
	idle     map[string]int
	seen     uint64
}

// placements is a test in which nodes with labels come, go, drain and restart, while functions with needs are deployed
// and called.
type placements struct {
	t     *rapid.T
	z     *Zone
	now   time.Time
	nodes []*machine
	calls int
	gens  map[string]uint32
	sent  map[string]string // node and attempt of each call's last dispatch
}

var (
	someLabels = []api.Labels{
		{}, {Arch: "amd64"}, {Arch: "arm64"}, {Arch: "amd64", Accelerator: "gpu-a100"},
		{Arch: "amd64", Runs: []string{"zip", "nodejs"}}, {Arch: "amd64", Tags: []string{"ssd"}},
		{Arch: "arm64", Accelerator: "gpu-t4", Tags: []string{"eu", "ssd"}},
	}
	someNeeds = []api.Labels{
		{}, {}, {Arch: "arm64"}, {Accelerator: "gpu"}, {Accelerator: "gpu-a100"}, {Tags: []string{"ssd"}},
		{Arch: "riscv64"},
	}
)

func (p *placements) machine() *machine {
	return p.nodes[rapid.IntRange(0, len(p.nodes)-1).Draw(p.t, "node")]
}

func (p *placements) boot(m *machine) {
	m.boot++
	m.down, m.draining, m.booted, m.seen = false, false, p.now, 0
	m.labels, m.slots = rapid.SampledFrom(someLabels).Draw(p.t, "labels"), rapid.IntRange(1, 6).Draw(p.t, "slots")
	m.runs, m.idle = map[string]*wire.Run{}, map[string]int{}
}

func (p *placements) boxes(m *machine) (out []wire.SandboxReport) {
	busy := map[string]int{}
	for _, r := range m.runs {
		busy[r.Fn.Key()]++
	}
	for _, key := range p.keys(m) {
		out = append(out, wire.SandboxReport{
			Function: key, State: api.SandboxPrepared, Idle: m.idle[key], Busy: busy[key], MemoryMB: 100,
		})
	}
	return out
}

func (p *placements) keys(m *machine) []string {
	all := map[string]bool{}
	for key := range m.idle {
		all[key] = true
	}
	for _, r := range m.runs {
		all[r.Fn.Key()] = true
	}
	return sortedKeys(all)
}

func (m *machine) mem() int {
	n := len(m.runs)
	for _, idle := range m.idle {
		n += idle
	}
	return 100 * n
}

func (p *placements) report(m *machine) {
	if m.down {
		return
	}
	hb := &wire.Heartbeat{
		Zone: "z", Node: m.name, Boot: m.boot, Epoch: p.z.Epoch(), SeenSeq: m.seen, Slots: m.slots, MemMB: m.memMB,
		MemUsedMB: m.mem(), Labels: m.labels,
		Draining: m.draining, UptimeMs: max(p.now.Sub(m.booted).Milliseconds(), 1), Sandboxes: p.boxes(m),
	}
	for _, id := range sortedKeys(m.runs) {
		hb.Running = append(hb.Running, wire.RunningReport{ID: id, Function: m.runs[id].Fn.Key()})
	}
	p.step(&Event{Kind: EvHeartbeat, Heartbeat: hb})
}

// finish ends one running call of a node, with a random outcome.
func (p *placements) finish(m *machine) {
	if m.down || len(m.runs) == 0 {
		return
	}
	id := rapid.SampledFrom(sortedKeys(m.runs)).Draw(p.t, "run")
	r := m.runs[id]
	delete(m.runs, id)
	c := &wire.Completion{
		Node: m.name, Boot: m.boot, ID: id, Epoch: r.Epoch, Attempt: r.Call.Attempt, RunMs: 10, InitMs: 5,
	}
	if c.Outcome = rapid.SampledFrom([]api.Outcome{
		api.OutcomeOK, api.OutcomeOK, api.OutcomeCrash,
	}).Draw(p.t, "outcome"); c.Outcome == api.OutcomeOK {
		m.idle[r.Fn.Key()]++
	} else {
		c.Code = api.CodeFunction
	}
	c.Sandboxes, c.MemUsedMB = p.boxes(m), m.mem()
	p.step(&Event{Kind: EvCompletion, Completion: c})
}

// take delivers a dispatch to its node. The node refuses it if it has gone, drains or has no room.
func (p *placements) take(m *machine, r *wire.Run) {
	if m.down {
		return
	}
	m.seen = max(m.seen, r.Seq)
	key := r.Fn.Key()
	code := api.CodeOK
	switch {
	case m.draining:
		code = api.CodeUnavailable
	case len(m.runs) >= m.slots:
		code = api.CodeOverloaded
	case m.idle[key] > 0 && !r.Prewarm:
		m.idle[key]--
	default:
		for _, k := range sortedKeys(m.idle) {
			for m.idle[k] > 0 && m.mem()+100 > m.memMB {
				m.idle[k]--
			}
		}
		if m.mem()+100 > m.memMB {
			code = api.CodeOverloaded
		}
	}
	if code != api.CodeOK {
		p.step(&Event{
			Kind: EvCompletion,
			Completion: &wire.Completion{
				Node: m.name, Boot: m.boot, ID: r.Call.ID, Epoch: r.Epoch, Attempt: r.Call.Attempt,
				Outcome: api.OutcomeRefused,
				Code:    code, MemUsedMB: m.mem(),
			},
		})
		return
	}
	m.runs[r.Call.ID] = r
}

func (p *placements) step(ev *Event) {
	acts := p.z.Step(p.now, ev, nil)
	if err := p.z.Check(); err != nil {
		p.t.Fatalf("after %s: %v", ev, err)
	}
	// The limit for prewarms is checked only if no call was decided in this tick: a decision changes the free slots.
	warmed, decided := map[*profile]bool{}, false
	for i := range acts {
		a := &acts[i]
		switch a.Kind {
		case ActWake:
			p.gens[a.ID] = a.Gen
			decided = decided || p.z.calls[a.ID] != nil
		case ActRun:
			n := p.z.fleet.byName[a.Node]
			if to := fmt.Sprintf("%s %d", a.Node, a.Run.Call.Attempt); p.sent[a.ID] == to {
				continue // it was lost: the node's reports will tell
			} else {
				p.sent[a.ID] = to
			}
			if needs := a.Run.Fn.Requires(); !n.listing.labels.Meet(&needs) {
				p.t.Fatalf("%s: %s that needs %s went to a node with %s", ev, a.ID, &needs, &n.listing.labels)
			}
			if n.health.draining || !n.health.live {
				p.t.Fatalf("%s: %s went to %s, which drains or is lost", ev, a.ID, a.Node)
			}
			if a.Run.Prewarm {
				warmed[n.profile] = true
			}
			decided = decided || !a.Run.Prewarm
		}
	}
	if ev.Kind == EvTick && !decided {
		for q := range warmed {
			if s := q.totals; s.warming > s.free {
				p.t.Fatalf("of %d free slots prewarms took more than half: %d are left", s.free+s.warming, s.free)
			}
		}
	}

	for i := range acts {
		if a := &acts[i]; a.Kind == ActRun {
			for _, m := range p.nodes {
				if m.name == a.Node && rapid.IntRange(0, 20).Draw(p.t, "lost") > 0 {
					p.take(m, a.Run)
				}
			}
		}
	}
}

func (p *placements) deploy(k int, version uint64) {
	f := api.Function{
		Tenant: "t", Name: fmt.Sprint("f", k), Version: version, Runtime: api.RuntimeProcess,
		Artifact: strings.Repeat("a", 64), ArtifactBytes: 1, MemoryMB: 100, Timeout: 10 * time.Second,
	}
	f.Needs, f.MinWarm = rapid.SampledFrom(someNeeds).Draw(p.t, "needs"),
		rapid.SampledFrom([]int{0, 0, 1, 4}).Draw(p.t, "min_warm")
	if rapid.IntRange(0, 3).Draw(p.t, "packed") == 0 {
		f.Package, f.Interpreter = api.PackageZip, rapid.SampledFrom([]string{"", "nodejs", "python3"}).Draw(p.t, "by")
	}
	p.step(&Event{Kind: EvFunctions, Functions: []api.Function{f}})
}

// Properties, whatever nodes and functions come and go: calls and prewarms go only to nodes in service that have what
// the function needs, prewarms leave half of the free slots, and the indices are exact after each step.
func TestCallsFitTheirNodes(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		cfg := DefaultConfig()
		cfg.Zone, cfg.Seed = "z", rapid.Uint64().Draw(t, "seed")
		cfg.Candidates = rapid.SampledFrom([]int{2, 4, 32}).Draw(t, "candidates")
		cfg.Policy = rapid.SampledFrom([]string{"rubato", "least-loaded", "random", "ch-rlu", "openwhisk"}).Draw(t,
			"policy")
		z, err := New(cfg)
		if err != nil {
			t.Fatal(err)
		}
		p := &placements{t: t, z: z, now: t0, gens: map[string]uint32{}, sent: map[string]string{}}
		p.step(&Event{Kind: EvLead, Epoch: api.Epoch{Generation: 1, Revision: 5}})
		p.step(&Event{Kind: EvPredictor, Predictor: times{1.5}})
		for i := range rapid.IntRange(1, 12).Draw(t, "nodes") {
			m := &machine{name: fmt.Sprint("n", i), memMB: rapid.SampledFrom([]int{200, 600}).Draw(t, "memory")}
			p.nodes = append(p.nodes, m)
			p.boot(m)
		}
		const functions = 4
		for k := range functions {
			p.deploy(k, 1)
		}
		version := uint64(1)
		for range rapid.IntRange(10, 150).Draw(t, "steps") {
			p.now = p.now.Add(time.Duration(rapid.IntRange(0, 1200).Draw(t, "ms")) * time.Millisecond)
			switch rapid.IntRange(0, 9).Draw(t, "what") {
			case 0, 1:
				for _, m := range p.nodes {
					p.report(m)
				}
				p.step(&Event{Kind: EvTick})
			case 2, 3, 4:
				p.calls++
				p.step(&Event{
					Kind: EvArrive,
					Call: &api.Invocation{
						ID: fmt.Sprint("c", p.calls), Tenant: "t",
						Function: fmt.Sprint("f", rapid.IntRange(0, functions-1).Draw(t, "fn")),
					},
				})
			case 5, 6:
				p.finish(p.machine())
			case 7:
				if ids := sortedKeys(p.gens); len(ids) > 0 {
					id := rapid.SampledFrom(ids).Draw(t, "wake")
					p.step(&Event{Kind: EvWake, ID: id, Gen: p.gens[id]})
				}
			case 8:
				switch m := p.machine(); rapid.IntRange(0, 2).Draw(t, "fate") {
				case 0:
					m.down = true
				case 1:
					p.boot(m)
					p.report(m)
				case 2:
					m.draining = true
					p.report(m)
				}
			case 9:
				if rapid.Bool().Draw(t, "delete") {
					p.step(&Event{
						Kind: EvFunctions, Deleted: []string{fmt.Sprint("t/f",
							rapid.IntRange(0, functions-1).Draw(t, "fn"))},
					})
				} else {
					version++
					p.deploy(rapid.IntRange(0, functions-1).Draw(t, "fn"), version)
				}
			}
		}
	})
}

// wide is a zone of n nodes without an accelerator and three with one. Every 30th node has a tag.
func wide(t *testing.T, n int) *bed {
	b := newBed(t, nil)
	f, _ := b.view().Function("t/f")
	f.Name, f.Needs = "g", api.Labels{Accelerator: "gpu"}
	tagged := f
	tagged.Name, tagged.Needs = "s", api.Labels{Tags: []string{"ssd"}}
	b.step(&Event{Kind: EvFunctions, Functions: []api.Function{f, tagged}})
	for i := range n + 3 {
		hb := b.report(fmt.Sprintf("n%05d", i), 4, i%2)
		if (i+1)%(n/3) == 0 {
			hb.Labels.Accelerator = "gpu-a100"
		}
		if i%30 == 0 {
			hb.Labels.Tags = []string{"ssd"}
		}
		b.step(&Event{Kind: EvHeartbeat, Heartbeat: hb})
	}
	return b
}

// Nodes of the first release report no abilities. They get only functions that are one file.
func TestPackagesNeedNodesThatUnpackThem(t *testing.T) {
	b := newBed(t, nil)
	f, _ := b.view().Function("t/f")
	f.Name, f.Package = "zipped", api.PackageZip
	python := f
	python.Name, python.Interpreter = "python", "python3"
	b.step(&Event{Kind: EvFunctions, Functions: []api.Function{f, python}})
	b.step(&Event{Kind: EvHeartbeat, Heartbeat: b.report("old", 4, 0)})
	for name, want := range map[string]string{"zipped": "needs support of zips", "python": "needs interpreter python3"} {
		if code, why := b.z.fleet.whyUnplaceable(b.z.fleet.fns["t/"+name]); code != api.CodeUnavailable ||
			!strings.Contains(why, want) {
			t.Errorf("%s: %v, %q", name, code, why)
		}
	}
	hb := b.report("new", 4, 0)
	hb.Labels.Runs = []string{"zip", "nodejs"}
	b.step(&Event{Kind: EvHeartbeat, Heartbeat: hb})
	b.invoke("i", "zipped")
	if a := find(b.acts, ActRun, "i"); a == nil || a.Node != "new" {
		t.Errorf("the zip went to %+v", a)
	}
	if kinds := b.view().Kinds(8); len(kinds) != 1 || kinds[0].Labels.String() != "support of zips" {
		t.Errorf("the zone reports nodes with %+v", kinds)
	}
}

// In a zone of many nodes, a function finds all of the few nodes that it fits, without allocating.
func TestFewNodesOfManyAreFound(t *testing.T) {
	b := wide(t, 3000)
	inv := &api.Invocation{ID: "i", Tenant: "t", Function: "g"}
	if allocs := testing.AllocsPerRun(100, func() { b.z.Consider(b.now, inv) }); allocs > 0 {
		t.Errorf("%v allocations", allocs)
	}
	used := map[string]int{}
	for i := range 12 {
		id := fmt.Sprint("g", i)
		b.invoke(id, "g")
		used[find(b.acts, ActRun, id).Node]++
	}
	if len(used) != 3 {
		t.Errorf("12 calls for 12 slots went to %v", used)
	}
	b.invoke("waits", "g")
	b.ran("waits", "")
	if len(b.z.pricer.cands) < 3 {
		t.Errorf("with all slots taken %d candidates are left, want all three nodes", len(b.z.pricer.cands))
	}
	if err := b.z.Check(); err != nil {
		t.Error(err)
	}
}

// Round robin uses all nodes, although each decision looks at some of them only.
func TestRoundRobinMeetsAllOfManyNodes(t *testing.T) {
	b := newBed(t, func(c *Config) { c.Policy = "round-robin" })
	const nodes = 200
	for i := range nodes {
		b.node(fmt.Sprintf("n%03d", i), 4, i%2)
	}
	for i := range 2 * nodes {
		id := fmt.Sprint("c", i)
		b.invoke(id, "f")
		b.ran(id, fmt.Sprintf("n%03d", i%nodes))
	}
}

// Near nodes get the calls, once the distances are known. Nodes at about the same distance share them.
func TestNearNodesGoFirst(t *testing.T) {
	b := newBed(t, func(c *Config) { c.NodeTimeout = time.Minute }) // its nodes report only once
	away := map[string]time.Duration{
		"far": 15 * time.Millisecond, "near": 200 * time.Microsecond, "next": 500 * time.Microsecond,
	}
	for _, name := range []string{"far", "near", "next"} {
		b.node(name, 4, 4)
	}
	at := map[string]int{}
	for i := range 200 {
		id := fmt.Sprint("c", i)
		b.invoke(id, "f")
		node := find(b.acts, ActRun, id).Node
		if i >= 100 {
			at[node]++
		}
		b.after(10*time.Millisecond + away[node])
		b.done(id, node)
		b.step(&Event{Kind: EvTick})
	}
	if at["far"] > 0 || at["near"] < 30 || at["next"] < 30 {
		t.Errorf("the last hundred calls went to %v, want them shared by the near ones", at)
	}
}

// Sets of labels are limited. Nodes with further sets count as nodes without labels.
func TestProfilesAreBounded(t *testing.T) {
	b := newBed(t, nil)
	f, _ := b.view().Function("t/f")
	f.Name, f.Needs = "g", api.Labels{Tags: []string{"last"}}
	b.step(&Event{Kind: EvFunctions, Functions: []api.Function{f}})
	label := func(node, tag string) {
		hb := b.report(node, 1, 0)
		hb.Labels.Tags = []string{tag}
		b.step(&Event{Kind: EvHeartbeat, Heartbeat: hb})
	}
	for i := range maxProfiles + 5 {
		label(fmt.Sprint("n", i), fmt.Sprint("t", i))
	}
	label("late", "last")
	if len(b.z.fleet.profiles) != maxProfiles || b.z.fleet.byName["late"].profile.id != 0 {
		t.Fatalf("%d profiles, the last node in %d", len(b.z.fleet.profiles), b.z.fleet.byName["late"].profile.id)
	}
	b.invoke("g1", "g")
	b.responded("g1", api.CodeUnavailable)
	label("late", "")
	if b.z.fleet.byName["late"].profile.id != 0 {
		t.Error("a tag that is no name counted")
	}
	label("late", "last")
	label("n7", "t8") // A profile has lost its last node. A node that had none gets it with its next report.
	label("late", "last")
	b.invoke("g2", "g")
	b.ran("g2", "late")
	if err := b.z.Check(); err != nil {
		t.Error(err)
	}
}

func TestOperatorPrewarms(t *testing.T) {
	b := newBed(t, nil)
	b.node("a", 8, 0)
	b.node("b", 8, 0)
	b.step(&Event{Kind: EvPrewarm, ID: "t/f", Count: 5})
	on := map[string]int{}
	for i := range b.acts {
		if a := &b.acts[i]; a.Kind == ActRun {
			on[a.Node]++
		}
	}
	if on["a"]+on["b"] != 5 || min(on["a"], on["b"]) != 2 {
		t.Errorf("five sandboxes went to %v", on)
	}
	if b.step(&Event{Kind: EvPrewarm, ID: "t/none", Count: 5}); len(b.acts) != 0 {
		t.Errorf("for a function that is not known: %v", text(b.acts))
	}
}

// Choosing among a few of ten thousand nodes costs no more than choosing among all. With three nodes, all of them are
// scored.
func BenchmarkConstrainedPick(b *testing.B) {
	bed := wide(&testing.T{}, 10_000)
	all := 0.0
	for _, k := range []struct{ name, fn string }{{"any", "f"}, {"tagged", "s"}, {"gpu", "g"}} {
		b.Run(k.name, func(b *testing.B) {
			inv := &api.Invocation{ID: "i", Tenant: "t", Function: k.fn}
			b.ReportAllocs()
			for b.Loop() {
				bed.z.Consider(bed.now, inv)
			}
			perOp := float64(b.Elapsed()) / float64(b.N)
			if k.name == "any" {
				all = perOp
			}
			b.ReportMetric(perOp/all, "of-any")
		})
	}
}

// New nodes take the places of nodes that were lost long ago. A node that comes back sooner keeps its place.
func TestNewNodesTakeThePlacesOfLostOnes(t *testing.T) {
	b := newBed(t, nil)
	markLost := func() {
		b.after(b.z.cfg.NodeTimeout + time.Second)
		b.step(&Event{Kind: EvTick})
	}
	b.node("a", 1, 1)
	b.node("b", 1, 0)
	b.invoke("i1", "f")
	b.ran("i1", "a")
	b.invoke("i2", "f") // waits for a
	markLost()
	b.node("b", 1, 0)
	b.node("c", 1, 0)
	if len(b.z.fleet.nodes) != 3 {
		t.Fatalf("%d nodes: the lost ones were there a moment ago", len(b.z.fleet.nodes))
	}
	b.after(nodeRetention)
	b.node("b", 1, 0)
	b.node("d", 2, 1)
	if d := b.z.fleet.byName["d"]; len(b.z.fleet.nodes) != 3 || b.z.fleet.byName["a"] != nil || d == nil ||
		d.index != 0 || d.seq.sent != 0 || d.reserved.slots.from(0) != 0 {
		t.Fatalf("%d nodes, d: %+v", len(b.z.fleet.nodes), d)
	}
	if err := b.z.Check(); err != nil {
		t.Fatal(err)
	}
	b.done("i1", "a") // too late
	b.invoke("i3", "f")
	b.ran("i3", "d")
	b.done("i3", "d")
	b.responded("i3", api.CodeOK)
	b.node("a", 1, 0)
	if a := b.z.fleet.byName["a"]; a == nil || a == b.z.fleet.byName["d"] || len(b.z.fleet.nodes) != 4 {
		t.Fatalf("%d nodes, a: %+v", len(b.z.fleet.nodes), a)
	}
	for range 100 { // a node that comes and goes is listed once
		markLost()
		b.node("a", 1, 0)
	}
	if n := len(b.z.fleet.lost); n > len(b.z.fleet.nodes) {
		t.Errorf("%d places listed, %d nodes", n, len(b.z.fleet.nodes))
	}
}

// ended ends a call on a. The node reports that it has seen so many dispatches, and how many sandboxes of f and how
// much memory it has.
func (b *bed) ended(id string, seen uint64, idle, busy, memMB int) {
	b.done(id, "a", func(c *wire.Completion) {
		c.Epoch, c.SeenSeq, c.MemUsedMB = b.z.Epoch(), seen, memMB
		c.Sandboxes = []wire.SandboxReport{{
			Function: "t/f@1", State: api.SandboxPrepared, Idle: idle, Busy: busy, MemoryMB: 100,
		}}
	})
}

// sees checks what the zone knows of f's sandboxes and the memory in use on a.
func (b *bed) sees(idle, busy, memMB int) {
	b.t.Helper()
	n := b.z.fleet.byName["a"]
	if s := n.sandbox(b.z.fleet.fns["t/f"].h); s.idle != idle || s.busy != busy || n.load.usedMB != memMB {
		b.t.Errorf("%d idle, %d busy, %d MB: want %d, %d and %d", s.idle, s.busy, n.load.usedMB, idle, busy, memMB)
	}
	if err := b.z.Check(); err != nil {
		b.t.Error(err)
	}
}

// A node ends a call before it has seen the next dispatch. It reports a sandbox as idle, and memory as free, that
// this dispatch will use.
func TestCompletionsThatCrossADispatch(t *testing.T) {
	b := newBed(t, func(c *Config) { c.Mode = ModeOff }) // nobody waits
	b.node("a", 4, 2)
	b.invoke("i1", "f")
	b.invoke("i2", "f")
	b.step(&Event{Kind: EvPrewarm, ID: "t/f", Count: 1})
	b.ended("i1", 1, 2, 0, 200) // both are idle there; i2 takes one of them, and a third one starts
	b.sees(1, 2, 300)
	b.invoke("i3", "f")
	b.ended("i2", 4, 1, 2, 300) // this report has seen all dispatches
	b.sees(1, 2, 300)
}

// A call that was sent for a cold start finds a sandbox that has become idle meanwhile.
func TestACallMayFindAWarmSandboxAfterAll(t *testing.T) {
	b := newBed(t, func(c *Config) { c.Mode = ModeOff })
	b.node("a", 4, 1)
	b.invoke("i1", "f")
	b.invoke("i2", "f")
	if r := find(b.acts, ActRun, "i2"); r == nil || r.Run.Echo.Sandbox == api.SandboxWarm {
		t.Fatalf("i2 was not to find one: %s", text(b.acts))
	}
	b.sees(0, 2, 200)
	b.ended("i1", 1, 1, 0, 100)
	b.sees(0, 1, 100)
}

// A call that was sent to an idle sandbox starts a new one if that sandbox has gone.
func TestAWarmSandboxMayBeGone(t *testing.T) {
	b := newBed(t, func(c *Config) { c.Mode = ModeOff })
	b.node("a", 4, 2)
	b.invoke("i1", "f")
	b.invoke("i2", "f")
	b.ended("i1", 1, 0, 0, 0)
	b.sees(0, 1, 100)
}

// The predicted time of a prewarm depends on what the node has prepared.
func TestPredictedTimeOfAPrewarm(t *testing.T) {
	b := newBed(t, nil)
	b.node("a", 8, 0)
	f := b.z.fleet.fns["t/f"]
	for range 20 {
		f.began(&wire.Completion{Start: api.SandboxNone, InitMs: 4000})
		f.began(&wire.Completion{Start: api.SandboxPrepared, InitMs: 50})
	}
	b.step(&Event{Kind: EvPrewarm, ID: "t/f", Count: 1})
	if r := b.z.fleet.byName["a"].running[0]; r.from != api.SandboxNone || math.Abs(math.Exp(r.mu)-4000) > 1 ||
		r.fetchMs != b.z.fleet.byName["a"].spec.transferMs(f.spec.ArtifactBytes) {
		t.Errorf("expected to take %.0f ms after a fetch of %v ms: %+v", math.Exp(r.mu), r.fetchMs, r)
	}
}

// Prewarms are lost with their node. That is no failure of the function.
func TestPrewarmsAreLostWithTheirNode(t *testing.T) {
	b := newBed(t, nil)
	b.node("a", 8, 0)
	b.step(&Event{Kind: EvPrewarm, ID: "t/f", Count: 1})
	b.after(b.z.cfg.NodeTimeout + time.Second)
	b.step(&Event{Kind: EvTick})
	if f := b.z.fleet.fns["t/f"]; len(b.z.prewarms.inProgress) != 0 || f.warmFails != 0 {
		t.Errorf("%d prewarms, %d failures", len(b.z.prewarms.inProgress), f.warmFails)
	}
}

// A lost prewarm frees its slot with the first report that should show it and does not. The next one waits for the
// pause after a failure.
func TestLostPrewarmFreesItsSlot(t *testing.T) {
	b := newBed(t, nil)
	b.node("a", 8, 0)
	b.step(&Event{Kind: EvPrewarm, ID: "t/f", Count: 1})
	n := b.z.fleet.byName["a"]
	report := func() {
		hb := b.report("a", 8, 0)
		hb.SeenSeq = n.seq.sent
		b.step(&Event{Kind: EvHeartbeat, Heartbeat: hb})
	}
	if report(); len(n.running) != 1 {
		t.Fatalf("%d slots taken: the report may be older than the prewarm", len(n.running))
	}
	b.after(seenTimeout + 2*time.Millisecond) // longer than a report may be late
	if report(); len(n.running) != 0 || len(b.z.prewarms.inProgress) != 0 {
		t.Errorf("%d slots taken, %d prewarms under way", len(n.running), len(b.z.prewarms.inProgress))
	}
	if f := b.z.fleet.fns["t/f"]; f.warmFails != 1 || !f.warmAt.After(b.now) {
		t.Errorf("%d failures, next try at %v", f.warmFails, f.warmAt)
	}
	if err := b.z.Check(); err != nil {
		t.Error(err)
	}
}

// Property: in a zone of any size, the candidates include an open node of each hardware class, unless there are more
// classes than random candidates. Nodes may change their class.
func TestEveryClassIsAmongTheCandidates(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		b := newBed(t, nil)
		n := rapid.IntRange(33, 120).Draw(rt, "nodes")
		classes := rapid.IntRange(1, 8).Draw(rt, "classes")
		report := func(i, class int) {
			hb := b.report(fmt.Sprint("n", i), 2, 0)
			hb.Class = uint8(class)
			b.step(&Event{Kind: EvHeartbeat, Heartbeat: hb})
		}
		for i := range n {
			report(i, min(i, classes-1)) // one of each class, and many of the last one
		}
		for range rapid.IntRange(0, 20).Draw(rt, "changes") {
			report(rapid.IntRange(classes, n-1).Draw(rt, "node"), rapid.IntRange(0, classes-1).Draw(rt, "class"))
		}
		if err := b.z.Check(); err != nil {
			rt.Fatal(err)
		}
		b.invoke("i", "f")
		seen := map[uint8]bool{}
		for i := range b.z.pricer.cands {
			seen[b.z.fleet.nodes[b.z.pricer.cands[i].Node].spec.class] = true
		}
		if len(seen) != classes {
			rt.Fatalf("candidates of %d classes, there are %d", len(seen), classes)
		}
	})
}

// If memory is short, the zone chooses what a node evicts, the smallest loss first, and updates its view of the node
// at once.
func TestZoneChoosesWhatToEvict(t *testing.T) {
	b := newBed(t, nil)
	box := func(fn string, idle, idleMs int) wire.SandboxReport {
		return wire.SandboxReport{
			Function: "t/" + fn + "@1", State: api.SandboxPrepared, Idle: idle, MemoryMB: 100, IdleMs: int64(idleMs),
		}
	}
	spec := *b.z.fleet.fns["t/f"].spec
	var all []api.Function
	for _, name := range []string{"rare", "often", "twice", "asked", "new"} {
		f := spec
		f.Name = name
		if name == "asked" {
			f.MinWarm = 1
		}
		all = append(all, f)
	}
	b.step(&Event{Kind: EvFunctions, Functions: all})
	for name, gapMs := range map[string]float64{"rare": 20_000, "often": 1000, "twice": 1000, "asked": 90_000} {
		f := b.z.fleet.fns["t/"+name]
		f.gapMs, f.lastAt, f.runMs.v, f.coldMs = ewma{v: gapMs, n: 1}, b.now, 50, ewma{v: 500, n: 1}
		b.z.reindex()
	}
	hb := b.report("a", 4, 0)
	hb.MemMB, hb.MemUsedMB = 500, 500
	// The node itself would evict what is idle for longest: "often", then "asked".
	hb.Sandboxes = []wire.SandboxReport{
		box("often", 1, 9000), box("asked", 1, 8000), box("twice", 2, 10), box("rare", 1, 1000),
	}
	b.step(&Event{Kind: EvHeartbeat, Heartbeat: hb})
	for i, want := range []string{"t/twice@1", "t/rare@1", "t/often@1"} {
		id := fmt.Sprint("n", i)
		b.invoke(id, "new", func(inv *api.Invocation) { inv.Tenant = "t" })
		for find(b.acts, ActRun, id) == nil { // it waits until the eviction is paid for
			w := find(b.acts, ActWake, id)
			if w == nil {
				t.Fatalf("%s: neither runs nor waits: %v", id, b.acts)
			}
			b.now = w.At
			b.step(&Event{Kind: EvWake, ID: id, Gen: w.Gen})
		}
		if got := find(b.acts, ActRun, id).Run.Evict; len(got) != 1 || got[0] != want {
			t.Errorf("call %d evicts %v, want %s", i, got, want)
		}
		if err := b.z.Check(); err != nil {
			t.Fatal(err)
		}
	}
	n := b.z.fleet.byName["a"]
	if n.load.usedMB != 500 || b.z.fleet.fns["t/twice"].h.idle != 1 || b.z.fleet.fns["t/asked"].h.idle != 1 {
		t.Errorf(
			"%d MB in use, %d of twice, %d of asked", n.load.usedMB, b.z.fleet.fns["t/twice"].h.idle,
			b.z.fleet.fns["t/asked"].h.idle,
		)
	}
}

// Prewarms evict no sandbox that a function asks for, but they may evict its further ones.
func TestPrewarmsEvictOnlySpareSandboxes(t *testing.T) {
	b := newBed(t, nil)
	kept, _ := b.view().Function("t/f")
	kept.Name, kept.MinWarm, kept.MemoryMB = "kept", 1, 100
	fresh := kept
	fresh.Name, fresh.MinWarm = "fresh", 0
	b.step(&Event{Kind: EvFunctions, Functions: []api.Function{kept, fresh}})
	hb := b.report("a", 4, 0)
	hb.MemMB, hb.MemUsedMB = 200, 200
	hb.Sandboxes = []wire.SandboxReport{{Function: "t/kept@1", State: api.SandboxPrepared, Idle: 2, MemoryMB: 100}}
	b.step(&Event{Kind: EvHeartbeat, Heartbeat: hb})
	for i, want := range []int{1, 0} {
		b.step(&Event{Kind: EvPrewarm, ID: "t/fresh", Count: 1})
		got := 0
		for k := range b.acts {
			if a := &b.acts[k]; a.Kind == ActRun {
				got++
				if i == 0 && !slices.Equal(a.Run.Evict, []string{"t/kept@1"}) {
					t.Errorf("it evicts %v", a.Run.Evict)
				}
			}
		}
		if got != want {
			t.Errorf("prewarm %d: %d begin, want %d", i, got, want)
		}
	}
}

// What a node has prepared of an artifact serves all functions and versions with this artifact.
func TestArtifactsAreShared(t *testing.T) {
	b := newBed(t, nil)
	for i := range 8 {
		b.node(fmt.Sprint("n", i), 1, i/7) // n7 has a sandbox of f
	}
	again, _ := b.view().Function("t/f")
	again.Name = "again"
	other := again
	other.Name, other.Artifact = "other", strings.Repeat("b", 64)
	b.step(&Event{Kind: EvFunctions, Functions: []api.Function{again, other}})
	b.invoke("i1", "again")
	b.ran("i1", "n7")
	if got := find(b.acts, ActRun, "i1").Run.Echo.Sandbox; got != api.SandboxPrepared {
		t.Errorf("the node is taken for %v", got)
	}
	b.invoke("i2", "other")
	if got := find(b.acts, ActRun, "i2").Run.Echo.Sandbox; got != api.SandboxNone {
		t.Errorf("another artifact's node is taken for %v", got)
	}
}

func TestAbsentLargeNodeIsNotTheCallersFault(t *testing.T) {
	b := newBed(t, nil)
	b.limit(noLimit, func(f *api.Function) { f.Version, f.MemoryMB = 2, 2000 })
	callAfter := func(d time.Duration, want api.Code) {
		t.Helper()
		b.silence(d)
		b.node("small", 1, 0)
		b.invoke("i", "f")
		b.responded("i", want)
	}
	callAfter(0, api.CodeInvalid)
	hb := b.report("large", 1, 0)
	hb.MemMB = 4000
	b.step(&Event{Kind: EvHeartbeat, Heartbeat: hb})
	callAfter(nodeRetention-time.Minute, api.CodeUnavailable)
	callAfter(2*time.Minute, api.CodeInvalid)
}
