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
		if got := b.next(); got != "f1" {
			t.Errorf("%s has overtaken the oldest visitor", got)
		}
		b.enqueue(2, "f")
		b.step(&Event{Kind: EvCancel, ID: ids[0]})
		if got := b.accepted(b.enqueue(2, "f", nested)); got != 1 {
			t.Errorf("%d were accepted after one had completed", got)
		}
	}
}

func TestOnlyAServersNestedCallsAreRejectedIfTheyPileUp(t *testing.T) {
	for web, want := range map[*api.Web]int{nil: 1, {}: 0} {
		b := newNesting(t)
		b.z.fleet.fns["t/deadline"].spec.Web = web
		nested := nestedIn("deadline", "outer")
		if b.accepted(b.enqueue(2, "f", nested)) != 2 {
			t.Fatal("a nested call was rejected although none has waited")
		}
		b.after(stallWait)
		if got := b.accepted(b.enqueue(1, "f", nested)); got != want {
			t.Errorf("server %v: %d further nested calls were accepted", web != nil, got)
		}
		if b.accepted(b.enqueue(1, "deadline")) != 1 {
			t.Error("a new call of the caller was rejected")
		}
	}
}
