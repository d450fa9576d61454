package record

import (
	"strconv"
	"testing"
)

func TestOldestOpenStreamIsForgotten(t *testing.T) {
	r := NewRing(1)
	for i := range maxOpenStreams + 2 {
		d, _ := r.Add(strconv.Itoa(i))
		d.Stream.State = StreamIdle
	}
	for id, want := range map[string]bool{"0": false, "1": true} {
		if _, ok := r.Get(id); ok != want {
			t.Errorf("stream %s is known: %v, want %v", id, ok, want)
		}
	}
}
