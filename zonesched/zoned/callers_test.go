package zoned

import (
	"context"
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/testkit/polltest"
	"github.com/rubato-faas/rubato/zonesched/callers"
)

// joined waits until so many callers wait for a call.
func (b *bed) joined(s *instance, id string, n int) {
	b.t.Helper()
	polltest.Until(b.t, fmt.Sprintf("%d wait for %s", n, id), func() (yes bool) {
		b.must(s.sched.Wait(b.ctx, func() { yes = s.Sessions.Callers.Core.Waiting(id) == n }))
		return yes
	})
}

// soon gives up a node soon after a call's time was up.
func soon(c *Config, _ *Deps) { c.Sched.DispatchGrace = 500 * time.Millisecond }

// The first of several callers with one idempotency key loses patience, at the leader's gateway or at a follower's:
// the others have their call.
func TestJoinedCallersDoNotShareTheFirstOnesPatience(t *testing.T) {
	keyed := func(i *api.Invocation) { i.IdemKey, i.Payload = "k", nil }
	for _, gateway := range []string{"leader", "follower"} {
		// two are calls of one key, the first by this gateway and with this much time.
		two := func(t *testing.T, budgetMs int64) (b *bed, w *worker, leave func(), first, second chan *wire.Response) {
			b = newBed(t)
			lead, follow := b.scheduler("a", soon), b.scheduler("b", soon)
			w = b.worker("n1", 4, lead, follow)
			w.holdAll()
			ctx, cancel := context.WithCancel(b.ctx)
			first = b.ask(ctx, map[string]*instance{
				"leader": lead, "follower": follow,
			}[gateway], invocation("i1", keyed, func(i *api.Invocation) { i.BudgetMs = budgetMs }))
			b.joined(lead, "i1", 1)
			second = b.ask(b.ctx, follow, invocation("i2", keyed))
			b.joined(lead, "i1", 2)
			return b, w, func() { cancel(); b.joined(lead, "i1", 1) }, first, second
		}
		runInBubble(t, gateway+", who leaves", func(t *testing.T) {
			b, w, leave, first, second := two(t, 0)
			leave()
			if a := b.answer(first); a.Code == api.CodeOK {
				t.Fatalf("who left: %+v", a)
			}
			w.finish("i1")
			if a := b.answer(second); a.Code != api.CodeOK || a.ID != "i1" {
				t.Errorf("who stayed: %+v", a)
			}
		})
		runInBubble(t, gateway+", whose time is up", func(t *testing.T) {
			b, w, _, first, second := two(t, 1500)
			if a := b.answer(first); a.Code != api.CodeDeadline {
				t.Fatalf("whose time was up: %+v", a)
			}
			polltest.Until(t, "the other's call runs", func() bool { return len(w.ran()) == 2 })
			w.finish("i2")
			if a := b.answer(second); a.Code != api.CodeOK || a.ID != "i2" {
				t.Errorf("who had time: %+v", a)
			}
		})
	}
}

// One that joins a call waits no longer than its own deadline, and the call goes on.
func TestWhoJoinsKeepsItsDeadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBed(t)
		lead, follow := b.scheduler("a", nil), b.scheduler("b", nil)
		w := b.worker("n1", 1, lead, follow)
		w.holdAll()
		keyed := func(i *api.Invocation) { i.IdemKey, i.Payload = "k", nil }
		first := b.ask(b.ctx, lead, invocation("i1", keyed))
		b.joined(lead, "i1", 1)
		for i, gateway := range []*instance{lead, follow} {
			a := gateway.Sessions.Invoke(b.ctx, invocation(fmt.Sprint("late", i), keyed,
				func(i *api.Invocation) { i.BudgetMs = 50 }))
			if a.Code != api.CodeDeadline || !strings.Contains(a.Message, "joined") {
				t.Errorf("at the %d-th gateway: %+v", i+1, a)
			}
		}
		b.joined(lead, "i1", 1)
		w.finish("i1")
		if a := b.answer(first); a.Code != api.CodeOK {
			t.Errorf("the call itself: %+v", a)
		}
		// An asynchronous call goes on whoever leaves; who joined is told once.
		told := make(chan *wire.Response, 8)
		settle := func(*wire.Response) { // as when its record is written
			lead.sched.Do(func() { lead.Sessions.Callers.Step(&callers.Event{Kind: callers.EvSettled, ID: "a1"}) })
		}
		b.must(lead.sched.Wait(b.ctx, func() {
			lead.arrive(&callers.Arrival{Async: true, Respond: settle,
				Call: invocation("a1", keyed, func(i *api.Invocation) { i.IdemKey, i.Async = "a", true })})
			lead.arrive(&callers.Arrival{Respond: func(a *wire.Response) { told <- a },
				Call: invocation("a2", func(i *api.Invocation) { i.IdemKey, i.BudgetMs = "a", 1 })})
		}))
		polltest.Until(t, "its time is up", func() bool { return len(told) > 0 })
		w.finish("a1")
		polltest.Until(t, "the call has ended", func() (ended bool) {
			b.must(lead.sched.Wait(b.ctx, func() { ended = !lead.Sessions.Callers.Core.Knows("a1") }))
			return ended
		})
		if a := <-told; a.Code != api.CodeDeadline || len(told) > 0 {
			t.Errorf("told %+v, and %d more", a, len(told))
		}
	})
}

// The call ends with the last of them, in whatever order they leave, by whichever gateway they came.
func TestTheLastToLeaveEndsTheCall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBed(t)
		lead, follow := b.scheduler("a", nil), b.scheduler("b", nil)
		w := b.worker("n1", 4, lead, follow)
		w.holdAll()
		keyed := func(i *api.Invocation) { i.IdemKey, i.Payload = "k", nil }
		var leave []func()
		for i, s := range []*instance{lead, follow, lead} {
			ctx, cancel := context.WithCancel(b.ctx)
			b.ask(ctx, s, invocation(fmt.Sprint("i", i), keyed))
			b.joined(lead, "i0", i+1)
			leave = append(leave, cancel)
		}
		polltest.Until(t, "it runs", func() bool { return len(w.ran()) == 1 })
		for left, i := range []int{1, 0} {
			leave[i]()
			b.joined(lead, "i0", 2-left)
		}
		if c := w.canceled(); len(c) > 0 {
			t.Fatalf("canceled while one waits: %v", c)
		}
		leave[2]()
		polltest.Until(t, "it is stopped on its node", func() bool { return slices.Contains(w.canceled(), "i0") })
	})
}

// A call whose time was up is not what the key stands for from then on.
func TestDeadlineIsNotKeptForAnIdempotencyKey(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBed(t)
		s := b.scheduler("a", soon)
		w := b.worker("n1", 4, s)
		w.holdAll()
		keyed := func(i *api.Invocation) { i.IdemKey = "k" }
		if a := s.Sessions.Invoke(
			b.ctx, invocation("i1", keyed, func(i *api.Invocation) { i.BudgetMs = 50 }),
		); a.Code != api.CodeDeadline {
			t.Fatalf("%+v", a)
		}
		w.holdNone()
		if a := s.Sessions.Invoke(b.ctx, invocation("i2", keyed)); a.Code != api.CodeOK || string(a.Result) != "did i2" {
			t.Errorf("repeated: %+v", a)
		}
	})
}

func TestIdempotencyKeyJoinsAndRepeats(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBed(t)
		s := b.scheduler("a", nil)
		w := b.worker("n1", 4, s)
		w.holdAll()
		keyed := func(i *api.Invocation) { i.IdemKey, i.Payload = "k", []byte("i1") }
		one := b.ask(b.ctx, s, invocation("i1", keyed))
		polltest.Until(t, "it runs", func() bool { return len(w.ran()) == 1 })
		two := b.ask(b.ctx, s, invocation("i2", keyed))
		b.joined(s, "i1", 2)
		w.finish("i1")
		for _, got := range []chan *wire.Response{one, two} {
			if a := b.answer(got); a.Code != api.CodeOK || a.ID != "i1" {
				t.Fatalf("answer %+v", a)
			}
		}
		if a := s.Sessions.Invoke(b.ctx, invocation("i3", keyed)); a.Code != api.CodeOK || string(a.Result) != "did i1" {
			t.Fatalf("repeated: %+v", a)
		}
		if n := len(w.ran()); n != 1 {
			t.Fatalf("ran %d times", n)
		}
	})
}

func TestCallerWhoLeavesCancels(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBed(t)
		lead, follow := b.scheduler("a", nil), b.scheduler("b", nil)
		w := b.worker("n1", 4, lead, follow)
		w.holdAll()
		for i, s := range []*instance{lead, follow} {
			id := fmt.Sprint("i", i)
			ctx, cancel := context.WithCancel(b.ctx)
			got := b.ask(ctx, s, invocation(id))
			polltest.Until(t, id+" runs", func() bool { return len(w.ran()) == i+1 })
			cancel()
			if a := b.answer(got); a.Code == api.CodeOK {
				t.Fatalf("%s: %+v", id, a)
			}
			polltest.Until(t, id+" is stopped on its node", func() bool {
				return strings.Contains(strings.Join(w.canceled(), " "), id)
			})
		}
	})
}

// The deadline of a caller must not replace the core's timer for a call with the same ID. Here that timer ends a call
// whose node never completes it.
func TestCallersDeadlineLeavesTheCoresTimer(t *testing.T) {
	for name, ids := range map[string][]string{
		"resent under its own ID": {"i1", "i1"}, "resumed after a retry took its ID": {"retry", "i1"},
	} {
		runInBubble(t, name, func(t *testing.T) {
			b := newBed(t)
			b.fn.Timeout = time.Second
			s := b.scheduler("a", soon)
			w := b.worker("n1", 1, s)
			w.holdAll()
			got := make(chan *wire.Response, 4)
			arrive := func(id string) {
				inv := invocation(id, func(i *api.Invocation) { i.IdemKey, i.Payload, i.BudgetMs = "k", nil, 3600_000 })
				inv.Keyed = api.NewKeyed(inv)
				inv.Keyed.Digest = fmt.Sprintf("%x", sha256.Sum256(nil))
				s.sched.Do(func() { s.arrive(&callers.Arrival{Call: inv, Respond: func(a *wire.Response) { got <- a }}) })
			}
			if ids[0] != ids[1] { // the node runs i1 for an earlier leader
				b.ask(b.ctx, s, invocation("i1", func(i *api.Invocation) { i.IdemKey, i.Payload = "k", nil }))
				polltest.Until(t, "it runs", func() bool { return len(w.ran()) == 1 })
				s.Kill()
				s = b.scheduler("b", soon)
				polltest.Until(t, "the next one leads", s.leads)
			}
			before := len(w.ran())
			arrive(ids[0])
			polltest.Until(t, "it is dispatched", func() bool { return len(w.ran()) > before })
			arrive(ids[1])
			b.joined(s, "i1", 2)
			for range ids {
				if a := b.answer(got); a.Code == api.CodeOK {
					t.Errorf("%+v", a)
				}
			}
		})
	}
}
