package zonesched

import (
	"fmt"
	"reflect"
	"strings"
	"testing"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/api/zoneview"
)

// A node that drained and stopped is not lost. A node that stopped while it ran a call is.
func TestStatesOfNodes(t *testing.T) {
	b := newBed(t, nil)
	drain := func(name string) {
		hb := b.report(name, 1, 1)
		hb.Draining = true
		b.step(&Event{Kind: EvHeartbeat, Heartbeat: hb})
	}
	states := func(want string) {
		t.Helper()
		var got []string
		for _, n := range b.view().Nodes(b.now) {
			got = append(got, n.Name+" "+n.State)
		}
		if s := strings.Join(got, ", "); s != want {
			t.Errorf("%s; want %s", s, want)
		}
	}
	b.node("busy", 1, 1)
	b.invoke("i1", "f")
	b.ran("i1", "busy")
	b.node("idle", 1, 1)
	b.node("dies", 1, 1)
	states("busy live, dies live, idle live")
	drain("idle")
	hb := b.report("busy", 1, 1)
	hb.Draining, hb.SeenSeq = true, 0
	b.step(&Event{Kind: EvHeartbeat, Heartbeat: hb})
	states("busy draining, dies live, idle drained")

	b.silence(b.z.cfg.NodeTimeout + TickInterval)
	states("busy lost, dies lost, idle drained")
	if lost := b.view().Counters().NodesLost; lost != 2 {
		t.Errorf("%d nodes lost, want 2", lost)
	}
	b.node("idle", 1, 1)
	states("busy lost, dies lost, idle live")
	drain("idle")
	b.silence(nodeRetention)
	states("busy lost, dies lost")
}

// A node that an operator has drained goes on without calls. When it is back in service, it gets one that waits.
func TestDrainedNodeComesBack(t *testing.T) {
	b := newBed(t, nil)
	b.node("busy", 1, 1)
	b.invoke("i1", "f")
	b.ran("i1", "busy")
	hb := b.report("n", 1, 1)
	hb.Draining = true
	b.step(&Event{Kind: EvHeartbeat, Heartbeat: hb})
	b.invoke("i2", "f")
	b.ran("i2", "")
	if n := b.view().Nodes(b.now)[1]; n.State != zoneview.NodeDrained || !n.Live {
		t.Errorf("node %+v", n)
	}
	b.node("n", 1, 1)
	b.ran("i2", "n")
}

// A standby that hears one node of three is cut off, also when the other two count as lost by now.
func TestHeardNodes(t *testing.T) {
	b := newBed(t, nil)
	b.z.term.End() // a standby
	for _, name := range []string{"a", "b", "c"} {
		b.node(name, 1, 0)
	}
	drains := b.report("d", 1, 0)
	drains.Draining = true
	b.step(&Event{Kind: EvHeartbeat, Heartbeat: drains})
	alive := b.now
	b.silence(2 * b.z.cfg.NodeTimeout)
	asked := b.now
	b.node("a", 1, 0)
	if heard, _, known := b.view().Reported(alive, asked); heard != 1 || known != 3 {
		t.Errorf("heard %d of %d nodes, want 1 of 3", heard, known)
	}
	if heard, _, known := b.view().Reported(asked, asked); heard != 1 || known != 1 {
		t.Errorf("of the nodes that were live when they were asked, heard %d of %d", heard, known)
	}
}

// A zone tells what its nodes have promised and what calls of a function use, also when calls share slots.
func TestViewOfWhatCallsUse(t *testing.T) {
	b := newBed(t, nil)
	measured := func(heldMB, peakMB int) []wire.SandboxReport {
		return []wire.SandboxReport{{Function: "t/f@1", State: api.SandboxPrepared, Idle: 2, MemoryMB: 100,
			HeldMB: heldMB, PeakMB: peakMB, Share: 50}}
	}
	report := func(heldMB, peakMB int, seen uint64) {
		hb := b.report("n", 4, 2)
		hb.ByUse, hb.Sandboxes, hb.MemUsedMB, hb.SeenSeq = true, measured(heldMB, peakMB), 2*heldMB, seen
		b.step(&Event{Kind: EvHeartbeat, Heartbeat: hb})
	}
	report(10, 30, 0)
	for i := range measuredCalls {
		id := fmt.Sprint("i", i)
		b.invoke(id, "f")
		b.ran(id, "n")
		b.done(id, "n", func(m *wire.Completion) { m.Sandboxes, m.MemUsedMB = measured(10, 30), 20 })
	}
	report(12, 20, measuredCalls) // a lower peak does not hide the highest one
	want := api.FunctionUse{Calls: 1 + measuredCalls, HeldMB: 12, PeakMB: 30, Share: 50}
	u := b.view().FunctionUse(b.now, "t/f")
	if u.Starts = (api.Starts{}); !reflect.DeepEqual(u, want) {
		t.Errorf("calls of f use %+v, want %+v", u, want)
	}
	if u := b.view().FunctionUse(b.now, "t/none"); u.PeakMB != 0 {
		t.Errorf("calls of an unknown function use %+v", u)
	}
	b.invoke("a", "f")
	b.invoke("b", "f")
	n := b.view().Nodes(b.now)[0]
	if n.Running != 2 || n.SlotsTaken != .1 || n.PromisedMB != 200 || !n.ByUse || n.MemUsedMB >= 100 {
		t.Errorf("node %+v, want two calls that take a tenth of a slot and are promised 200 MB", n)
	}
	b.node("m", 1, 1)
	got := b.view().Usage()
	if got != (zoneview.Usage{Running: 2, MemMB: 2000, MemUsedMB: n.MemUsedMB + 100, PromisedMB: 200, SlotsTaken: .1}) {
		t.Errorf("the zone uses %+v", got)
	}
}
