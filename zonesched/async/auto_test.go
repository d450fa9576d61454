package async

import (
	"fmt"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
)

func (b *bed) AsyncCapacity() int { return b.capacity }

func TestAutoFollowsTheZone(t *testing.T) {
	for _, c := range []struct {
		name           string
		auto           bool
		capacity, want int
		bytes          int
	}{
		{name: "a fixed limit", capacity: 800, want: 7},
		{name: "a small zone", auto: true, capacity: 2, want: 7},
		{name: "a large zone", auto: true, capacity: 800, want: 700},
		{name: "large payloads", auto: true, capacity: 800, bytes: maxAutoBytes / 64, want: 64},
	} {
		b := newBed(t, 8)
		b.cfg.Auto, b.capacity = c.auto, c.capacity
		for i, id := range names("c", 1000) {
			call := &api.Invocation{ID: id, Tenant: "t", Function: "f"}
			b.stream[id] = &Message{Seq: uint64(i + 1), Call: call, Accepted: b.now, Bytes: c.bytes}
			b.step(Event{Kind: EvQueued, Messages: []*Message{b.stream[id]}})
		}
		if len(b.runs) != c.want {
			t.Errorf("%s: %d calls run, want %d", c.name, len(b.runs), c.want)
		}
	}
}

func TestAutoStartsNoMoreWhileTheStoreIsSlow(t *testing.T) {
	b := newBed(t, 8)
	b.cfg.Auto, b.capacity, b.slow = true, 800, "c0"
	b.accept("t/f", names("c", 100)...)
	if loads := b.count("load"); loads != 8 {
		t.Errorf("%d calls are loaded behind one that hangs", loads)
	}
}

// The earlier leader had a far higher limit. Its first calls were lost with their node, and the last ones still run.
func TestRecoveryDoesNotDependOnTheLimit(t *testing.T) {
	b := newBed(t, 2)
	ids := names("c", 100)
	b.accept("t/f", ids...)
	b.onNodes = ids[90:]
	b.records["c50"] = Record{&wire.Response{}, b.now}
	b.failOver(2)
	b.wait(time.Second)
	for _, id := range b.onNodes {
		if b.runs[id] == nil {
			t.Errorf("the result of %s would not be stored", id)
		}
	}
	if b.stream["c50"] != nil {
		t.Error("a completed call stays in the queue, and would run again after its record has expired")
	}
}

func TestQuietTenantIsFoundAmongManyReadyFunctions(t *testing.T) {
	b := newBed(t, 16)
	for i := range 10 * readyScan {
		b.accept(fmt.Sprint("busy/f", i), fmt.Sprint("a", i), fmt.Sprint("b", i))
	}
	b.accept("quiet/f", "q0")
	if b.runs["q0"] == nil {
		t.Fatal("its call does not start at once")
	}
	b.accept("quiet/f", "q1")
	b.respond("q0", wire.Response{})
	if took := b.waitForRun("q1"); took > tickInterval {
		t.Errorf("its next call starts after %v", took)
	}
}
