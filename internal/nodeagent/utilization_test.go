package nodeagent

import (
	"testing"

	"github.com/rubato-faas/rubato/api/wire"
)

func TestUtilizationIsTheScarcerOfSlotsAndMemory(t *testing.T) {
	n := &Node{cfg: Config{Slots: 4, MemoryMB: 1000, ByUse: true}}
	want := func(what string, share float64) {
		t.Helper()
		if got := n.Utilization(); got != share {
			t.Errorf("%s: %v, want %v", what, got, share)
		}
	}
	box := &sandboxState{memMB: 500, up: true}
	n.pool.all = append(n.pool.all, box)
	want("an idle sandbox", 0)
	n.order = []*run{{m: &wire.Run{}}, {m: &wire.Run{Share: 500}}}
	want("a call that computes, and one that waits half of the time", 0.375)
	box.streams = 1
	want("a busy sandbox", 0.5)
}
