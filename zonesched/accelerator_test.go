package zonesched

import (
	"fmt"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/nodeagent"
)

// gpuNode has one slot, and the equal functions f and other. f's calls were measured to use hardly any CPU.
func gpuNode(t *testing.T, concurrency int) *wired {
	w := newWired(t, 1, 4, func(f *api.Function) { f.Concurrency, f.Needs.Accelerator = concurrency, "gpu" },
		func(c *nodeagent.Config) { c.Slots, c.Accelerator = 1, "gpu" })
	other := *w.z.fleet.fns["t/f"].spec
	other.Name = "other"
	w.step(&Event{Kind: EvFunctions, Functions: []api.Function{other}})
	for range measuredCalls + 1 {
		w.call("")
		w.measure("n0", 10)
	}
	return w
}

func (w *wired) beginOther(id string) {
	w.toZone(&Event{Kind: EvArrive, Call: &api.Invocation{ID: id, Tenant: "t", Function: "other"}})
}

func TestAcceleratorCountsAsDeclared(t *testing.T) {
	w := gpuNode(t, 0)
	idleMB := w.z.fleet.byName["n0"].load.usedMB
	w.begin("a", "")
	w.beginOther("b")
	if w.in["b"] != "" || idleMB != 100 {
		t.Errorf("an idle sandbox counts %d MB, and the second call runs in %q", idleMB, w.in["b"])
	}
}

func TestServersTakeTurnsOnAnAccelerator(t *testing.T) {
	w := gpuNode(t, 4)
	for i := range 3 {
		if w.begin(fmt.Sprint("c", i), "") != "n0/1" {
			t.Fatalf("call %d does not share the slot", i)
		}
	}
	w.beginOther("x")
	w.beginOther("y")
	w.end("c0")
	w.after(2 * minClearWait)
	w.toZone(&Event{Kind: EvHeartbeat, Heartbeat: w.nodes["n0"].Heartbeat(w.now)})
	w.toZone(&Event{Kind: EvTick})
	if late := w.begin("late", ""); late != "" || w.in["x"] != "" {
		t.Fatalf("while the first server drains, calls run in %v", w.in)
	}
	w.end("c1")
	w.end("c2")
	if w.in["x"] != "n0/2" || w.in["y"] != "n0/2" || w.in["late"] != "" {
		t.Errorf("in the second server's turn, calls run in %v", w.in)
	}
}

func TestBatchingServerIsNotDrainedBesideAnEndlessCall(t *testing.T) {
	for age, wantCleared := range map[time.Duration]bool{time.Second: true, 2 * endlessAfter: false} {
		w := newWired(t, 1, 4, func(f *api.Function) { f.Concurrency, f.Batching = 4, true },
			func(c *nodeagent.Config) { c.Slots = 1 })
		w.call("")
		w.begin("socket", "")
		w.tickAfter(age)
		w.begin("page", "")
		w.beginOf("deadline", "other")
		w.tickAfter(2 * minClearWait)
		if waits := w.begin("visitor", "") == ""; waits != wantCleared {
			t.Errorf("beside a call of %v: %v", age, w.in)
		}
	}
}
