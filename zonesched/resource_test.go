package zonesched

import "testing"

func TestJobsShareAResource(t *testing.T) {
	for name, c := range map[string]struct{ units, afterMs, workMs, stallMs, othersMs float64 }{
		"a short job":          {1, 0, 10, 20, 20},
		"the longest job":      {1, 0, 1000, 400, 400},
		"after the first one":  {1, 250, 1000, 150, 150},
		"after both":           {1, 400, 1000, 0, 0},
		"enough cores":         {3, 0, 1000, 0, 0},
		"two cores":            {2, 0, 1000, 50, 100},
		"alone on half of one": {0.5, 800, 1000, 1000, 0},
	} {
		rs := resource{units: c.units}
		rs.add(t0, &running{}, 300)
		rs.add(t0, &running{}, 100)
		if stallMs, othersMs := rs.cost(t0, c.afterMs, c.workMs); stallMs != c.stallMs || othersMs != c.othersMs {
			t.Errorf("%s: stalls for %v ms and delays others by %v, want %+v", name, stallMs, othersMs, c)
		}
	}
}
