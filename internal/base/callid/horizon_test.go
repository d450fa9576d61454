package callid

import (
	"strings"
	"testing"
	"time"

	"github.com/oklog/ulid/v2"
)

func idAt(at time.Time) string {
	return strings.ToLower(ulid.MustNew(ulid.Timestamp(at), nil).String())
}

func TestHorizonCoversEarlierAndUndatedIDs(t *testing.T) {
	at := time.UnixMilli(1_800_000_000_123)
	if got := TimeMs(Derive(idAt(at), "x")); got != at.UnixMilli() {
		t.Errorf("the time of an ID is %d", got)
	}
	h, later := HorizonOf(idAt(at)), idAt(at.Add(time.Millisecond))
	for _, id := range []string{idAt(at), idAt(at.Add(-time.Hour)), "", "s3-0123456789", "01-not-a-ulid"} {
		if !h.Covers(id) {
			t.Errorf("%q is not covered", id)
		}
	}
	if h.Covers(later) || h.With(NoneForgotten).Covers(later) || HorizonOf("undated").Covers(later) {
		t.Error("a later ID is covered")
	}
	if unknown := Horizon(0); !unknown.Covers(later) || !h.With(unknown).Covers(later) {
		t.Error("an unknown horizon must cover all IDs")
	}
}

func TestRecentHorizonCoversACallForAWhile(t *testing.T) {
	start := time.UnixMilli(1_800_000_000_000)
	wrong := idAt(start.AddDate(1, 0, 0))
	for added := range 45 {
		var r RecentHorizon
		for second := range 100 {
			now := start.Add(time.Duration(second) * time.Second)
			if second == added {
				r.Add(now, HorizonOf(wrong))
			} else if second%7 == 0 {
				r.Add(now, HorizonOf(idAt(now)))
			}
			age, covered := time.Duration(second-added)*time.Second, r.At(now).Covers(wrong)
			if age >= 0 && age < HorizonWindow && !covered || age > 3*HorizonWindow && covered {
				t.Fatalf("added at %d s: covered %v after %v", added, covered, age)
			}
		}
	}
}
