package zonesched

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
)

// by is a report of a node that counts by use. Its function f was measured.
func (b *bed) usageBased(slots, warm, heldMB, peakMB, share int) *wire.Heartbeat {
	hb := b.report("n1", slots, 0)
	hb.ByUse, hb.MemUsedMB = true, warm*heldMB
	hb.Sandboxes = []wire.SandboxReport{{
		Function: "t/f@1", State: api.SandboxPrepared, Idle: warm, MemoryMB: 100, HeldMB: heldMB, PeakMB: peakMB,
		Share: share,
	}}
	b.step(&Event{Kind: EvHeartbeat, Heartbeat: hb})
	return hb
}

// known lets f count as measured.
func (b *bed) known() {
	f := b.z.fleet.fns["t/f"]
	for range measuredCalls {
		f.runMs.add(10)
		b.z.reindex()
	}
}

// A node that counts by use runs more calls than it has slots, as long as they need little of a core. Until that is
// known, each takes a slot.
func TestLightCallsShareSlots(t *testing.T) {
	for _, c := range []struct {
		name              string
		known, usageBased bool
		share, want       int
	}{
		{"light", true, true, 50, 10},
		{"a third of a core", true, true, 333, 7}, // the last one exceeds the slots
		{"computing", true, true, 1000, 2},
		{"a new function", false, true, 50, 2},
		{"a node that counts by what functions declare", true, false, 50, 2},
	} {
		t.Run(c.name, func(t *testing.T) {
			b := newBed(t, nil)
			if c.known {
				b.known()
			}
			hb := b.usageBased(2, 10, 20, 25, c.share)
			if !c.usageBased {
				hb.ByUse = false
				b.step(&Event{Kind: EvHeartbeat, Heartbeat: hb})
			}
			ran := 0
			for i := range 12 {
				if run := find(b.invoke(fmt.Sprint("i", i), "f"), ActRun, ""); run != nil {
					ran++
					if known := run.Run.Share > 0; known != c.usageBased {
						t.Errorf("the node hears of a share: %v", known)
					}
				}
			}
			if ran != c.want {
				t.Errorf("%d calls run, want %d", ran, c.want)
			}
			if err := b.z.Check(); err != nil {
				t.Error(err)
			}
		})
	}
}

// The declared memory of running calls fits the node, however little they use.
func TestDeclaredMemoryOfCallsFits(t *testing.T) {
	b := newBed(t, nil)
	b.known()
	b.usageBased(4, 40, 10, 10, 20)
	for i := range 12 {
		b.invoke(fmt.Sprint("i", i), "f")
	}
	if n := b.z.fleet.byName["n1"]; len(n.running) != 10 || n.load.busyMB != 1000 {
		t.Errorf("%d calls run with %d MB, want 10 with 1000", len(n.running), n.load.busyMB)
	}
}

// Idle sandboxes count with what they hold. A cold start evicts as many as its peak needs.
func TestIdleSandboxesCountWithWhatTheyHold(t *testing.T) {
	b := newBed(t, nil)
	hb := b.usageBased(2, 48, 20, 25, 500)
	if run := find(b.invoke("i1", "deadline"), ActRun, "i1"); run == nil || len(run.Run.Evict) != 3 {
		t.Errorf("%v; want three evictions for a function of 100 MB while 40 MB are free", run)
	}
	hb.MemUsedMB, hb.SeenSeq = 500, 1
	b.step(&Event{Kind: EvHeartbeat, Heartbeat: hb})
	if run := find(b.invoke("i2", "deadline"), ActRun, "i2"); run == nil || run.Run.Evict != nil {
		t.Errorf("%v; want no eviction", run)
	}
}

// A decision about a node with very many sandboxes and calls allocates nothing.
func BenchmarkDenseNodes(b *testing.B) {
	for _, sandboxes := range []int{12, 128} {
		b.Run(fmt.Sprint(sandboxes), func(b *testing.B) {
			t := &testing.T{}
			bed := newBed(t, nil)
			var fns []api.Function
			for i := range sandboxes {
				f := *bed.z.fleet.fns["t/f"].spec
				f.Name, f.Artifact = fmt.Sprint("g", i), strings.Repeat(fmt.Sprintf("%08x", i), 8)
				fns = append(fns, f)
			}
			bed.step(&Event{Kind: EvFunctions, Functions: fns})
			for k := range 16 {
				hb := bed.report(fmt.Sprint("n", k), 8, 0)
				hb.ByUse, hb.MemMB, hb.MemUsedMB = true, 100*sandboxes, 100*sandboxes-1
				for i := range fns {
					hb.Running = append(hb.Running, wire.RunningReport{
						ID: fmt.Sprint(k, "-", i), Function: fns[i].Key(), Elapsed: 10, PeakMB: 20, Share: 10,
					})
					hb.Sandboxes = append(hb.Sandboxes, wire.SandboxReport{
						Function: fns[i].Key(), State: api.SandboxPrepared, Idle: 1, Busy: 1, MemoryMB: 100, HeldMB: 10,
					})
				}
				bed.step(&Event{Kind: EvHeartbeat, Heartbeat: hb})
			}
			inv := &api.Invocation{ID: "i", Tenant: "t", Function: "f"}
			b.ReportAllocs()
			for b.Loop() {
				bed.now = bed.now.Add(time.Millisecond)
				bed.z.Consider(bed.now, inv)
			}
		})
	}
}

func TestSaturatedCoresStopPrewarmsOfComputingFunctions(t *testing.T) {
	for _, c := range []struct {
		name     string
		pressure uint8
		share    int
		prewarms bool
	}{
		{"computing, idle host", 20, 500, true},
		{"computing, saturated host", 90, 500, false},
		{"waiting, saturated host", 90, 10, true},
	} {
		t.Run(c.name, func(t *testing.T) {
			b := newBed(t, nil)
			b.z.fleet.fns["t/f"].coldMs.add(20)
			hb := b.report("n1", 16, 1)
			hb.CPUPressure, hb.ByUse, hb.MemMB = c.pressure, true, 4000
			hb.Sandboxes = []wire.SandboxReport{hb.Sandboxes[0]}
			hb.Sandboxes[0].Share = c.share
			b.step(&Event{Kind: EvHeartbeat, Heartbeat: hb})
			for i := range 6 {
				b.invoke(fmt.Sprint("i", i), "f")
				b.after(time.Millisecond)
			}
			if got := b.z.counters.Prewarmed; got > 0 != c.prewarms {
				t.Errorf("%d prewarms", got)
			}
		})
	}
}

// Waiting calls count for admission with the part of the zone that they will take.
func TestBacklogIsWeightedByShares(t *testing.T) {
	for name, c := range map[string]struct {
		share int
		want  float64
	}{"computes": {api.WholeSlot, 1}, "computes half of the time": {api.WholeSlot / 2, 0.5}, "bound by memory": {5, 0.2}} {
		b := newBed(t, nil)
		b.usageBased(2, 10, 10, 20, c.share)
		b.known()
		for i := range 30 {
			b.invoke(fmt.Sprint(i), "f")
		}
		if last := b.z.calls["29"]; last.planned == 0 || last.planned != c.want*last.reservedMs {
			t.Errorf("%s: %v ms count as %v ms", name, last.reservedMs, last.planned)
		}
	}
}
