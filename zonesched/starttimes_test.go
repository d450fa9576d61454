package zonesched

import (
	"slices"
	"testing"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/api/zoneview"
)

type sampledStart struct {
	ms         float64
	newVersion bool
}

// wantStarts asserts which samples of starts the last step has published.
func (b *bed) wantStarts(want ...sampledStart) {
	b.t.Helper()
	var got []sampledStart
	for _, a := range b.acts {
		if a.Kind == ActSample && a.Sample.IsStart() {
			got = append(got, sampledStart{a.Sample.StartMs, a.Sample.NewVersion})
		}
	}
	if !slices.Equal(got, want) {
		b.t.Errorf("samples of starts %+v, want %+v", got, want)
	}
}

func TestStartCheckCountsOnlyIfItsVersionIsDeployed(t *testing.T) {
	for name, c := range map[string]struct {
		deployed func(*api.Function)
		counts   bool
	}{
		"deployed":            {nil, true},
		"with another number": {func(f *api.Function) { f.Version = 9 }, true},
		"displaced":           {func(f *api.Function) { f.Env = map[string]string{"A": "1"} }, false},
	} {
		t.Run(name, func(t *testing.T) {
			b := stagingBed(t, 8)
			runs := b.stage("d", b.nextVersion(func(f *api.Function) { f.MinWarm = 2 }), zoneview.StageStarting)
			b.started(runs[0], wire.SandboxReport{Idle: 1, Busy: 1})
			b.wantStarts()
			var first, late []sampledStart
			if c.counts {
				first, late = []sampledStart{{5000, true}}, []sampledStart{{5000, false}}
			}
			b.step(&Event{Kind: EvFunctions, Functions: []api.Function{b.nextVersion(c.deployed)}})
			b.wantStarts(first...)
			b.started(runs[1], wire.SandboxReport{Idle: 2})
			b.wantStarts(late...)
			if f := b.z.fleet.fns["t/f"]; (f.coldMs.n > 0 || b.z.fleet.startCPU.n > 0) != c.counts {
				t.Errorf("the zone's means: %+v, %+v", f.startTimes, b.z.fleet.startCPU)
			}
		})
	}
}

func TestEverySuccessfulStartIsASample(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*wire.Completion)
		ms     float64
	}{
		"the call's sample has it": {func(*wire.Completion) {}, 0},
		"expected to be warm":      {func(m *wire.Completion) { m.Echo.Sandbox = api.SandboxWarm }, 46},
		"the call crashed":         {func(m *wire.Completion) { m.Outcome = api.OutcomeCrash }, 46},
		"the call was canceled":    {func(m *wire.Completion) { m.Outcome = api.OutcomeCanceled }, 46},
	} {
		t.Run(name, func(t *testing.T) {
			b := stagingBed(t, 8)
			f := b.z.fleet.fns["t/f"]
			f.coldMs.add(8000)
			b.step(&Event{Kind: EvFunctions, Functions: []api.Function{b.nextVersion(nil)}})
			run := runsOf(b.invoke("c", "f"))[0]
			b.done("c", "a", func(m *wire.Completion) { m.Echo, m.Start, m.InitMs = run.Echo, api.SandboxNone, 46 }, c.change)
			b.wantStarts(sampledStart{c.ms, true})
			if f.coldMs.v != 46 {
				t.Errorf("a mean of %v ms includes the previous version", f.coldMs.v)
			}
			b.started(runsOf(b.z.prewarmAsked(b.now, "t/f", 1, nil))[0], wire.SandboxReport{Idle: 1})
			b.wantStarts(sampledStart{5000, false})
		})
	}
}
