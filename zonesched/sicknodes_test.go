package zonesched

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
)

// ward is a zone in which only node n0 has a sandbox of f at first, so that it gets all calls.
type ward struct {
	*bed
	nodes []string
	warm  map[string]int
	calls int
}

func newWard(t *testing.T, nodes int) *ward {
	w := &ward{bed: newBed(t, nil), warm: map[string]int{"n0": 1}}
	for i := range nodes {
		w.nodes = append(w.nodes, fmt.Sprint("n", i))
	}
	w.pass(TickInterval)
	return w
}

func (w *ward) pass(d time.Duration) {
	for end := w.now.Add(d); w.now.Before(end); {
		w.after(min(d, time.Second))
		for _, name := range w.nodes {
			w.node(name, 1, w.warm[name])
		}
		w.step(&Event{Kind: EvTick})
	}
}

// begin makes a call, and returns its ID and its node, or "" if it waits.
func (w *ward) begin(change ...func(*api.Invocation)) (id, node string) {
	w.calls++
	id = fmt.Sprint("i", w.calls)
	if a := find(w.invoke(id, "f", change...), ActRun, id); a != nil {
		w.warm[a.Node] = 1
		return id, a.Node
	}
	return id, ""
}

// result sets the outcome of a call on a node.
type result func(m *wire.Completion)

func succeeds(*wire.Completion) {}

func throws(m *wire.Completion) { m.Outcome, m.Code = api.OutcomeFunctionError, api.CodeFunction }

func (r result) on(nodes ...string) result {
	return func(m *wire.Completion) {
		if slices.Contains(nodes, m.Node) {
			r(m)
		}
	}
}

// run makes calls one after the other, and returns how many each node has got.
func (w *ward) run(calls int, r result, change ...func(*api.Invocation)) map[string]int {
	w.t.Helper()
	got := map[string]int{}
	for range calls {
		id, node := w.begin(change...)
		if node == "" {
			w.t.Fatalf("%s waits", id)
		}
		got[node]++
		w.done(id, node, func(m *wire.Completion) { m.Echo.Bins = make([]byte, api.NumFeatures) }, r)
		w.after(10 * time.Millisecond)
		if w.calls%20 == 0 {
			w.pass(TickInterval)
		}
	}
	return got
}

func (w *ward) avoided() string { return strings.Join(w.z.fleet.fns["t/f"].avoidedNames(), " ") }

func (w *ward) wantAvoided(want string) {
	w.t.Helper()
	if got := w.avoided(); got != want {
		w.t.Fatalf("f avoids %q, want %q", got, want)
	}
}

func sickWard(t *testing.T, nodes int) *ward {
	w := newWard(t, nodes)
	w.run(3, throws)
	w.wantAvoided("n0")
	return w
}

// confirmedWard is a sickWard whose node has also failed its probe.
func confirmedWard(t *testing.T, nodes int) *ward {
	w := sickWard(t, nodes)
	w.run(2, result(throws).on("n0"))
	w.wantAvoided("n0")
	return w
}

func withAffinity(key string) func(*api.Invocation) {
	return func(inv *api.Invocation) { inv.Affinity = key }
}

func TestWhichFailuresEjectANode(t *testing.T) {
	status := func(code int, header api.HTTPHeader) result {
		return func(m *wire.Completion) { m.HTTP = &api.HTTPResponse{Status: code, Header: header} }
	}
	for name, c := range map[string]struct {
		result result
		ejects bool
	}{
		"error":         {throws, true},
		"failed start":  {func(m *wire.Completion) { throws(m); m.RunMs = 0 }, true},
		"status":        {status(503, nil), true},
		"handler's 500": {func(m *wire.Completion) { m.Result = []byte(`{"statusCode": 500}`) }, true},
		"load shedding": {status(503, api.HTTPHeader{"Retry-After": {"1"}}), false},
		"bad request":   {status(400, nil), false},
		"missing input": {func(m *wire.Completion) { m.Outcome, m.Code = api.OutcomeFunctionError, api.CodeNotFound }, false},
	} {
		w := newWard(t, 3)
		if got := w.run(50, c.result.on("n0"))["n0"]; (got == 4) != c.ejects { // three, and the probe
			t.Errorf("%s: the node got %d calls", name, got)
		}
	}
}

func TestOnlyCallsThatHangCountWhenTheirCallersLeave(t *testing.T) {
	for patience, want := range map[time.Duration]string{100 * time.Millisecond: "", time.Second: "n0"} {
		w := newWard(t, 3)
		for range 3 {
			id, node := w.begin()
			w.after(patience)
			w.step(&Event{Kind: EvCancel, ID: id})
			w.done(id, node, func(m *wire.Completion) { m.Outcome, m.Code = api.OutcomeCanceled, api.CodeCanceled })
		}
		w.wantAvoided(want)
	}
}

func TestErrorsTeachOnlyAFunctionThatNeverSucceeds(t *testing.T) {
	w := newWard(t, 1)
	teaches := func(r result) bool {
		id, node := w.begin()
		acts := w.done(id, node, func(m *wire.Completion) { m.Echo.Bins = make([]byte, api.NumFeatures) }, r)
		return find(acts, ActSample, "") != nil
	}
	crashes := func(m *wire.Completion) { m.Outcome, m.Code = api.OutcomeCrash, api.CodeFunction }
	serverError := func(m *wire.Completion) { m.HTTP = &api.HTTPResponse{Status: 500} }
	if !teaches(throws) || !teaches(succeeds) || teaches(throws) || teaches(serverError) || !teaches(crashes) {
		t.Error("an error must teach only before the first success")
	}
	w.run(onlyFailures, throws)
	if !teaches(throws) {
		t.Error("errors must teach once they are all that the function returns")
	}
}

func TestRepairedNodeGetsItsCallsBack(t *testing.T) {
	w := confirmedWard(t, 3)
	w.run(ejectSuccesses, succeeds)
	w.wantAvoided("n0")
	w.pass(minEjection)
	w.wantAvoided("")

	w.warm = map[string]int{"n0": 1}
	w.pass(TickInterval)
	if got := w.run(ejectSuccesses+1, result(throws).on("n0"))["n0"]; got != 1 {
		t.Fatalf("the node, which is still sick, got %d calls", got)
	}
	w.pass(minEjection)
	w.wantAvoided("n0")
	w.pass(minEjection)
	w.wantAvoided("")
}

func TestWhatEndsAnEjection(t *testing.T) {
	for name, end := range map[string]func(w *ward){
		"the operator": func(w *ward) { w.step(&Event{Kind: EvAcquit, ID: "n0"}) },
		"time alone": func(w *ward) {
			w.pass(2 * minEjection)
			w.wantAvoided("n0")
			w.pass(maxExtension)
		},
		"a new version, if nothing has succeeded elsewhere": func(w *ward) {
			spec := *w.z.fleet.fns["t/f"].spec
			spec.Version++
			w.step(&Event{Kind: EvFunctions, Functions: []api.Function{spec}})
		},
		"a restart": func(w *ward) {
			hb := w.report("n0", 1, 0)
			hb.Boot++
			w.step(&Event{Kind: EvHeartbeat, Heartbeat: hb})
			w.step(&Event{Kind: EvTick})
		},
		"the loss of the other node": func(w *ward) {
			w.nodes = w.nodes[:1]
			w.pass(5 * time.Second)
		},
		"failures elsewhere": func(w *ward) { w.run(20, throws) },
	} {
		t.Run(name, func(t *testing.T) {
			w := sickWard(t, 2)
			end(w)
			w.wantAvoided("")
			if n := w.z.fleet.byName["n0"]; len(n.avoidedBy) > 0 {
				t.Error("the node still lists the function")
			}
		})
	}
}

func TestFunctionKeepsTwoThirdsOfItsNodes(t *testing.T) {
	for nodes, want := range map[int]int{1: 0, 2: 1, 5: 1, 6: 2, 30: 10} {
		w := newWard(t, nodes)
		f := w.z.fleet.fns["t/f"]
		for _, name := range w.nodes {
			for range 3 {
				w.z.fleet.failedOn(w.now, f, w.z.fleet.byName[name], failedCall{})
			}
			f.sick.blind, f.sick.usual = 0, 0
		}
		if len(f.sick.avoided) != want {
			t.Errorf("f avoids %d of %d nodes", len(f.sick.avoided), nodes)
		}
	}
}

func TestFailuresEverywhereMoveLittle(t *testing.T) {
	w := newWard(t, 30)
	if got := w.run(1000, throws); len(got) > 1+maxBlindEjections || w.avoided() != "" {
		t.Errorf("an outage has moved the calls to %v, and f avoids %q", got, w.avoided())
	}
	w = newWard(t, 30)
	rng := rand.New(rand.NewPCG(1, 1))
	got := w.run(10_000, func(m *wire.Completion) {
		if rng.IntN(10) == 0 {
			throws(m)
		}
	})
	if len(got) > 2 {
		t.Errorf("a tenth of failures has moved the calls to %v", got)
	}
}

func TestNodeThatFailsAThirdOfItsCallsIsEjected(t *testing.T) {
	w := newWard(t, 3)
	got := w.run(200, func(m *wire.Completion) {
		if m.Node == "n0" && w.calls%3 == 0 {
			throws(m)
		}
	})
	if got["n0"] > 20 {
		t.Errorf("the calls went to %v", got)
	}
}

func TestOneCauseMovesNoOtherKeys(t *testing.T) {
	for name, bad := range map[string]func(*api.Invocation){
		"a customer": withAffinity("bad"),
		"a retry":    func(inv *api.Invocation) { inv.Async, inv.Retry = true, true },
		"a message":  func(inv *api.Invocation) { inv.Batch, inv.Retry, inv.Affinity = true, true, "lane" },
	} {
		w := newWard(t, 3)
		w.run(1, succeeds, withAffinity("good"))
		w.run(50, throws, bad)
		if got := w.run(1, succeeds, withAffinity("good")); got["n0"] != 1 {
			t.Errorf("%s has moved another key to %v", name, got)
		}
	}
	w := newWard(t, 3)
	for i := range 3 {
		w.run(1, throws, withAffinity(fmt.Sprint(i)))
	}
	w.wantAvoided("n0")

	w = newWard(t, 3)
	w.run(3, throws, func(inv *api.Invocation) { inv.Batch, inv.Retry, inv.Affinity = true, true, "the only lane" })
	w.wantAvoided("n0")
}

func TestAvoidedNodeTakesCallsThatRiskARejection(t *testing.T) {
	w := confirmedWard(t, 2)
	var id, node string
	queued := 0
	for w.begin(); node == ""; queued++ {
		id, node = w.begin()
	}
	if queued < 10 || node != "n0" {
		t.Fatalf("call %d went to %s", queued, node)
	}
	if d, _ := w.z.records.Get(id); !d.AnyNode || !slices.Equal(d.Avoided, []string{"n0"}) {
		t.Errorf("its record says %v, %v", d.AnyNode, d.Avoided)
	}
	if find(w.done(id, node), ActRun, "") == nil || w.avoided() != "" {
		t.Errorf("after a success there: %s; f avoids %q", text(w.acts), w.avoided())
	}
	if rejected := w.view().Counters().Rejected; rejected > 0 {
		t.Errorf("%d calls were rejected", rejected)
	}
}

func TestCallWithoutTimeForAColdStartUsesTheAvoidedNode(t *testing.T) {
	w := newWard(t, 2)
	w.run(1, succeeds)
	w.run(3, throws)
	w.wantAvoided("n0")
	_, node := w.begin(func(inv *api.Invocation) { inv.BudgetMs = 300 })
	if prewarm := find(w.acts, ActRun, ""); node != "n0" || prewarm.Node != "n1" {
		t.Errorf("want the call on n0, and a prewarm on n1: %s", text(w.acts))
	}
}

func TestRetrySkipsItsNodesAndLeavesItsKey(t *testing.T) {
	w := newWard(t, 2)
	w.run(1, succeeds, withAffinity("k"))
	retry := func(nodes ...string) func(*api.Invocation) {
		return func(inv *api.Invocation) { inv.Async, inv.Retry, inv.Affinity, inv.FailedOn = true, true, "k", nodes }
	}
	if got := w.run(1, throws, retry("n0")); got["n1"] != 1 {
		t.Errorf("the retry went to %v", got)
	}
	if got := w.run(5, succeeds, retry("n0", "n1")); got["n0"] != 5 {
		t.Errorf("retries that have failed everywhere went to %v, not to their key", got)
	}
}

func TestWarmSandboxesFollowAndASingleServerStays(t *testing.T) {
	change := func(w *ward, set func(*api.Function)) {
		spec := *w.z.fleet.fns["t/f"].spec
		set(&spec)
		w.step(&Event{Kind: EvFunctions, Functions: []api.Function{spec}})
	}
	w := sickWard(t, 3)
	w.pass(2 * warmDelay)
	change(w, func(f *api.Function) { f.MinWarm = 1 })
	if a := find(w.step(&Event{Kind: EvTick}), ActRun, ""); a == nil || a.Node == "n0" {
		t.Errorf("min-warm: %s", text(w.acts))
	}
	w = newWard(t, 3)
	change(w, func(f *api.Function) { f.SingleServer = true })
	if got := w.run(10, throws); got["n0"] != 10 {
		t.Errorf("the calls of a single server went to %v", got)
	}
}

func TestOperatorIsToldOnceCallsSucceedElsewhere(t *testing.T) {
	w := sickWard(t, 3)
	if p := w.view().Problems(w.now); len(p) > 0 {
		t.Errorf("before a success: %v", p)
	}
	w.run(failingCalls+1, result(throws).on("n0"))
	p := w.view().Problems(w.now)
	if len(p) != 1 || p[0].Machine != "n0" || !strings.HasSuffix(p[0].Problem, "t/f") {
		t.Errorf("problems: %v", p)
	}
	if got := w.view().Node(w.now, "n0").Failing.String(); got != "t/f" || w.view().FailingNodes()["n0"] != 1 {
		t.Errorf("the node lists %q", got)
	}
}

func TestOtherFunctionsKeepTheNode(t *testing.T) {
	w := sickWard(t, 3)
	if _, node := w.begin(func(inv *api.Invocation) { inv.Function = "deadline" }); node != "n0" {
		t.Errorf("the call went to %q", node)
	}
}

func TestSuspectsAreLimited(t *testing.T) {
	w := newWard(t, 2*maxOutliers)
	f := w.z.fleet.fns["t/f"]
	for _, n := range w.z.fleet.nodes {
		w.z.fleet.failedOn(w.now, f, n, failedCall{})
	}
	if len(f.outliers) != maxOutliers {
		t.Errorf("%d suspects", len(f.outliers))
	}
}

func TestSchedulePrewarmsNoAvoidedNode(t *testing.T) {
	w := sickWard(t, 2)
	w.pass(2 * warmDelay)
	w.step(&Event{Kind: EvExpect, Call: &api.Invocation{Tenant: "t", Function: "f"}})
	prewarm := find(w.step(&Event{Kind: EvTick}), ActRun, "")
	if prewarm == nil || prewarm.Node != "n1" {
		t.Error(text(w.acts))
	}
}
