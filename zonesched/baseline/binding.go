package baseline

import (
	"math"
	"math/rand/v2"

	"github.com/rubato-faas/rubato/zonesched/policy"
)

// Early binding: some schedulers send a call to a node at once, even if the node has no free slot. The call then
// stays in that node's queue. Here it waits in the zone, reserves its node (Call.Reserved), and takes no other slot.

// bound is the choice for a call that was bound to a node before: it runs there, or waits for a slot there, even if
// another slot is free. ok is false if the call is not bound, if its node is gone, or if a slot is free elsewhere and
// the owner wants no waiting.
func bound(c *policy.Call, cands []policy.Candidate) (ch policy.Choice, ok bool) {
	if c.Reserved < 0 {
		return policy.Choice{}, false
	}
	take, now := -1, -1
	for i := range cands {
		k := &cands[i]
		if k.Node == c.Reserved && (take < 0 || k.StartMs < cands[take].StartMs) {
			take = i
		}
		if k.Free && (now < 0 || k.Load() < cands[now].Load()) {
			now = i
		}
	}
	switch {
	case take < 0:
		return policy.Choice{}, false
	case cands[take].Free:
		return policy.RunOn(take, policy.ClauseBound, 1), true
	case now < 0:
		return policy.QueueOn(take, policy.ClauseBound, 1), true
	case c.DelayOff:
		return policy.Choice{}, false
	}
	return policy.Choice{
		Verb: policy.Delay, Clause: policy.ClauseBound, Take: take, Now: now, WakeMs: math.Inf(1), Propensity: 1,
	}, true
}

// admitBound gives a freed slot to the calls that are bound to its node, first come, first served. A call that is not
// bound takes any slot.
func admitBound(c *policy.Call, cand *policy.Candidate) (bool, policy.Rank) {
	return c.Reserved < 0 || c.Reserved == cand.Node, policy.ByWait(c)
}

// queueRandom binds a call to a random node, however many calls wait there. That is what schedulers with hashing do
// in overload.
func queueRandom(cands []policy.Candidate, rng *rand.Rand) policy.Choice {
	l := policy.NewSmallest()
	for i := range cands {
		// The zone lists a node's candidates one after the other. Each node counts once.
		if i == 0 || cands[i].Node != cands[i-1].Node {
			l.Offer(i, 0, rng)
		}
	}
	if l.At < 0 {
		return policy.QueueForAny(cands)
	}
	return bindTo(cands, l.At, 1/float64(l.Ties))
}

// bindTo binds a call to the node of candidate take, its first one.
func bindTo(cands []policy.Candidate, take int, propensity float64) policy.Choice {
	for i := take + 1; i < len(cands) && cands[i].Node == cands[take].Node; i++ {
		if cands[i].StartMs < cands[take].StartMs {
			take = i
		}
	}
	return policy.QueueOn(take, policy.ClauseNoSlot, propensity)
}
