package zoned

import (
	"slices"
	"testing"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/testkit/polltest"
)

// The retry of a call with an idempotency key runs, although the first error is cached. The call's ID cancels it.
func TestCancelStopsARunningRetry(t *testing.T) {
	t.Parallel() // NATS needs real time
	b := newBed(t)
	b.publish(api.Published{Controls: api.Controls{Async: api.AsyncPolicy{Retries: 2, RetryDelayMs: 1}}})
	q := b.queue(nil)
	s := b.scheduler("a", func(_ *Config, d *Deps) { d.Async = q })
	w := b.worker("n1", 1, s)
	w.mu.Lock()
	w.hold = func(r *wire.Run) bool { return r.Call.ID != "i1" }
	w.ends = func(c *wire.Completion) { c.Outcome, c.Code = api.OutcomeFunctionError, api.CodeFunction }
	w.mu.Unlock()
	b.must(s.Sessions.InvokeAsync(b.ctx, invocation("i1", func(i *api.Invocation) { i.Async, i.IdemKey = true, "k" })))
	polltest.Until(t, "the retry runs", func() bool { return len(w.ran()) == 2 })
	b.must(s.Sessions.Cancel(b.ctx, "t", "i1"))
	polltest.Until(t, "the retry is stopped", func() bool { return slices.Contains(w.canceled(), w.ran()[1]) })
	if a := b.ended(s, "i1"); a.Code != api.CodeCanceled {
		t.Errorf("result %+v", a)
	}
}

func TestCancelOfAJoinedCallStopsTheRun(t *testing.T) {
	t.Parallel() // NATS needs real time
	b := newBed(t)
	q := b.queue(nil)
	s := b.scheduler("a", func(_ *Config, d *Deps) { d.Async = q })
	w := b.worker("n1", 1, s)
	w.holdAll()
	for _, id := range []string{"first", "joined"} {
		b.must(s.Sessions.InvokeAsync(b.ctx,
			invocation(id, func(i *api.Invocation) { i.Async, i.IdemKey, i.Payload = true, "k", nil })))
		polltest.Until(t, id+" is in progress", func() (known bool) {
			b.must(s.sched.Wait(b.ctx, func() { known = s.Sessions.Callers.Core.Knows(id) }))
			return known && len(w.ran()) == 1
		})
	}
	b.must(s.Sessions.Cancel(b.ctx, "t", "joined"))
	polltest.Until(t, "the run is stopped", func() bool { return slices.Contains(w.canceled(), "first") })
	if a := b.ended(s, "first"); a.Code != api.CodeCanceled {
		t.Errorf("result %+v", a)
	}
}
