package zonesched

import (
	"fmt"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
)

func TestCountsBelongToAVersionNotToItsNumber(t *testing.T) {
	type deployment struct {
		version uint64
		env     string
	}
	for name, c := range map[string]struct {
		history []deployment // each gets one call
		calls   uint64       // of the last one
	}{
		"restart":                 {[]deployment{{2, "a"}, {2, "a"}}, 2},
		"abort":                   {[]deployment{{2, "a"}, {3, "b"}, {2, "a"}}, 2},
		"deployed after restore":  {[]deployment{{2, "a"}, {3, "b"}, {2, "a"}, {3, "b"}}, 1},
		"restore, same number":    {[]deployment{{2, "a"}, {2, "b"}}, 1},
		"restore, earlier number": {[]deployment{{2, "a"}, {3, "b"}, {2, "c"}}, 1},
	} {
		for _, published := range []bool{false, true} {
			b := newBed(t, nil)
			b.node("a", 8, 0)
			f, _ := b.view().Function("t/f")
			for i, d := range c.history {
				ev := &Event{Kind: EvFunctions, Restarts: map[string]uint64{"t/f": uint64(i + 1)}}
				if published {
					ev.Published = []api.Function{f}
				}
				f.Version = d.version
				f.Env = map[string]string{"V": d.env}
				ev.Functions = []api.Function{f}
				b.step(ev)
				b.invoke(fmt.Sprint(i), "f")
				b.done(fmt.Sprint(i), "a")
			}
			if all := b.view().Runs("t/f"); all.RunsOf(f.Version).Calls != c.calls {
				t.Errorf("%s, published %t: %+v, want %d calls", name, published, all, c.calls)
			}
		}
	}
}

func TestOnlyStalledRetriesCount(t *testing.T) {
	for _, stalled := range []bool{false, true} {
		b := newBed(t, nil)
		b.node("a", 1, 1)
		b.invoke("c", "f", func(inv *api.Invocation) {
			inv.Retry = true
			inv.Stalled = stalled
		})
		b.done("c", "a")
		if runs := b.view().Runs("t/f").Runs; (len(runs) > 0) != stalled {
			t.Errorf("stalled %t: %+v", stalled, runs)
		}
	}
}

func TestWhichDisconnectsCountForAVersion(t *testing.T) {
	for name, c := range map[string]struct {
		runMs, usualMs float64 // of a call that took 2 s in all
		givenUp        uint64
	}{
		"still starting":         {0, 100, 0},
		"just started":           {150, 100, 0},
		"hangs after its start":  {500, 100, 1},
		"always cold, and hangs": {900, 500, 1},
		"warm, and always slow":  {1990, 3000, 1},
	} {
		b := newBed(t, nil)
		b.z.fleet.fns["t/f"].runMs.add(c.usualMs)
		b.node("a", 1, 1)
		b.invoke("c", "f")
		b.after(2 * time.Second)
		b.step(&Event{Kind: EvCancel, ID: "c", Left: true})
		for range 2 { // nodes repeat completions
			b.done("c", "a", func(m *wire.Completion) {
				m.Outcome = api.OutcomeCanceled
				m.RunMs = c.runMs
			})
		}
		if all := b.view().Runs("t/f"); all.RunsOf(1).GivenUp != c.givenUp {
			t.Errorf("%s: %+v", name, all)
		}
	}
}
