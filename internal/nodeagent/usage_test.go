package nodeagent

import (
	"fmt"
	"slices"
	"testing"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
)

var epoch = api.Epoch{Generation: 1, Revision: 5}

// byUse makes a node of 300 MB that counts by use, with warm sandboxes of 100 MB that hold 20 MB each.
func byUse(t *testing.T, warm int) *bed {
	b := newBed(t, func(c *Config) { c.ByUse = true })
	b.step(Event{Kind: EvHello, Epoch: epoch})
	for i := range warm {
		fn := fmt.Sprint("f", i)
		b.run(fn, fn)
		sb := b.up(fn)
		b.finish(fn, sb)
		b.step(Event{Kind: EvMeasured, Sandbox: sb, HeldMB: 20, PeakMB: 25, Share: 50})
	}
	return b
}

func (b *bed) refused() bool {
	a := b.find(ActComplete)
	return a != nil && a.Completion.Outcome == api.OutcomeRefused
}

func light(m *wire.Run) { m.PeakMB, m.Share = 30, 50 }

func TestIdleSandboxesCountWithWhatTheyHold(t *testing.T) {
	b := byUse(t, 6)
	if used, got := b.n.MemUsedMB(), b.n.Heartbeat(b.now); used != 120 || !got.ByUse ||
		got.Sandboxes[0].HeldMB != 20 {
		t.Errorf("%d MB used, want 120; %+v", used, got)
	}
}

// Light calls share slots, but the declared memory of all that run fits the node.
func TestLightCallsShareSlotsAndNotMemory(t *testing.T) {
	b := byUse(t, 5)
	for i := range 5 {
		fn := fmt.Sprint("f", i)
		if b.run("again-"+fn, fn, light); b.refused() != (i >= 3) {
			t.Errorf("call %d: %v", i, b.acts)
		}
	}
	if b.n.InUse() != 3 {
		t.Errorf("%d calls run, want 3 of 100 MB", b.n.InUse())
	}
}

// Sandboxes that come to hold more than expected push out idle ones, not busy ones.
func TestGrowingSandboxesEndIdleOnes(t *testing.T) {
	b := byUse(t, 12)
	b.run("again", "f11", light)
	busy := b.want(ActExec).Sandbox
	for _, s := range slices.Clone(b.n.pool.all) {
		b.step(Event{Kind: EvMeasured, Sandbox: s.id, HeldMB: 90, PeakMB: 90})
	}
	if b.n.MemUsedMB() > 300 || b.n.pool.byID[busy] == nil {
		t.Errorf("%d MB used of 300; the busy one is still there: %v", b.n.MemUsedMB(), b.n.pool.byID[busy] != nil)
	}
}

// The zone fills two slots with a quarter and two whole ones. The node accepts them in any order, but no further call.
func TestAnOvertakenCallStillHasItsSlot(t *testing.T) {
	b := newBed(t, func(c *Config) { c.ByUse, c.MemoryMB = true, 1000 })
	b.step(Event{Kind: EvHello, Epoch: epoch})
	for i, share := range []int{api.WholeSlot, api.WholeSlot, api.WholeSlot / 4, api.WholeSlot, api.WholeSlot * 3 / 4} {
		id := fmt.Sprint("f", i)
		if b.run(id, id, func(m *wire.Run) { m.Share = share }); b.refused() != (i >= 3) {
			t.Errorf("call %d with a share of %d: %v", i, share, b.acts)
		}
	}
}
