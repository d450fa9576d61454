package zonesched

import (
	"slices"
	"testing"
)

func TestAsyncWindow(t *testing.T) {
	for _, c := range []struct {
		name  string
		slots int
		runMs float64
		open  bool
	}{
		{"long calls in a full zone", 1, 1000, false},
		{"short calls in a full zone", 1, 10, true},
		{"calls that decline a free slot", 4, 1000, true},
	} {
		b := newBed(t, nil)
		b.node("n", c.slots, 1)
		b.invoke("runs", "f")
		b.invoke("waits", "f")
		waiting, window := b.view().AsyncWindow([]string{"gone", "runs", "waits"}, c.runMs, maxAside)
		if !slices.Equal(waiting, []string{"waits"}) || (window > 0) != c.open {
			t.Errorf("%s: %v wait, and the window is %d", c.name, waiting, window)
		}
		if _, window := b.view().AsyncWindow([]string{"runs"}, c.runMs, maxAside); window < 1 {
			t.Errorf("%s: others' waiting calls close the window", c.name)
		}
	}
}
