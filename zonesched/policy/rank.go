package policy

import "math"

// Rank is the place of a waiting call among those that may take a freed slot. The tier counts first. Of calls in the
// same tier, the one with the highest score comes first.
type Rank struct {
	Tier Tier
	// Score orders the calls of a tier: the response ratio, or how long the call has waited in ms.
	Score float64
}

// Tier is a group of waiting calls that come before all calls of lower tiers.
type Tier uint8

const (
	// TierOrder is for calls without a reason to come before others.
	TierOrder Tier = iota
	// TierPart means that the node has a part of what the call needs, see Candidate.AtLevel.
	TierPart
	// TierMatch means that the call finds there what others would have to fetch or start.
	TierMatch
	// TierDue means that the call has waited for longer than others, see Rubato.due.
	TierDue
)

// Highest comes before every other rank.
var Highest = Rank{math.MaxUint8, math.Inf(1)}

// Above reports whether a call with rank r comes before one with rank o.
func (r Rank) Above(o Rank) bool {
	if r.Tier != o.Tier {
		return r.Tier > o.Tier
	}
	return r.Score > o.Score
}

// The reasons why a waiting call came first for a freed slot.
const (
	FirstByAge   = "age"   // it was due: it had waited for longer than others
	FirstByMatch = "match" // it found there what others would have to fetch or start
	FirstByOrder = "order" // by response ratio and deadline, or in the order of the acting policy
)

// Why says why a call with this rank came first.
func (r Rank) Why() string {
	switch {
	case r.Tier >= TierDue:
		return FirstByAge
	case r.Tier >= TierPart:
		return FirstByMatch
	}
	return FirstByOrder
}

// ByMatch is a rank for Admit. First come calls that find everything on the node, then those that find their inputs or
// a prepared sandbox. Of equal calls, the oldest comes first.
func ByMatch(c *Call, cand *Candidate) Rank {
	switch {
	case cand.AtLevel(1):
		return Rank{TierMatch, c.WaitedMs}
	case cand.AtLevel(2):
		return Rank{TierPart, c.WaitedMs}
	}
	return ByWait(c)
}

// ByWait is a rank for Admit: first come, first served.
func ByWait(c *Call) Rank { return Rank{TierOrder, c.WaitedMs} }
