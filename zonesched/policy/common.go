package policy

import (
	"math"
	"math/rand/v2"

	"github.com/rubato-faas/rubato/api"
)

// Smallest finds the candidate with the smallest key among those offered. Of equal ones it takes a random one: if the
// first one always won, all calls would go to the same node.
type Smallest struct {
	At   int // index of the candidate; -1: none was offered
	Ties int // how many candidates have this key
	Key  float64
}

// NewSmallest returns one to which no candidate was offered.
func NewSmallest() Smallest { return Smallest{At: -1, Key: math.Inf(1)} }

// Offer compares candidate i.
func (l *Smallest) Offer(i int, key float64, rng *rand.Rand) {
	switch {
	case key < l.Key || l.At < 0:
		l.At, l.Ties, l.Key = i, 1, key
	case key == l.Key:
		if l.Ties++; rng.IntN(l.Ties) == 0 {
			l.At = i
		}
	}
}

// Share is the probability with which this candidate was taken.
func (l *Smallest) Share() float64 { return 1 / float64(max(l.Ties, 1)) }

// Load is the share of busy slots.
func (c *Candidate) Load() float64 { return float64(c.Running) / float64(max(c.Slots, 1)) }

// Warm reports whether the function has an idle sandbox here. Inputs may be missing.
func (c *Candidate) Warm() bool { return c.Sandbox == api.SandboxWarm }

// RunOn is the choice to run on candidate i.
func RunOn(i int, clause Clause, propensity float64) Choice {
	return Choice{Verb: Run, Clause: clause, Take: i, Now: i, WakeMs: math.Inf(1), Propensity: propensity}
}

// QueueOn is the choice to queue the call for candidate i, or for none if i is -1.
func QueueOn(i int, clause Clause, propensity float64) Choice {
	return Choice{Verb: Queue, Clause: clause, Take: i, Now: -1, WakeMs: math.Inf(1), Propensity: propensity}
}
