package zonesched

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/nodeagent"
)

func TestBadRequestsMoveOneCustomer(t *testing.T) {
	w := newWard(t, 3)
	visit := func() (atHome int) {
		for i := range 6 {
			atHome += w.run(1, succeeds, withAffinity(fmt.Sprint(i)))["n0"]
		}
		return atHome
	}
	visit()
	w.run(3, throws)
	w.wantAvoided("n0")
	if got := visit(); got != 5 {
		t.Errorf("%d of 6 customers have kept their node", got)
	}
	w.wantAvoided("")
}

func TestSecondBurstGetsAnotherProbe(t *testing.T) {
	w := sickWard(t, 3)
	w.run(2, succeeds)
	w.warm = map[string]int{"n0": 1}
	w.pass(TickInterval)
	w.run(burstFailures, throws)
	w.wantAvoided("n0")
	w.run(2, succeeds)
	w.wantAvoided("")
}

func TestOnlyOneCallProbesANode(t *testing.T) {
	w := sickWard(t, 3)
	w.run(1, succeeds)
	if got := w.run(1, succeeds, func(inv *api.Invocation) { inv.Retry = true }); got["n0"] > 0 {
		t.Fatal("a retry is the probe")
	}
	id, node := w.begin()
	if d, _ := w.view().Decision(id); node != "n0" || !strings.Contains(d.Explain(), "as a probe") {
		t.Fatalf("the call went to %q: %s", node, d.Explain())
	}
	w.step(&Event{Kind: EvCancel, ID: id})
	w.done(id, node)
	if got := w.run(10, succeeds); got["n0"] > 0 || len(w.view().FailingNodes()) > 0 {
		t.Errorf("after a probe without a result, calls went to %v, and %v is blamed", got, w.view().FailingNodes())
	}
	w.pass(minEjection)
	if got := w.run(10, result(throws).on("n0")); got["n0"] != 1 || w.view().FailingNodes()["n0"] != 1 {
		t.Errorf("later, calls went to %v, and %v is blamed", got, w.view().FailingNodes())
	}
}

func TestKeyLeavesItsStateForAProbeOnlyAsALastResort(t *testing.T) {
	w := sickWard(t, 3)
	early := w.run(probePatience, succeeds, withAffinity("k"))
	if late := w.run(1, succeeds, withAffinity("k")); early["n0"] > 0 || late["n0"] != 1 {
		t.Errorf("the calls went to %v, and then to %v", early, late)
	}
}

func TestSuccessElsewhereBetweenFailuresNeedsNoProbe(t *testing.T) {
	w := newWard(t, 3)
	w.run(2, throws)
	w.z.fleet.fns["t/f"].succeededOn(w.z.fleet.byName["n1"], w.now)
	w.run(1, throws)
	if got := w.run(10, succeeds); got["n0"] > 0 || w.view().FailingNodes()["n0"] != 1 {
		t.Errorf("calls went to %v, and %v is blamed", got, w.view().FailingNodes())
	}
}

// failCall lets a running call fail: by a crash of its sandbox, or with an error that it returns.
func (w *wired) failCall(id string, crashes bool) {
	node, sandbox := w.sandboxOf(id)
	ev := nodeagent.Event{
		Kind: nodeagent.EvExecuted, ID: id, Sandbox: sandbox, Took: time.Millisecond, Code: api.CodeFunction,
		Outcome: api.OutcomeFunctionError, Result: []byte("{}"),
	}
	if crashes {
		ev.Outcome, ev.Result, ev.Broken = api.OutcomeCrash, nil, true
	}
	w.after(time.Millisecond)
	w.toNode(node, ev)
}

func TestCrashOfAServerCountsOnce(t *testing.T) {
	for crashes, want := range map[bool]int{true: 3, false: 1} {
		w := newWired(t, 2, 4, server(50))
		w.call("k")
		f, rounds := w.z.fleet.fns["t/f"], 0
		for ; len(f.sick.avoided) == 0 && rounds < 10; rounds++ {
			for i := range 8 {
				w.begin(fmt.Sprint(rounds, "-", i), "")
			}
			for i := range 8 {
				w.failCall(fmt.Sprint(rounds, "-", i), crashes)
			}
		}
		if rounds < want || rounds > 2*want-1 { // the next server may start on the other node
			t.Errorf("crashes %v: a node is avoided after %d rounds of failures", crashes, rounds)
		}
	}
}

// blamedAfter runs random callers against three nodes, and returns the nodes that were blamed at any time. Calls
// overlap, starts are slow, and n1's results arrive late. fails is asked at a random step of each call's run.
func blamedAfter(t *testing.T, rng *rand.Rand, fails func(step int, node string) bool) (blamed []string) {
	w := newWired(t, 3, 4, server(1+49*rng.IntN(2)))
	w.hold = true
	callers, keys := 1+rng.IntN(10), 6*rng.IntN(2)
	var open []string
	failing := map[string]bool{}
	for step := range 1500 {
		w.after(10 * time.Millisecond)
		if step%25 == 0 {
			w.release()
			w.tickAfter(0)
		}
		if len(open) < callers {
			key := ""
			if keys > 0 {
				key = fmt.Sprint(rng.IntN(keys))
			}
			open = append(open, fmt.Sprint("c", step))
			w.begin(open[len(open)-1], key)
		}
		i := rng.IntN(len(open))
		id := open[i]
		node, _, _ := strings.Cut(w.in[id], "/")
		switch hasFailed, hasQueried := failing[id]; {
		case node == "", node == "n1" && rng.IntN(4) > 0:
			continue
		case !hasQueried:
			failing[id] = fails(step, node)
			continue
		case hasFailed:
			w.failCall(id, false)
		default:
			w.end(id)
		}
		open = slices.Delete(open, i, i+1)
		blamed = append(blamed, sortedKeys(w.view().FailingNodes())...)
	}
	slices.Sort(blamed)
	return slices.Compact(blamed)
}

func TestHealthyNodesAreNotBlamed(t *testing.T) {
	const seeds = 20
	found := 0
	for seed := range uint64(seeds) {
		rng := rand.New(rand.NewPCG(seed, 0))
		from, length, badRequests := rng.IntN(500), 1+rng.IntN(100), 3+rng.IntN(3)
		outage := func(step int, _ string) bool { return step >= from && step < from+length }
		if blamed := blamedAfter(t, rng, outage); len(blamed) > 0 {
			t.Errorf("seed %d: an outage of the database blames %v", seed, blamed)
		}
		malformed := func(step int, _ string) bool {
			if step < from {
				return false
			}
			badRequests--
			return badRequests >= 0
		}
		if blamed := blamedAfter(t, rng, malformed); len(blamed) > 0 {
			t.Errorf("seed %d: malformed requests blame %v", seed, blamed)
		}
		sick := ""
		blamed := blamedAfter(t, rng, func(step int, node string) bool {
			if step >= from && sick == "" {
				sick = node
			}
			return node == sick
		})
		if slices.Equal(blamed, []string{sick}) {
			found++
		} else if len(blamed) > 0 {
			t.Errorf("seed %d: %s is sick, but %v is blamed", seed, sick, blamed)
		}
	}
	if found < seeds*3/4 { // a node with only one key is never avoided
		t.Errorf("a sick node is named in only %d of %d runs", found, seeds)
	}
}
