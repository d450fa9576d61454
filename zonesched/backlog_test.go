package zonesched

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/api"
)

// batch has one sandbox, and a backlog on disk that the zone gets as its window allows.
type batch struct {
	*wired
	keys            []string // of the jobs on disk
	delivered, done []string
}

func newBatch(t *testing.T, keys []string) *batch {
	b := &batch{wired: newWired(t, 1, 1, nil), keys: keys}
	b.deliver()
	return b
}

func (b *batch) deliver() {
	for ; len(b.keys) > 0; b.keys = b.keys[1:] {
		waiting, window := b.view().AsyncWindow(b.delivered, 500)
		b.delivered = waiting
		if window <= 0 {
			return
		}
		id := fmt.Sprint(b.keys[0], len(b.keys))
		b.delivered = append(b.delivered, id)
		inv := &api.Invocation{ID: id, Tenant: "t", Function: "f", Affinity: b.keys[0], Async: true}
		b.toZone(&Event{Kind: EvArrive, Call: inv})
	}
}

// run completes so many calls, one after the other.
func (b *batch) run(calls int) {
	for range calls {
		id := b.z.fleet.nodes[0].running[0].id
		b.done = append(b.done, id)
		b.endAfter(id, 500*time.Millisecond, api.OutcomeOK)
		b.deliver()
	}
}

var sixKeys = slices.Repeat([]string{"a", "b", "c", "d", "e", "f"}, 20)

func TestJobsFollowTheirKeys(t *testing.T) {
	b := newBatch(t, sixKeys)
	b.run(len(sixKeys))
	loads := slices.DeleteFunc(b.samples, func(s *api.Sample) bool { return s.KeyRank <= 2 })
	if len(loads) > 20 || !b.view().Idle() {
		t.Errorf("%d loads: %v", len(loads), b.done)
	}
}

func TestLiveCallersPassABacklogWithKeys(t *testing.T) {
	for _, live := range []api.Invocation{{Function: "f"}, {Function: "f", Affinity: "new"}, {Function: "deadline"}} {
		b := newBatch(t, sixKeys)
		b.run(20)
		live.ID, live.Tenant = "live", "t"
		b.toZone(&Event{Kind: EvArrive, Call: &live})
		b.run(3)
		if b.in["live"] == "" || len(b.delivered) < 50 {
			t.Errorf("%s %q beside %d jobs: %v", live.Function, live.Affinity, len(b.delivered), b.done[20:])
		}
	}
}

func TestABusyKeyDoesNotStarveAJob(t *testing.T) {
	b := newBatch(t, append([]string{"a", "rare"}, slices.Repeat([]string{"a"}, 99)...))
	b.run(maxPasses + 2)
	if b.in["rare100"] == "" {
		t.Error(b.done)
	}
}

func TestJobsThatAreSetAsideGetTheirResponse(t *testing.T) {
	for _, ev := range []Event{{Kind: EvDepose}, {Kind: EvFunctions, Deleted: []string{"t/f"}}} {
		b := newBatch(t, sixKeys)
		b.explains(b.delivered[9], "waiting in the backlog")
		b.toZone(&Event{Kind: EvCancel, ID: b.delivered[9]})
		b.toZone(&ev)
		if b.view().InProgress() > 1 || len(b.z.queue.backlogs) > 0 {
			t.Errorf("%v: %d calls remain", ev.Kind, b.view().InProgress())
		}
	}
}
