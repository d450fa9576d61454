package zonesched

import (
	"maps"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/api/zoneview"
	"github.com/rubato-faas/rubato/zonesched/callers"
	"github.com/rubato-faas/rubato/zonesched/term"
)

// afterFailover is a zone after a failover. The new leader knows from reports that node far runs the call "runs" for
// the earlier leader. Node near is warm and idle.
func afterFailover(t *testing.T) (b *bed, before api.Epoch) {
	b = newBed(t, nil)
	before = b.z.Epoch()
	z, err := New(b.z.cfg)
	if err != nil {
		t.Fatal(err)
	}
	fns := []api.Function{*b.z.fleet.fns["t/f"].spec}
	b.z = z
	b.step(&Event{Kind: EvFunctions, Functions: fns})
	far := b.report("far", 2, 0)
	far.Epoch, far.Running = before, []wire.RunningReport{{ID: "runs", Function: "t/f@1", Attempt: 2}}
	b.step(&Event{Kind: EvHeartbeat, Heartbeat: far})
	e := before
	e.Revision++
	b.step(&Event{Kind: EvLead, Epoch: e})
	b.node("near", 2, 2)
	b.after(term.ReportTimeout)
	return b, before
}

func again(i *api.Invocation) { i.Async = true }

// A call that may run already is not decided before all nodes have reported what they run. It can be canceled until
// then.
func TestCallsOfAnEarlierLeaderWaitForReports(t *testing.T) {
	for _, inv := range []func(*api.Invocation){again, func(i *api.Invocation) { i.IdemKey = "k" }} {
		b, _ := afterFailover(t)
		b.after(term.PlacementTimeout - term.ReportTimeout)
		b.invoke("other", "f", inv)
		b.ran("other", "")
		b.invoke("new", "f")
		b.ran("new", "near")
		b.invoke("lost", "f", inv)
		fn := *b.z.fleet.fns["t/f"].spec
		b.step(&Event{Kind: EvFunctions, Deleted: []string{"t/f"}})
		b.step(&Event{Kind: EvWake, ID: "lost", Gen: b.z.calls["lost"].gen})
		b.responded("lost", api.CodeNotFound)
		b.step(&Event{Kind: EvFunctions, Functions: []api.Function{fn}})
		b.invoke("gone", "f", inv)
		b.step(&Event{Kind: EvCancel, ID: "gone", Reason: "no more"})
		b.responded("gone", api.CodeCanceled)
		late := b.report("far", 2, 0)
		late.Running = []wire.RunningReport{{ID: "other", Function: "t/f@1"}, {ID: "runs", Function: "t/f@1"}}
		b.step(&Event{Kind: EvHeartbeat, Heartbeat: late}) // the last node: no need to wait any longer
		b.ran("other", "far")
		if err := b.z.Check(); err != nil {
			t.Error(err)
		}
	}
}

func TestCallsOfAnEarlierLeaderContinue(t *testing.T) {
	b, _ := afterFailover(t)
	b.invoke("runs", "f", again)
	b.ran("runs", "far")
	if n := b.z.fleet.byName["far"]; len(n.running) != 1 || n.running[0].adopted {
		t.Errorf("%d run on the node, want the call itself in its own slot", len(n.running))
	}
	if d, _ := b.view().Decision("runs"); d.Clause != "runs_there" || d.Candidates[0].Node != "far" {
		t.Errorf("the record says %+v", d)
	}
	b.done("runs", "far", func(c *wire.Completion) { c.Attempt = 2 })
	if a := b.responded("runs", api.CodeOK); callers.NodeToAck(a, "z") != "" {
		t.Error("the node could forget the call before it gets it from this leader, and would run it again")
	}
	b.invoke("new", "f", again)
	b.done("new", find(b.acts, ActRun, "new").Node)
	if a := b.responded("new", api.CodeOK); callers.NodeToAck(a, "z") != a.Timing.Node {
		t.Errorf("its node repeats the completion: %+v", a)
	}
}

func TestEndsOfAnEarlierLeadersCallsAreAnswers(t *testing.T) {
	ended := func(before api.Epoch, how api.Outcome) func(*wire.Completion) {
		return func(c *wire.Completion) {
			c.Epoch, c.Attempt, c.Outcome, c.Result = before, 2, how, []byte("result")
		}
	}
	t.Run("before it comes", func(t *testing.T) {
		b, before := afterFailover(t)
		b.done("runs", "far", ended(before, api.OutcomeOK))
		late := b.report("far", 2, 0)
		late.Running = []wire.RunningReport{{ID: "runs", Function: "t/f@1", Attempt: 2}}
		b.step(&Event{Kind: EvHeartbeat, Heartbeat: late})
		b.invoke("runs", "f", again)
		if a := b.responded("runs", api.CodeOK); string(a.Result) != "result" || a.Timing.Node != "far" {
			t.Errorf("answered %+v", a)
		}
		if n := b.z.term.Inherited(); n != 0 {
			t.Errorf("%d calls are remembered", n)
		}
	})
	t.Run("while it runs elsewhere", func(t *testing.T) {
		b, before := afterFailover(t)
		b.invoke("unseen", "f", again)
		b.ran("unseen", "near")
		b.done("unseen", "far", ended(before, api.OutcomeOK))
		if a := b.responded("unseen", api.CodeOK); string(a.Result) != "result" {
			t.Errorf("answered %+v", a)
		}
		if a := find(b.acts, ActCancelRun, "unseen"); a == nil || a.Node != "near" {
			t.Errorf("the second run goes on: %v", text(b.acts))
		}
	})
	t.Run("after its time was up", func(t *testing.T) {
		b, before := afterFailover(t)
		b.done("runs", "far", ended(before, api.OutcomeTimeout), func(c *wire.Completion) { c.Code = api.CodeDeadline })
		b.invoke("runs", "f", again)
		b.responded("runs", api.CodeDeadline)
	})
	t.Run("which nobody knows any more", func(t *testing.T) {
		b, _ := afterFailover(t)
		b.node("far", 2, 0) // it restarted, or its completion was lost
		b.invoke("runs", "f", again)
		b.ran("runs", "near")
	})
	t.Run("not for want of one", func(t *testing.T) {
		b, before := afterFailover(t)
		b.done("runs", "far", ended(before, api.OutcomeCanceled))
		b.invoke("runs", "f", again)
		if find(b.acts, ActRun, "runs") == nil {
			t.Errorf("it does not run: %v", text(b.acts))
		}
	})
	t.Run("not for ever", func(t *testing.T) {
		b, before := afterFailover(t)
		b.done("runs", "far", ended(before, api.OutcomeOK))
		b.after(term.RetainFor)
		b.node("near", 2, 2)
		b.step(&Event{Kind: EvTick})
		if n := b.z.term.Inherited(); n != 0 {
			t.Errorf("%d calls are remembered", n)
		}
		b.invoke("runs", "f", again)
		b.ran("runs", "near")
	})
}

// The queue can deliver a call long after a failover, for example if the new leader did not know its function while the
// coordinators were down. The call does not run again.
func TestLateRedeliveryRunsNothingTwice(t *testing.T) {
	for _, ends := range []string{"at once", "later", "after the redelivery"} {
		t.Run(ends, func(t *testing.T) {
			b, before := afterFailover(t)
			fn, runs := *b.z.fleet.fns["t/f"].spec, true
			endIf := func(now string) {
				if ends == now {
					runs = false
					b.done("runs", "far", func(c *wire.Completion) { c.Epoch, c.Attempt, c.Result = before, 2, []byte("r") })
				}
			}
			wait := func() {
				for range 2 * term.InheritFor / time.Second {
					far := b.report("far", 2, 0)
					if runs {
						far.Running = []wire.RunningReport{{ID: "runs", Function: "t/f@1", Attempt: 2}}
					}
					b.step(&Event{Kind: EvHeartbeat, Heartbeat: far})
					b.node("near", 2, 2)
					b.silence(time.Second)
				}
			}
			b.step(&Event{Kind: EvFunctions, Deleted: []string{"t/f"}})
			b.invoke("runs", "f", again)
			b.responded("runs", api.CodeNotFound) // it returns to the queue
			endIf("at once")
			wait()
			endIf("later")
			wait()
			b.step(&Event{Kind: EvFunctions, Functions: []api.Function{fn}})
			b.invoke("runs", "f", again)
			if runs {
				b.ran("runs", "far")
				if run := find(b.acts, ActRun, "runs").Run; run.Call.Attempt != 2 {
					t.Fatalf("it starts again, as attempt %d", run.Call.Attempt)
				}
			}
			endIf("after the redelivery")
			if a := b.responded("runs", api.CodeOK); string(a.Result) != "r" {
				t.Errorf("answered %+v", a)
			}
		})
	}
}

// Only calls that may run twice use what is retained after InheritFor: a node forgets a call that was acknowledged.
func TestLateResumeIsInDoubt(t *testing.T) {
	b, _ := afterFailover(t)
	far := b.report("far", 2, 0)
	far.Unacked, far.Ended = 1, []wire.EndedReport{{ID: "runs", Attempt: 2}}
	b.step(&Event{Kind: EvHeartbeat, Heartbeat: far})
	b.after(term.InheritFor)
	b.node("far", 2, 0)
	b.resume("runs")
	b.responded("runs", api.CodeUnavailable)
}

// A new consumer of a source waits for the calls that Unfinished lists.
func TestUnfinished(t *testing.T) {
	b, before := afterFailover(t)
	b.step(&Event{Kind: EvDepose})
	b.step(&Event{Kind: EvGrant, Grant: &wire.Grant{ID: 1, From: "core", To: "z", Epoch: before, Slots: 1, TTLMs: 1}})
	b.after(time.Second)
	before.Revision += 2
	b.step(&Event{Kind: EvLead, Epoch: before})
	far := b.report("far", 2, 0)
	far.Running = []wire.RunningReport{{ID: "adopted-s", Function: "t/f@1"}, {ID: "adopted", Function: "t/f@1"}}
	b.step(&Event{Kind: EvHeartbeat, Heartbeat: far})
	b.invoke("waits-s", "f")
	b.invoke("waits", "f")
	b.ran("waits-s", "")
	b.step(&Event{Kind: EvHeld, ID: "core", Held: []zoneview.HeldCall{
		{ID: "forwarded-s"}, {ID: "forwarded"}, {ID: "ended-s", Ended: true},
	}})
	want := map[string]string{"adopted-s": "", "waits-s": "", "forwarded-s": "core"}
	if got := b.view().Unfinished("-s"); !maps.Equal(got, want) {
		t.Errorf("%v, want %v", got, want)
	}
	b.done("adopted-s", "far")
	b.step(&Event{Kind: EvCancel, ID: "waits-s"})
	if got := b.view().Unfinished("-s"); len(got) != 1 {
		t.Errorf("%v, want only the forwarded call", got)
	}
}
