package zonesched

import (
	"fmt"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
)

// deployMany deploys the functions g0, g1 and so on, each with its own artifact.
func (b *bed) deployMany(count int, change func(i int, f *api.Function)) {
	ev := &Event{Kind: EvFunctions}
	for i := range count {
		f := api.Function{
			Tenant: "t", Name: fmt.Sprint("g", i), Version: 1, Runtime: api.RuntimeProcess,
			Artifact: fmt.Sprintf("%064d", i), ArtifactBytes: 1, MemoryMB: 100, Timeout: time.Hour,
		}
		if change != nil {
			change(i, &f)
		}
		ev.Functions = append(ev.Functions, f)
	}
	b.step(ev)
}

func idleBox(i int) wire.SandboxReport {
	return wire.SandboxReport{Function: fmt.Sprintf("t/g%d@1", i), State: api.SandboxPrepared, Idle: 1, MemoryMB: 100}
}

// fullReport describes a node whose memory is filled by one idle sandbox of each of the first functions.
func (b *bed) fullReport(name string, functions int) *wire.Heartbeat {
	hb := b.report(name, 4, 0)
	hb.MemMB, hb.MemUsedMB = 100*functions, 100*functions
	for i := range functions {
		hb.Sandboxes = append(hb.Sandboxes, idleBox(i))
	}
	return hb
}

func TestFullNodeEvictsRequestedSandboxesLast(t *testing.T) {
	b := newBed(t, nil)
	b.deployMany(100, nil)
	b.step(&Event{Kind: EvHeartbeat, Heartbeat: b.fullReport("n1", 100)})
	fl := &b.z.fleet
	n := fl.byName["n1"]
	if _, _, enough := fl.victims(b.now, n, 100, nil); !enough || len(fl.evicting.options) != victimScan {
		t.Errorf("one victim: enough %v, after weighing %d sandboxes", enough, len(fl.evicting.options))
	}
	// The order is outdated now: the sandboxes that come first are asked for.
	last := n.holdings[99].h
	b.deployMany(100, func(_ int, f *api.Function) {
		if f.Key() != last.key {
			f.MinWarm = 1
		}
	})
	if got, _, _ := fl.victims(b.now, n, 100, nil); len(got) != 1 || got[0] != last {
		t.Errorf("it evicts %s, and not the only sandbox that nobody asks for", got[0].key)
	}
	if _, _, enough := fl.victims(b.now, n, 100*100, nil); !enough {
		t.Error("all sandboxes together are not enough")
	}
	if _, _, enough := fl.victims(b.now, n, 100*100+1, nil); enough {
		t.Error("the node can free more than it has")
	}
}

func TestWrongPictureOfANodeIsRepaired(t *testing.T) {
	for _, functions := range []int{3, 100} {
		b := newBed(t, nil)
		b.deployMany(functions, nil)
		has := b.fullReport("n1", functions).Sandboxes
		// asked sends partial heartbeats for a while, and reports whether the zone has asked for the list.
		asked := func(length time.Duration, changes ...wire.SandboxReport) (yes bool) {
			for end := b.now.Add(length); b.now.Before(end) && !yes; changes = nil {
				b.after(500 * time.Millisecond)
				hb := b.fullReport("n1", functions)
				hb.Partial, hb.Sandboxes = true, changes
				for i := range has {
					hb.SandboxSum += has[i].Mark()
				}
				yes = find(b.step(&Event{Kind: EvHeartbeat, Heartbeat: hb}), ActAskSandboxes, "") != nil
			}
			return yes
		}
		if !asked(time.Millisecond) {
			t.Errorf("%d functions: an unknown node is not asked at once", functions)
		}
		b.step(&Event{Kind: EvHeartbeat, Heartbeat: b.fullReport("n1", functions)})
		has = has[1:]
		if asked(time.Minute, wire.SandboxReport{Function: "t/g0@1"}) || b.z.fleet.holdings["t/g0@1"].idle != 0 {
			t.Errorf("%d functions: a change that has arrived is not enough", functions)
		}
		has[0].Idle++
		if !asked(auditInterval) {
			t.Errorf("%d functions: a lost change is not noticed", functions)
		}
	}
}

func TestFullNodeRetiresAReplacedVersion(t *testing.T) {
	b := newBed(t, nil)
	b.deployMany(100, nil)
	b.step(&Event{Kind: EvHeartbeat, Heartbeat: b.fullReport("n1", 100)})
	b.deployMany(1, func(_ int, f *api.Function) { f.Version = 2 })
	b.after(auditInterval)
	hb := b.fullReport("n1", 100)
	hb.Partial, hb.Sandboxes, hb.SeenSeq = true, nil, b.z.fleet.byName["n1"].seq.sent
	if find(b.step(&Event{Kind: EvHeartbeat, Heartbeat: hb}), ActRetire, "t/g0@1") == nil {
		t.Errorf("the zone does %s", text(b.acts))
	}
}

// A freed slot sees only a sample of a wide queue. That must have the calls that would win.
func TestWideQueueServesWarmAndUrgentCallsFirst(t *testing.T) {
	const functions, special = 20 * wideLanes, 777
	for name, priority := range map[string]uint8{"warm": 0, "latency": 9} {
		b := newBed(t, func(c *Config) { c.MaxBacklog = 0 })
		b.deployMany(functions, nil)
		b.node("n1", 1, 0)
		for i := range functions {
			b.invoke(fmt.Sprint("i", i), fmt.Sprint("g", i), func(inv *api.Invocation) {
				if i == special {
					inv.Priority = priority
				}
			})
		}
		b.z.queue.startDebt = 1e6 // no start is due
		b.done("i0", "n1", func(m *wire.Completion) {
			m.Sandboxes = nil
			if name == "warm" {
				m.Sandboxes = []wire.SandboxReport{idleBox(special)}
			}
		})
		if find(b.acts, ActRun, fmt.Sprint("i", special)) == nil {
			t.Errorf("%s: the zone does %s", name, text(b.acts))
		}
		if len(b.z.queue.sample) > 3*laneSample {
			t.Errorf("%s: the slot has looked at %d lanes", name, len(b.z.queue.sample))
		}
	}
}

func TestCallInADeepQueueStillMissesItsDeadlineOnTime(t *testing.T) {
	b := newBed(t, nil)
	b.node("n1", 1, 0)
	for i := range 2 * restFrom {
		b.invoke(fmt.Sprint("i", i), "f")
	}
	began := b.now
	wake := find(b.invoke("late", "f", func(inv *api.Invocation) { inv.BudgetMs = 5000 }), ActWake, "late")
	for wake != nil {
		b.now = wake.At
		wake = find(b.step(&Event{Kind: EvWake, ID: "late", Gen: wake.Gen}), ActWake, "late")
	}
	if b.responded("late", api.CodeDeadline); b.now.Sub(began) != 5*time.Second {
		t.Errorf("it has failed after %v", b.now.Sub(began))
	}
}

func TestAsyncCapacityLeavesTheQueueToOthers(t *testing.T) {
	b := newBed(t, func(c *Config) { c.MaxWaiting = 16 })
	b.node("n1", 8, 0)
	if got := b.view().AsyncCapacity(); got != 4 {
		t.Errorf("with 8 slots: %d", got)
	}
	for i := range 8 + 4 {
		b.invoke(fmt.Sprint("i", i), "f")
	}
	if got := b.view().AsyncCapacity(); got != 0 {
		t.Errorf("with a quarter of the queue in use: %d", got)
	}
}
