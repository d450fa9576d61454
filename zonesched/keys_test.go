package zonesched

import (
	"fmt"
	"math"
	"strings"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/nodeagent"
)

// asked predicts from the request. A sandbox holds two keys, and a miss adds 800 ms to a run of 10 ms. The number of a
// sketch's route is its run time. A start takes 300 ms.
type asked struct{ times }

func (asked) runMs(req *api.Request, rank api.KeyRank) float64 {
	switch {
	case req.Sketch != nil:
		return float64(req.Sketch.Route)
	case rank > 2:
		return 810
	}
	return 10
}

func (p asked) RunMs(req *api.Request, out []float64) bool {
	for rank := range out {
		out[rank] = p.runMs(req, api.KeyRank(rank))
	}
	return true
}

func (p asked) Estimate(req *api.Request, cands []api.Candidate, out []api.Estimate) {
	for i := range cands {
		ms := p.runMs(req, cands[i].KeyRank)
		if cands[i].Sandbox != api.SandboxWarm {
			ms += 300
		}
		out[i] = api.Estimate{Mu: math.Log(ms), Sigma: .1, UpperMs: 1.5 * ms, Source: api.SourceForest}
	}
}

// wired is a zone with the cores of real nodes. Messages take no time. Calls run until the test ends them.
type wired struct {
	*bed
	nodes map[string]*nodeagent.Node
	// in is the sandbox of each call that has begun to run, as "node/number".
	in         map[string]string
	starts     int
	stops      int
	rejections int        // of dispatches, by nodes
	codes      []api.Code // of all responses
	samples    []*api.Sample
	// With hold, starts do not end until release. old removes what nodes of the third release do not know.
	hold, old bool
	held      []func()
	execs     map[string]func()
}

// newWired has nodes with eight slots, and memory for so many sandboxes of f.
func newWired(t *testing.T, nodes, sandboxes int, change func(*api.Function), more ...func(*nodeagent.Config)) *wired {
	w := &wired{
		bed: newBed(t, nil), nodes: map[string]*nodeagent.Node{}, in: map[string]string{}, execs: map[string]func(){},
	}
	w.step(&Event{Kind: EvPredictor, Predictor: asked{}})
	if change != nil {
		f := *w.z.fleet.fns["t/f"].spec
		f.Version++
		change(&f)
		w.step(&Event{Kind: EvFunctions, Functions: []api.Function{f}})
	}
	for i := range nodes {
		cfg := nodeagent.DefaultConfig()
		cfg.Zone, cfg.Name, cfg.Slots, cfg.MemoryMB, cfg.ByUse = "z", fmt.Sprint("n", i), 8, 100*sandboxes, true
		for _, configure := range more {
			configure(&cfg)
		}
		n, err := nodeagent.New(cfg, 1, w.z.Epoch())
		if err != nil {
			t.Fatal(err)
		}
		w.nodes[cfg.Name] = n
		w.toNode(cfg.Name, nodeagent.Event{Kind: nodeagent.EvHello, Epoch: w.z.Epoch()})
	}
	return w
}

func (w *wired) toZone(ev *Event) {
	for _, a := range w.step(ev) {
		switch a.Kind {
		case ActRun:
			if w.old {
				a.Run.Tag = 0
			}
			w.toNode(a.Node, nodeagent.Event{Kind: nodeagent.EvRun, Run: a.Run})
		case ActCancelRun:
			w.toNode(a.Node, nodeagent.Event{Kind: nodeagent.EvCancel, ID: a.ID, Epoch: w.z.Epoch(), Left: a.Left})
		case ActRespond, ActDeadline:
			w.codes = append(w.codes, a.Response.Code)
		case ActSample:
			w.samples = append(w.samples, a.Sample)
		default:
		}
	}
	if err := w.z.Check(); err != nil {
		w.t.Fatal(err)
	}
}

func (w *wired) toNode(name string, ev nodeagent.Event) {
	for _, a := range w.nodes[name].Step(w.now, &ev, nil) {
		switch a.Kind {
		case nodeagent.ActFetchArtifact:
			w.toNode(name, nodeagent.Event{Kind: nodeagent.EvArtifact, Digest: a.Digest})
		case nodeagent.ActPrepare:
			w.toNode(name, nodeagent.Event{Kind: nodeagent.EvPrepared, Digest: a.Digest})
		case nodeagent.ActStart:
			w.starts++
			w.held = append(w.held, func() { w.toNode(name, nodeagent.Event{Kind: nodeagent.EvStarted, Sandbox: a.Sandbox}) })
			if !w.hold {
				w.release()
			}
		case nodeagent.ActExec:
			w.in[a.ID] = fmt.Sprint(name, "/", a.Sandbox)
			w.execs[a.ID] = func() {
				w.toNode(name, nodeagent.Event{
					Kind: nodeagent.EvExecuted, ID: a.ID, Sandbox: a.Sandbox, Took: 10 * time.Millisecond,
				})
			}
		case nodeagent.ActStop:
			w.stops++
		case nodeagent.ActComplete:
			if a.Completion.Outcome == api.OutcomeRefused {
				w.rejections++
			}
			w.toZone(&Event{Kind: EvCompletion, Completion: a.Completion})
		case nodeagent.ActReport:
			w.toZone(&Event{Kind: EvHeartbeat, Heartbeat: w.nodes[name].Heartbeat(w.now)})
		default:
		}
	}
}

func (w *wired) release() {
	held := w.held
	w.held = nil
	for _, started := range held {
		started()
	}
}

// begin sends a call of f, and returns its sandbox; empty if it waits.
func (w *wired) begin(id, key string) string {
	w.after(time.Millisecond)
	w.toZone(&Event{Kind: EvArrive, Call: &api.Invocation{ID: id, Tenant: "t", Function: "f", Affinity: key}})
	return w.in[id]
}

func (w *wired) end(id string) {
	w.t.Helper()
	if w.execs[id] == nil {
		w.t.Fatalf("%s does not run", id)
	}
	w.after(time.Millisecond)
	w.execs[id]()
}

// call runs a call to its end, and returns its sandbox and the rank in its sample.
func (w *wired) call(key string) (string, api.KeyRank) {
	w.t.Helper()
	id := fmt.Sprint("call", len(w.in))
	w.begin(id, key)
	w.end(id)
	return w.in[id], w.samples[len(w.samples)-1].KeyRank
}

func TestACallWaitsForTheSandboxWithItsKey(t *testing.T) {
	w := newWired(t, 1, 2, nil)
	home, other := w.begin("a1", "a"), w.begin("b1", "b")
	w.end("a1")
	w.end("b1")
	if home == other || w.begin("a2", "a") != home {
		t.Fatalf("sandboxes: %v", w.in)
	}
	if w.begin("a3", "a") != "" {
		t.Fatalf("the call did not wait for %s: %v", home, w.in)
	}
	if w.begin("b2", "b") != other {
		t.Fatalf("a call with another key was held up: %v", w.in)
	}
	if w.end("b2"); w.in["a3"] != "" {
		t.Fatalf("the call took the sandbox without its key: %v", w.in)
	}
	if w.end("a2"); w.in["a3"] != home {
		t.Fatalf("the call did not get %s: %v", home, w.in)
	}
	w.end("a3")
	d, _ := w.view().Decision("a3")
	if text := d.Explain(); d.KeyRank != 1 ||
		!strings.Contains(text, "holds the affinity key's state, which saves 800 ms") {
		t.Errorf("rank %d:\n%s", d.KeyRank, text)
	}
}

func TestAKeyThatIsWaitedForGetsASecondSandbox(t *testing.T) {
	w := newWired(t, 1, 2, nil)
	home, _ := w.begin("first", "hot"), w.begin("other", "cold")
	w.end("first")
	w.end("other")
	w.begin("0", "hot")
	waits := 0
	for ; waits < 100 && w.begin(fmt.Sprint(waits+1), "hot") == ""; waits++ {
		w.after(100 * time.Millisecond)
		w.end(fmt.Sprint(waits))
	}
	// Two misses are worth 16 waits of 100 ms; the older ones count less.
	if waits < 16 || waits > 24 || w.in[fmt.Sprint(waits+1)] == home {
		t.Errorf("after %d waits: %v", waits, w.in)
	}
}

func TestSamplesHaveTheRankOfTheKey(t *testing.T) {
	w := newWired(t, 1, 1, nil)
	for i, step := range []struct {
		key  string
		rank api.KeyRank
	}{{"a", api.KeyMissing}, {"a", 1}, {"b", api.KeyMissing}, {"", api.NoKey}, {"c", api.KeyMissing}, {"a", 3}, {"c", 2}} {
		if _, rank := w.call(step.key); rank != step.rank {
			t.Errorf("call %d with key %q: rank %d, want %d", i, step.key, rank, step.rank)
		}
	}
	for i := range api.KeyDepth {
		w.call(fmt.Sprint(i))
	}
	if _, rank := w.call("a"); rank != api.KeyOlder {
		t.Errorf("a key beyond the remembered ones: rank %d", rank)
	}
	w.toNode("n0", nodeagent.Event{Kind: nodeagent.EvFlush}) // the zone has not seen a report of it yet
	if _, rank := w.call("a"); rank != api.KeyMissing {
		t.Errorf("a key of a sandbox that is gone: rank %d", rank)
	}
}

func TestAMissDisplacesTheOldestKey(t *testing.T) {
	w := newWired(t, 1, 2, nil)
	w.begin("a1", "a")
	w.begin("b1", "b")
	w.end("a1")
	w.end("b1")
	w.call("c")
	w.call("d")
	for _, key := range []string{"b", "c", "d", "b"} {
		w.call(key)
	}
	if in, _ := w.call("e"); in != w.in["a1"] {
		t.Errorf("e went to %s, want the sandbox of a: %v", in, w.in)
	}
}

func TestKeysInUseStartSandboxesUpToALimit(t *testing.T) {
	public := func(f *api.Function) { f.HTTP = &api.HTTP{Public: true} }
	for name, c := range map[string]struct {
		change               func(*api.Function)
		memory, keys, rounds int
		least, most          int
	}{
		"until the keys fit":    {nil, 50, 12, 10, 6, 8},
		"only in free memory":   {nil, 2, 12, 10, 4, 4},
		"not for one-time keys": {nil, 50, 300, 1, 2, 2},
		"many":                  {nil, 50, 100, 4, 50, 60},
		"few for strangers":     {public, 50, 100, 4, maxPublicKeySandboxes, maxPublicKeySandboxes},
	} {
		w := newWired(t, 2, c.memory, c.change)
		for i := range c.keys * c.rounds {
			w.call(fmt.Sprint(i % c.keys))
		}
		if w.starts < c.least || w.starts > c.most {
			t.Errorf("%s: %d starts, want %d-%d", name, w.starts, c.least, c.most)
		}
	}
}

func TestWebServersKeepTheirKeys(t *testing.T) {
	w := newWired(t, 1, 2, func(f *api.Function) { f.Concurrency = 2 })
	w.toZone(&Event{Kind: EvPrewarm, ID: "t/f", Count: 2})
	a, _ := w.call("a")
	b, _ := w.call("b")
	if a == b || w.begin("a3", "a") != a || w.begin("b2", "b") != b ||
		w.begin("a4", "a") != a || w.begin("a5", "a") != "" {
		t.Fatalf("sandboxes: %v", w.in)
	}
	if w.end("a3"); w.in["a5"] != a {
		t.Fatalf("the waiting call did not get the free place: %v", w.in)
	}
}

func TestACallBesideTheLoadOfItsKeyIsNoHit(t *testing.T) {
	w := newWired(t, 1, 1, func(f *api.Function) { f.Concurrency = 2 })
	w.call("")
	w.begin("loads", "a")
	if _, rank := w.call("a"); rank != api.KeyMissing {
		t.Errorf("rank %d during the load", rank)
	}
	w.end("loads")
	if _, rank := w.call("a"); rank != 1 {
		t.Errorf("rank %d after the load", rank)
	}
}

func TestKeysKeepTheirNodeWhereSandboxesHaveNoTags(t *testing.T) {
	w := newWired(t, 3, 1, nil)
	w.old = true
	for _, key := range []string{"a", "b", "c"} {
		w.begin(key, key)
	}
	for _, key := range []string{"a", "b", "c"} {
		w.end(key)
	}
	w.step(&Event{Kind: EvPredictor, Predictor: times{1.5}})
	for _, key := range []string{"c", "a", "b", "a", "c"} {
		if in, rank := w.call(key); in != w.in[key] || rank != api.KeyOlder {
			t.Errorf("%s ran in %s with rank %d, want %s", key, in, rank, w.in[key])
		}
	}
}

func TestANewWebServerStartsOnce(t *testing.T) {
	w := newWired(t, 4, 4, func(f *api.Function) { f.Concurrency = api.DefaultConcurrency })
	w.hold = true
	for i := range api.DefaultConcurrency {
		w.after(20 * time.Millisecond)
		w.begin(fmt.Sprint(i), "")
	}
	if w.release(); w.starts != 1 || len(w.in) != api.DefaultConcurrency {
		t.Fatalf("%d starts, %d calls run", w.starts, len(w.in))
	}
	w.end("7")
	if d, _ := w.view().Decision("7"); d.Timing.InitMs < 800 || d.Timing.NetMs > 5 || d.Start != "none" ||
		w.samples[0].InitMs != 0 {
		t.Errorf("a call that joined: %+v, sample %+v", d.Timing, w.samples[0])
	}
}

func TestDecidingAboutKeysAndRoutesAllocatesNothing(t *testing.T) {
	w := newWired(t, 4, 4, nil)
	for i := range 100 {
		w.call(fmt.Sprint(i % 20))
	}
	w.begin("busy", "1")
	inv := &api.Invocation{ID: "x", Tenant: "t", Function: "f", Affinity: "1"}
	if n := testing.AllocsPerRun(100, func() { w.z.Consider(w.now, inv) }); n > 0 {
		t.Errorf("%v allocations", n)
	}
}

// route makes a call one that asked predicts to run for so many ms.
func route(ms uint32) func(*api.Invocation) {
	return func(inv *api.Invocation) { inv.Sketch, inv.Route = &api.Sketch{Route: ms}, "GET /secret" }
}

// routeBed has one slot, which a call of f has just used, and which the call "running" has now.
func routeBed(t *testing.T, change func(*Config)) *bed {
	b := newBed(t, change)
	b.step(&Event{Kind: EvPredictor, Predictor: asked{}})
	b.node("n", 1, 1)
	b.invoke("first", "f", route(600))
	if run := find(b.acts, ActRun, "first").Run; run.Call.Route != "" || run.Call.Sketch != nil {
		t.Errorf("the node gets %+v", run.Call)
	}
	b.done("first", "n", func(m *wire.Completion) { m.RunMs = 600 })
	b.invoke("running", "f", route(600))
	return b
}

func TestAShortCallOvertakesLongOnesOfItsFunction(t *testing.T) {
	for policy, want := range map[string]string{"rubato": "short", "least-loaded": "long0"} {
		b := routeBed(t, func(c *Config) { c.Policy = policy })
		for i := range 5 {
			b.after(time.Millisecond)
			b.invoke(fmt.Sprint("long", i), "f", route(600))
		}
		b.invoke("short", "f", route(3))
		b.after(100 * time.Millisecond)
		b.done("running", "n")
		b.ran(want, "n")
	}
}

func TestShortCallsDoNotStarveALongOne(t *testing.T) {
	b := routeBed(t, nil)
	b.invoke("long", "f", route(600))
	for running := "running"; running != "long"; running = find(b.acts, ActRun, "").ID {
		if b.now.Sub(t0) > time.Second {
			t.Fatal("the long call still waits")
		}
		b.invoke(fmt.Sprint("short", b.now.Sub(t0)), "f", route(3))
		b.after(3 * time.Millisecond)
		b.done(running, "n")
	}
}

func TestASlowRouteDoesNotGetAFastOneRejected(t *testing.T) {
	for _, limits := range []func(*Config){nil, func(c *Config) { c.MaxWaitRuns, c.MaxBacklog = 0, 3*time.Second }} {
		b := routeBed(t, limits)
		for i := range 20 {
			b.invoke(fmt.Sprint(i), "f", route(600))
		}
		b.responded("19", api.CodeOverloaded)
		if b.invoke("short", "f", route(3)); find(b.acts, ActRespond, "short") != nil {
			t.Errorf("the short call was rejected: %v", text(b.acts))
		}
	}
}

func TestDelayOfAKeyDoesNotGrowWhenTheClockGoesBack(t *testing.T) {
	now := time.Unix(1e9, 0)
	x := affinity{at: now.UnixNano(), delayMs: 5}
	if got := x.delayAt(now.Add(-2 * time.Hour)); got != 5 {
		t.Errorf("%v ms", got)
	}
}
