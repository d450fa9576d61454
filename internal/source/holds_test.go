package source

import (
	"slices"
	"strings"
	"testing"
	"time"
)

func TestHolds(t *testing.T) {
	call := func(lane int) string { return CallID(strings.Repeat("0", laneFrom), "abcd1234", lane) }
	now, local, away := time.Unix(100, 0), call(1), call(2)
	h, calls := NewHolds(now), map[string]string{local: "", away: "core"}
	if lanes, _ := h.Update(now, calls, false); lanes != 0 {
		t.Errorf("released %b before all nodes have reported", lanes)
	}
	lanes, ask := h.Update(now.Add(reportTimeout), calls, false)
	if lanes != AllLanes&^0b110 || !slices.Equal(ask, []string{away}) {
		t.Errorf("after the timeout: released %b, asks about %v", lanes, ask)
	}
	for _, running := range []bool{false, true, false} {
		if !h.Replied(away, running) {
			t.Fatal("one miss completes the forwarded call")
		}
	}
	if lanes, _ := h.Update(now, nil, true); lanes != 0b010 || h.Released() {
		t.Errorf("released %b, want only the lane of the local call", lanes)
	}
	if h.Replied(away, false) {
		t.Error("it asks again after two misses")
	}
	if lanes, ask := h.Update(now, calls, true); lanes != 0b100 || ask != nil || !h.Released() {
		t.Errorf("in the end: released %b, asks about %v", lanes, ask)
	}
}
