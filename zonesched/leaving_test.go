package zonesched

import (
	"testing"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
)

// usedOnA returns a zone in which f was called on the node "a", and is warm only there.
func usedOnA(t *testing.T, change func(*api.Function)) *bed {
	b := newBed(t, nil)
	if change != nil {
		f, _ := b.view().Function("t/f")
		change(&f)
		b.step(&Event{Kind: EvFunctions, Functions: []api.Function{f}})
	}
	b.node("a", 4, 1)
	b.invoke("first", "f")
	b.done("first", "a", onlyF)
	b.z.fleet.byName["a"].dropSandbox(1)
	return b
}

func onlyF(c *wire.Completion) { c.Sandboxes = c.Sandboxes[:1] }

// handsOver asserts where a handover starts a sandbox ("" for nowhere), and whether the node waits.
func (b *bed) handsOver(from, to string, waits bool) (prewarmID string) {
	b.t.Helper()
	b.step(&Event{Kind: EvHandOver, ID: from})
	b.ran("", to)
	if got := b.view().HandOverPending(from); got != waits {
		b.t.Fatalf("%s waits: %v, want %v", from, got, waits)
	}
	if to == "" {
		return ""
	}
	return find(b.acts, ActRun, "").ID
}

func TestLeavingNodeServesUntilItsReplacementIsWarm(t *testing.T) {
	b := usedOnA(t, nil)
	b.node("b", 4, 0)
	id := b.handsOver("a", "b", true)
	b.invoke("i", "f")
	b.ran("i", "a")
	b.handsOver("a", "", true)
	b.done(id, "b", onlyF)
	b.handsOver("a", "", false)
}

func TestLeavingNodeReplacesOnlyWhatIsNeeded(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*api.Function)
		unused bool
		warm   int
		to     string
	}{
		"warm elsewhere": {warm: 1},
		"unused":         {unused: true},
		"no-prewarm":     {change: func(f *api.Function) { f.NoPrewarm = true }},
		"single-server":  {change: func(f *api.Function) { f.SingleServer = true }},
		"min-warm":       {change: func(f *api.Function) { f.NoPrewarm, f.MinWarm = true, 1 }, unused: true, to: "b"},
	} {
		t.Run(name, func(t *testing.T) {
			b := usedOnA(t, c.change)
			if c.unused {
				b.after(inUseFor)
			}
			b.node("b", 4, c.warm)
			b.handsOver("a", c.to, c.to != "")
		})
	}
}

func TestLeavingNodesDoNotWaitForEachOther(t *testing.T) {
	b := usedOnA(t, nil)
	b.handsOver("unknown", "", false)
	b.handsOver("a", "", false)
	b.node("b", 4, 0)
	b.handsOver("a", "b", true)
	b.handsOver("b", "", false)
	b.handsOver("a", "", false)
	b.node("c", 4, 0)
	b.handsOver("a", "c", true)
	b.handsOver("b", "", true)
}

func TestLeavingNodeGivesUpAFailedReplacement(t *testing.T) {
	b := usedOnA(t, nil)
	b.node("b", 4, 0)
	b.done(b.handsOver("a", "b", true), "b", func(c *wire.Completion) {
		c.Outcome, c.Code, c.Sandboxes = api.OutcomeCrash, api.CodeFunction, []wire.SandboxReport{{Function: "t/f@1"}}
	})
	b.after(2 * warmRetry)
	b.handsOver("a", "", false)
}

func TestLeavingNodeEvictsNothingInUse(t *testing.T) {
	for idleMs, to := range map[int64]string{0: "", inUseFor.Milliseconds(): "b"} {
		b := usedOnA(t, nil)
		hb := b.report("b", 4, 1)
		hb.MemMB, hb.Sandboxes = 100, hb.Sandboxes[1:]
		hb.Sandboxes[0].IdleMs = idleMs
		b.step(&Event{Kind: EvHeartbeat, Heartbeat: hb})
		b.handsOver("a", to, to != "")
	}
}

func TestLeavingNodeGetsColdStartsOnlyIfOthersAreFull(t *testing.T) {
	b := newBed(t, nil)
	input := api.Object{Key: "t/input", Bytes: 100 << 20}
	b.node("a", 4, 0, input)
	b.node("b", 1, 0)
	b.handsOver("a", "", false)
	withInput := func(inv *api.Invocation) { inv.Inputs = []api.Object{input} }
	b.invoke("i1", "f", withInput)
	b.ran("i1", "b")
	b.invoke("i2", "deadline", withInput)
	b.ran("i2", "a")
}

func TestLeavingEndsWithItsLeaseOrTheDrain(t *testing.T) {
	for _, c := range []struct{ expired, drained bool }{{}, {expired: true}, {drained: true}} {
		b := usedOnA(t, nil)
		b.handsOver("a", "", false)
		if c.expired {
			b.after(leavingLease)
		}
		hb := b.report("a", 4, 1)
		hb.Draining = c.drained
		b.step(&Event{Kind: EvHeartbeat, Heartbeat: hb})
		if leaving := b.z.fleet.byName["a"].health.leaving; leaving == (c.expired || c.drained) {
			t.Errorf("%+v: leaving is %v", c, leaving)
		}
	}
}

func TestLeavingNodeWaitsForAnEarlierLeadersPrewarm(t *testing.T) {
	b := newBed(t, nil)
	b.node("a", 4, 1)
	hb := b.report("b", 4, 1)
	hb.Sandboxes[0].Idle, hb.Sandboxes[0].Busy = 0, 1
	hb.Running = []wire.RunningReport{{ID: prewarmPrefix + "1-4-1", Function: "t/f@1"}}
	b.step(&Event{Kind: EvHeartbeat, Heartbeat: hb})
	b.handsOver("a", "", true)
	b.node("b", 4, 1)
	b.handsOver("a", "", false)
}
