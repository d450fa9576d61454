package record

import (
	"math"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/zonesched/policy"
)

// 8 of 10 executions end within the recorded interval, however much they vary.
func TestTheIntervalHoldsEightOfTen(t *testing.T) {
	k := CandidateOf("n", &policy.Candidate{Est: api.Estimate{Mu: math.Log(100), Sigma: 2}}, 0)
	within, rng := 0, rand.New(rand.NewPCG(1, 5))
	for range 10_000 {
		if x := 100 * math.Exp(2*rng.NormFloat64()); x >= k.LowMs && x <= k.HighMs {
			within++
		}
	}
	if within < 7800 || within > 8200 {
		t.Errorf("%d of 10,000 within %v-%v ms", within, k.LowMs, k.HighMs)
	}
}

// The remembered executions of a function are limited, and the newest one is found.
func TestHistoryIsBounded(t *testing.T) {
	var h History
	t0 := time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)
	for i := range 3*maxSeen + 5 {
		h.Add(Execution{Node: 1, ExecMs: float64(i), At: t0.Add(time.Duration(i) * time.Millisecond)})
	}
	if got, ok := h.like(t0.Add(time.Second), &Candidate{node: 1}, 0, 0); !ok || got != 3*maxSeen+4 ||
		len(h.seen) != maxSeen {
		t.Errorf("found %v %v of %d", got, ok, len(h.seen))
	}
}
