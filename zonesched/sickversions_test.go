package zonesched

import (
	"testing"

	"github.com/rubato-faas/rubato/api"
)

func TestNewVersionsInheritAnEjection(t *testing.T) {
	for _, published := range []bool{false, true} {
		w := confirmedWard(t, 3)
		for range 3 { // without a call in between
			ev := &Event{Kind: EvFunctions, Functions: []api.Function{w.nextVersion(func(*api.Function) {})}}
			ev.Functions[0].Version = w.z.fleet.fns["t/f"].spec.Version + 1
			if published {
				ev.Published = []api.Function{*w.z.fleet.fns["t/f"].spec}
			}
			w.step(ev)
			w.pass(TickInterval)
			w.wantAvoided("n0")
		}
		if usual := w.z.fleet.fns["t/f"].sick.usual; usual > 0 {
			t.Errorf("it has inherited a failure rate of %v", usual)
		}
		w.pass(minEjection + maxExtension)
		w.wantAvoided("")
	}
}

func TestSingleServerInheritsNoEjection(t *testing.T) {
	w := confirmedWard(t, 3)
	single := w.nextVersion(func(f *api.Function) { f.SingleServer = true })
	w.step(&Event{Kind: EvFunctions, Functions: []api.Function{single}})
	w.wantAvoided("")
}

func TestStartCheckUsesASickNodeOnlyIfNoOtherFits(t *testing.T) {
	for name, c := range map[string]struct {
		before func(w *ward)
		memMB  int
		want   string
	}{
		"avoided":       {func(*ward) {}, 100, "n1"},
		"not yet tried": {func(w *ward) { w.pass(minEjection + maxExtension) }, 100, "n1"},
		"repaired":      {func(w *ward) { w.step(&Event{Kind: EvAcquit, ID: "n0"}) }, 100, "n0"},
		"the only fit":  {func(*ward) {}, 9000, "n0"},
	} {
		w := confirmedWard(t, 2)
		c.before(w)
		freest := w.report("n0", 8, 0)
		freest.MemMB = 10_000
		w.step(&Event{Kind: EvHeartbeat, Heartbeat: freest})
		next := w.nextVersion(func(f *api.Function) { f.MemoryMB = c.memMB })
		acts := w.step(&Event{Kind: EvStage, ID: "d", Functions: []api.Function{next}})
		if a := find(acts, ActRun, ""); a == nil || a.Node != c.want {
			t.Errorf("%s: want a start on %s: %s", name, c.want, text(acts))
		}
	}
}
