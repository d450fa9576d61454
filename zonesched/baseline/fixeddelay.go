package baseline

import (
	"math"
	"math/rand/v2"
	"slices"

	"github.com/rubato-faas/rubato/zonesched/policy"
)

// FixedDelay is delay scheduling (Zaharia et al., EuroSys 2010) for functions, with levels of locality as in Spark.
// First comes a node with all inputs and a warm sandbox that has the state of the call's key. Second comes one with all
// inputs or, for calls without inputs, with a prepared sandbox. Third comes the least loaded node. A call waits up to
// WaitMs for each of the first two levels, but only if a busy node of that level exists. The policy knows neither how
// much a wait gains nor what the deadline allows.
type FixedDelay struct{ WaitMs float64 }

var _ policy.Policy = FixedDelay{}

// Name implements Policy.
func (FixedDelay) Name() string { return "fixed-delay" }

// Decide implements Policy.
func (p FixedDelay) Decide(c *policy.Call, cands []policy.Candidate, rng *rand.Rand) policy.Choice {
	now := policy.LeastBusy(cands, 3, rng)
	var levels [2]float64
	from := 0.0
	for k := range levels {
		if !c.DelayOff && ofLevel(cands, k+1) >= 0 {
			from += p.WaitMs
		}
		levels[k] = from
	}
	if now.At < 0 {
		ch := policy.QueueForAny(cands)
		ch.LevelMs = levels
		return ch
	}
	for k := range levels {
		if l := policy.LeastBusy(cands, k+1, rng); l.At >= 0 {
			return policy.RunOn(l.At, policy.ClauseLocal, l.Share())
		}
		if left := levels[k] - c.WaitedMs; left > 0 {
			return policy.Choice{
				Verb: policy.Delay, Clause: policy.ClauseWaitLocal, Take: ofLevel(cands, k+1), Now: now.At,
				WakeMs: math.Max(left, policy.MinWakeMs), Propensity: 1, LevelMs: levels,
			}
		}
	}
	return policy.RunOn(now.At, policy.ClauseLeastLoaded, now.Share())
}

// ofLevel finds the first candidate of at least this level, free or busy; -1 for none.
func ofLevel(cands []policy.Candidate, level int) int {
	return slices.IndexFunc(cands, func(c policy.Candidate) bool { return c.AtLevel(level) })
}

// Admit implements Policy. A call may take a node of a lower level only when its wait for the better levels is over.
// Of the calls that may, the one with the best level comes first, and of those the oldest, as in Spark. The paper
// goes by arrival alone. Then a full zone never gets its locality back, and calls take many times as long.
func (FixedDelay) Admit(c *policy.Call, cand *policy.Candidate, _, _ float64) (bool, policy.Rank) {
	switch {
	case cand.AtLevel(1):
		return true, policy.Rank{Tier: policy.TierMatch, Score: c.WaitedMs}
	case cand.AtLevel(2) && c.WaitedMs >= c.LevelMs[0]:
		return true, policy.Rank{Tier: policy.TierPart, Score: c.WaitedMs}
	}
	return c.WaitedMs >= c.LevelMs[1], policy.ByWait(c)
}

// MostRank implements Ranker.
func (FixedDelay) MostRank(c *policy.Call, _ *policy.Candidate) policy.Rank {
	return policy.Rank{Tier: policy.TierMatch, Score: c.WaitedMs}
}
