package zonesched

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/nodeagent"
)

// deploy adds a copy of f with another name, memory and concurrency.
func (w *wired) deploy(name string, memMB, concurrency int) {
	f := *w.z.fleet.fns["t/f"].spec
	f.Name, f.MemoryMB, f.Concurrency = name, memMB, concurrency
	w.step(&Event{Kind: EvFunctions, Functions: []api.Function{f}})
}

func (w *wired) beginOf(function, id string) {
	w.toZone(&Event{Kind: EvArrive, Call: &api.Invocation{ID: id, Tenant: "t", Function: function}})
}

func (w *wired) sandboxOf(id string) (node string, sandbox uint64) {
	node, number, _ := strings.Cut(w.in[id], "/")
	sandbox, err := strconv.ParseUint(number, 10, 64)
	if err != nil {
		w.t.Fatalf("%s does not run", id)
	}
	return node, sandbox
}

// measureCall lets the node measure the sandbox of a running call.
func (w *wired) measureCall(id string, heldMB, share int) {
	node, sandbox := w.sandboxOf(id)
	w.toNode(node, nodeagent.Event{
		Kind: nodeagent.EvMeasured, Sandbox: sandbox, HeldMB: heldMB, PeakMB: heldMB, Share: share,
	})
}

func (w *wired) tickAfter(d time.Duration) {
	w.after(d)
	for _, name := range sortedKeys(w.nodes) {
		w.toZone(&Event{Kind: EvHeartbeat, Heartbeat: w.nodes[name].Heartbeat(w.now)})
	}
	w.toZone(&Event{Kind: EvTick})
}

// fullOfServers has a node of 400 MB with four idle servers of 100 MB, and the handler large of 300 MB.
func fullOfServers(t *testing.T, byUse bool, share int) *wired {
	w := newWired(t, 1, 4, nil, func(c *nodeagent.Config) { c.ByUse = byUse })
	w.deploy("large", 300, 1)
	for i := range 4 {
		name := fmt.Sprint("site", i)
		w.deploy(name, 100, 50)
		w.beginOf(name, name)
		w.measureCall(name, 100, share)
		w.end(name)
	}
	return w
}

func TestIdleServersAreEvictedWhole(t *testing.T) {
	for _, byUse := range []bool{false, true} {
		for _, share := range []int{5, 300, api.WholeSlot} {
			w := fullOfServers(t, byUse, share)
			w.beginOf("large", "c")
			n := w.z.fleet.byName["n0"]
			if w.in["c"] == "" {
				t.Fatalf("by use %v, share %d: the call waits on an idle node", byUse, share)
			}
			if got := n.running[0].evict; len(got) != 3 || len(slices.Compact(got)) != 3 || n.load.usedMB != 400 {
				t.Errorf("by use %v, share %d: it evicts %v, and %d MB are used", byUse, share, got, n.load.usedMB)
			}
		}
	}
}

func TestBusyServersKeepTheirMemoryUntilTheNodeIsCleared(t *testing.T) {
	for _, byUse := range []bool{false, true} {
		w := fullOfServers(t, byUse, 5)
		w.beginOf("site0", "a")
		w.beginOf("site1", "b")
		w.beginOf("large", "c")
		w.beginOf("site0", "joins")
		if got := w.view().Node(w.now, "n0").PromisedMB; got != 200 || w.rejections > 0 || w.in["joins"] == "" {
			t.Fatalf("by use %v: %d MB are promised, %d rejections, calls in %v", byUse, got, w.rejections, w.in)
		}
		w.tickAfter(2 * minClearWait)
		w.beginOf("site0", "short0")
		w.beginOf("site1", "short1")
		if w.in["short1"] == "" {
			t.Fatalf("by use %v: a visitor waits for the end of long polls", byUse)
		}
		for _, id := range []string{"a", "b", "joins"} {
			w.end(id)
		}
		w.tickAfter(time.Millisecond)
		w.beginOf("site1", "late")
		w.end("short1")
		if w.in["c"] == "" {
			t.Errorf("by use %v: new calls keep the servers busy: %v", byUse, w.in)
		}
	}
}

func TestServerThatHasJustStartedCountsOnce(t *testing.T) {
	w := newWired(t, 1, 2, server(50))
	w.deploy("other", 100, 1)
	w.begin("starts", "")
	w.tickAfter(TickInterval)
	w.begin("joins", "")
	w.beginOther("x")
	if w.in["x"] == "" {
		t.Errorf("calls run in %v", w.in)
	}
}

func TestServerThatFillsItsNodeTakesFurtherCalls(t *testing.T) {
	w := newWired(t, 1, 1, server(7)) // seven places of 15 MB exceed the node's 100 MB
	for i := range 7 {
		if w.begin(fmt.Sprint("c", i), "") == "" {
			t.Fatalf("call %d waits", i)
		}
	}
}

func TestBatchingServerTakesASlot(t *testing.T) {
	for slots, waits := range map[int]bool{1: true, 2: false} {
		batching := func(f *api.Function) { f.Concurrency, f.Batching = 32, true }
		w := newWired(t, 1, 4, batching, func(c *nodeagent.Config) { c.Slots = slots })
		w.deploy("other", 100, 32)
		w.call("")
		w.beginOther("first")
		w.end("first")
		w.begin("a", "")
		w.beginOther("x")
		if w.begin("b", "") == "" || (w.in["x"] == "") != waits {
			t.Fatalf("%d slots: calls run in %v", slots, w.in)
		}
		w.tickAfter(2 * minClearWait)
		w.begin("late", "")
		w.end("a")
		w.end("b")
		if w.in["x"] == "" || (w.in["late"] == "") != waits {
			t.Errorf("%d slots: in the other server's turn, calls run in %v", slots, w.in)
		}
	}
}

// With any mix of servers and handlers, an idle node runs every function at once, and never exceeds its memory.
func TestIdleNodeRunsAnyFunction(t *testing.T) {
	for seed := range uint64(100) {
		rng := rand.New(rand.NewPCG(seed, 0))
		w := newWired(t, 1, 5, nil, func(c *nodeagent.Config) { c.ByUse = seed%4 > 0 })
		memMB := make([]int, 6)
		for i := range memMB {
			memMB[i] = 30 + rng.IntN(470)
			w.deploy(fmt.Sprint("g", i), memMB[i], []int{1, 3, 50, 200}[rng.IntN(4)])
		}
		for round := range 30 {
			i := rng.IntN(len(memMB))
			var ids []string
			for k := range 1 + rng.IntN(3) {
				ids = append(ids, fmt.Sprint("seed", seed, "-", round, "-", k))
				w.beginOf(fmt.Sprint("g", i), ids[k])
				if used := w.nodes["n0"].Heartbeat(w.now).MemUsedMB; used > 500 {
					t.Fatalf("%s: the node uses %d MB", ids[k], used)
				}
			}
			for _, id := range ids {
				w.measureCall(id, 1+rng.IntN(memMB[i]), 1+rng.IntN(api.WholeSlot))
				w.end(id)
				w.tickAfter(TickInterval)
			}
		}
	}
}

func TestRetryTakesOverTheStartOfAServerForOneCall(t *testing.T) {
	for leaves, wantStarts := range map[bool]int{true: 1, false: 2} {
		w := newWired(t, 1, 4, func(f *api.Function) { f.Concurrency, f.DelayOff = 1, true })
		w.z.fleet.fns["t/f"].spec.Web = &api.Web{} // these nodes report no such runtime
		w.hold = true
		w.begin("first", "")
		if leaves {
			w.toZone(&Event{Kind: EvCancel, ID: "first", Left: true})
		}
		w.begin("second", "")
		w.release()
		if w.starts != wantStarts || w.in["second"] == "" {
			t.Errorf("the first caller leaves %v: %d starts, calls run in %v", leaves, w.starts, w.in)
		}
	}
}
