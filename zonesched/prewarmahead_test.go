package zonesched

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/zonesched/reuse"
)

// timer gives a function the stored history of a call every period minutes, the last one ago minutes before now.
func (b *bed) timer(fn string, period, ago int) {
	h := StoredHistory{Function: "t/" + fn, StartMs: 800}
	for i := range 20 {
		h.Minutes.Add(reuse.MinuteOf(b.now) - reuse.Minute(ago+i*period))
	}
	b.step(&Event{Kind: EvHistories, Histories: []StoredHistory{h}})
}

// idleFor lets time pass while an empty node reports, and returns when prewarms were sent. The node completes each, and
// has lost its sandbox by the next report.
func (b *bed) idleFor(d time.Duration, change func(*wire.Heartbeat)) (at []time.Duration) {
	var seq uint64
	for began := b.now; b.now.Sub(began) < d; b.after(time.Second) {
		hb := b.report("n", 8, 0)
		if hb.SeenSeq = seq; change != nil {
			change(hb)
		}
		b.step(&Event{Kind: EvHeartbeat, Heartbeat: hb})
		if a := find(b.step(&Event{Kind: EvTick}), ActRun, ""); a != nil {
			at, seq = append(at, b.now.Sub(began)), a.Run.Seq
			b.done(a.ID, "n", func(c *wire.Completion) { c.Seq, c.SeenSeq, c.Sandboxes = seq, seq, nil })
		}
	}
	return at
}

// nextPrewarm runs ticks until a prewarm is sent, and completes it with an idle sandbox.
func (b *bed) nextPrewarm() {
	b.t.Helper()
	for range 600 {
		b.after(time.Second)
		b.node("n", 8, 0)
		if a := find(b.step(&Event{Kind: EvTick}), ActRun, ""); a != nil {
			b.done(a.ID, "n")
			return
		}
	}
	b.t.Fatal("no prewarm")
}

func TestATimerGetsASandboxJustBeforeItsMinute(t *testing.T) {
	b := newBed(t, nil)
	b.timer("f", 5, 2)
	b.nextPrewarm()
	if at := b.now.Sub(t0); at != 3*time.Minute-prewarmLead {
		t.Fatalf("prewarm after %v", at)
	}
	b.after(prewarmLead / 2)
	b.invoke("i1", "f")
	b.ran("i1", "n")
	b.explains("i1", "history predicted a call")
	if s := b.view().FunctionUse(b.now, "t/f").Starts; s.Avoided != 1 || s.NextChance < 0.9 {
		t.Errorf("starts: %+v", s)
	}
}

func TestAScheduleNeedsNoForecast(t *testing.T) {
	b := newBed(t, nil)
	b.timer("f", 100, 30)
	b.step(&Event{Kind: EvExpect, Call: &api.Invocation{Tenant: "t", Function: "f"}})
	b.nextPrewarm()
	b.invoke("i1", "f")
	b.explains("i1", "a schedule was about to call")
}

func TestDormantFunctionsAreOnlyPrepared(t *testing.T) {
	for name, c := range map[string]struct {
		idleMinutes int
		prepared    bool
		want        string
	}{
		"hourly":           {idleMinutes: 59, want: "start"},
		"daily":            {idleMinutes: 1439, want: "prepare"},
		"never called":     {want: "prepare"},
		"already prepared": {idleMinutes: 1439, prepared: true},
	} {
		b := newBed(t, nil)
		if c.idleMinutes > 0 {
			b.timer("f", 60, c.idleMinutes)
		}
		b.after(warmDelay)
		hb := b.report("n", 8, 0)
		if hb.Sandboxes = nil; c.prepared {
			hb.Sandboxes = []wire.SandboxReport{{Function: "t/f@1", State: api.SandboxPrepared}}
		}
		b.step(&Event{Kind: EvHeartbeat, Heartbeat: hb})
		b.step(&Event{Kind: EvExpect, Call: &api.Invocation{Tenant: "t", Function: "f"}})
		got := ""
		if a := find(b.step(&Event{Kind: EvTick}), ActRun, ""); a != nil {
			got = map[bool]string{false: "start", true: "prepare"}[a.Run.PrepareOnly]
		}
		if got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestUnusedPrewarmsStop(t *testing.T) {
	b := newBed(t, nil)
	b.timer("f", 1, 1)
	if at := b.idleFor(20*time.Minute, nil); len(at) != maxUnused || !b.view().FunctionUse(b.now, "t/f").Starts.Paused {
		t.Errorf("prewarms after %v", at)
	}
}

func TestWhatPreventsAPrewarmAhead(t *testing.T) {
	for name, c := range map[string]struct {
		zone     func(*Config)
		function func(*api.Function)
		node     func(*wire.Heartbeat)
		want     int
	}{
		"nothing":            {want: 1},
		"the zone's setting": {zone: func(c *Config) { c.PrewarmAhead = false }},
		"the policy is off":  {zone: func(c *Config) { c.Mode = ModeOff }},
		"the owner":          {function: func(f *api.Function) { f.NoPrewarm = true }},
		"low host memory":    {node: func(hb *wire.Heartbeat) { hb.LowMemory = true }},
		"saturated cores":    {node: func(hb *wire.Heartbeat) { hb.CPUPressure = 90 }},
		"a single slot":      {node: func(hb *wire.Heartbeat) { hb.Slots = 1 }},
	} {
		b := newBed(t, c.zone)
		if f, _ := b.view().Function("t/f"); c.function != nil {
			c.function(&f)
			b.step(&Event{Kind: EvFunctions, Functions: []api.Function{f}})
		}
		b.timer("f", 5, 4)
		if at := b.idleFor(2*time.Minute, c.node); len(at) != c.want {
			t.Errorf("%s: prewarms after %v", name, at)
		}
	}
}

// Of two timers with equal rates, the one that was just called is needed later, although it was used last.
func TestTheSandboxThatIsNeededLastIsEvicted(t *testing.T) {
	for _, c := range []struct{ soon, late string }{{"f", "deadline"}, {"deadline", "f"}} {
		b := newBed(t, nil)
		g, _ := b.view().Function("t/f")
		g.Name = "g"
		b.step(&Event{Kind: EvFunctions, Functions: []api.Function{g}})
		b.timer(c.soon, 10, 10)
		b.timer(c.late, 10, 1)
		hb := b.report("n", 8, 1)
		hb.MemMB, hb.MemUsedMB = 200, 200
		b.step(&Event{Kind: EvHeartbeat, Heartbeat: hb})
		b.invoke("i1", "g")
		b.ran("i1", "n")
		if evict := find(b.acts, ActRun, "i1").Run.Evict; len(evict) != 1 || !strings.Contains(evict[0], c.late+"@") {
			t.Fatalf("evicted %v, want %s", evict, c.late)
		}
		b.explains("i1", "this version had no sandbox")
		b.invoke("i2", c.late)
		b.explains("i2", "had been evicted")
	}
}

// BenchmarkForecastMinute is the leader's work in a minute for 20,000 timers that have no sandbox.
func BenchmarkForecastMinute(b *testing.B) {
	cfg := DefaultConfig()
	cfg.Zone = "z"
	z, err := New(cfg)
	if err != nil {
		b.Fatal(err)
	}
	var functions []api.Function
	var histories []StoredHistory
	for i := range 20_000 {
		f := api.Function{Tenant: "t", Name: fmt.Sprint("f", i), Version: 1, Runtime: api.RuntimeProcess}
		h := StoredHistory{Function: f.ID()}
		for m := i % 5; m < reuse.Span; m += 5 {
			h.Minutes.Add(reuse.MinuteOf(t0) - reuse.Minute(m+1))
		}
		functions, histories = append(functions, f), append(histories, h)
	}
	z.Step(t0, &Event{Kind: EvFunctions, Functions: functions}, nil)
	for b.Loop() {
		b.StopTimer()
		z.forecasts.restoreHistories(t0, histories)
		z.forecasts.minute = 0
		b.StartTimer()
		for range time.Minute / TickInterval {
			z.forecasts.scan(t0)
		}
		if all, _ := z.Inspect().Histories(); len(all) != 20_000 || len(z.forecasts.wanted) != 4000 {
			b.Fatalf("%d histories, %d functions expected", len(all), len(z.forecasts.wanted))
		}
	}
}

// Otherwise a paused schedule would still cause prewarms.
func TestCallsOfSchedulesAreNotForecast(t *testing.T) {
	for context, forecast := range map[string]bool{"": true, `{"custom":{"rubato_schedule":"s"}}`: false} {
		b := newBed(t, nil)
		b.timer("f", 1, 1)
		for i := range onlyScheduled {
			b.node("n", 8, 0)
			b.invoke(fmt.Sprint(i), "f", func(inv *api.Invocation) { inv.Async, inv.Context = true, context })
			b.done(fmt.Sprint(i), "n")
		}
		if at := b.idleFor(3*time.Minute, nil); len(at) > 0 != forecast {
			t.Errorf("after calls with the context %q: prewarms at %v", context, at)
		}
	}
}
