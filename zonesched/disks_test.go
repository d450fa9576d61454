package zonesched

import (
	"fmt"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
)

func (b *bed) nodeWithFailedDisk(name string, warm int) {
	hb := b.report(name, 8, warm)
	hb.HealthCheck = &wire.HealthCheck{DiskFailed: true}
	b.step(&Event{Kind: EvHeartbeat, Heartbeat: hb})
}

func TestColdStartWaitsForANodeWithAWorkingDisk(t *testing.T) {
	for _, broken := range []int{1, 60} { // more than a decision looks at
		b := newBed(t, nil)
		b.node("good", 1, 0)
		b.invoke("first", "deadline")
		for i := range broken {
			b.nodeWithFailedDisk(fmt.Sprint("broken", i), 0)
		}
		b.invoke("second", "f")
		b.ran("second", "")
		b.done("first", "good")
		b.ran("second", "good")
	}
}

func TestNodeWithAFailedDiskServesFromWarmSandboxes(t *testing.T) {
	b := newBed(t, nil)
	b.node("good", 4, 0)
	b.nodeWithFailedDisk("broken", 1)
	b.invoke("i", "f")
	b.ran("i", "broken")
}

func TestNodeWithAFailedDiskStartsWhatNoOtherNodeCan(t *testing.T) {
	for name, change := range map[string]func(*wire.Heartbeat){
		"too small":   func(hb *wire.Heartbeat) { hb.MemMB = 10 },
		"quarantined": func(*wire.Heartbeat) {},
		"draining":    func(hb *wire.Heartbeat) { hb.Draining = true },
		"also failed": func(hb *wire.Heartbeat) { hb.HealthCheck = &wire.HealthCheck{DiskFailed: true} },
	} {
		b := newBed(t, nil)
		other := b.report("other", 4, 0)
		change(other)
		b.step(&Event{Kind: EvHeartbeat, Heartbeat: other})
		if name == "quarantined" {
			health := &b.z.fleet.byName["other"].health
			health.quarantined = true
			health.avoidUntil = b.now.Add(time.Minute)
		}
		b.nodeWithFailedDisk("broken", 0)
		if find(b.invoke("i", "f"), ActRun, "i") == nil {
			t.Errorf("the other node is %s, and the call does not run", name)
		}
	}
}

func TestRecoveredDiskGetsColdStartsAgain(t *testing.T) {
	b := newBed(t, nil)
	b.node("good", 1, 0)
	b.invoke("first", "deadline")
	b.nodeWithFailedDisk("a", 0)
	b.node("a", 8, 0)
	b.invoke("second", "f")
	b.ran("second", "a")
}

func TestPrewarmAvoidsAFailedDisk(t *testing.T) {
	b := usedOnA(t, func(f *api.Function) { f.MinWarm = 1 })
	b.node("good", 4, 0)
	b.nodeWithFailedDisk("broken", 0) // it has more free slots
	b.handsOver("a", "good", true)
}
