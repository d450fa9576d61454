package zonesched

import (
	"math"
	"slices"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/api/zoneview"
	"github.com/rubato-faas/rubato/zonesched/async"
	"github.com/rubato-faas/rubato/zonesched/policy"
	"github.com/rubato-faas/rubato/zonesched/record"
)

// recorder keeps what was decided about each call, and how it ended. It only reads the zone's other parts.
type recorder struct {
	record.Ring
	fleet    *fleet
	policies *policies
	pricer   *pricer
	impact   zoneview.FailoverImpact
}

// maxRecorded is how many candidates of a decision are kept.
const maxRecorded = 12

// begin begins the record of a call.
func (rc *recorder) begin(c *call) *record.Decision {
	var d *record.Decision
	d, c.rec = rc.Add(c.inv.ID)
	rc.describe(d, c)
	return d
}

// of returns the record of a call. It begins one if there is none, or if it was overwritten.
func (rc *recorder) of(now time.Time, c *call) *record.Decision {
	d := rc.At(c.rec)
	if d == nil {
		d = rc.begin(c)
		d.At, d.Kind = now, c.kind.String()
	}
	return d
}

// describe fills in what is known of the call itself.
func (rc *recorder) describe(d *record.Decision, c *call) {
	d.Function, d.Version, d.Policy, d.Arrived = c.fn.name, c.fn.spec.Version, rc.policies.configured.Name(), c.arrived
	d.From, d.PayloadBytes, d.BudgetMs, d.Priority, d.Affinity, d.Async = c.inv.Forwarded, c.inv.PayBytes,
		c.inv.BudgetMs, c.inv.Priority, c.affinity, c.inv.Async
	d.Sketch, d.RunMs, d.KeySavesMs, d.Model = c.inv.Sketch, c.runMs, c.key.savesMs, c.fn.model
	if c.inv.Tenant != c.fn.spec.Tenant {
		d.Caller = c.inv.Tenant
	}
	if d.BudgetMs > 0 {
		d.BudgetMs += int64(c.inv.WaitedMs) // the budget at arrival
	}
	for i := range c.inv.Inputs[:min(len(c.inv.Inputs), api.MaxInputs)] {
		o := &c.inv.Inputs[i]
		d.Inputs = append(d.Inputs, record.Input{Hash: api.Hash(o.Key), Bytes: o.Bytes})
	}
	d.S3, d.Limit, d.Parent = c.fn.spec.S3, c.limited, c.inv.Parent
	d.Route = c.inv.Route
	d.BacklogMs = c.inv.BacklogMs
	d.Home = c.home
	for _, o := range c.inv.Hints[:min(len(c.inv.Hints), api.MaxInputs)] {
		hint := record.Input{Hash: api.Hash(o.Key)}
		if i := slices.IndexFunc(c.inputs, func(in input) bool { return in.key == hint.Hash }); i >= 0 {
			hint.Bytes = c.inputs[i].bytes
		}
		d.Hints = append(d.Hints, hint)
	}
}

// end completes the record of a call that has completed.
func (rc *recorder) end(now time.Time, c *call, a *wire.Response) {
	d := rc.of(now, c)
	d.Forward, d.Link, d.Copied, d.KeyRank, d.Limit = c.sent, c.compared, c.copied, c.rank, c.limited
	d.AvoidedZone = c.avoidedZone
	if a.Code == api.CodeDeadline {
		node, since := int32(-1), now
		if c.run.node != nil {
			node, since = c.run.node.index, c.run.at
		}
		d.LookBackCut(now, &c.fn.history, node, since, c.inputBytes)
	}
	d.Ended, d.Code, d.Timing, d.TotalMs = true, a.Code, a.Timing, ms(now.Sub(d.Arrived))
	d.Message = record.Brief(a.Message)
	if a.HTTP != nil {
		d.HTTPStatus = a.HTTP.Status
	}
	if c.inv.Async {
		d.Requeued = async.Requeues(a)
	}
	if c.run.node != nil || c.state == callForwarded {
		d.Started = c.run.at
	}
	if d.ExecMs = a.Timing.FetchMs + a.Timing.InitMs + a.Timing.RunMs; d.ExecMs > 0 {
		d.Start = a.Timing.Start.String()
	}
	if a.Exchange && c.state != callForwarded {
		d.Stream.State = record.StreamOpen // see Ring.Streamed
		return
	}
	rc.End(c.rec)
}

// decided records a decision. If the call was delayed before, the record keeps the delay, since that needs an
// explanation. Then only the clause of the new decision is added.
func (rc *recorder) decided(now time.Time, c *call, o *options, ch *policy.Choice) {
	d := rc.At(c.rec)
	if d == nil {
		d = rc.begin(c)
	}
	d.Decisions++
	d.Freed = record.Freed{} // take sets it afterwards
	d.Final = ch.Clause.String()
	if d.Kind == api.DecisionDelayed.String() || ch.Clause == policy.ClauseFreed &&
		d.Kind == api.DecisionQueued.String() {
		return
	}
	m := rc.policies.modeOf(c.fn)
	d.Function, d.Version, d.At, d.Policy, d.Mode = c.fn.name, c.fn.spec.Version, now, rc.policies.configured.Name(),
		m.String()
	usesConfigured := rc.policies.usesConfigured(c, m)
	if d.Share = m.shareOf(usesConfigured); !usesConfigured {
		d.Policy = rc.policies.fallback.Name()
	}
	d.Guarded = rc.policies.waitBreaker.Stopped() && rc.policies.hasBreakers()
	d.Avoided, d.FailedOn, d.AnyNode = c.fn.avoidedNames(), c.failedOn, c.takesAnyNode
	d.Excluded = append(d.Excluded[:0], rc.pricer.picker.excluded...)
	d.Shadow = record.Shadow{}
	if o.shadow.asked {
		d.Shadow = rc.shadowOf(&o.shadow)
	}
	d.Clause, d.ThresholdMs, d.WaitedMs, d.Propensity = ch.Clause.String(), ch.ThresholdMs, o.call.WaitedMs, ch.Propensity
	d.DeadlineMs = record.Finite(o.call.DeadlineMs)
	d.Kind = kindOf(ch.Verb, c.kind).String()
	d.ModelVersion = rc.pricer.version()
	d.Candidates, d.Now, d.Best = d.Candidates[:0], -1, -1
	most, ties := o.cheapest(maxRecorded - 2)
	for i := range o.cands {
		k := &o.cands[i]
		if i != ch.Take && i != ch.Now { // the two that matter are always kept
			if o.costs[i] > most || o.costs[i] == most && ties == 0 {
				continue
			}
			if o.costs[i] == most {
				ties--
			}
		}
		if i == ch.Take {
			d.Best = len(d.Candidates)
		}
		if i == ch.Now {
			d.Now = len(d.Candidates)
		}
		d.Candidates = append(d.Candidates, rc.candidate(k, o.costs[i]))
	}
}

// placed records that c runs as k says, without a choice.
func (rc *recorder) placed(now time.Time, c *call, k policy.Candidate, clause policy.Clause) {
	o := &rc.pricer.options
	rc.pricer.none()
	o.call, o.cands, o.shadow.asked = rc.pricer.policyCall(now, c, c.reserved), append(o.cands, k), false
	rc.decided(now, c, o, &policy.Choice{Verb: policy.Run, Clause: clause, Propensity: 1})
}

// cheapest fills o.costs with the costs of the candidates. It returns the n-th smallest cost, and how many of the n
// smallest have exactly this cost.
func (o *options) cheapest(n int) (most float64, ties int) {
	o.costs = o.costs[:0]
	for i := range o.cands {
		o.costs = append(o.costs, o.cands[i].CostMs())
	}
	if len(o.costs) <= n {
		return math.Inf(1), n
	}
	var low [maxRecorded]float64 // the n smallest so far, sorted
	kept := 0
	for _, c := range o.costs {
		if kept == n && c >= low[n-1] {
			continue
		}
		i := min(kept, n-1)
		for ; i > 0 && low[i-1] > c; i-- {
			low[i] = low[i-1]
		}
		low[i] = c
		kept = min(kept+1, n)
	}
	for i := n - 1; i >= 0 && low[i] == low[n-1]; i-- {
		ties++
	}
	return low[n-1], ties
}

// kindOf is the kind of a decision. A call that runs keeps the kind that it had.
func kindOf(v policy.Verb, was api.DecisionKind) api.DecisionKind {
	return [...]api.DecisionKind{policy.Run: was, policy.Delay: api.DecisionDelayed,
		policy.Queue: api.DecisionQueued}[v]
}

// shadowOf is the record of what the configured policy would have done.
func (rc *recorder) shadowOf(s *shadow) record.Shadow {
	r := record.Shadow{
		Kind: kindOf(s.choice.Verb, api.DecisionRun).String(), Clause: s.choice.Clause.String(),
		ThresholdMs: s.choice.ThresholdMs,
	}
	if k := s.choice.Take; k >= 0 {
		r.Node, r.CostMs = rc.fleet.nodes[s.cands[k].Node].name, s.cands[k].CostMs()
	}
	return r
}

// candidate is the record of a candidate.
func (rc *recorder) candidate(k *policy.Candidate, costMs float64) record.Candidate {
	return record.CandidateOf(rc.fleet.nodes[k.Node].name, k, costMs)
}

// relabel changes a record after its decision: the call was forwarded or rejected.
func (rc *recorder) relabel(c *call, kind api.DecisionKind, clause policy.Clause) {
	d := rc.At(c.rec)
	if d != nil {
		d.Forward, d.Link = c.sent, c.compared
	}
	if d == nil || d.Kind == api.DecisionDelayed.String() && clause != policy.ClauseLate {
		return
	}
	d.Kind = kind.String()
	if clause == policy.ClauseLate {
		d.Clause, d.Final = clause.String(), clause.String()
	}
}

// countImpact counts a call that has completed.
func (rc *recorder) countImpact(now time.Time, c *call, a *wire.Response) {
	if now.Sub(c.arrived) <= rc.fleet.term.LedFor(now) || c.inv.Async || c.inv.Forwarded != "" ||
		a.Moved || a.Code == api.CodeCanceled {
		return
	}
	f, t := &rc.impact, &a.Timing
	f.Calls++
	if exec := t.FetchMs + t.InitMs + t.RunMs; exec > 0 {
		f.WaitedMs = max(f.WaitedMs, ms(now.Sub(c.arrived))-exec)
	}
	if t.Missed {
		f.Late++
	}
	switch a.Code {
	case api.CodeUnavailable, api.CodeOverloaded, api.CodeInternal:
		f.Failed++
	}
}
