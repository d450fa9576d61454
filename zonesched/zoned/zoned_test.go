package zoned

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/testkit/natstest"
	"github.com/rubato-faas/rubato/internal/testkit/polltest"
	"github.com/rubato-faas/rubato/messaging"
	"github.com/rubato-faas/rubato/messaging/membus"
	"github.com/rubato-faas/rubato/zonesched"
	"github.com/rubato-faas/rubato/zonesched/admin"
	"github.com/rubato-faas/rubato/zonesched/asyncq"
	"github.com/rubato-faas/rubato/zonesched/delivery"
)

func TestInvokeThroughLeaderAndFollower(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBed(t)
		lead, follow := b.scheduler("a", nil), b.scheduler("b", nil)
		b.worker("n1", 2, lead, follow)
		if !lead.leads() || follow.leads() {
			t.Fatal("the first scheduler does not lead alone")
		}
		for i, s := range []*instance{lead, follow} {
			if a := b.mustRun(s, fmt.Sprint("i", i)); a.Timing.Node != "n1" || a.Timing.Zone != "z" || a.Timing.Version != 1 {
				t.Fatalf("timing %+v", a.Timing)
			}
		}
		if a := follow.Sessions.Invoke(
			b.ctx, invocation("none", func(i *api.Invocation) { i.Function = "nothing" }),
		); a.Code != api.CodeNotFound {
			t.Fatalf("an unknown function: %+v", a)
		}
	})
}

// A call's trace goes with it to its node, by whichever gateway it came.
func TestTraceReachesTheNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBed(t)
		lead, follow := b.scheduler("a", nil), b.scheduler("b", nil)
		w := b.worker("n1", 2, lead, follow)
		traces := make(chan string, 2)
		w.mu.Lock()
		w.hold = func(r *wire.Run) bool { traces <- r.Call.Trace; return false }
		w.mu.Unlock()
		const trace = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01"
		for i, s := range []*instance{lead, follow} {
			if a := s.Sessions.Invoke(
				b.ctx, invocation(fmt.Sprint("i", i), func(i *api.Invocation) { i.Trace = trace }),
			); a.Code != api.CodeOK {
				t.Fatalf("%+v", a)
			}
			if got := <-traces; got != trace {
				t.Errorf("the node got %q", got)
			}
		}
	})
}

func TestLeaderLostInTheMiddle(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBed(t)
		lead, follow, gateway := b.scheduler("a", nil), b.scheduler("b", nil), b.scheduler("c", nil)
		w := b.worker("n1", 4, lead, follow, gateway)
		w.holdAll()
		plain := b.ask(b.ctx, follow, invocation("plain"))
		keyed := b.ask(b.ctx, gateway, invocation("keyed", func(i *api.Invocation) { i.IdemKey = "k" }))
		atLead := b.ask(b.ctx, lead, invocation("at-lead"))
		polltest.Until(t, "all run", func() bool { return len(w.ran()) == 3 })
		began := time.Now() // a gateway's patience begins when it is refused, not with the call
		polltest.Until(t,
			"they have run for longer than a gateway looks for a leader",
			func() bool { return time.Since(began) > delivery.LeaderTimeout },
		)
		_, old, _ := lead.Leader()
		lead.Kill()
		polltest.Until(t, "the standby leads", follow.leads)
		if _, e, _ := follow.Leader(); e.Compare(old) <= 0 {
			t.Fatalf("epoch %v after %v", e, old)
		}
		if a := b.answer(atLead); a.Code != api.CodeUnavailable || a.Message == "" {
			t.Fatalf("the call of a gateway that failed with the leader: %+v", a)
		}
		// The others go on under the new leader.
		polltest.Until(t, "both are with their node again", func() bool { return len(w.ran()) == 5 })
		w.finish("plain")
		if a := b.answer(plain); a.Code != api.CodeOK {
			t.Fatalf("a call that was running: %+v", a)
		}
		// And under the one after: a gateway looks for each of them as long.
		began = time.Now()
		polltest.Until(t, "it has run for as long again", func() bool { return time.Since(began) > delivery.LeaderTimeout })
		follow.Kill()
		polltest.Until(t, "the keyed call is there once more", func() bool { return len(w.ran()) == 6 })
		w.finish("keyed")
		if a := b.answer(keyed); a.Code != api.CodeOK {
			t.Fatalf("the keyed call: %+v", a)
		}
	})
}

// A leader that was paused finds calls that are meant for its successor, who has them too: it says nothing.
func TestCallsForALaterLeaderAreLeftToIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBed(t)
		lead := b.scheduler("a", nil)
		w := b.worker("n1", 4, lead)
		_, e, _ := lead.Leader()
		later := e
		later.Revision++
		ask := func(id, subject string, m wire.Invoke) <-chan error {
			m.Call = *invocation(id)
			raw, err := wire.Encode(&m)
			b.must(err)
			ended := make(chan error, 1)
			ctx, cancel := context.WithTimeout(b.ctx, time.Second)
			go func() {
				defer cancel()
				_, err := b.bus.Request(ctx, subject, raw)
				ended <- err
			}()
			return ended
		}
		gateway, other := wire.SubjectLeader("z", "invoke"), wire.SubjectForward("z")
		silent := []<-chan error{
			ask("later", gateway, wire.Invoke{Leader: later}),
			ask("forwarded", other, wire.Invoke{GrantEpoch: later, GrantID: 1}),
		}
		for _, err := range []error{
			<-ask("its", gateway, wire.Invoke{Leader: e}), <-ask("refused", other, wire.Invoke{GrantEpoch: e, GrantID: 1}),
		} {
			if err != nil {
				t.Errorf("its own: %v", err)
			}
		}
		for _, ended := range silent {
			if err := <-ended; !errors.Is(err, context.DeadlineExceeded) {
				t.Errorf("the successor's: %v", err)
			}
		}
		if len(w.ran()) != 1 {
			t.Errorf("%v ran", w.ran())
		}
	})
}

// A leader whose lease ran out while it lives goes on as a standby. The next leader finishes its calls.
func TestLeaderThatLosesItsLeaseStepsDown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBed(t)
		a, s := b.scheduler("a", nil), b.scheduler("b", nil)
		w := b.worker("n1", 4, a, s)
		w.holdAll()
		got := b.ask(b.ctx, a, invocation("i1"))
		polltest.Until(t, "it runs", func() bool { return len(w.ran()) == 1 })
		polltest.Until(t, "its figures are there", func() bool { return a.Stats().Slots == 4 })
		b.reg.Kill("z", "a")
		polltest.Until(t, "the other leads", s.leads)
		polltest.Until(t, "the call is with its node again", func() bool { return len(w.ran()) == 2 })
		w.finish("i1")
		if ans := b.answer(got); ans.Code != api.CodeOK {
			t.Fatalf("answer %+v", ans)
		}
		polltest.Until(t, "only the other reports the zone", func() bool {
			return s.Stats().Slots == 4 && a.Stats().Slots == 0
		})
		got = b.ask(b.ctx, a, invocation("i2"))
		polltest.Until(t, "i2 runs", func() bool { return len(w.ran()) == 3 })
		w.finish("i2")
		if ans := b.answer(got); ans.Code != api.CodeOK {
			t.Fatalf("through the former leader: %+v", ans)
		}
	})
}

func (b *bed) sameModel(seq uint64, ss ...*instance) {
	b.t.Helper()
	polltest.Until(b.t, "equal models", func() bool {
		first := ss[0].Predictor.View()
		for _, s := range ss[1:] {
			if m := s.Predictor.View(); m.Digest != first.Digest || m.Stats.Seq != first.Stats.Seq {
				return false
			}
		}
		return first.Stats.Seq >= seq
	})
}

func TestStandbyLearnsWhatTheLeaderLearns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBed(t)
		lead, follow := b.scheduler("a", nil), b.scheduler("b", nil)
		w := b.worker("n1", 8, lead, follow)
		for i := range 30 {
			b.mustRun(lead, fmt.Sprint("i", i))
		}
		b.sameModel(30, lead, follow)
		if n := len(w.ran()); n != 30 {
			t.Fatalf("%d runs", n)
		}
		late := b.scheduler("c", nil) // no model is stored yet: it takes the leader's
		b.sameModel(30, lead, follow, late)
		b.mustRun(lead, "more")
		b.sameModel(31, lead, follow, late)
		lead.Kill()
		polltest.Until(t, "a standby leads", func() bool { return follow.leads() || late.leads() })
		b.mustRun(follow, "after")
		b.sameModel(32, follow, late)
	})
}

// What bounds requests of control must not bound a call that a follower's gateway brings to the leader: that one has
// its own time.
func TestLongCallThroughAFollower(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg := membus.DefaultConfig()
		cfg.RequestTimeout = 100 * time.Millisecond
		b := newBedOn(t, cfg)
		lead, follow := b.scheduler("a", nil), b.scheduler("b", nil)
		w := b.worker("n1", 4, lead, follow)
		w.holdAll()
		got := b.ask(b.ctx, follow, invocation("i1"))
		polltest.Until(t, "it runs", func() bool { return len(w.ran()) == 1 })
		select {
		case a := <-got:
			t.Fatalf("answered before it was done: %+v", a)
		case <-time.After(3 * cfg.RequestTimeout):
		}
		w.finish("i1")
		if a := b.answer(got); a.Code != api.CodeOK {
			t.Fatalf("%+v", a)
		}
	})
}

// A caller who leaves is told to the zone that works on the call, once that has it.
func TestCancelGoesWhereTheCallWent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBed(t)
		lead := b.scheduler("a", nil)
		w := b.worker("n1", 1, lead)
		w.holdAll()
		heard := make(chan string, 4)
		for subject, name := range map[string]string{
			wire.SubjectForward("core"): "call ", wire.SubjectForwardCancel("core"): "cancel ",
		} {
			sub, err := b.bus.Subscribe(subject, "", func(m *messaging.Msg) {
				var c wire.Cancel
				var i wire.Invoke
				if name == "call " {
					b.must(wire.Decode(m.Data, &i))
					heard <- name + i.Call.ID
					return // and never answers
				}
				b.must(wire.Decode(m.Data, &c))
				heard <- name + c.ID
			})
			b.must(err)
			defer func() { b.must(sub.Stop()) }()
		}
		b.ask(b.ctx, lead, invocation("runs"))
		polltest.Until(t, "it runs", func() bool { return len(w.ran()) == 1 })
		b.send(b.bus, wire.SubjectGrants("z"), &wire.Grant{
			ID: 1, From: "core", To: "z", Epoch: api.Epoch{Generation: 1, Revision: 1}, Slots: 1, TTLMs: 60_000,
		})
		ctx, leave := context.WithCancel(b.ctx)
		defer leave()
		var got chan *wire.Response
		for i := 0; b.ctx.Err() == nil; i++ { // the grant may still be under way
			got = b.ask(ctx, lead, invocation(fmt.Sprint("i", i)))
			select {
			case h := <-heard:
				if want := "call "; !strings.HasPrefix(h, want) {
					t.Fatalf("heard %q first", h)
				}
				leave()
				select {
				case c := <-heard:
					if c != strings.Replace(h, "call", "cancel", 1) {
						t.Errorf("heard %q after %q", c, h)
					}
				case <-b.ctx.Done():
					t.Errorf("the other zone is not told that nobody waits for %q", h)
				}
				b.answer(got)
				return
			case <-time.After(50 * time.Millisecond):
			}
		}
		t.Error("nothing was forwarded")
	})
}

// Another zone says that nobody waits for what it forwarded.
func TestForwardedCallIsCanceledFromElsewhere(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBed(t)
		lead := b.scheduler("a", nil)
		w := b.worker("n1", 4, lead)
		w.holdAll()
		got := b.ask(b.ctx, lead, invocation("i1"))
		polltest.Until(t, "it runs", func() bool { return len(w.ran()) == 1 })
		b.send(b.bus, wire.SubjectForwardCancel("z"), &wire.Cancel{ID: "i1"})
		if a := b.answer(got); a.Code != api.CodeCanceled {
			t.Fatalf("%+v", a)
		}
		polltest.Until(t, "it is stopped on its node", func() bool { return slices.Contains(w.canceled(), "i1") })
	})
}

func TestGracefulStopAnswersEverybody(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBed(t)
		s := b.scheduler("a", nil)
		w := b.worker("n1", 4, s)
		w.holdAll()
		got := b.ask(b.ctx, s, invocation("i1"))
		polltest.Until(t, "it runs", func() bool { return len(w.ran()) == 1 })
		s.stop()
		polltest.Until(t, "it takes no more", func() bool { return s.Ready() != nil })
		if a := s.Sessions.Invoke(b.ctx, invocation("i2")); a.Code != api.CodeUnavailable || !a.Rejected {
			t.Fatalf("a call to a stopping scheduler: %+v", a)
		}
		w.finish("i1")
		if a := b.answer(got); a.Code != api.CodeOK {
			t.Fatalf("the call that ran: %+v", a)
		}
		s.wait()
	})
}

func TestStopGivesUpOnCallsThatDoNotEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBed(t)
		s := b.scheduler("a", func(c *Config, _ *Deps) { c.DrainTimeout = 50 * time.Millisecond })
		w := b.worker("n1", 4, s)
		w.holdAll()
		got := b.ask(b.ctx, s, invocation("i1"))
		polltest.Until(t, "it runs", func() bool { return len(w.ran()) == 1 })
		s.stop()
		if a := b.answer(got); a.Code != api.CodeUnavailable {
			t.Fatalf("answer %+v", a)
		}
		s.wait()
	})
}

// step is one recorded step of a core.
type step struct {
	now  time.Time
	ev   zonesched.Event
	acts []string
}

func (s *step) String() string { return s.ev.String() + " -> " + strings.Join(s.acts, "; ") }

func strs(acts []zonesched.Action) []string {
	out := make([]string, len(acts))
	for i := range acts {
		out[i] = acts[i].String()
	}
	return out
}

// TestReplay records a daemon's events and feeds them to a fresh core: it must do the very same.
func TestReplay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBed(t)
		var tape []step // written on the loop, read after its end
		var cfg zonesched.Config
		s := b.scheduler("a", func(c *Config, d *Deps) {
			cfg = c.Sched
			d.Tap = func(now time.Time, ev *zonesched.Event, acts []zonesched.Action) {
				tape = append(tape, step{now, *ev, strs(acts)})
			}
		})
		b.worker("n1", 2, s)
		b.worker("n2", 1, s)
		b.mustRun(s, "first")
		polltest.Until(t, "the core has a model", func() bool {
			known := false
			if err := s.sched.Wait(b.ctx, func() { known = s.Predictor.Forest() != nil }); err != nil {
				t.Fatal(err)
			}
			return known
		})
		var all []chan *wire.Response
		for i := range 60 {
			all = append(all, b.ask(b.ctx, s, invocation(fmt.Sprint("i", i))))
		}
		for _, got := range all {
			if a := b.answer(got); a.Code != api.CodeOK {
				t.Fatalf("answer %+v", a)
			}
		}
		s.Kill()
		s.wait()
		cfg.Zone, cfg.Region = "z", "local"
		core, err := zonesched.New(cfg)
		if err != nil {
			t.Fatal(err)
		}
		kinds := map[zonesched.EventKind]int{}
		for i := range tape {
			kinds[tape[i].ev.Kind]++
			again := step{tape[i].now, tape[i].ev, strs(core.Step(tape[i].now, &tape[i].ev, nil))}
			if got, want := again.String(), tape[i].String(); got != want {
				t.Fatalf("step %d:\n got %s\nwant %s", i, got, want)
			}
		}
		if kinds[zonesched.EvArrive] != 61 || kinds[zonesched.EvCompletion] < 60 || kinds[zonesched.EvPredictor] == 0 {
			t.Fatalf("the tape is thin: %v", kinds)
		}
	})
}

func TestQueriesAreAnsweredByTheLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBed(t)
		lead, follow := b.scheduler("a", nil), b.scheduler("b", nil)
		b.worker("n1", 2, lead, follow)
		b.mustRun(lead, "i1")
		e, err := follow.Admin.Explain(b.ctx, "z", "i1")
		if err != nil {
			t.Fatal(err)
		}
		if e.ID != "i1" || !e.Ended || !strings.Contains(e.Words, "n1") {
			t.Fatalf("explanation %+v", e)
		}
		if _, err := follow.Admin.SetPolicy(b.ctx, "z", "fixed-delay", 250*time.Millisecond); err != nil {
			t.Fatal(err)
		}
		var z admin.ZoneView
		raw, err := b.query(follow, "zone", "")
		if err := errors.Join(err, json.Unmarshal(raw, &z)); err != nil {
			t.Fatal(err)
		}
		if !strings.Contains(string(raw), `"used":{"running":0,"mem_mb":`) { // pages read it, too
			t.Errorf("the zone does not tell its memory: %s", raw)
		}
		if z.Leader != "a" || z.Policy != "fixed-delay" || z.Counters.Completed != 1 {
			t.Fatalf("zone %+v", z)
		}
		var ended admin.Calls
		raw, err = b.query(follow, "ended", "1")
		if err := errors.Join(err, json.Unmarshal(raw, &ended)); err != nil {
			t.Fatal(err)
		}
		if len(ended.Calls) != 1 || ended.Calls[0].ID != "i1" || ended.Next != 2 || ended.Lost != 0 || ended.Ring == "" {
			t.Fatalf("ended %+v", ended)
		}
		var line admin.Timeline
		raw, err = b.query(follow, "timeline", "1 t")
		if err := errors.Join(err, json.Unmarshal(raw, &line)); err != nil {
			t.Fatal(err)
		}
		if len(line.Calls) != 1 || line.Calls[0].ID != "i1" || line.Calls[0].Node != "n1" || line.Next != 2 ||
			line.Ring != ended.Ring || line.Zone != "z" || line.Now.Before(line.Calls[0].Ended) {
			t.Fatalf("time line %+v", line)
		}
		if _, err := follow.Admin.Zone(b.ctx, "a.b"); !errors.Is(err, api.ErrInvalid) {
			t.Errorf("a zone whose name is a subject: %v", err)
		}
		for arg, want := range map[[2]string]error{
			{"explain", "unheard-of"}: api.ErrNotFound, {"decisions", "x"}: api.ErrInvalid, {"nonsense", ""}: api.ErrInvalid,
			{"timeline", ""}: api.ErrInvalid, {"policy", "best"}: api.ErrInvalid, {"held", "z"}: api.ErrInvalid,
		} {
			if _, err := b.query(follow, arg[0], arg[1]); !errors.Is(err, want) {
				t.Errorf("%v: %v, want %v", arg, err, want)
			}
		}
	})
}

// queue is a real queue of the zone.
func (b *bed) queue(change func(*asyncq.Config)) *asyncq.Queue {
	b.t.Helper()
	cfg := asyncq.DefaultConfig()
	cfg.Zone = "z"
	if change != nil {
		change(&cfg)
	}
	q, err := asyncq.Open(b.ctx, natstest.JetStream(b.t), b.store, cfg, slog.New(slog.DiscardHandler))
	if err != nil {
		b.t.Fatal(err)
	}
	return q
}

func (b *bed) ended(s *instance, id string) *wire.Response {
	b.t.Helper()
	var a *wire.Response
	polltest.Until(b.t, id+" has ended", func() bool {
		var err error
		if a, _, err = s.Sessions.Result(b.ctx, "t", id); err != nil {
			b.t.Fatal(err)
		}
		return a != nil
	})
	return a
}
