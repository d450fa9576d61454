package zonesched

import (
	"fmt"
	"strings"
	"testing"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
)

// callersBed has a node of 1000 MB, and functions of 100 MB that call others.
type callersBed struct {
	*bed
	slots   int
	running []wire.RunningReport
}

func newCallersBed(t *testing.T, slots int, calls map[string][]string) *callersBed {
	b := &callersBed{bed: newBed(t, nil), slots: slots}
	for _, name := range sortedKeys(calls) {
		f := *b.z.fleet.fns["t/f"].spec
		f.Name, f.Calls, f.DelayOff = name, calls[name], true
		b.step(&Event{Kind: EvFunctions, Functions: []api.Function{f}})
	}
	b.allWait()
	return b
}

// starts reports whether a new call is dispatched.
func (b *callersBed) starts(id, function string, depth int) bool {
	b.invoke(id, function, func(i *api.Invocation) { i.Depth = depth })
	if find(b.acts, ActRun, id) == nil {
		return false
	}
	b.running = append(b.running, wire.RunningReport{ID: id, Function: "t/" + function + "@1", Share: api.LentShare})
	return true
}

// allWait reports that all running calls wait for nested ones.
func (b *callersBed) allWait() {
	hb := b.report("a", b.slots, 0)
	hb.Labels.Runs, hb.Running, hb.MemUsedMB = []string{api.RunsCalls}, b.running, 100*len(b.running)
	hb.SeenSeq = uint64(len(b.running))
	for _, r := range b.running {
		hb.Sandboxes = append(hb.Sandboxes,
			wire.SandboxReport{Function: r.Function, State: api.SandboxPrepared, Busy: 1, MemoryMB: 100})
	}
	b.step(&Event{Kind: EvHeartbeat, Heartbeat: hb})
	if err := b.z.Check(); err != nil {
		b.t.Fatal(err)
	}
}

func TestCallersLeaveMemoryForTheirChain(t *testing.T) {
	b := newCallersBed(t, 64, map[string][]string{"front": {"middle"}, "middle": {"f", "unknown"}})
	for i := range 10 {
		if started := b.starts(fmt.Sprint("front", i), "front", 0); started != (i < 8) {
			t.Errorf("caller %d has started: %v", i, started)
		}
	}
	if !b.starts("middle", "middle", 1) || b.starts("middle 2", "middle", 1) || !b.starts("leaf", "f", 2) {
		t.Errorf("want one whole chain: %s", text(b.acts))
	}
}

func TestRecursionRunsInLentSlotsUntilMemoryIsFull(t *testing.T) {
	b := newCallersBed(t, 1, map[string][]string{"loop": {"loop"}})
	for depth := range 10 {
		if !b.starts(fmt.Sprint(depth), "loop", depth) {
			t.Fatalf("depth %d: %s", depth, text(b.acts))
		}
		b.allWait()
	}
	b.starts("outside", "loop", 0)
	b.starts("nested", "loop", 10)
	b.after(stallWait)
	b.allWait()
	if b.step(&Event{Kind: EvWake, ID: "outside", Gen: b.z.calls["outside"].gen}); b.z.calls["outside"] == nil {
		t.Errorf("a call from outside does not wait: %s", text(b.acts))
	}
	b.step(&Event{Kind: EvWake, ID: "nested", Gen: b.z.calls["nested"].gen})
	b.responded("nested", api.CodeOverloaded)
}

func TestCallersNeedNodesThatSupportThem(t *testing.T) {
	b := newCallersBed(t, 1, map[string][]string{"front": {"f"}})
	b.node("a", 1, 0)
	if b.invoke("x", "front"); !strings.Contains(b.responded("x", api.CodeUnavailable).Message, "calls between functions") {
		t.Error(text(b.acts))
	}
}

// Calls of a web server take little memory, but a node also limits their number.
func TestWebCallersLeaveCapacityForTheirCallee(t *testing.T) {
	b := newCallersBed(t, 1, nil)
	web := *b.z.fleet.fns["t/f"].spec
	web.Name, web.Calls, web.Concurrency, web.MemoryMB = "web", []string{"f"}, 100, 800
	b.step(&Event{Kind: EvFunctions, Functions: []api.Function{web}})
	for started := true; started; {
		hb, busy := b.report("a", 1, 0), len(b.running)
		hb.Labels.Runs, hb.Running, hb.SeenSeq, hb.MemUsedMB = []string{api.RunsCalls}, b.running, uint64(busy), 800
		hb.Sandboxes = []wire.SandboxReport{
			{Function: "t/web@1", State: api.SandboxPrepared, Servers: 1, Busy: busy, Idle: 100 - busy, MemoryMB: 8},
		}
		b.step(&Event{Kind: EvHeartbeat, Heartbeat: hb})
		started = b.starts(fmt.Sprint(busy), "web", 0)
	}
	if len(b.running) != api.MaxCalls(1)-1 || !b.starts("callee", "f", 1) {
		t.Errorf("with %d callers: %s", len(b.running), text(b.acts))
	}
}
