package asyncq

import (
	"testing"
	"time"

	"github.com/rubato-faas/rubato/zonesched/async"
)

func TestStoredBackoffDoesNotGrowWhenTheServersClockGoesBack(t *testing.T) {
	t.Parallel()
	b, inv := newBed(t, nil), call("a")
	q := b.q
	_, err := q.storeBackoff(b.ctx, inv, async.Backoff{Retries: 1, Due: time.Now().Add(time.Minute)})
	b.must(err)
	q.clock.Store(&serverClock{server: time.Now().Add(-2 * time.Hour), local: time.Now()})
	got, err := q.loadBackoff(b.ctx, inv)
	if left := time.Until(got.Due); err != nil || got.Retries != 1 || left > 2*time.Minute || left < 0 {
		t.Errorf("retry %d is due in %v: %v", got.Retries, left, err)
	}
}
