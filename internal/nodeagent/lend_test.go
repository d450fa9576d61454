package nodeagent

import (
	"testing"

	"github.com/rubato-faas/rubato/api"
)

func TestWaitingCallersLendTheirSlots(t *testing.T) {
	b := newBed(t, nil)
	lent := func() bool { return b.n.Heartbeat(b.now).Running[0].Share == api.LentShare }
	b.run("caller", "a")
	caller := b.up("a")
	if b.step(Event{Kind: EvNested, Sandbox: caller, Nested: 1}); len(b.acts) > 0 || lent() {
		t.Errorf("with a free slot: %v", b.acts)
	}
	if b.run("other", "b"); !lent() || b.find(ActReport) == nil {
		t.Errorf("the full node has not reported a lent slot: %v", b.acts)
	}
	if b.run("callee", "c"); b.refused() {
		t.Errorf("the callee: %v", b.acts)
	}
	if b.step(Event{Kind: EvNested, Sandbox: caller, Nested: -1}); lent() || b.find(ActReport) == nil {
		t.Errorf("the caller has not taken its slot back: %v", b.acts)
	}
}
