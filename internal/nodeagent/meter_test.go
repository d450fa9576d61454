package nodeagent

import (
	"slices"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/meter"
)

// wantUsage takes the usage, which must be that of the function f with 100 MB.
func (b *bed) wantUsage(calls int64, ran time.Duration) {
	b.t.Helper()
	var want []meter.Row
	if c := meter.Ran(ran, 100); ran > 0 {
		c.Calls = calls
		want = append(want, meter.Row{Tenant: "t", Function: "f", Counts: c})
	}
	used := b.n.TakeUsage(b.now)
	got := slices.DeleteFunc(used.Rows(), func(r meter.Row) bool { return r.Calls+r.RunUs == 0 })
	for i := range got { // see TestStartIsMeteredWhileACallWaits
		got[i].StartUs, got[i].StartMBMs = 0, 0
	}
	if !slices.Equal(got, want) {
		b.t.Errorf("usage %+v, want %+v", got, want)
	}
}

func TestWhatIsMetered(t *testing.T) {
	for name, c := range map[string]struct {
		ev  Event
		ran time.Duration
	}{
		"a result":          {Event{Took: time.Second}, time.Second},
		"an error":          {Event{Took: time.Second, Outcome: api.OutcomeFunctionError}, time.Second},
		"a cancellation":    {Event{Took: time.Second, Outcome: api.OutcomeCanceled, Broken: true}, time.Second},
		"a stored payload":  {Event{Took: 3 * time.Second, Body: time.Second}, 2 * time.Second},
		"a missing payload": {Event{Outcome: api.OutcomeInternal}, 0},
		"a dead sandbox":    {Event{Took: time.Second, Outcome: api.OutcomeCrash, NotDelivered: true, Broken: true}, 0},
	} {
		t.Run(name, func(t *testing.T) {
			b := newBed(t, nil)
			b.run("i1", "f")
			c.ev.Kind, c.ev.ID, c.ev.Sandbox = EvExecuted, "i1", b.up("f")
			b.step(c.ev)
			b.wantUsage(1, c.ran)
			b.run("i1", "f") // resends the completion
			b.wantUsage(0, 0)
		})
	}
}

func TestPrewarmIsFree(t *testing.T) {
	b := newBed(t, nil)
	b.run("i1", "f")
	b.finish("i1", b.up("f"))
	b.wantUsage(1, time.Millisecond)
	b.run("p", "f", func(m *wire.Run) { m.Prewarm = true })
	b.step(Event{Kind: EvStarted, Sandbox: b.want(ActStart).Sandbox})
	b.want(ActComplete)
	b.wantUsage(0, 0)
}

func TestStreamIsMeteredToItsEnd(t *testing.T) {
	b := newBed(t, nil)
	b.run("i1", "f")
	b.step(Event{Kind: EvExecuted, ID: "i1", Sandbox: b.up("f"), Streams: true, Took: time.Second})
	b.now = b.now.Add(time.Minute)
	b.wantUsage(1, time.Minute+time.Second)
	b.step(Event{Kind: EvStreamIdle, ID: "i1"})
	b.step(Event{Kind: EvStreamClosed, ID: "i1"})
	b.now = b.now.Add(time.Minute)
	b.wantUsage(0, 2*time.Millisecond)
}

func TestWorkAfterTheResultIsMetered(t *testing.T) {
	b := newBed(t, nil)
	b.run("i1", "f")
	sb := b.up("f")
	m := b.want(ActExec).Run
	b.finish("i1", sb)
	b.step(Event{Kind: EvWorking, Sandbox: sb, Run: m})
	b.now = b.now.Add(time.Second)
	b.wantUsage(1, time.Second+time.Millisecond)
	b.step(Event{Kind: EvReady, Sandbox: sb, ID: "i1"})
	b.now = b.now.Add(time.Second)
	b.wantUsage(0, time.Millisecond)
}

func TestCallerPaysForAModel(t *testing.T) {
	b := newBed(t, nil)
	m := &wire.Run{
		Call: api.Invocation{Tenant: "acme", ModelOwner: "ops"},
		Fn:   api.FunctionOf("ops", &api.ServedModel{ID: "llama:8b", MemoryMB: 8000}),
	}
	for _, status := range []int{200, 503} {
		b.n.meterExecution(m, &Event{Took: time.Second, HTTP: &api.HTTPResponse{Status: status}})
	}
	want := []meter.Row{{
		Tenant: "acme", Function: "model:llama:8b", Calls: 1, RunUs: 1e6,
	}}
	if used := b.n.TakeUsage(b.now); !slices.Equal(used.Rows(), want) {
		t.Errorf("usage %+v, want %+v", used.Rows(), want)
	}
}

func TestStartIsMeteredWhileACallWaits(t *testing.T) {
	b := newBed(t, nil)
	startSeconds := func() (sum int64) {
		b.now = b.now.Add(2 * time.Second)
		used := b.n.TakeUsage(b.now)
		for _, r := range used.Rows() {
			sum += r.StartUs / 1e6
		}
		return sum
	}
	b.run("i1", "f")
	b.up("f")
	b.run("p", "f", func(m *wire.Run) { m.Prewarm = true })
	b.want(ActStart)
	prewarm := startSeconds()
	b.step(Event{Kind: EvCancel, ID: "p", Epoch: b.n.Epoch()})
	b.run("i2", "f")
	b.want(ActStart)
	awaited := startSeconds()
	b.step(Event{Kind: EvCancel, ID: "i2", Epoch: b.n.Epoch()})
	if abandoned := startSeconds(); prewarm != 0 || awaited != 2 || abandoned != 0 {
		t.Errorf("%d s for a prewarm, %d s with a call, %d s after it has left", prewarm, awaited, abandoned)
	}
}

func TestBlockedTenantsStreamStopsAfterAGracePeriod(t *testing.T) {
	b := newBed(t, nil)
	b.run("i1", "f", func(m *wire.Run) { m.Fn.Timeout = 15 * time.Minute })
	b.step(Event{Kind: EvExecuted, ID: "i1", Sandbox: b.up("f"), Streams: true})
	stops := func(blocked bool) bool {
		ev := &Event{Kind: EvRetire, Key: "t/f@1", Epoch: b.n.Epoch(), Blocked: blocked}
		return slices.ContainsFunc(b.n.Step(b.now, ev, nil), func(a Action) bool { return a.Kind == ActStop })
	}
	early := stops(true)
	b.now = b.now.Add(2 * time.Minute)
	if early || stops(false) || !stops(true) {
		t.Error("want a stop only for a blocked tenant, after the grace period")
	}
}
