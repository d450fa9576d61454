package ticker

import (
	"context"
	"fmt"
	"io"
	"maps"
	"reflect"
	"testing"

	"github.com/rubato-faas/rubato/internal/objectstore"
	"github.com/rubato-faas/rubato/internal/objectstore/memstore"
	"github.com/rubato-faas/rubato/zonesched/schedule"
)

// savedStates is a leader's states, and a store that counts the bytes written.
type savedStates struct {
	objectstore.Store
	t       *testing.T
	leader  *Ticker
	states  map[string]schedule.State
	written int64
}

func newSavedStates(t *testing.T, resting int) *savedStates {
	s := &savedStates{Store: memstore.New(1 << 20), t: t, states: map[string]schedule.State{}}
	s.leader = New("z", Deps{Objects: s})
	for i := range resting {
		s.states[fmt.Sprint("t/", i)] = schedule.State{ThroughMs: 1}
	}
	s.tick("t/busy")
	s.written = 0
	return s
}

func (s *savedStates) Put(ctx context.Context, key string, r io.Reader) (objectstore.Info, error) {
	info, err := s.Store.Put(ctx, key, r)
	s.written += info.Bytes
	return info, err
}

// tick advances schedules and saves. It checks what the next leader would read.
func (s *savedStates) tick(keys ...string) {
	s.t.Helper()
	for _, key := range keys {
		s.states[key] = schedule.State{ThroughMs: s.states[key].ThroughMs + 1}
	}
	if err := s.leader.save(s.t.Context(), maps.Clone(s.states)); err != nil {
		s.t.Fatal(err)
	}
	s.want(s.states)
}

func (s *savedStates) want(states map[string]schedule.State) {
	s.t.Helper()
	got, err := New("z", Deps{Objects: s}).load(s.t.Context())
	if err != nil || !reflect.DeepEqual(got, states) {
		s.t.Fatalf("read %v, want %v: %v", got, states, err)
	}
}

func TestWritesDoNotGrowWithRestingSchedules(t *testing.T) {
	few, many := newSavedStates(t, 10), newSavedStates(t, 500)
	for range 50 {
		few.tick("t/busy")
		many.tick("t/busy")
	}
	if many.written > few.written {
		t.Errorf("%d bytes beside 10 schedules, %d beside 500", few.written, many.written)
	}
}

func TestSchedulesThatRestAgainLeaveTheDelta(t *testing.T) {
	s := newSavedStates(t, 20)
	s.tick("t/1", "t/2", "t/3")
	s.tick("t/busy")
	s.tick("t/busy")
	if _, delta, err := s.leader.readBoth(t.Context()); err != nil || len(delta.Schedules) != 1 {
		t.Errorf("delta %v: %v", delta, err)
	}
}

func TestDeltaCountsOnlyWithItsSnapshot(t *testing.T) {
	s := newSavedStates(t, 20)
	s.tick("t/busy")
	other := stored{Schedules: map[string]schedule.State{"t/busy": {ThroughMs: 99}}}
	if _, err := s.leader.write(t.Context(), objectstore.ZoneSchedulesKey("z"), other); err != nil {
		t.Fatal(err)
	}
	s.want(other.Schedules)
	s.tick("t/busy")
}

func TestDeletedStatesLeaveBothObjects(t *testing.T) {
	s := newSavedStates(t, 20)
	s.tick("t/new", "t/1")
	for _, key := range []string{"t/new", "t/1"} {
		delete(s.states, key)
		s.tick()
	}
	if _, delta, err := s.leader.readBoth(t.Context()); err != nil || delta.Schedules != nil {
		t.Errorf("delta %v: %v", delta, err)
	}
}
