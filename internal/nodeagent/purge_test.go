package nodeagent

import (
	"maps"
	"slices"
	"testing"

	"github.com/rubato-faas/rubato/api/wire"
)

// An artifact is removed with the last function that has it, and not during a call.
func TestArtifactsOfDeletedFunctionsAreDropped(t *testing.T) {
	b := newBed(t, nil)
	drops := func(fnKey string, deleted bool) bool {
		b.step(Event{Kind: EvRetire, Key: fnKey, Epoch: b.n.Epoch(), Deleted: deleted})
		return b.find(ActDropArtifact) != nil
	}
	b.run("i1", "f")
	digest := b.want(ActFetchArtifact).Digest
	b.finish("i1", b.up("f"))
	b.run("i2", "g", func(m *wire.Run) { m.Fn.Artifact = digest })
	busy := b.want(ActStart).Sandbox
	b.step(Event{Kind: EvStarted, Sandbox: busy})
	if drops("t/g@1", true) || drops("t/f@1", true) || !slices.Equal(b.n.functionKeys(), []string{"t/g@1"}) {
		t.Errorf("while another function has the artifact: %v, the node reports %v", b.acts, b.n.functionKeys())
	}
	if drops("t/g@1", true) {
		t.Error("dropped during a call")
	}
	b.finish("i2", busy)
	if drops("t/g@1", false) {
		t.Error("dropped for a version that was only replaced")
	}
	if !drops("t/g@1", true) || len(b.n.functionKeys()) > 0 {
		t.Errorf("after the last function: %v, the node reports %v", b.acts, b.n.functionKeys())
	}
}

// A fetch that outlives its call would write the file again.
func TestArtifactsAreNotDroppedWhileFetched(t *testing.T) {
	b := newBed(t, nil)
	b.run("i1", "f")
	digest := b.want(ActFetchArtifact).Digest
	b.step(Event{Kind: EvCancel, ID: "i1", Epoch: b.n.Epoch()})
	deleted := Event{Kind: EvRetire, Key: "t/f@1", Epoch: b.n.Epoch(), Deleted: true}
	if b.step(deleted); b.find(ActDropArtifact) != nil {
		t.Error("dropped during its fetch")
	}
	b.step(Event{Kind: EvArtifact, Digest: digest})
	b.step(deleted)
	b.want(ActDropArtifact)
}

func (n *Node) functionKeys() []string { return slices.Sorted(maps.Keys(n.artsOf)) }
