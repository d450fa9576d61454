package zonesched

import (
	"slices"
	"testing"

	"github.com/rubato-faas/rubato/api"
)

// newNesting has a running call "outer" of the function "deadline", and as many waiting calls of f as are accepted.
func newNesting(t *testing.T) *crowded {
	b := &crowded{bed: newBed(t, nil), running: "first"}
	caller, _ := b.view().Function("t/deadline")
	caller.Calls = []string{"f"}
	b.step(&Event{Kind: EvFunctions, Functions: []api.Function{caller}})
	b.node("n1", 2, 2)
	b.known()
	b.invoke("outer", "deadline")
	b.invoke("first", "f")
	for b.accepted(b.enqueue(1, "f")) == 1 {
		if b.calls > b.z.cfg.MaxWaiting/2 {
			t.Fatal("no call was rejected for its wait")
		}
	}
	return b
}

func (b *crowded) accepted(ids []string) int {
	return len(slices.DeleteFunc(slices.Clone(ids), func(id string) bool { return b.z.calls[id] == nil }))
}

func nestedIn(function, id string) func(*api.Invocation) {
	return func(inv *api.Invocation) { inv.Depth, inv.Parent = 1, &api.Parent{Function: function, ID: id} }
}

func TestOverloadedZoneFavorsSomeNestedCalls(t *testing.T) {
	for _, parent := range []string{"outer", ""} {
		b := newNesting(t)
		nested := nestedIn("deadline", parent)
		others := append(b.enqueue(1, "f", nestedIn("gone", parent)),
			b.enqueue(1, "f", nested, func(inv *api.Invocation) { inv.Async = true })...)
		if b.accepted(others) > 0 {
			t.Error("a call was favored that no running call waits for")
		}
		ids := b.enqueue(20, "f", nested)
		if got := b.accepted(ids); got != favoredPerCaller {
			t.Errorf("%d nested calls were accepted", got)
		}
		urgent := b.enqueue(1, "f", func(inv *api.Invocation) { inv.Priority = 9 })[0]
		if got := []string{b.next(), b.next(), b.next()}; !slices.Equal(got, []string{urgent, ids[0], ids[1]}) {
			t.Errorf("order %v, with the nested calls %v", got, ids)
		}
		b.explains(ids[0], "first by nested call")
		if got := b.accepted(b.enqueue(2, "f", nested)); got != 1 {
			t.Errorf("%d were accepted after one had completed", got)
		}
	}
}

func TestNestedCallsThatPileUpRejectNewCallers(t *testing.T) {
	b := newNesting(t)
	b.enqueue(2, "f", nestedIn("deadline", "outer"))
	if b.accepted(b.enqueue(1, "deadline")) != 1 {
		t.Fatal("a caller was rejected although nested calls have not waited")
	}
	b.after(stallWait)
	b.enqueue(1, "f", nestedIn("deadline", "outer"))
	if got := b.accepted(b.enqueue(rejectionsPerFavor+1, "deadline")); got != 1 {
		t.Errorf("%d callers were accepted", got)
	}
}
