package zonesched

import (
	"testing"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
)

var hinted = api.S3Key("t", "store", "bucket", "video")

func (b *bed) announce(node string, bytes int64) {
	acts := b.step(&Event{Kind: EvCompletion, Completion: &wire.Completion{
		Node: node, Boot: 1, CacheOnly: true, Objects: []api.Object{{Key: hinted, Bytes: bytes}},
	}})
	if len(acts) > 0 {
		b.t.Errorf("an announcement causes %s", text(acts))
	}
}

func (b *bed) hint(id string, bytes int64) *wire.Run {
	acts := b.invoke(id, "f", func(inv *api.Invocation) { inv.Hints = []api.Object{{Key: hinted, Bytes: bytes}} })
	return find(acts, ActRun, id).Run
}

func TestHintWithoutASizeFindsTheNodeWithMostOfItsObject(t *testing.T) {
	b := newBed(t, nil)
	for _, name := range []string{"none", "range", "whole"} {
		b.node(name, 4, 4)
	}
	b.announce("range", 1<<20)
	b.announce("whole", 50<<20)
	if r := b.hint("1", 0); r.Echo.Node != "whole" || r.Echo.InputBytes != 50<<20 || r.Echo.MissingBytes != 0 {
		t.Errorf("echo %+v", r.Echo)
	}
}

func TestHintedObjectIsNotBelievedToBeCached(t *testing.T) {
	b := newBed(t, nil)
	b.node("n", 4, 4)
	b.announce("n", 10<<20)
	for _, id := range []string{"1", "2"} {
		if r := b.hint(id, 50<<20); r.Echo.MissingBytes != 40<<20 || len(r.Call.Inputs) > 0 {
			t.Errorf("call %s: %d bytes missing, inputs %v", id, r.Echo.MissingBytes, r.Call.Inputs)
		}
		b.done(id, "n")
	}
}
