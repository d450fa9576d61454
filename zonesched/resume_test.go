package zonesched

import (
	"testing"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/zonesched/term"
)

// resume brings a call, which must not run twice, from an earlier leader.
func (b *bed) resume(id string) {
	b.step(&Event{Kind: EvArrive, Resumed: true, Call: &api.Invocation{ID: id, Tenant: "t", Function: "f"}})
}

// successor is a leader that has just taken over from another one. Two live nodes have not reported to it yet. It knows
// from earlier that node far runs the call "runs".
func successor(t *testing.T) (b *bed, before api.Epoch) {
	b, before = afterFailover(t)
	b.step(&Event{Kind: EvDepose})
	b.after(b.z.cfg.NodeTimeout) // it has listened for long enough to know all nodes
	for _, name := range []string{"far", "near"} {
		hb := b.report(name, 2, 0)
		hb.Epoch = before
		if name == "far" {
			hb.Running = []wire.RunningReport{{ID: "runs", Function: "t/f@1", Attempt: 2}}
		}
		b.step(&Event{Kind: EvHeartbeat, Heartbeat: hb})
	}
	e := before
	e.Revision += 2
	b.step(&Event{Kind: EvLead, Epoch: e})
	return b, before
}

// Calls without an idempotency key never run twice: a new leader asks the nodes first.
func TestResumedCalls(t *testing.T) {
	report := func(b *bed, node string, change func(*wire.Heartbeat)) {
		hb := b.report(node, 2, 0)
		change(hb)
		b.step(&Event{Kind: EvHeartbeat, Heartbeat: hb})
	}
	nothing := func(*wire.Heartbeat) {}
	runs := func(hb *wire.Heartbeat) {
		hb.Running = []wire.RunningReport{{ID: "runs", Function: "t/f@1", Attempt: 2}}
	}
	t.Run("runs", func(t *testing.T) {
		b, _ := successor(t)
		b.resume("runs")
		report(b, "near", nothing)
		if find(b.acts, ActRun, "runs") != nil {
			t.Fatalf("it did not wait for all reports: %v", text(b.acts))
		}
		report(b, "far", runs)
		b.ran("runs", "far")
		b.done("runs", "far", func(c *wire.Completion) { c.Attempt = 2 })
		b.responded("runs", api.CodeOK)
	})
	t.Run("ends while it is sent to its node again", func(t *testing.T) {
		b, before := successor(t)
		b.resume("runs")
		report(b, "near", nothing)
		report(b, "far", runs)
		b.done("runs", "far", func(c *wire.Completion) { c.Epoch, c.Attempt, c.Seq = before, 2, 9 })
		b.responded("runs", api.CodeOK)
		if find(b.acts, ActAck, "runs") != nil {
			t.Fatal("the acknowledgement could arrive before the call, which would then run again")
		}
	})
	t.Run("runs on a node that has not seen a new call yet", func(t *testing.T) {
		b, _ := successor(t)
		for _, id := range []string{"a", "b", "c"} { // at least one on each node
			b.step(&Event{Kind: EvArrive, Call: &api.Invocation{ID: id, Tenant: "t", Function: "f"}})
		}
		b.resume("late")
		report(b, "near", nothing)
		report(b, "far", func(hb *wire.Heartbeat) {
			hb.Running = []wire.RunningReport{{ID: "late", Function: "t/f@1", Attempt: 2}}
		})
		b.ran("late", "far")
		if run := find(b.acts, ActRun, "late").Run; run.Call.Attempt != 2 {
			t.Fatalf("it starts again, as attempt %d", run.Call.Attempt)
		}
	})
	t.Run("has ended on a node that was not known", func(t *testing.T) {
		b, before := successor(t)
		b.resume("waits")
		b.done("waits", "third", func(c *wire.Completion) { c.Epoch, c.Attempt = before, 3 })
		if find(b.acts, ActAck, "waits") != nil {
			t.Fatal("its node forgets it, and the call waits for the node's report")
		}
		report(b, "near", nothing)
		report(b, "far", nothing)
		b.done("ended", "third", func(c *wire.Completion) { c.Epoch, c.Attempt = before, 3 })
		if find(b.acts, ActAck, "ended") != nil {
			t.Fatal("nobody would hear of it any more")
		}
		report(b, "third", func(hb *wire.Heartbeat) {
			hb.Unacked, hb.Ended = 1, []wire.EndedReport{{ID: "ended", Attempt: 3}}
		})
		b.resume("ended")
		b.ran("ended", "third") // which only repeats its completion
	})
	t.Run("has ended", func(t *testing.T) {
		b, before := successor(t)
		b.resume("ended")
		report(b, "near", nothing)
		report(b, "far", func(hb *wire.Heartbeat) {
			hb.Unacked, hb.Ended = 1, []wire.EndedReport{{ID: "ended", Attempt: 3}}
		})
		b.ran("ended", "far") // which only repeats its completion
		b.done("ended", "far", func(c *wire.Completion) { c.Epoch, c.Attempt, c.Resent = before, 3, true })
		b.responded("ended", api.CodeOK)
	})
	t.Run("has ended since its node's first report, which showed it as running", func(t *testing.T) {
		b, before := successor(t)
		report(b, "near", nothing)
		report(b, "far", runs)
		report(b, "far", func(hb *wire.Heartbeat) {
			hb.Unacked, hb.Ended = 1, []wire.EndedReport{{ID: "runs", Attempt: 2}}
		})
		b.invoke("runs", "f", func(i *api.Invocation) { i.IdemKey = "k" }) // may run twice if it must, but need not here
		b.ran("runs", "far")
		if run := find(b.acts, ActRun, "runs").Run; run.Call.Attempt != 2 {
			t.Fatalf("it starts again, as attempt %d", run.Call.Attempt)
		}
		b.done("runs", "far", func(c *wire.Completion) { c.Epoch, c.Attempt, c.Resent = before, 2, true })
		b.responded("runs", api.CodeOK)
	})
	t.Run("has ended, and nobody has resumed it yet", func(t *testing.T) {
		b, before := successor(t)
		report(b, "near", nothing)
		report(b, "far", nothing)
		late := func(c *wire.Completion) { c.Epoch, c.Attempt, c.Resent = before, 3, true }
		b.done("ended", "far", late)
		if find(b.acts, ActAck, "ended") != nil {
			t.Fatal("the next leader would not hear of it")
		}
		b.resume("ended")
		b.responded("ended", api.CodeOK)
		if find(b.acts, ActAck, "ended") == nil {
			t.Fatal("it was not acknowledged")
		}
		b.done("left", "far", late)
		b.after(term.InheritFor)
		b.done("left", "far", late)
		if find(b.acts, ActAck, "left") == nil {
			t.Fatal("it is never acknowledged")
		}
	})
	t.Run("has ended on a node that stops", func(t *testing.T) {
		b, before := successor(t)
		report(b, "near", nothing)
		report(b, "far", func(hb *wire.Heartbeat) { hb.Draining = true })
		b.done("ended", "far", func(c *wire.Completion) { c.Epoch, c.Attempt, c.Resent = before, 3, true })
		if find(b.acts, ActAck, "ended") == nil {
			t.Fatal("the node waits")
		}
		b.resume("ended")
		b.responded("ended", api.CodeOK)
	})
	t.Run("had ended on a node that has stopped since, and its leader too", func(t *testing.T) {
		b, before := successor(t)
		report(b, "near", nothing)
		b.step(&Event{Kind: EvDepose})
		report(b, "far", func(hb *wire.Heartbeat) {
			hb.Draining, hb.Unacked, hb.Ended = true, 1, []wire.EndedReport{{ID: "ended", Attempt: 3}}
		})
		// It starts and stops once more, without calls.
		report(b, "far", func(hb *wire.Heartbeat) { hb.Boot = 2 })
		report(b, "far", func(hb *wire.Heartbeat) { hb.Boot, hb.Draining = 2, true })
		for range 8 {
			b.after(500 * time.Millisecond)
			report(b, "near", nothing)
		}
		before.Revision += 3
		b.step(&Event{Kind: EvLead, Epoch: before})
		report(b, "near", func(hb *wire.Heartbeat) { hb.Epoch = before })
		b.resume("ended")
		b.responded("ended", api.CodeUnavailable)
		b.resume("new")
		b.ran("new", "near")
	})
	t.Run("never ran", func(t *testing.T) {
		b, _ := successor(t)
		b.resume("new")
		report(b, "far", nothing)
		report(b, "near", nothing)
		if find(b.acts, ActRun, "new") == nil {
			t.Fatalf("no node knows it, and it does not run: %v", text(b.acts))
		}
	})
	t.Run("its answer may have been lost", func(t *testing.T) {
		b, _ := successor(t)
		report(b, "far", nothing)
		report(b, "near", nothing)
		b.step(&Event{Kind: EvArrive, Resumed: true, Call: &api.Invocation{
			ID: "lost", Tenant: "t", Function: "f", MayHaveEnded: true,
		}})
		b.responded("lost", api.CodeUnavailable)
	})
	t.Run("may run on a lost node", func(t *testing.T) {
		b, _ := successor(t)
		b.resume("lost")
		report(b, "near", nothing)
		b.after(b.z.cfg.NodeTimeout / 2)
		report(b, "near", nothing)
		b.after(b.z.cfg.NodeTimeout/2 + 1)
		b.step(&Event{Kind: EvTick})
		b.responded("lost", api.CodeUnavailable)
	})
	t.Run("its node has restarted", func(t *testing.T) {
		b, _ := successor(t)
		b.resume("x")
		report(b, "near", nothing)
		report(b, "far", func(hb *wire.Heartbeat) { hb.Boot = 2 })
		b.responded("x", api.CodeUnavailable)
	})
	t.Run("it ran on a node that was lost", func(t *testing.T) {
		b, _ := successor(t)
		report(b, "near", nothing)
		report(b, "far", runs)
		for range 2 {
			b.after(b.z.cfg.NodeTimeout / 2)
			report(b, "near", nothing)
		}
		b.after(1)
		b.step(&Event{Kind: EvTick})
		b.resume("runs")
		b.responded("runs", api.CodeUnavailable)
	})
	t.Run("an old node does not say what has ended", func(t *testing.T) {
		b, _ := successor(t)
		b.resume("x")
		report(b, "near", nothing)
		report(b, "far", func(hb *wire.Heartbeat) { hb.Unacked = 1 })
		b.responded("x", api.CodeUnavailable)
	})
	t.Run("too late", func(t *testing.T) {
		b, _ := successor(t)
		report(b, "near", nothing)
		report(b, "far", nothing)
		b.after(term.InheritFor)
		b.resume("x")
		b.responded("x", api.CodeUnavailable)
	})
}

// The caller of a failed gateway repeats its idempotency key at another one, so the call has another id.
func TestRepeatedKeyOfAnEarlierLeadersCall(t *testing.T) {
	keyed := func(i *api.Invocation) { i.IdemKey, i.Keyed = "k", &api.Keyed{Key: "hash"} }
	for _, over := range []bool{false, true} {
		b, before := successor(t)
		b.invoke("repeated", "f", keyed)
		b.node("near", 2, 0)
		hb := b.report("far", 2, 0)
		if over {
			hb.Unacked, hb.Ended = 1, []wire.EndedReport{{ID: "first", Attempt: 3, Key: "hash"}}
		} else {
			hb.Running = []wire.RunningReport{{ID: "first", Function: "t/f@1", Attempt: 3, Key: "hash"}}
		}
		b.step(&Event{Kind: EvHeartbeat, Heartbeat: hb})
		if a := find(b.acts, ActRename, "repeated"); a == nil || a.To != "first" {
			t.Fatalf("it is not recognised: %v", text(b.acts))
		}
		b.ran("first", "far")
		b.done("first", "far", func(c *wire.Completion) { c.Epoch, c.Attempt = before, 3 })
		b.responded("first", api.CodeOK)
		if !b.view().Idle() {
			t.Error("a call is left")
		}
	}
}

// A deposed leader gives all calls back, and says which ones have certainly not run. It keeps what it knows of nodes.
func TestDepose(t *testing.T) {
	b := newBed(t, nil)
	b.node("n", 1, 1)
	b.invoke("runs", "f")
	b.ran("runs", "n")
	b.invoke("waits", "f")
	b.step(&Event{Kind: EvDepose})
	for id, rejected := range map[string]bool{"runs": false, "waits": true} {
		if a := b.responded(id, api.CodeUnavailable); !a.Moved || a.Rejected != rejected {
			t.Errorf("%s: %+v", id, a)
		}
	}
	if err := b.z.Check(); err != nil || !b.view().Idle() || !b.z.Epoch().IsZero() {
		t.Errorf("it still works on calls: %v", err)
	}
	n := b.z.fleet.byName["n"]
	if !n.health.live || n.free() != 0 {
		t.Errorf("node live=%v with %d free slots, want its running call to count", n.health.live, n.free())
	}
}

// The end of an asynchronous call is acknowledged when its record is written, and zoned does that. A leader that dies
// before leaves the completion to the next one, to which the queue brings the call.
func TestAsynchronousCallsAreAcknowledgedLate(t *testing.T) {
	async := func(i *api.Invocation) { i.Async = true }
	b := newBed(t, nil)
	b.node("n", 2, 0)
	b.invoke("x", "f", async)
	b.done("x", "n")
	b.responded("x", api.CodeOK)
	if find(b.acts, ActAck, "x") != nil {
		t.Error("its record may not be written")
	}
	b.done("x", "n", func(c *wire.Completion) { c.Resent = true })
	if find(b.acts, ActAck, "x") == nil {
		t.Error("its node repeats the completion for ever")
	}
	b, before := successor(t)
	b.node("near", 2, 0)
	b.node("far", 2, 0)
	b.after(term.InheritFor - 1)
	b.done("ended", "far", func(c *wire.Completion) { c.Epoch, c.Attempt, c.Resent = before, 3, true })
	b.invoke("ended", "f", async)
	b.responded("ended", api.CodeOK)
	if find(b.acts, ActAck, "ended") != nil {
		t.Error("it ended for an earlier leader, and its record may not be written")
	}
}

// A call without a key comes again to the leader that has answered it: the answer was lost, and it must not run again.
func TestResumedAfterItsAnswerWasLost(t *testing.T) {
	b, _ := successor(t)
	b.node("near", 2, 0)
	b.node("far", 2, 0)
	b.resume("x")
	b.done("x", find(b.acts, ActRun, "x").Node)
	b.responded("x", api.CodeOK)
	b.resume("x")
	b.responded("x", api.CodeUnavailable)
}

// The same, if the call ran for an earlier leader, and a late report still shows it as running.
func TestResumedAfterAnInheritedAnswerWasLost(t *testing.T) {
	b, before := successor(t)
	b.resume("runs")
	b.done("runs", "far", func(c *wire.Completion) { c.Epoch, c.Attempt = before, 2 })
	b.responded("runs", api.CodeOK)
	b.node("near", 2, 0)
	late := b.report("far", 2, 0)
	late.Running = []wire.RunningReport{{ID: "runs", Function: "t/f@1", Attempt: 2}}
	b.step(&Event{Kind: EvHeartbeat, Heartbeat: late})
	b.resume("runs")
	b.responded("runs", api.CodeUnavailable)
}

// A scheduler that leads soon after its start does not know all nodes yet. One of them may run what callers repeat.
func TestNewLeaderThatHasJustStarted(t *testing.T) {
	b, before := afterFailover(t)
	b.step(&Event{Kind: EvDepose})
	b.z.term = term.New(term.Config{NodeTimeout: b.z.cfg.NodeTimeout, MaxCalls: b.z.cfg.MaxCalls})
	b.z.term.Listen(b.now)
	b.after(time.Second)
	e := before
	e.Revision += 2
	b.step(&Event{Kind: EvLead, Epoch: e, Resumed: true})
	for _, n := range b.z.fleet.nodes {
		b.node(n.name, 2, 0)
	}
	b.invoke("repeated", "f", func(i *api.Invocation) { i.IdemKey, i.Keyed = "k", &api.Keyed{Key: "hash"} })
	wake := find(b.acts, ActWake, "repeated")
	if wake == nil || find(b.acts, ActRun, "repeated") != nil {
		t.Fatalf("it does not wait for nodes that it does not know: %v", text(b.acts))
	}
	hb := b.report("stranger", 2, 0)
	hb.Running = []wire.RunningReport{{ID: "first", Function: "t/f@1", Key: "hash"}}
	b.step(&Event{Kind: EvHeartbeat, Heartbeat: hb})
	b.after(wake.At.Sub(b.now))
	b.step(&Event{Kind: EvWake, ID: wake.ID, Gen: wake.Gen})
	b.ran("first", "stranger")
}

// A call ends just when its leader has lost its election key, and before it leads anew. Its node must not forget it.
func TestCallEndsBetweenTwoTerms(t *testing.T) {
	b := newBed(t, nil)
	b.node("n", 2, 0)
	b.invoke("i", "f")
	before := b.z.Epoch()
	end := func() { b.done("i", "n", func(c *wire.Completion) { c.Epoch = before }) }
	b.step(&Event{Kind: EvDepose})
	if end(); len(b.acts) > 0 {
		t.Fatalf("without a leader: %v", text(b.acts))
	}
	b.step(&Event{Kind: EvLead, Epoch: api.Epoch{Generation: 1, Revision: 9}, Resumed: true})
	end() // the node repeats it
	b.resume("i")
	b.after(term.ReportTimeout)
	b.node("n", 2, 0)
	b.responded("i", api.CodeOK)
}

// A call is still on its way to its node when its leader begins a new term. The node refuses it, so it runs again.
func TestCallOnItsWayBetweenTwoTerms(t *testing.T) {
	for _, another := range []bool{false, true} { // another leader in between may have had the call
		b := newBed(t, nil)
		b.node("n", 2, 0)
		b.after(term.InheritFor)
		b.node("n", 2, 0)
		b.invoke("i", "f")
		b.step(&Event{Kind: EvDepose})
		if another {
			b.node("n", 2, 0)
		}
		b.step(&Event{Kind: EvLead, Epoch: api.Epoch{Generation: 1, Revision: 9}, Resumed: true})
		b.node("n", 2, 0)
		b.resume("i")
		if ran := find(b.acts, ActRun, "i") != nil; ran == another {
			t.Errorf("another leader in between: %v: %v", another, text(b.acts))
		}
	}
}
