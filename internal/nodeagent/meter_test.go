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
		want = append(want, meter.Row{Name: meter.Name{Tenant: "t", Function: "f"}, Counts: c})
	}
	if used := b.n.TakeUsage(b.now); !slices.Equal(used.Rows(), want) {
		b.t.Errorf("usage %+v, want %+v", used.Rows(), want)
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
		Name: meter.Name{Tenant: "acme", Function: "model:llama:8b"}, Counts: meter.Counts{Calls: 1, RunUs: 1e6},
	}}
	if used := b.n.TakeUsage(b.now); !slices.Equal(used.Rows(), want) {
		t.Errorf("usage %+v, want %+v", used.Rows(), want)
	}
}
