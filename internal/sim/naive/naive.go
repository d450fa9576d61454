// Package naive holds policies that are known to fail, each as small as possible. Most are Rubato's with one part
// removed, so a comparison shows what the part is for. Only internal/sim/disasters uses them; production cannot select
// them. They use only the clock that they are given, do no I/O, and are not safe for concurrent use. Times are float64
// milliseconds, as in zonesched/policy.
package naive

import (
	"math"
	"math/rand/v2"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/zonesched/policy"
)

// run chooses candidate i.
func run(i int, clause policy.Clause) policy.Choice {
	return policy.Choice{Verb: policy.Run, Clause: clause, Take: i, Now: i, WakeMs: math.Inf(1), Propensity: 1}
}

// queue lets the call wait for candidate i, since no slot is free.
func queue(i int, clause policy.Clause) policy.Choice {
	return policy.Choice{Verb: policy.Queue, Clause: clause, Take: i, Now: -1, WakeMs: math.Inf(1), Propensity: 1}
}

// delay lets the call wait for candidate i, although candidate now is free.
func delay(i, now int, wakeMs float64, clause policy.Clause) policy.Choice {
	return policy.Choice{Verb: policy.Delay, Clause: clause, Take: i, Now: now, WakeMs: max(wakeMs, 1), Propensity: 1}
}

// waitWarm lets the call wait up to maxMs for the candidate warm, unless that is -1.
func waitWarm(c *policy.Call, cands []policy.Candidate, warm int, maxMs float64) policy.Choice {
	now := cheapest(cands, free)
	switch {
	case now < 0:
		return queue(cheapest(cands, anyCandidate), policy.ClauseNoSlot)
	case warm >= 0 && c.WaitedMs < maxMs:
		return delay(warm, now, maxMs-c.WaitedMs, policy.ClauseWaitWarm)
	}
	return run(now, policy.ClauseDelayMax)
}

// cheapest returns the cheapest candidate that want accepts, or -1. The lowest node wins ties.
func cheapest(cands []policy.Candidate, want func(*policy.Candidate) bool) int {
	best, cost := -1, math.Inf(1)
	for i := range cands {
		c := &cands[i]
		if !want(c) {
			continue
		}
		if k := c.CostMs(); best < 0 || k < cost || k == cost && c.Node < cands[best].Node {
			best, cost = i, k
		}
	}
	return best
}

func free(c *policy.Candidate) bool { return c.Free }

func anyCandidate(*policy.Candidate) bool { return true }

// HeadOfQueue is the given policy while slots are free. In a full zone a free slot goes to the oldest call, even if
// that needs a cold start.
type HeadOfQueue struct{ policy.Policy }

// Name implements policy.Policy.
func (HeadOfQueue) Name() string { return "head-of-queue" }

// Admit implements policy.Policy.
func (p HeadOfQueue) Admit(c *policy.Call, k *policy.Candidate, elsewhereMs, execBestMs float64) (bool, policy.Rank) {
	if c.Free > 1 { // not only the slot that is offered
		return p.Policy.Admit(c, k, elsewhereMs, execBestMs)
	}
	return true, policy.ByWait(c)
}

// ResetTimer waits a fixed time for a node that has all that a call needs. The timer restarts whenever a call of the
// function finds such a node, as in Spark before 3.1 (SPARK-18886).
type ResetTimer struct {
	WaitMs float64
	Clock  func() time.Duration
	hits   map[uint64]float64 // by function: when a call last found a local node
}

// Name implements policy.Policy.
func (*ResetTimer) Name() string { return "reset-timer" }

func (p *ResetTimer) hit(fn uint64) {
	if p.hits == nil {
		p.hits = map[uint64]float64{}
	}
	p.hits[fn] = nowMs(p.Clock)
}

func nowMs(clock func() time.Duration) float64 { return float64(clock()) / float64(time.Millisecond) }

// leftMs is how much longer the call waits.
func (p *ResetTimer) leftMs(c *policy.Call) float64 {
	waited := c.WaitedMs
	if at, ok := p.hits[c.FnHash]; ok {
		waited = math.Min(waited, nowMs(p.Clock)-at)
	}
	return p.WaitMs - waited
}

// Decide implements policy.Policy.
func (p *ResetTimer) Decide(c *policy.Call, cands []policy.Candidate, _ *rand.Rand) policy.Choice {
	local := func(k *policy.Candidate) bool { return k.Local() }
	if i := cheapest(cands, func(k *policy.Candidate) bool { return k.Free && k.Local() }); i >= 0 {
		p.hit(c.FnHash)
		return run(i, policy.ClauseLocal)
	}
	now, best := cheapest(cands, free), cheapest(cands, local)
	left := p.leftMs(c)
	switch {
	case best >= 0 && left > 0:
		ch := delay(best, now, left, policy.ClauseWaitLocal)
		if now < 0 {
			ch.Verb = policy.Queue
		}
		return ch
	case now < 0:
		return queue(cheapest(cands, anyCandidate), policy.ClauseNoSlot)
	}
	return run(now, policy.ClauseDelayMax)
}

// Admit implements policy.Policy.
func (p *ResetTimer) Admit(c *policy.Call, k *policy.Candidate, _, _ float64) (bool, policy.Rank) {
	if k.Local() {
		p.hit(c.FnHash)
		return true, policy.ByWait(c)
	}
	return p.leftMs(c) <= 0, policy.ByWait(c)
}

// Herd takes the least loaded free node from a periodically updated view; the lowest node wins ties. Between two
// updates, all calls choose the same node.
type Herd struct {
	IntervalMs float64
	Clock      func() time.Duration
	at         float64
	view       map[int32]int // running calls of each node at the last update
}

// Name implements policy.Policy.
func (*Herd) Name() string { return "herd" }

// Decide implements policy.Policy.
func (p *Herd) Decide(_ *policy.Call, cands []policy.Candidate, _ *rand.Rand) policy.Choice {
	if t := nowMs(p.Clock); p.view == nil || t-p.at >= p.IntervalMs {
		p.at, p.view = t, map[int32]int{}
		for i := range cands {
			p.view[cands[i].Node] = cands[i].Running
		}
	}
	best := -1
	for i := range cands {
		k := &cands[i]
		if !k.Free {
			continue
		}
		if best < 0 || p.view[k.Node] < p.view[cands[best].Node] || p.view[k.Node] == p.view[cands[best].Node] &&
			k.Node < cands[best].Node {
			best = i
		}
	}
	if best >= 0 {
		return run(best, policy.ClauseLeastLoaded)
	}
	return queue(cheapest(cands, anyCandidate), policy.ClauseNoSlot)
}

// Admit implements policy.Policy.
func (*Herd) Admit(c *policy.Call, _ *policy.Candidate, _, _ float64) (bool, policy.Rank) {
	return true, policy.ByWait(c)
}

// BindHard is the given policy, but a waiting call only takes a slot of the node that was reserved for it first.
type BindHard struct{ policy.Policy }

// Name implements policy.Policy.
func (BindHard) Name() string { return "bind-hard" }

// Decide implements policy.Policy.
func (p BindHard) Decide(c *policy.Call, cands []policy.Candidate, rng *rand.Rand) policy.Choice {
	if c.Reserved < 0 {
		return p.Policy.Decide(c, cands, rng)
	}
	bound := func(k *policy.Candidate) bool { return k.Node == c.Reserved }
	if i := cheapest(cands, func(k *policy.Candidate) bool { return k.Free && bound(k) }); i >= 0 {
		return run(i, policy.ClauseBound)
	}
	i := cheapest(cands, bound)
	if i < 0 { // the node is gone
		return p.Policy.Decide(c, cands, rng)
	}
	return queue(i, policy.ClauseBound)
}

// Admit implements policy.Policy.
func (p BindHard) Admit(c *policy.Call, k *policy.Candidate, elsewhereMs, execBestMs float64) (bool, policy.Rank) {
	_, rank := p.Policy.Admit(c, k, elsewhereMs, execBestMs)
	return k.Node == c.Reserved, rank
}

// AlwaysWait delays a call for a warm sandbox if there is one, whatever that is expected to save, until MaxMs.
type AlwaysWait struct{ MaxMs float64 }

// Name implements policy.Policy.
func (AlwaysWait) Name() string { return "always-wait" }

// Decide implements policy.Policy.
func (p AlwaysWait) Decide(c *policy.Call, cands []policy.Candidate, _ *rand.Rand) policy.Choice {
	warm := func(k *policy.Candidate) bool { return k.Sandbox == api.SandboxWarm }
	if i := cheapest(cands, func(k *policy.Candidate) bool { return k.Free && warm(k) }); i >= 0 {
		return run(i, policy.ClauseWarm)
	}
	return waitWarm(c, cands, cheapest(cands, warm), p.MaxMs)
}

// Admit implements policy.Policy.
func (p AlwaysWait) Admit(c *policy.Call, k *policy.Candidate, _, _ float64) (bool, policy.Rank) {
	return k.Sandbox == api.SandboxWarm || c.WaitedMs >= p.MaxMs, policy.ByWait(c)
}

// NoAging is the given policy, but in a full zone calls with a warm sandbox always go first, whatever the age of
// others.
type NoAging struct{ policy.Policy }

// Name implements policy.Policy.
func (NoAging) Name() string { return "no-aging" }

// Admit implements policy.Policy.
func (p NoAging) Admit(c *policy.Call, k *policy.Candidate, elsewhereMs, execBestMs float64) (bool, policy.Rank) {
	young := *c
	young.StartTurn = false
	return p.Policy.Admit(&young, k, elsewhereMs, execBestMs)
}

// TrustPredictions waits for every predicted gain, however small, and has no order of its own for a full zone.
type TrustPredictions struct{ MaxMs float64 }

// Name implements policy.Policy.
func (TrustPredictions) Name() string { return "trust-predictions" }

// Decide implements policy.Policy.
func (p TrustPredictions) Decide(c *policy.Call, cands []policy.Candidate, _ *rand.Rand) policy.Choice {
	now, best := cheapest(cands, free), cheapest(cands, anyCandidate)
	switch {
	case now < 0:
		return queue(best, policy.ClauseNoSlot)
	case cands[best].Free:
		return run(best, policy.ClauseBestFree)
	case c.WaitedMs < p.MaxMs:
		wake := math.Min(p.MaxMs-c.WaitedMs, 1.5*cands[best].StartMs)
		return delay(best, now, wake, policy.ClausePredicted)
	}
	return run(now, policy.ClauseDelayMax)
}

// Admit implements policy.Policy.
func (TrustPredictions) Admit(c *policy.Call, k *policy.Candidate,
	elsewhereMs, execBestMs float64) (bool, policy.Rank) {
	if k.CostMs() > math.Max(elsewhereMs, execBestMs) {
		return false, policy.Rank{}
	}
	exec := math.Max(k.Est.MedianMs(), .01)
	return true, policy.Rank{Score: (c.WaitedMs + exec) / exec}
}

// StrictDeadline is the given policy, but a call only waits while its deadline can be met. A call that is late in any
// case starts cold at once.
type StrictDeadline struct{ policy.Policy }

// Name implements policy.Policy.
func (StrictDeadline) Name() string { return "strict-deadline" }

// Decide implements policy.Policy.
func (p StrictDeadline) Decide(c *policy.Call, cands []policy.Candidate, rng *rand.Rand) policy.Choice {
	ch := p.Policy.Decide(c, cands, rng)
	if ch.Verb == policy.Delay && (ch.Clause == policy.ClauseMissesLess || ch.Clause == policy.ClauseMissesAnyway) {
		return run(ch.Now, policy.ClauseDeadlineClose)
	}
	return ch
}

// FIFO is the given policy for a call that arrives. A free slot goes to the oldest call, in a full zone or not,
// even if that needs a cold start.
type FIFO struct{ policy.Policy }

// Name implements policy.Policy.
func (FIFO) Name() string { return "fifo" }

// Admit implements policy.Policy.
func (FIFO) Admit(c *policy.Call, _ *policy.Candidate, _, _ float64) (bool, policy.Rank) {
	return true, policy.ByWait(c)
}

// ColdInFull decides for each call alone, in a full zone too. A free slot goes to the oldest call that expects to
// finish sooner with it than on its reserved node, warm or not. If all wait long, that is nearly every call.
type ColdInFull struct{ policy.Policy }

// Name implements policy.Policy.
func (ColdInFull) Name() string { return "cold-in-full" }

// Admit implements policy.Policy.
func (p ColdInFull) Admit(c *policy.Call, k *policy.Candidate, elsewhereMs, execBestMs float64) (bool, policy.Rank) {
	calm := *c
	calm.Waiting = 0
	ok, _ := p.Policy.Admit(&calm, k, elsewhereMs, execBestMs)
	return ok, policy.ByWait(c)
}

// ForceOld is the given policy, but the limit for delayed calls also holds for queued ones: after MaxMs a call takes
// the next free slot, the oldest first, with a cold start if needed.
type ForceOld struct {
	policy.Policy
	MaxMs float64
}

// Name implements policy.Policy.
func (ForceOld) Name() string { return "force-old" }

// Admit implements policy.Policy.
func (p ForceOld) Admit(c *policy.Call, k *policy.Candidate, elsewhereMs, execBestMs float64) (bool, policy.Rank) {
	if c.WaitedMs >= p.MaxMs {
		return true, policy.Rank{Tier: policy.TierDue + 1, Score: c.WaitedMs}
	}
	return p.Policy.Admit(c, k, elsewhereMs, execBestMs)
}

// Speculate is the given policy, but for each call that finds no idle sandbox it starts another one on a free slot,
// even if others are starting and few slots are left.
type Speculate struct{ policy.Policy }

// Name implements policy.Policy.
func (Speculate) Name() string { return "speculate" }

// Decide implements policy.Policy.
func (p Speculate) Decide(c *policy.Call, cands []policy.Candidate, rng *rand.Rand) policy.Choice {
	ch := p.Policy.Decide(c, cands, rng)
	if ch.Verb == policy.Queue || cands[ch.Now].Sandbox == api.SandboxWarm || cands[ch.Take].Free &&
		cands[ch.Take].Sandbox == api.SandboxWarm {
		return ch
	}
	wake := ch.WakeMs
	if ch.Verb == policy.Run {
		wake = cands[ch.Take].CostMs()
	}
	return policy.Choice{Verb: policy.Delay, Clause: policy.ClauseWaitWarm, Take: ch.Take, Now: ch.Now,
		WakeMs: math.Max(wake, 1), Propensity: 1, Prewarm: true, Cold: ch.Now}
}

// FirstWarmNode sends all calls to the lowest node that has a sandbox of the function, however busy it is. A call that
// finds no slot there waits up to MaxMs for one.
type FirstWarmNode struct{ MaxMs float64 }

// Name implements policy.Policy.
func (FirstWarmNode) Name() string { return "first-warm-node" }

// lowest returns the accepted candidate on the lowest node, with the warmest sandbox there; -1 if want accepts none.
func lowest(cands []policy.Candidate, want func(*policy.Candidate) bool) int {
	best := -1
	for i := range cands {
		k := &cands[i]
		if want(k) && (best < 0 || k.Node < cands[best].Node || k.Node == cands[best].Node &&
			k.Sandbox > cands[best].Sandbox) {
			best = i
		}
	}
	return best
}

// Decide implements policy.Policy.
func (p FirstWarmNode) Decide(c *policy.Call, cands []policy.Candidate, _ *rand.Rand) policy.Choice {
	warm := lowest(cands, func(k *policy.Candidate) bool { return k.Sandbox == api.SandboxWarm })
	if warm >= 0 {
		if i := lowest(cands, func(k *policy.Candidate) bool { return k.Free && k.Node == cands[warm].Node }); i >= 0 {
			return run(i, policy.ClauseWarm) // in a new sandbox if the others are busy
		}
	}
	return waitWarm(c, cands, warm, p.MaxMs)
}

// Admit implements policy.Policy.
func (p FirstWarmNode) Admit(c *policy.Call, k *policy.Candidate, _, _ float64) (bool, policy.Rank) {
	return k.Node == c.Reserved || c.WaitedMs >= p.MaxMs, policy.ByWait(c)
}

// PushOut is the given policy, but it ignores the cost of evictions, so a cold start begins at once. Every cold start
// counts as shared. This makes evictions cascade.
type PushOut struct{ policy.Policy }

// Name implements policy.Policy.
func (PushOut) Name() string { return "push-out" }

func paid(c *policy.Call) *policy.Call {
	paidOff := *c
	paidOff.OwedMs = math.Inf(1)
	paidOff.Sandboxes = 0
	return &paidOff
}

// Decide implements policy.Policy.
func (p PushOut) Decide(c *policy.Call, cands []policy.Candidate, rng *rand.Rand) policy.Choice {
	for i := range cands {
		cands[i].EvictMs = 0
	}
	return p.Policy.Decide(paid(c), cands, rng)
}

// Admit implements policy.Policy.
func (p PushOut) Admit(c *policy.Call, k *policy.Candidate, elsewhereMs, execBestMs float64) (bool, policy.Rank) {
	k.EvictMs = 0
	return p.Policy.Admit(paid(c), k, elsewhereMs, execBestMs)
}

// CountsSlots is the given policy without a price for memory fragments: it ignores that a large call can leave slots
// without memory.
type CountsSlots struct {
	policy.Policy
	cands []policy.Candidate
}

// Name implements policy.Policy.
func (*CountsSlots) Name() string { return "counts-slots" }

// Decide implements policy.Policy.
func (p *CountsSlots) Decide(c *policy.Call, cands []policy.Candidate, rng *rand.Rand) policy.Choice {
	p.cands = append(p.cands[:0], cands...)
	for i := range p.cands {
		p.cands[i].Fragments = 0
	}
	return p.Policy.Decide(c, p.cands, rng)
}

// Admit implements policy.Policy.
func (p *CountsSlots) Admit(c *policy.Call, k *policy.Candidate, elsewhereMs, execBestMs float64) (bool, policy.Rank) {
	free := *k
	free.Fragments = 0
	return p.Policy.Admit(c, &free, elsewhereMs, execBestMs)
}

// NoBreakers hides the given policy from the zone's circuit breakers for waiting and for the forest, which only judge
// Rubato's own policy.
type NoBreakers struct{ policy.Policy }

// NoDelayMax is the given policy without a limit on delays: each decision ignores the time already waited.
type NoDelayMax struct{ policy.Policy }

// Name implements policy.Policy.
func (NoDelayMax) Name() string { return "no-delay-max" }

// Decide implements policy.Policy.
func (p NoDelayMax) Decide(c *policy.Call, cands []policy.Candidate, rng *rand.Rand) policy.Choice {
	fresh := *c
	fresh.WaitedMs = 0
	return p.Policy.Decide(&fresh, cands, rng)
}

// IgnoreDelayOff is the given policy, but it also delays calls of functions that have delays switched off.
type IgnoreDelayOff struct{ policy.Policy }

// Name implements policy.Policy.
func (IgnoreDelayOff) Name() string { return "ignore-delay-off" }

// Decide implements policy.Policy.
func (p IgnoreDelayOff) Decide(c *policy.Call, cands []policy.Candidate, rng *rand.Rand) policy.Choice {
	mayDelay := *c
	mayDelay.DelayOff = false
	return p.Policy.Decide(&mayDelay, cands, rng)
}
