package ticker

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io"
	"maps"
	"reflect"
	"strings"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/base/tasks"
	"github.com/rubato-faas/rubato/internal/objectstore"
	"github.com/rubato-faas/rubato/zonesched/schedule"
)

// The states are in two objects, so that a running schedule does not rewrite the resting ones. The snapshot has all
// states. The delta has those that differ from it, and counts only with the snapshot whose digest it names.
const (
	// A snapshot is written if a delta would have more than maxDeltaPercent of the states, or once deltas have
	// repeated maxRepeatedPercent of them. Lower values write more snapshots, higher ones larger deltas.
	maxDeltaPercent    = 50
	maxRepeatedPercent = 10
)

// stored is the content of either object.
type stored struct {
	Schedules map[string]schedule.State `json:"schedules"`      // by "tenant/name"
	Base      string                    `json:"base,omitempty"` // of a delta: its snapshot's digest

	digest string // of the object itself
}

// snapshot is the last one that this leader has written.
type snapshot struct {
	states map[string]schedule.State
	digest string
	// lastDelta is the latest delta since. Each has the states of the one before, also of schedules that now rest:
	// repeated counts those.
	lastDelta map[string]schedule.State
	repeated  int
}

// nextDelta returns the states that differ from the snapshot, or false if a new snapshot is due.
func (s *snapshot) nextDelta(states map[string]schedule.State) (map[string]schedule.State, bool) {
	if s.states == nil {
		return nil, false
	}
	changed := maps.Clone(states)
	for key, old := range s.states {
		state, ok := states[key]
		if !ok { // a deleted schedule must leave the store
			return nil, false
		}
		if reflect.DeepEqual(state, old) {
			delete(changed, key)
		}
	}
	for key, old := range s.lastDelta {
		if reflect.DeepEqual(changed[key], old) {
			s.repeated++
		}
	}
	s.lastDelta = changed
	return changed, 100*len(changed) <= maxDeltaPercent*len(states) && 100*s.repeated < maxRepeatedPercent*len(states)
}

func (t *Ticker) load(ctx context.Context) (map[string]schedule.State, error) {
	full, delta, err := t.readBoth(ctx)
	if full.Schedules != nil && delta.Base == full.digest {
		maps.Copy(full.Schedules, delta.Schedules)
	}
	return full.Schedules, err
}

// readBoth reads the delta first: a snapshot that is written in between includes it.
func (t *Ticker) readBoth(ctx context.Context) (full, delta stored, err error) {
	ctx, cancel := context.WithTimeout(ctx, actionTimeout)
	defer cancel()
	delta, err = t.read(ctx, objectstore.ZoneScheduleDeltaKey(t.zone))
	if err == nil {
		full, err = t.read(ctx, objectstore.ZoneSchedulesKey(t.zone))
	}
	return full, delta, err
}

func (t *Ticker) read(ctx context.Context, key string) (stored, error) {
	body, info, err := t.deps.Objects.Get(ctx, key)
	if errors.Is(err, api.ErrNotFound) {
		return stored{}, nil
	} else if err != nil {
		return stored{}, err
	}
	defer func() { _ = body.Close() }()
	b, err := io.ReadAll(body)
	if err != nil {
		return stored{}, err
	}
	s := stored{digest: info.Digest}
	if err := json.Unmarshal(b, &s); err != nil { // a retry would not help
		t.deps.Log.Error("the stored last ticks are unreadable: each schedule may repeat its latest tick", "err", err)
		return stored{}, nil
	}
	return s, nil
}

// Purge starts to remove the stored states of tenants whose schedules are deleted. It reports whether there were any.
func (t *Ticker) Purge(ctx context.Context, tenants []string) (found bool, err error) {
	full, delta, err := t.readBoth(ctx)
	if err != nil {
		return false, err
	}
	stored := map[string]bool{}
	for key := range latest(full.Schedules, delta.Schedules) { // also of an outdated delta
		tenant, _, _ := strings.Cut(key, "/")
		stored[tenant] = true
	}
	for _, tenant := range tenants {
		if stored[tenant] && !tasks.Send(ctx, t.purges, tenant) {
			return true, t.errNotRunning()
		}
		found = found || stored[tenant]
	}
	return found, nil
}

// save stores the states, as a delta if possible.
func (t *Ticker) save(ctx context.Context, states map[string]schedule.State) error {
	changed, ok := t.snapshot.nextDelta(states)
	if !ok {
		return t.saveSnapshot(ctx, states)
	}
	info, err := t.deps.Objects.Stat(ctx, objectstore.ZoneSchedulesKey(t.zone))
	if err != nil || info.Digest != t.snapshot.digest { // a replaced leader may have overwritten it
		return t.saveSnapshot(ctx, states)
	}
	_, err = t.write(ctx, objectstore.ZoneScheduleDeltaKey(t.zone), stored{Schedules: changed, Base: info.Digest})
	return err
}

func (t *Ticker) saveSnapshot(ctx context.Context, states map[string]schedule.State) error {
	t.snapshot = snapshot{}
	digest, err := t.write(ctx, objectstore.ZoneSchedulesKey(t.zone), stored{Schedules: states})
	if err != nil {
		return err
	}
	t.snapshot = snapshot{states: states, digest: digest}
	return t.deps.Objects.Delete(ctx, objectstore.ZoneScheduleDeltaKey(t.zone))
}

// write replaces an object, or deletes it if it would have no states.
func (t *Ticker) write(ctx context.Context, key string, s stored) (digest string, _ error) {
	if len(s.Schedules) == 0 {
		return "", t.deps.Objects.Delete(ctx, key)
	}
	b, err := json.Marshal(s)
	if err != nil {
		return "", err
	}
	info, err := t.deps.Objects.Put(ctx, key, bytes.NewReader(b))
	return info.Digest, err
}
