package zonesched

import (
	"testing"
	"time"

	"github.com/rubato-faas/rubato/api"
)

// partitioned returns a leader whose nodes b and c fall silent while b runs the keyed call "runs". pass lets time pass,
// in which only the given nodes report.
func partitioned(t *testing.T) (b *bed, pass func(d time.Duration, reporting ...string)) {
	b = newBed(t, nil)
	b.step(&Event{Kind: EvConfirmed})
	b.node("b", 1, 1)
	b.invoke("runs", "f", func(inv *api.Invocation) { inv.IdemKey = "k" })
	b.ran("runs", "b")
	b.node("c", 1, 0)
	return b, func(d time.Duration, reporting ...string) {
		var acts []Action
		for range d / TickInterval {
			b.after(TickInterval)
			for _, name := range reporting {
				acts = append(acts, b.node(name, 4, 4)...)
			}
			acts = append(acts, b.step(&Event{Kind: EvTick})...)
			for _, id := range sortedKeys(b.z.calls) {
				if c := b.z.calls[id]; c.state == callParked {
					acts = append(acts, b.step(&Event{Kind: EvWake, ID: id, Gen: c.gen})...)
				}
			}
		}
		b.acts = acts
		if err := b.z.Check(); err != nil {
			t.Fatal(err)
		}
	}
}

func TestIsolatedLeaderServesOnlyNewSynchronousCalls(t *testing.T) {
	b, pass := partitioned(t)
	pass(5*time.Second, "a")
	b.ran("runs", "")
	b.invoke("queued", "f", again)
	b.ran("queued", "")
	b.invoke("new", "f", func(inv *api.Invocation) { inv.IdemKey = "other" })
	b.ran("new", "a")
	pass(b.z.fleet.fns["t/f"].spec.Timeout, "a")
	b.responded("runs", api.CodeUnavailable)
	b.ran("queued", "")
}

func TestIsolationEndsWhenNodesAreBack(t *testing.T) {
	b, pass := partitioned(t)
	pass(5*time.Second, "a")
	pass(2*TickInterval, "a", "c")
	b.ran("runs", "") // a new leader may be about to depose this one
	if pass(2*time.Second, "a", "c"); find(b.acts, ActRun, "runs") == nil {
		t.Error("the call is not retried")
	}
}

// The leader loses its nodes first. etcd confirms it until just before they count as lost.
func TestRetryNeedsAConfirmationAfterTheLoss(t *testing.T) {
	b, pass := partitioned(t)
	for b.view().Counters().NodesLost == 0 {
		b.step(&Event{Kind: EvConfirmed})
		pass(TickInterval, "a")
	}
	b.ran("runs", "")
	pass(5*time.Second, "a")
	b.ran("runs", "")
	b.step(&Event{Kind: EvConfirmed})
	pass(TickInterval, "a")
	b.ran("runs", "a")
}

// The call has used up the time for which it may be held when its node is lost, but etcd is healthy.
func TestLateRetryOutlastsTheWaitForAConfirmation(t *testing.T) {
	b, pass := partitioned(t)
	b.z.calls["runs"].arrived = b.now.Add(-b.z.fleet.fns["t/f"].spec.Timeout)
	for b.view().Counters().NodesLost == 0 {
		b.step(&Event{Kind: EvConfirmed})
		pass(TickInterval, "a")
	}
	b.after(time.Millisecond)
	b.step(&Event{Kind: EvConfirmed})
	pass(TickInterval, "a")
	b.ran("runs", "a")
}

func TestIsolationOutlastsAPause(t *testing.T) {
	b, pass := partitioned(t)
	pass(5*time.Second, "a")
	b.after(3 * time.Second)
	b.step(&Event{Kind: EvTick})
	pass(time.Second, "a")
	b.ran("runs", "")
}

func TestNodesThatFailedEarlierCauseNoIsolation(t *testing.T) {
	b, pass := partitioned(t)
	for range 6 {
		b.step(&Event{Kind: EvConfirmed})
		pass(time.Second, "a")
	}
	if pass(10*time.Second, "a"); b.view().InMinority(b.now) {
		t.Error("an outage of etcd would isolate the leader")
	}
}

func TestLeaderWithHalfOfItsNodesServesOnlyNewSynchronousCalls(t *testing.T) {
	b, pass := partitioned(t)
	pass(5*time.Second, "a", "d")
	b.ran("runs", "")
	b.invoke("queued", "f", again)
	b.ran("queued", "")
	b.invoke("new", "f", func(inv *api.Invocation) { inv.IdemKey = "other" })
	if find(b.acts, ActRun, "new") == nil || b.view().LostMostNodes(b.now) {
		t.Errorf("the leader does not serve: %v", text(b.acts))
	}
}

func TestZoneWithoutNodesIsNotIsolated(t *testing.T) {
	b := newBed(t, nil)
	b.step(&Event{Kind: EvConfirmed})
	b.after(time.Minute)
	b.step(&Event{Kind: EvTick})
	if b.view().InMinority(b.now) {
		t.Error("an outage of etcd alone holds calls")
	}
}
