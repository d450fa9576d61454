package ticker

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io"
	"strings"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/base/tasks"
	"github.com/rubato-faas/rubato/internal/objectstore"
	"github.com/rubato-faas/rubato/zonesched/schedule"
)

// stored is the content of the object.
type stored struct {
	Schedules map[string]schedule.State `json:"schedules"` // by "tenant/name"
}

func (t *Ticker) load(ctx context.Context) (map[string]schedule.State, error) {
	ctx, cancel := context.WithTimeout(ctx, actionTimeout)
	defer cancel()
	body, _, err := t.deps.Objects.Get(ctx, objectstore.ZoneSchedulesKey(t.zone))
	if errors.Is(err, api.ErrNotFound) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	defer func() { _ = body.Close() }()
	b, err := io.ReadAll(body)
	if err != nil {
		return nil, err
	}
	var s stored
	if err := json.Unmarshal(b, &s); err != nil { // a retry would not help
		t.deps.Log.Error("the stored last ticks are unreadable: each schedule may repeat its latest tick", "err", err)
		return nil, nil
	}
	return s.Schedules, nil
}

// Purge starts to remove the stored states of tenants whose schedules are deleted. It reports whether there were any.
func (t *Ticker) Purge(ctx context.Context, tenants []string) (found bool, err error) {
	states, err := t.load(ctx)
	if err != nil {
		return false, err
	}
	stored := map[string]bool{}
	for key := range states {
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

func (t *Ticker) save(ctx context.Context, states map[string]schedule.State) error {
	key := objectstore.ZoneSchedulesKey(t.zone)
	if len(states) == 0 {
		return t.deps.Objects.Delete(ctx, key)
	}
	b, err := json.Marshal(stored{states})
	if err == nil {
		_, err = t.deps.Objects.Put(ctx, key, bytes.NewReader(b))
	}
	return err
}
