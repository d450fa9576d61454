package zoned

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/membership"
	"github.com/rubato-faas/rubato/internal/testkit/polltest"
	"github.com/rubato-faas/rubato/messaging"
	"github.com/rubato-faas/rubato/zonesched/asyncq"
	"github.com/rubato-faas/rubato/zonesched/callers"
	"github.com/rubato-faas/rubato/zonesched/takeover"
)

// script is an elector that says what the test says.
type script struct {
	say   chan membership.Leadership
	heard chan membership.Leadership
}

func (b *bed) script(s *script) func(*Config, *Deps) {
	s.say, s.heard = make(chan membership.Leadership, 16), make(chan membership.Leadership, 1024)
	return func(_ *Config, d *Deps) { d.Elector = s }
}

func (s *script) Run(ctx context.Context, changed func(membership.Leadership)) error {
	for {
		select {
		case l := <-s.say:
			changed(l)
		case <-ctx.Done():
			return nil
		}
	}
}

func (*script) Latest(context.Context) (api.Epoch, error) { return api.Epoch{}, nil }

func (s *script) Depose(context.Context, membership.Leadership) (bool, error) {
	return false, errors.New("not in this test")
}

func (s *script) Observe(l membership.Leadership) {
	select {
	case s.heard <- l:
	default: // the test looks at the first ones
	}
}

// standby starts a standby of lead, whose elector says what the test says. It also returns the epoch of lead.
func (b *bed) standby(lead *instance, other *script) (*instance, api.Epoch) {
	_, epoch, _ := lead.Leader()
	change := b.script(other)
	other.say <- membership.Leadership{Leader: lead.cfg.Name, Epoch: epoch}
	return b.scheduler("b", change), epoch
}

// The election forgot the leader, which begins anew. Calls in flight, at its own gateway and at a standby's, go on
// under the new epoch.
func TestLeaderGoesOnUnderANewEpoch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBed(t)
		lead := b.scheduler("a", nil)
		var other script
		follow, first := b.standby(lead, &other)
		w := b.worker("n1", 8, lead, follow)
		w.holdAll()
		calls := map[string]chan *wire.Response{
			"here": b.ask(b.ctx, lead, invocation("here")), "there": b.ask(b.ctx, follow, invocation("there")),
		}
		polltest.Until(t, "both run", func() bool { return len(w.ran()) == 2 })

		b.reg.Kill("z", "a")
		var second api.Epoch
		polltest.Until(t, "a new epoch", func() bool {
			var mine bool
			_, second, mine = lead.Leader()
			return mine && second != first
		})
		for l := range other.heard { // the standby hears of it on the bus
			if l.Epoch == second && l.Leader == "a" {
				other.say <- l
				break
			}
		}
		polltest.Until(t, "the standby knows", func() bool { _, e, _ := follow.Leader(); return e == second })
		calls["next"] = b.ask(b.ctx, follow, invocation("next"))
		for id, got := range calls {
			polltest.Until(t, id+" runs under the new epoch", func() bool {
				w.mu.Lock()
				defer w.mu.Unlock()
				return w.running[id] != nil && w.running[id].Epoch == second
			})
			w.finish(id)
			if a := b.answer(got); a.Code != api.CodeOK {
				t.Fatalf("%s: %+v", id, a)
			}
		}
	})
}

// A leader that the election does not reach hears from the zone itself that it was replaced, and stops at once.
func TestLeaderHearsThatItWasReplaced(t *testing.T) {
	for name, tell := range map[string]func(b *bed, w *worker, higher api.Epoch){
		"hello of another leader": func(b *bed, _ *worker, higher api.Epoch) {
			b.send(b.bus, wire.SubjectAllNodes("z", "hello"), &wire.Hello{Epoch: higher, Leader: "x"})
		},
		"report of a node": func(_ *bed, w *worker, higher api.Epoch) {
			w.mu.Lock()
			defer w.mu.Unlock()
			w.epoch = higher
		},
		"refusal of a node": func(b *bed, w *worker, higher api.Epoch) {
			// The caller may learn of the failover before it learns of the rejection. Only a keyed call is retried
			// then.
			w.mu.Lock()
			delete(w.running, "i2")
			w.mu.Unlock()
			b.send(b.bus, wire.SubjectDone("z"), &wire.Completion{
				Epoch: higher, Node: "n1", Boot: 1, ID: "i2", Outcome: api.OutcomeRefused, Code: api.CodeFenced,
			})
		},
		"samples of another leader": func(b *bed, _ *worker, higher api.Epoch) {
			b.send(b.bus, wire.SubjectSamples("z"), &wire.Batch{Zone: "z", Epoch: higher})
		},
	} {
		runInBubble(t, name, func(t *testing.T) {
			b := newBed(t)
			s := b.scheduler("a", nil)
			w := b.worker("n1", 4, s)
			w.holdAll()
			_, first, _ := s.Leader()
			plain := b.ask(b.ctx, s, invocation("i1"))
			keyed := b.ask(b.ctx, s, invocation("i2", func(i *api.Invocation) { i.IdemKey = "k" }))
			polltest.Until(t, "both run", func() bool { return len(w.ran()) == 2 })
			higher := first
			higher.Revision += 10
			w.holdNone()
			tell(b, w, higher)
			for _, got := range []chan *wire.Response{plain, keyed} { // they go on at the next leader
				if a := b.answer(got); a.Code != api.CodeOK {
					t.Fatalf("answer %+v", a)
				}
			}
			// Nobody else stands: it leads again, above what it heard of.
			polltest.Until(t, "it leads again", func() bool {
				_, e, mine := s.Leader()
				return mine && e.Compare(higher) > 0
			})
		})
	}
}

// A scheduler that starts while the election is out of reach serves by the leader that the zone speaks of.
func TestServesWithoutTheElection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBed(t)
		lead := b.scheduler("a", nil)
		w := b.worker("n1", 4, lead)
		var other script
		change := b.script(&other)
		ctx, stop := context.WithCancel(b.ctx)
		var beside sync.WaitGroup
		beside.Go(func() { // what the elector makes of what it hears
			select {
			case l := <-other.heard:
				other.say <- l
			case <-ctx.Done():
			}
		})
		beside.Go(func() { // calls make the leader speak of itself
			for i := 0; ctx.Err() == nil; i++ {
				lead.Sessions.Invoke(ctx, invocation(fmt.Sprint("i", i)))
				<-time.After(time.Millisecond) // virtual time only passes while all goroutines wait
			}
		})
		follow := b.scheduler("b", change) // waits until it is ready
		stop()
		beside.Wait()
		if name, _, _ := follow.Leader(); name != "" {
			t.Fatalf("knows the name %q, which no message had", name)
		}
		b.mustRun(follow, "through-b")
		if n := len(w.ran()); n < 2 {
			t.Fatalf("%d runs", n)
		}
	})
}

// What nodes run, or have ended, for a leader that dies is not run a second time for the next one.
func TestTakeOverRunsNothingTwice(t *testing.T) {
	t.Parallel() // NATS needs real time
	b := newBed(t)
	q := b.queue(func(c *asyncq.Config) { c.AckWait = time.Second })
	with := func(_ *Config, d *Deps) { d.Async = q }
	lead, follow := b.scheduler("a", with), b.scheduler("b", with)
	nodes := []*worker{b.worker("n1", 4, lead, follow), b.worker("n2", 4, lead, follow)}
	for _, w := range nodes {
		w.holdAll()
	}
	ran := func() (ids []string) {
		for _, w := range nodes {
			for _, id := range w.ran() {
				ids = append(ids, w.name+" "+id)
			}
		}
		slices.Sort(ids)
		return ids
	}
	keyed := map[string]chan *wire.Response{}
	for i := range 3 {
		id := fmt.Sprint("k", i)
		keyed[id] = b.ask(b.ctx, follow, invocation(id, func(i *api.Invocation) { i.IdemKey = id }))
		b.must(lead.Sessions.InvokeAsync(b.ctx, invocation(fmt.Sprint("a", i), func(i *api.Invocation) { i.Async = true })))
	}
	polltest.Until(t, "all run", func() bool { return len(ran()) == 6 })
	first := ran()
	lead.Kill()
	polltest.Until(t, "the standby leads", follow.leads)
	b.must(follow.sched.Wait(b.ctx, func() {})) // and is subscribed: these nodes send nothing twice
	for _, w := range nodes {                   // one has ended meanwhile
		if slices.Contains(w.ran(), "a0") {
			w.finish("a0")
		}
	}
	polltest.Until(t, "all others were sent again", func() bool { return len(ran()) >= 6+5 })
	for i, id := range slices.Compact(ran()) {
		if i >= len(first) || id != first[i] {
			t.Fatalf("ran at first: %v, in all: %v", first, ran())
		}
	}
	for _, w := range nodes {
		for _, id := range slices.Compact(slices.Sorted(slices.Values(w.ran()))) {
			if id != "a0" {
				w.finish(id)
			}
		}
	}
	for id, got := range keyed {
		if a := b.answer(got); a.Code != api.CodeOK {
			t.Errorf("%s: %+v", id, a)
		}
	}
	for i := range 3 {
		if a := b.ended(follow, fmt.Sprint("a", i)); a.Code != api.CodeOK {
			t.Errorf("a%d: %+v", i, a)
		}
	}
	if n := len(ran()); n != 6+5 {
		t.Errorf("%d dispatches, want 11: %v", n, ran())
	}
}

// A zone's only scheduler restarts after its lease has expired. A caller retries before the call's node has reported.
func TestLeaderThatSawNoPredecessorWaitsForUnknownNodes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBed(t)
		lead := b.scheduler("a", nil)
		idle := b.worker("idle", 1, lead)
		joined := make(chan struct{}, 1)
		runs, err := b.bus.Subscribe(wire.SubjectRun("z", "late"), "", func(*messaging.Msg) { joined <- struct{}{} })
		if err != nil {
			t.Fatal(err)
		}
		defer func() { b.must(runs.Stop()) }()

		retry := invocation("retry", func(i *api.Invocation) { i.IdemKey = "k" })
		running := wire.RunningReport{ID: "first", Function: b.fn.Key(), Key: api.NewKeyed(retry).Key}
		got := b.ask(b.ctx, lead, retry)
		synctest.Wait()
		_, epoch, _ := lead.Leader()
		b.send(b.bus, wire.SubjectHeartbeat("z"), &wire.Heartbeat{
			Zone: "z", Node: "late", Boot: 1, Epoch: epoch, Slots: 1, MemMB: b.memMB,
			Running: []wire.RunningReport{running},
		})
		select {
		case <-joined:
		case a := <-got:
			t.Errorf("the retry did not join its first attempt: it ran as %v, with the response %+v", idle.ran(), a)
		}
	})
}

// The election names another leader, but that one never says that it accepts calls. The old one still answers.
func TestReplacedLeaderStillAnswers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBed(t)
		lead := b.scheduler("a", nil)
		var other script
		follow, first := b.standby(lead, &other)
		w := b.worker("n1", 1, lead, follow)
		w.holdAll()
		got := b.ask(b.ctx, follow, invocation("i1"))
		polltest.Until(t, "it runs", func() bool { return len(w.ran()) == 1 })
		next := first
		next.Revision++
		other.say <- membership.Leadership{Leader: "dead", Epoch: next}
		polltest.Until(t, "the next leader is known", func() bool { return follow.leader.Load().Leader == "dead" })
		named := time.Now()
		polltest.Until(t, "the next leader should accept calls", func() bool { return time.Since(named) > time.Second })
		w.finish("i1")
		if a := b.answer(got); a.Code != api.CodeOK {
			t.Errorf("%+v", a)
		}
		follow.election.observe(membership.Leadership{Leader: "a", Epoch: first}) // late news
		if l, _, _ := follow.Leader(); l != "dead" {
			t.Errorf("it follows %q again", l)
		}
	})
}

// The gateway was disconnected while the leader had two calls, and then the leader fails. One call still runs. No node
// knows the other one: perhaps its answer was lost.
func TestAnswerMayBeLostWithTheConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBed(t)
		var cuts atomic.Uint64
		lead := b.scheduler("a", nil)
		follow := b.scheduler("b", func(_ *Config, d *Deps) { d.Cuts = cuts.Load })
		w := b.worker("n1", 2, lead, follow)
		w.holdAll()
		runs, ended := b.ask(b.ctx, follow, invocation("runs")), b.ask(b.ctx, follow, invocation("ended"))
		polltest.Until(t, "both run", func() bool { return len(w.ran()) == 2 })
		w.mu.Lock()
		delete(w.running, "ended")
		w.mu.Unlock()
		cuts.Add(1)
		lead.Kill()
		if a := b.answer(ended); a.Code != api.CodeUnavailable || a.Rejected {
			t.Errorf("the lost one: %+v", a)
		}
		polltest.Until(t, "the next leader takes the other one over", func() bool { return len(w.ran()) == 3 })
		w.finish("runs")
		if a := b.answer(runs); a.Code != api.CodeOK {
			t.Errorf("the other one: %+v", a)
		}
	})
}

// A leader that was paused finds calls in its mailbox that the next leader has, too. It asks the registry before it
// works on them.
func TestPausedLeaderAsksFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBed(t)
		lead, follow := b.scheduler("a", nil), b.scheduler("b", nil)
		w := b.worker("n1", 4, lead, follow)
		paused, wake := make(chan struct{}), make(chan struct{})
		lead.sched.Do(func() { close(paused); <-wake })
		<-paused
		got := make(chan *wire.Response, 1)
		lead.sched.Do(func() {
			lead.arrive(&callers.Arrival{Call: invocation("i1"), Respond: func(a *wire.Response) { got <- a }})
		})
		b.reg.Kill("z", "a")
		polltest.Until(t, "the standby leads", follow.leads)
		began := time.Now()
		polltest.Until(t, "the pause is long enough", func() bool { return time.Since(began) > pauseThreshold })
		close(wake)
		if a := b.answer(got); !a.Rejected {
			t.Errorf("the old call: %+v", a)
		}
		if ran := w.ran(); len(ran) != 0 {
			t.Errorf("%v ran", ran)
		}
	})
}

// A leader that is short of CPU reads its nodes' reports late. They wait in its mailbox behind other work, so the nodes
// are not lost.
func TestReportsInTheMailboxCount(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBed(t)
		lead := b.scheduler("a", nil)
		w := b.worker("n1", 1, lead)
		w.holdAll()
		got := b.ask(b.ctx, lead, invocation("i1"))
		polltest.Until(t, "it runs", func() bool { return len(w.ran()) == 1 })
		const part = 5 * time.Millisecond
		for range 2 * lead.cfg.Sched.NodeTimeout / part {
			lead.sched.Do(func() { <-time.After(part) })
		}
		var lost uint64
		b.must(lead.sched.Wait(b.ctx, func() { lost = lead.sched.view.Counters().NodesLost }))
		w.finish("i1")
		if a := b.answer(got); a.Code != api.CodeOK || lost != 0 {
			t.Errorf("%d nodes were lost, and the call ended with %+v", lost, a)
		}
	})
}

// A leader that stops soon after its only standby has started goes on until that one knows all nodes.
func TestNewStandbyIsWaitedFor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBed(t)
		lead := b.scheduler("a", nil)
		timeout := 500 * time.Millisecond
		follow := b.scheduler("b", func(c *Config, _ *Deps) { c.Sched.NodeTimeout = timeout })
		b.worker("n1", 1, lead, follow)
		if answer := lead.election.askStandby(b.ctx); answer != takeover.Soon {
			t.Fatalf("the new standby says %q", answer)
		}
		lead.HandOver(b.ctx)
		polltest.Until(t, "the standby leads", follow.leads)
		var knew bool
		b.must(follow.sched.Wait(b.ctx, func() { knew = follow.sched.view.KnowsNodes(time.Now()) }))
		if !knew {
			t.Error("it leads, but does not know all nodes")
		}
		lead.stop()
		lead.wait()
	})
}

// A leader that lost the bus but not the election's store resigns, and takes part again once the bus is back.
func TestLeaderWithoutItsBusLetsAnotherLead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBed(t)
		var cut atomic.Bool
		lead := b.scheduler("a", func(c *Config, d *Deps) {
			c.Sched.NodeTimeout, d.Connected = 500*time.Millisecond, func() bool { return !cut.Load() }
		})
		follow := b.scheduler("b", nil)
		b.worker("n1", 1, lead, follow)
		cut.Store(true)
		polltest.Until(t, "the other leads", func() bool { return follow.leads() && !lead.leads() })
		cut.Store(false)
		polltest.Until(t, "the first follows", func() bool { l, _, _ := lead.Leader(); return l == "b" })
		follow.Kill()
		polltest.Until(t, "the first leads again", lead.leads)
		b.mustRun(lead, "i1")
	})
}
