package policy

import (
	"math"
	"testing"
)

func TestWhichWaitsPayForAFirstCall(t *testing.T) {
	for name, c := range map[string]struct {
		k              Candidate
		waitedMs, want float64
	}{
		"a new call":         {Candidate{FirstMs: 100}, 0, 30},
		"a waiting call":     {Candidate{FirstMs: 100}, 5, 10},
		"saturated cores":    {Candidate{FirstMs: 100, ContentionMs: 200}, 0, 10},
		"no load":            {Candidate{}, 0, 0},
		"a load in progress": {Candidate{FirstMs: 100, Starting: true}, 0, 20},
		"an eviction":        {Candidate{FirstMs: 100, EvictMs: 1}, 0, 0},
	} {
		call := Call{WaitedMs: c.waitedMs, AvoidableMs: 10, OwedMs: 20, DeadlineMs: math.Inf(1)}
		if got := paidMs(&call, &c.k); got != c.want {
			t.Errorf("%s: %v ms, want %v", name, got, c.want)
		}
	}
}
