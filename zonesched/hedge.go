package zonesched

import (
	"math"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/zonesched/policy"
	"github.com/rubato-faas/rubato/zonesched/record"
)

// A call of an idempotent function that runs longer than its bound may be sent to a second node (Dean and Barroso,
// "The Tail at Scale", CACM 2013). The first result counts, and the other attempt is canceled.
const (
	// hedgeGain: the second attempt must be expected to need at most this share of the time that the first one still
	// needs.
	hedgeGain = .5
	// hedgeSpare: one in hedgeSpare slots must be free. Otherwise second attempts would take slots from waiting
	// calls.
	hedgeSpare = 10
	// hedgeBackoff: if a second attempt is not worth it yet, the call is checked again after hedgeBackoff times the time
	// that it has run.
	hedgeBackoff = 1.5
)

// hedgeAt is when a call that was just dispatched will pass its bound; zero if it must not have a second attempt.
func (z *Zone) hedgeAt(now time.Time, c *call, k *policy.Candidate) time.Time {
	if !c.fn.spec.Idempotent || c.inv.HTTP.Duplex() || c.inv.Batch || z.cfg.HedgeBudget == 0 ||
		math.IsInf(k.Est.UpperMs, 1) || !(k.Est.UpperMs > 0) {
		return time.Time{}
	}
	return now.Add(duration(k.LinkMs + k.Est.UpperMs))
}

// overdue handles a call that has passed its bound.
func (z *Zone) overdue(now time.Time, c *call, out []Action) []Action {
	if c.second.node != nil || !c.fn.spec.Idempotent { // the timer may have been that of an abandoned call
		return c.watch(time.Time{}, out)
	}
	out, sent := z.hedge(now, c, out)
	if sent {
		return c.watch(time.Time{}, out)
	}
	return c.watch(now.Add(time.Duration((hedgeBackoff-1)*float64(now.Sub(c.run.at)))), out)
}

// mayHedge keeps second attempts within their budget, and allows them only while enough slots are free.
func (z *Zone) mayHedge(c *call) bool {
	return c.fn.spec.Idempotent && !c.inv.Batch &&
		float64(z.counters.Hedged+1) <= z.cfg.HedgeBudget*float64(z.counters.Accepted) &&
		hedgeSpare*z.fleet.totals.free >= z.fleet.totals.slots &&
		z.fleet.fns[c.fn.id] == c.fn && c.version == c.fn.spec.Version && c.lastAttempt < math.MaxUint8
}

// hedge sends c to a second node, if that is expected to complete clearly sooner.
func (z *Zone) hedge(now time.Time, c *call, out []Action) ([]Action, bool) {
	left := c.timeoutAt.Add(-z.cfg.DispatchGrace - c.left.extra).Sub(now) // what is left of the call's timeout
	if !z.mayHedge(c) || left < time.Millisecond || z.fleet.accounts.blocks(c.inv) {
		return out, false
	}
	for _, l := range [...]*limit{c.fn.h.limit, z.fleet.accounts.limitOf(c)} {
		if l != nil && (!l.hasCapacity() || !z.countsAll(now)) {
			return out, false
		}
	}
	o := z.pricer.gather(now, c, nil)
	best := -1
	for i := range o.cands {
		k := &o.cands[i]
		if n := z.fleet.nodes[k.Node]; k.Free && !k.AboveSlots && n != c.run.node && c.fitsFunction() &&
			k.Est.Source != api.SourceNone && (best < 0 || k.CostMs() < o.cands[best].CostMs()) {
			best = i
		}
	}
	if best < 0 || o.cands[best].CostMs() >= hedgeGain*remainingMs(ms(now.Sub(c.run.at)), c) {
		return out, false
	}
	k := o.cands[best]
	n := z.fleet.nodes[k.Node]
	z.counters.Hedged++
	z.counters.Clauses[policy.ClauseHedge]++
	z.counters.Estimates[k.Est.Source]++
	c.lastAttempt++
	c.second = newAttempt(now, n, c.lastAttempt, &k, policy.ClauseHedge)
	if r := z.records.At(c.rec); r != nil {
		r.Hedge = record.Hedge{From: c.run.node.name, Node: n.name, AfterMs: ms(now.Sub(c.run.at)),
			BoundMs: c.run.upperMs}
	}
	return z.sendCall(now, c, &c.second, &k, left, 1, out), true
}

// remainingMs is the median time that a call past its bound still needs. Its prediction was wrong, so the spread is
// set to at least the error so far. Otherwise a call that hangs would always seem to complete soon.
func remainingMs(elapsedMs float64, c *call) float64 {
	return remaining(elapsedMs, c.run.mu, math.Max(c.run.sigma, math.Log(math.Max(elapsedMs, 1e-3))-c.run.mu))
}

// promote makes the second attempt the only one.
func (c *call) promote() { c.run, c.second = c.second, attempt{} }

// settleHedge handles the completion of one of two attempts. It returns false if that attempt has no result, so that
// the other one must continue.
func (z *Zone) settleHedge(c *call, which int, how api.Outcome, out []Action) ([]Action, bool) {
	if c.second.node == nil {
		return out, true
	}
	ran := how != api.OutcomeRefused && how != api.OutcomeInternal && how != api.OutcomeCanceled
	switch {
	case !ran && which == 2:
		c.second = attempt{}
		return out, false
	case !ran:
		c.promote()
		return out, false
	}
	first, second := c.run.node, c.second.node
	if which == 2 {
		c.promote()
		z.counters.HedgeWins++
		if r := z.records.At(c.rec); r != nil {
			r.Hedge.Won = true
		}
		return c.stopOn(first, out), true
	}
	c.second = attempt{}
	return c.stopOn(second, out), true
}
