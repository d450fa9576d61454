package baseline

import "github.com/rubato-faas/rubato/zonesched/policy"

// FixedDelayMatched is FixedDelay with another order for freed slots. First comes a call that finds everything on the
// node, then one that finds its inputs or a prepared sandbox, however long it has waited. Last comes a call whose
// waits are over. FixedDelay may leave a slot free, since calls of the second kind have not waited long enough.
type FixedDelayMatched struct{ FixedDelay }

var _ policy.Policy = FixedDelayMatched{}

// Name implements Policy.
func (FixedDelayMatched) Name() string { return "fixed-delay-matched" }

// Admit implements Policy: the best match comes first, and of equal ones the oldest.
func (FixedDelayMatched) Admit(c *policy.Call, cand *policy.Candidate, _, _ float64) (bool, policy.Rank) {
	if cand.LacksKey && c.WaitedMs < c.LevelMs[0] { // a prepared sandbox is no match for one that waits for its key
		return false, policy.ByMatch(c, cand)
	}
	return cand.AtLevel(2) || c.WaitedMs >= c.LevelMs[1], policy.ByMatch(c, cand)
}
