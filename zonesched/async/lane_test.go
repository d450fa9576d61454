package async

import (
	"slices"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
)

// AsyncWindow plays a zone in which two calls of a lane may wait.
func (b *bed) AsyncWindow(attempts []string, _ float64, _ int) (waiting []string, window int) {
	if b.waits == nil {
		return nil, 1 << 20
	}
	waiting = slices.DeleteFunc(attempts, func(id string) bool { return b.runs[id] == nil || !b.waits(id) })
	return waiting, 2 - len(waiting)
}

func newBacklog(t *testing.T) *bed {
	b := newBed(t, 256)
	b.waits = func(string) bool { return true }
	b.accept("t/f", names("c", 100)...)
	b.wait(time.Second)
	b.wantRan("c0", "c1")
	return b
}

func TestBacklogStaysOnDiskUntilTheZoneHasCapacity(t *testing.T) {
	b := newBacklog(t)
	if b.count("load") != 2 || b.Paced() != 98 {
		t.Errorf("%d calls were loaded, and %d are paced", b.count("load"), b.Paced())
	}
	b.respond("c0", wire.Response{})
	b.wantRan("c0", "c1", "c2")
	b.failOver(256)
	b.wait(time.Second)
	b.wantRan("c1", "c2")
	b.waits = func(string) bool { return false }
	b.wait(tickInterval)
	b.wantRan(names("c", 100)[1:]...)
}

func TestOtherLanesPassABacklog(t *testing.T) {
	b := newBacklog(t)
	b.accept("t/g", "other")
	b.acceptCall(&api.Invocation{ID: "same", Tenant: "t", Function: "f", Priority: 6})
	b.acceptCall(&api.Invocation{ID: "urgent", Tenant: "t", Function: "f", Priority: 7})
	b.wantRan("c0", "c1", "other", "urgent")
}

func TestLimitOfOneKeepsTheOrderAcrossLanes(t *testing.T) {
	b := newBed(t, 256)
	b.waits = func(string) bool { return true }
	b.limit(1, api.AsyncPolicy{})
	ids := names("c", 10)
	for i, id := range ids {
		b.acceptCall(&api.Invocation{ID: id, Tenant: "t", Function: "f", Priority: uint8(i)})
	}
	if b.Paced() != 0 {
		t.Errorf("%d calls that wait for their limit count as load", b.Paced())
	}
	for _, id := range ids {
		b.respond(id, wire.Response{})
	}
	b.wantRan(ids...)
}

func TestNoLanePassesUnderALimit(t *testing.T) {
	b := newBacklog(t)
	b.limit(8, api.AsyncPolicy{})
	b.wait(time.Second)
	b.acceptCall(&api.Invocation{ID: "urgent", Tenant: "t", Function: "f", Priority: 7})
	b.wantRan("c0", "c1")
}

func TestDueOmitsCallsBeyondAFixedLimit(t *testing.T) {
	if b := newBacklog(t); b.Due("t/f") != 98 {
		t.Errorf("%d paced calls are due", b.Due("t/f"))
	}
	b := newBed(t, 1)
	b.accept("t/f", names("c", 10)...)
	b.wait(time.Second)
	if b.Due("t/f") != 0 || b.Waiting("t/f") != 9 {
		t.Errorf("%d of %d waiting calls are due", b.Due("t/f"), b.Waiting("t/f"))
	}
}
