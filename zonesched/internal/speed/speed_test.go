package speed

import (
	"fmt"
	"math"
	"testing"
	"time"
)

var t0 = time.Unix(1e9, 0)

func TestZoneSpeed(t *testing.T) {
	for name, c := range map[string]struct {
		ratios []float64
		want   float64
	}{
		"functions that wait hide nothing": {[]float64{1, 1, 1, 0.2, 1, 1}, 0.2},
		"each function counts once":        {[]float64{0.1, 0.4}, 0.2},
		"as many are slower":               {[]float64{0.3, 3, 1}, 1},
	} {
		var s Zone
		for i, ratio := range c.ratios {
			ln := math.Log(ratio)
			measured := Samples{LnRatio: ln, Count: uint32(5 + 100*i), lnSquare: ln * ln}
			s.Update(t0, fmt.Sprint(i), &measured)
		}
		if got := s.Ratio(t0); math.Abs(got-c.want) > 1e-9 || s.Ratio(t0.Add(2*TTL)) != 1 {
			t.Errorf("%s: ratio %v, want %v until it expires", name, got, c.want)
		}
		for i := range 2 * maxSpeedFunctions {
			s.Update(t0, fmt.Sprint("other", i), &Samples{Count: 1})
		}
		if len(s.functions) != maxSpeedFunctions {
			t.Errorf("%d functions are remembered", len(s.functions))
		}
	}
}

func TestOnlyAClearDifferenceCounts(t *testing.T) {
	var steady, noisy Samples
	for _, deviation := range []float64{1, -1, 1, -1} {
		steady.Add(-1 + deviation/10)
		noisy.Add(-1 + 1.5*deviation)
	}
	if got := steady.Clear(); math.Abs(got+1) > 1e-9 || noisy.Clear() != 0 {
		t.Errorf("steady %v, noisy %v", got, noisy.Clear())
	}
}
