package zoned

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/testkit/polltest"
	"github.com/rubato-faas/rubato/messaging"
	"github.com/rubato-faas/rubato/zonesched/takeover"
)

// A leader that stops lets a standby lead at once. Calls go on there, whichever gateway they came through.
func TestStoppingLeaderHandsOver(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBed(t)
		quick := func(c *Config, _ *Deps) { c.Sched.NodeTimeout = 500 * time.Millisecond }
		lead, follow := b.scheduler("a", quick), b.scheduler("b", quick)
		w := b.worker("n1", 4, lead, follow)
		polltest.Until(t, "the standby knows all nodes", func() bool {
			return lead.election.askStandby(b.ctx) == takeover.Yes
		})
		w.holdAll()
		calls := map[string]chan *wire.Response{"here": b.ask(b.ctx, lead, invocation("here")),
			"there": b.ask(b.ctx, follow, invocation("there"))}
		polltest.Until(t, "both run", func() bool { return len(w.ran()) == 2 })
		lead.stop()
		polltest.Until(t, "the standby leads", follow.leads)
		polltest.Until(t, "both are with their node again", func() bool { return len(w.ran()) == 4 })
		calls["new"] = b.ask(b.ctx, follow, invocation("new"))
		for id, got := range calls {
			w.finish(id)
			if a := b.answer(got); a.Code != api.CodeOK {
				t.Errorf("%s: %+v", id, a)
			}
		}
		lead.wait()
		if n := len(w.ran()); n != 5 {
			t.Errorf("%d dispatches, want 5", n)
		}
	})
}

// A leader acknowledges completions before it resigns, because nodes ignore an earlier leader. Otherwise a node that
// stops with its zone would wait for its whole drain timeout.
func TestStoppingLeaderAcknowledgesInItsTerm(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBed(t)
		quick := func(c *Config, _ *Deps) { c.Sched.NodeTimeout = 500 * time.Millisecond }
		lead, follow := b.scheduler("a", quick), b.scheduler("b", quick)
		w := b.worker("n1", 2, lead, follow)
		acks := make(chan *wire.Ack, 4)
		w.on(wire.SubjectNode("z", "n1", "ack"), func(m *messaging.Msg) {
			a := &wire.Ack{}
			b.must(wire.Decode(m.Data, a))
			acks <- a
		})
		polltest.Until(t, "the standby knows all nodes", func() bool {
			return lead.election.askStandby(b.ctx) == takeover.Yes
		})
		term := lead.leader.Load().Epoch
		w.holdAll()
		b.ask(b.ctx, follow, invocation("runs")) // keeps the leader from exiting at once
		ended := b.ask(b.ctx, lead, invocation("ended"))
		polltest.Until(t, "both run", func() bool { return len(w.ran()) == 2 })
		w.finish("ended")
		b.answer(ended)
		lead.stop()
		polltest.Until(t, "an acknowledgement", func() bool { return len(acks) > 0 })
		if a := <-acks; a.Epoch != term || !slices.Equal(a.IDs, []string{"ended"}) {
			t.Errorf("acknowledgement %+v, want one of epoch %v", a, term)
		}
	})
}

// A leader without a standby finishes its calls before it stops, and takes no new ones.
func TestStoppingLeaderWithoutAStandby(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBed(t)
		lead := b.scheduler("a", nil)
		w := b.worker("n1", 1, lead)
		w.holdAll()
		runs := b.ask(b.ctx, lead, invocation("runs"))
		polltest.Until(t, "one runs", func() bool { return len(w.ran()) == 1 })
		waits := b.ask(b.ctx, lead, invocation("waits"))
		polltest.Until(t, "one waits", func() (both bool) {
			b.must(lead.sched.Wait(b.ctx, func() { both = lead.Sessions.Callers.Core.Len() == 2 }))
			return both
		})
		lead.stop()
		polltest.Until(t, "it stops", lead.life.draining.Load)
		if a := lead.Sessions.Invoke(b.ctx, invocation("new")); a.Code != api.CodeUnavailable || !a.Rejected {
			t.Errorf("a new call: %+v", a)
		}
		w.finish("runs")
		w.finish("waits")
		for _, got := range []chan *wire.Response{runs, waits} {
			if a := b.answer(got); a.Code != api.CodeOK {
				t.Errorf("%+v", a)
			}
		}
		lead.wait()
	})
}

// If all schedulers of a zone stop together, one of them finishes the calls.
func TestAllSchedulersStopTogether(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		quick := func(c *Config, _ *Deps) { c.Sched.NodeTimeout = 500 * time.Millisecond }
		for range 3 {
			b := newBed(t)
			lead, follow := b.scheduler("a", quick), b.scheduler("b", quick)
			w := b.worker("n1", 4, lead, follow)
			polltest.Until(t, "the standby knows all nodes", func() bool {
				return lead.election.askStandby(b.ctx) == takeover.Yes
			})
			polltest.Until(t, "it has forgotten its promise", func() bool { return !follow.life.hasPromised() })
			w.holdAll()
			calls := []chan *wire.Response{b.ask(b.ctx, lead, invocation("here")), b.ask(b.ctx, follow, invocation("there"))}
			polltest.Until(t, "both run", func() bool { return len(w.ran()) == 2 })
			lead.stop()
			follow.stop()
			began := time.Now()
			polltest.Until(t, "the leader has decided", func() bool { return time.Since(began) > takeover.OfferTimeout })
			w.finish("here")
			w.finish("there")
			for _, got := range calls {
				if a := b.answer(got); a.Code != api.CodeOK {
					t.Errorf("%+v", a)
				}
			}
			lead.wait()
			follow.wait()
		}
	})
}
