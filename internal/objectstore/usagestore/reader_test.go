package usagestore

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/internal/meter"
	"github.com/rubato-faas/rubato/internal/objectstore/memstore"
)

func TestOnlyANewerZoneIsNotExpected(t *testing.T) {
	store, month := memstore.New(1<<20), meter.MonthOf(time.Now()).Plus(-1)
	for zone, months := range map[string][]int{"old": {0}, "new": {1}, "paused": {-3, 1}} {
		for _, n := range months {
			if _, err := write(t.Context(), store.Put, meter.NewLedger(time.Now(), "x", month.Plus(n), zone,
				"hub")); err != nil {
				t.Fatal(err)
			}
		}
	}
	r := NewReader(store, func(context.Context) ([]string, error) {
		return []string{"old", "new", "paused", "mute"},
			nil
	})
	places, _, err := r.expected(t.Context(), store, month)
	if err != nil || !slices.Equal(places, []meter.Place{{Zone: "old"}, {Zone: "paused"}, {Zone: "mute"}}) {
		t.Errorf("%v: %v", places, err)
	}
}
