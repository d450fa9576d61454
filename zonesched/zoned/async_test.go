package zoned

import (
	"errors"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/testkit/polltest"
	"github.com/rubato-faas/rubato/zonesched/asyncq"
)

// A leader that has not heard of a function yet keeps calls of it that were accepted, and ends them once it knows
// that it is gone.
func TestAcceptedCallsOutliveACatalogueThatLags(t *testing.T) {
	t.Parallel() // NATS needs real time
	b := newBed(t)
	q := b.queue(nil)
	s := b.scheduler("a", func(_ *Config, d *Deps) { d.Async = q })
	b.worker("n1", 1, s)
	of := func(name string) func(*api.Invocation) {
		return func(i *api.Invocation) { i.Async, i.Function = true, name }
	}
	b.must(q.Accept(b.ctx, invocation("first", of("f"))))
	b.ended(s, "first") // the queue is served: what comes now is handed out at once
	b.must(q.Accept(b.ctx, invocation("late", of("g"))))
	b.must(q.Accept(b.ctx, invocation("gone", of("deleted"))))
	polltest.Until(t, "both were refused", func() (refused bool) {
		b.must(s.sched.Wait(b.ctx, func() { refused = s.sched.view.Counters().Rejected >= 2 }))
		return refused
	})
	g := b.fn
	g.Name = "g"
	b.deploy(g)
	if a := b.ended(s, "late"); a.Code != api.CodeOK {
		t.Errorf("a call of a function that was heard of late: %+v", a)
	}
	if a := b.ended(s, "gone"); a.Code != api.CodeNotFound {
		t.Errorf("a call of a function that is gone: %+v", a)
	}
}

// A call that never comes back, from no node, ends for all that.
func TestAsynchronousCallIsGivenUp(t *testing.T) {
	t.Parallel() // NATS needs real time
	b := newBed(t)
	q := b.queue(func(c *asyncq.Config) { c.AckWait = 500 * time.Millisecond })
	s := b.scheduler(
		"a", func(c *Config, d *Deps) { d.Async, c.Sched.MaxAttempts, c.AsyncGiveUp = q, 1, time.Millisecond },
	)
	w := b.worker("n1", 1, s)
	w.failAll()
	b.must(s.Sessions.InvokeAsync(b.ctx, invocation("i1", func(i *api.Invocation) { i.Async = true })))
	if a := b.ended(s, "i1"); a.Code != api.CodeUnavailable || !strings.Contains(a.Message, "given up") {
		t.Errorf("%+v", a)
	}
	if n := len(w.ran()); n != 5 {
		t.Errorf("ran %d times, want 5", n)
	}
}

// The node that an asynchronous call was sent to never hears of it: the call is accepted, so it runs later.
func TestAsynchronousCallOutlivesItsDispatch(t *testing.T) {
	t.Parallel() // NATS needs real time
	b := newBed(t)
	b.fn.Timeout = 100 * time.Millisecond
	q := b.queue(nil)
	s := b.scheduler("a", func(c *Config, d *Deps) { soon(c, d); d.Async = q })
	w := b.worker("n1", 1, s)
	lost := 0
	w.mu.Lock()
	w.hold = func(r *wire.Run) bool {
		if lost++; lost > 1 {
			return false
		}
		delete(w.running, r.Call.ID)
		w.seen = r.Seq - 1
		return true
	}
	w.mu.Unlock()
	b.must(q.Accept(b.ctx, invocation("i1", func(i *api.Invocation) { i.Async = true })))
	if a := b.ended(s, "i1"); a.Code != api.CodeOK {
		t.Errorf("%+v", a)
	}
}

func TestAsynchronousCallsNeedAQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBed(t)
		s := b.scheduler("a", nil)
		if err := s.Sessions.InvokeAsync(b.ctx, invocation("i1")); !errors.Is(err, api.ErrInvalid) {
			t.Fatalf("without a queue: %v", err)
		}
		if _, _, err := s.Sessions.Result(b.ctx, "t", "i1"); !errors.Is(err, api.ErrNotFound) {
			t.Fatalf("without a queue: %v", err)
		}
	})
}

// A call whose caller's time ran out in the queue gets its record, and never runs.
func TestLateAsynchronousCallNeverRuns(t *testing.T) {
	t.Parallel() // NATS needs real time
	b := newBed(t)
	q := b.queue(nil)
	accepted := time.Now()
	b.must(q.Accept(b.ctx, invocation("late", func(i *api.Invocation) { i.Async, i.BudgetMs = true, 1 })))
	polltest.Until(t, "its millisecond is over", func() bool { return time.Since(accepted) > 10*time.Millisecond })
	s := b.scheduler("a", func(_ *Config, d *Deps) { d.Async = q })
	w := b.worker("n1", 1, s)
	if a := b.ended(s, "late"); a.Code != api.CodeDeadline || !strings.Contains(a.Message, "queue") {
		t.Errorf("%+v", a)
	}
	if ran := w.ran(); len(ran) > 0 {
		t.Errorf("ran %v", ran)
	}
}

// A call that was accepted stays accepted while the only node that is large enough is away, though a smaller one is
// there.
func TestAsynchronousCallWaitsForALargeEnoughNode(t *testing.T) {
	t.Parallel() // NATS needs real time
	b := newBed(t)
	q := b.queue(nil)
	s := b.scheduler("a", func(_ *Config, d *Deps) { d.Async = q })
	b.memMB = b.fn.MemoryMB / 2
	b.worker("small", 1, s)
	b.must(s.Sessions.InvokeAsync(b.ctx, invocation("i1", func(i *api.Invocation) { i.Async = true })))
	polltest.Until(t, "it was refused", func() (refused bool) {
		b.must(s.sched.Wait(b.ctx, func() { refused = s.sched.view.Counters().Rejected > 0 }))
		return refused
	})
	b.memMB = 4096
	large := b.worker("large", 1, s)
	if a := b.ended(s, "i1"); a.Code != api.CodeOK || len(large.ran()) != 1 {
		t.Errorf("%+v, the large node ran %v", a, large.ran())
	}
}

// A call that is canceled before the leader took it from the queue never starts, and one that runs is stopped; the
// leader's gateway and a follower's do the same.
func TestCancelAsynchronousCalls(t *testing.T) {
	t.Parallel() // NATS needs real time
	for _, gateway := range []string{"leader", "follower"} {
		t.Run(gateway, func(t *testing.T) {
			b := newBed(t)
			q := b.queue(func(c *asyncq.Config) { c.MaxRunning = 1 }) // the second call waits in the queue
			async := func(_ *Config, d *Deps) { d.Async = q }
			s := b.scheduler("a", async)
			w := b.worker("n1", 4, s)
			if gateway == "follower" {
				s = b.scheduler("b", async)
			}
			w.hold = func(r *wire.Run) bool { return r.Call.ID == "runs" }
			submit := func(id string) {
				if err := s.Sessions.InvokeAsync(b.ctx,
					invocation(id, func(i *api.Invocation) { i.Async = true })); err != nil {
					t.Fatal(err)
				}
			}
			cancel := func(id string) {
				if err := s.Sessions.Cancel(b.ctx, "t", id); err != nil {
					t.Fatal(err)
				}
				if a, _, err := s.Sessions.Result(b.ctx, "t", id); err != nil || a == nil || a.Code != api.CodeCanceled {
					t.Fatalf("%s after its cancellation: %+v, %v", id, a, err)
				}
			}
			submit("runs")
			polltest.Until(t, "the first call runs", func() bool { return len(w.ran()) == 1 })
			submit("waits")
			submit("last")
			cancel("waits")
			cancel("runs")
			polltest.Until(t, "the running call is stopped", func() bool { return slices.Contains(w.canceled(), "runs") })
			if a := b.ended(s, "last"); a.Code != api.CodeOK {
				t.Fatalf("the call behind the canceled ones: %+v", a)
			}
			if ran := w.ran(); !slices.Equal(ran, []string{"runs", "last"}) {
				t.Fatalf("the node ran %v", ran)
			}
			if err := s.Sessions.Cancel(b.ctx, "t", "unknown"); err != nil {
				t.Fatalf("cancel of what may be a synchronous call: %v", err)
			}
		})
	}
}

func TestVisitorPassesABacklog(t *testing.T) {
	t.Parallel() // NATS needs real time
	const backlog = 50
	b := newBed(t)
	q := b.queue(nil)
	s := b.scheduler("a", func(c *Config, d *Deps) { d.Async, c.Sched.MaxWaiting = q, backlog/2 })
	w := b.worker("n1", 1, s)
	w.holdAll()
	for i := range backlog {
		b.must(q.Accept(b.ctx, invocation(strconv.Itoa(i), func(i *api.Invocation) { i.Async = true })))
	}
	awaitWaiting := func(inZone int) {
		polltest.Until(t, "the backlog waits on disk", func() (ok bool) {
			b.must(s.sched.Wait(b.ctx, func() {
				ok = s.Sessions.Callers.Queue().Paced() == backlog-2 && s.sched.view.Waiting() == inZone
			}))
			return ok && len(w.ran()) == 1
		})
	}
	awaitWaiting(1)
	b.must(s.sched.Wait(b.ctx, func() {
		d, _ := s.sched.view.Backlogged("40", s.Sessions.Callers.Queue().FunctionOf("40"))
		if load := s.sched.load(); !strings.Contains(d.Explain(), "in the backlog") || load.Queued != backlog-1 {
			t.Errorf("%+v: %s", load, d.Explain())
		}
	}))
	visitor := b.ask(b.ctx, s, invocation("visitor"))
	awaitWaiting(2)
	w.holdNone()
	w.finish(w.ran()[0])
	if a := b.answer(visitor); a.Code != api.CodeOK || slices.Index(w.ran(), "visitor") > 2 {
		t.Errorf("%+v; the node ran %v", a, w.ran())
	}
	for i := range backlog {
		b.ended(s, strconv.Itoa(i))
	}
}
