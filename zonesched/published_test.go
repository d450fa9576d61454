package zonesched

import (
	"testing"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
)

// A call of a published version runs that version, whatever is deployed meanwhile, and also when it runs again.
func TestPublishedVersionsKeepTheirCalls(t *testing.T) {
	b := newBed(t, nil)
	v1 := *b.z.fleet.fns["t/f"].spec
	v2 := v1
	v2.Version = 2
	asks := func(version uint64) func(*api.Invocation) {
		return func(i *api.Invocation) { i.Qualifier, i.Version = "live", version }
	}
	runs := func(id, node string, version uint64) {
		t.Helper()
		b.ran(id, node)
		r := find(b.acts, ActRun, id).Run
		if r.Fn.Version != version || r.Call.Version != version || r.Echo.Function != "t/f" {
			t.Errorf("%s runs %s, as version %d of %s; want %d", id, r.Fn.Key(), r.Call.Version, r.Echo.Function, version)
		}
		if err := b.z.Check(); err != nil {
			t.Error(err)
		}
	}
	b.node("a", 1, 1)
	b.invoke("first", "f")
	runs("first", "a", 1)
	b.invoke("waits", "f", asks(1))
	b.step(&Event{Kind: EvFunctions, Functions: []api.Function{v2}, Published: []api.Function{v1}})
	b.done("first", "a")
	runs("waits", "a", 1)
	b.node("c", 1, 0)
	b.done("waits", "a", func(c *wire.Completion) { c.Outcome, c.Code = api.OutcomeRefused, api.CodeOverloaded })
	runs("waits", "c", 1)

	b.node("d", 2, 0)
	b.invoke("newest", "f")
	runs("newest", "d", 2)
	b.invoke("by number", "f", asks(2))
	runs("by number", "d", 2)
	b.invoke("unknown", "f", asks(3))
	b.responded("unknown", api.CodeNotFound)
	for _, warm := range []int{1, 0} { // an alias begins to use the version, and ceases to
		v1.MinWarm = warm
		b.step(&Event{Kind: EvFunctions, Functions: []api.Function{v2}, Published: []api.Function{v1}})
		if asks := len(b.z.prewarms.asking); asks != warm {
			t.Errorf("%d functions ask for warm sandboxes, want %d", asks, warm)
		}
	}
	b.step(&Event{Kind: EvFunctions, Deleted: []string{"t/f@1"}})
	b.invoke("gone", "f", asks(1))
	b.responded("gone", api.CodeNotFound)

	b.step(&Event{Kind: EvFunctions, Functions: []api.Function{v2}, Published: []api.Function{v1, v2}})
	b.step(&Event{Kind: EvFunctions, Functions: []api.Function{v1}}) // the catalogue was restored from a backup
	if err := b.z.Check(); err != nil || len(b.z.fleet.fns) != 2 {
		t.Errorf("%d functions, want 2: %v", len(b.z.fleet.fns), err)
	}
}

func TestAnAbortedRolloutFailsNoCallOfThePublishedVersion(t *testing.T) {
	b := newBed(t, nil)
	v1 := *b.z.fleet.fns["t/f"].spec
	v2 := v1
	v2.Version = 2
	live := func(i *api.Invocation) { i.Qualifier, i.Version = "live", 1 }
	b.node("a", 1, 1)
	b.step(&Event{Kind: EvFunctions, Functions: []api.Function{v2}, Published: []api.Function{v1}})
	b.invoke("runs", "f", live)
	b.invoke("waits", "f", live)
	b.invoke("plain", "f")
	b.step(&Event{Kind: EvFunctions, Functions: []api.Function{v1}, Published: []api.Function{v1}})
	b.done("runs", "a", func(c *wire.Completion) { c.Outcome, c.Code = api.OutcomeRefused, api.CodeOverloaded })
	if err := b.z.Check(); err != nil {
		t.Error(err)
	}
	for _, id := range []string{"runs", "waits", "plain"} {
		if c := b.z.calls[id]; c == nil || c.fn != b.z.fleet.fns["t/f"] {
			t.Errorf("call %s has failed, or has another version", id)
		}
	}
}
