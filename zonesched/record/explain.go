package record

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/zonesched/policy"
)

// text collects sentences, one a line.
type text struct{ strings.Builder }

func (t *text) say(format string, args ...any) {
	fmt.Fprintf(t, format, args...)
	t.WriteByte('\n')
}

// Explain says in words why the call went where it went.
func (d *Decision) Explain() string {
	t := &text{}
	if d.Model == "" {
		t.say("Call %s of %s (version %d). Policy: %s. Model version: %d.", d.ID, d.Function, d.Version, d.Policy,
			d.ModelVersion)
	} else {
		t.say("Call %s of the model %s. Policy: %s.", d.ID, d.Model, d.Policy)
	}
	d = d.forText()
	d.explainWait(t)
	d.explainOthers(t)
	d.Excluded.explain(t)
	d.explainSkipped(t)
	d.explainHome(t)
	d.explainRequest(t)
	d.explainHints(t)
	d.explainMode(t)
	if d.DeadlineMs >= 0 {
		t.say("Time to its deadline: %.0f ms.", d.DeadlineMs)
	}
	d.explainLater(t)
	d.explainStart(t)
	switch {
	case d.Ended:
		d.explainEnd(t)
		d.explainS3(t)
		d.explainStream(t)
		d.explainHindsight(t)
	case d.Timing.Node != "":
		t.say("It is running on %s.", d.Timing.Node)
	default:
		t.say("It has not completed yet.")
	}
	if d.Clause != "" && d.Propensity < 1 { // some choices are drawn at random, to learn from them
		t.say("The choice was randomized, with probability %.4f.", d.Propensity)
	}
	return t.String()
}

// forText returns a copy whose candidates know which words fit the call.
func (d *Decision) forText() *Decision {
	cp, model, hinted := d.clone(), d.Model != "", len(d.Hints) > 0
	for i := range cp.Candidates {
		cp.Candidates[i].model, cp.Candidates[i].hinted = model, hinted
	}
	cp.Freed.Slot.model, cp.Freed.Slot.hinted = model, hinted
	return &cp
}

// term returns the words for a function, or those for a model: its sandbox is its loaded copy on a server.
func (d *Decision) term(function, model string) string {
	if d.Model != "" {
		return model
	}
	return function
}

// explainWait says why the call has waited, or why it has not.
func (d *Decision) explainWait(t *text) {
	complete := d.explainLimit(t)
	if d.BacklogMs >= 1000 {
		t.say("Since its acceptance, it has spent %.1f s in the backlog.", d.BacklogMs/1000)
	} else if d.BacklogMs >= 1 {
		t.say("Since its acceptance, it has spent %.1f ms in the backlog.", d.BacklogMs)
	}
	if !complete {
		d.explainChoice(t)
	}
}

// explainChoice says what was decided and why.
func (d *Decision) explainChoice(t *text) {
	now, best := d.at(d.Now), d.at(d.Best)
	late := d.Clause == policy.ClauseLate.String()
	switch {
	case d.Kind == api.DecisionRefused.String() && late:
		t.say("It was rejected immediately: no node was expected to meet its deadline.")
	case d.Kind == api.DecisionRefused.String():
		t.say("The zone rejected it.")
	case d.Forward.Reason == ForwardPinned:
		d.explainWhyForwarded(t, false)
	case d.Forward.Reason == ForwardHomeZone && d.Clause == "": // see explainHome
	case d.Clause == "" && d.Async && !d.Ended && d.Kind == api.DecisionQueued.String():
		t.say("It is waiting in the backlog of asynchronous calls, until the zone has capacity for it.")
	case d.Clause == "":
		t.say("No decision was made, or its record is no longer retained.")
	case late:
		t.say("It was forwarded to another zone: no local node was expected to meet its deadline.")
	case d.Kind == api.DecisionForwarded.String():
		d.explainWhyForwarded(t, now != nil)
	case d.Kind == api.DecisionDelayed.String() && d.Clause == policy.ClauseMemory.String() && now != nil:
		t.say("It waited because memory is low: %s on %s would evict others, at a cost of %.1f ms.",
			d.term("a new sandbox", "a load"), now, now.EvictMs)
		t.say("The %s's calls wait up to that long in total, so that one %s serves several (%s).",
			d.term("function", "model"), d.term("cold start", "load"), d.Clause)
	case d.Kind == api.DecisionDelayed.String() && now != nil && best != nil:
		if now.Node == best.Node {
			t.say("It waited for %s on %s instead of starting immediately.", d.term("a sandbox", "the model"), best.Node)
		} else {
			t.say("It skipped %s (free, but %s) and waited for %s.", now.Node, drawback(now, best), best.Node)
		}
		t.say("  Skipped: %s, cost %.1f ms.", now, now.CostMs)
		t.say("  Chosen: %s, ready in %.1f ms, cost %.1f ms.", best, best.StartMs, best.CostMs)
		if d.ThresholdMs < 0 {
			t.say("  %s, so a second one had to be clearly faster.",
				d.term("A sandbox was already starting", "A load was already in progress"))
		} else {
			t.say("  The expected gain of %.1f ms exceeds the threshold of %.1f ms.", now.CostMs-best.CostMs,
				d.ThresholdMs)
		}
		t.say("  Deadline: %s.", why(d.Clause))
	case d.Kind == api.DecisionQueued.String() && best != nil && (!d.Limit.Reached || !best.Free):
		cause := d.term("The zone had no free slot", "All servers with the model were busy")
		if len(d.Excluded) > 0 {
			cause = "All nodes were busy or excluded"
		}
		t.say("%s. It was queued for %s, ready in %.1f ms.", cause, best, best.StartMs)
	case best != nil:
		start := "It ran immediately"
		if d.Limit.Reached || d.BacklogMs >= 1 {
			start = "Then it ran"
		}
		t.say("%s: %s.", start, why(d.Clause))
		t.say("  Chosen: %s, cost %.1f ms.", best, best.CostMs)
		if d.ThresholdMs != 0 {
			t.say("  Threshold: waiting for a busy node had to save at least %.1f ms.", d.ThresholdMs)
		}
	default:
		t.say("No node could run it, so it was queued (%s).", d.Clause)
	}
}

// drawback names the most visible disadvantage of the free candidate against the one that the call waited for.
func drawback(free, best *Candidate) string {
	switch warm := api.SandboxWarm.String(); {
	case free.Sandbox != warm && best.Sandbox == warm && free.model:
		return "without the model loaded"
	case free.Sandbox != warm && best.Sandbox == warm:
		return "cold"
	case free.FirstMs > best.FirstMs:
		return "before its slow first call"
	case free.LacksKey && !best.LacksKey:
		return "without the affinity key's state"
	case free.Missing > best.Missing && free.hinted:
		return "with less of the data cached"
	case free.Missing > best.Missing:
		return "with more data to fetch"
	case free.ExpectedMs > best.ExpectedMs:
		return "slower"
	}
	return "at a higher cost"
}

// reasons put the clauses of Rubato's policy and of common fallbacks into words.
var reasons = map[policy.Clause]string{
	policy.ClauseBestFree:      "no busy node was better",
	policy.ClauseGainTooSmall:  "waiting for a busy node would have saved too little",
	policy.ClauseDelayMax:      "it had reached the maximum delay",
	policy.ClauseDeadlineClose: "its deadline was too close to wait for a better node",
	policy.ClauseDelayOff:      "waiting for a better node was disabled",
	policy.ClauseExplore:       "it was picked at random to measure this node again",
	policy.ClauseLeastLoaded:   "this node was the least loaded",
	policy.ClauseNext:          "this node was next in round-robin order",
	policy.ClauseMemory:        "another node would have had to evict sandboxes",
	policy.ClauseRunsThere:     "the previous leader had already started it there",
	policy.ClauseNoDeadline:    "none",
	policy.ClauseSafeWait:      "enough slack to wait and still fall back to the free node",
	policy.ClauseMissesLess:    "a miss was less likely on the better node",
	policy.ClauseMissesAnyway:  "the free node would certainly have missed it",
	policy.ClauseStartUnderWay: "a second cold start would not have completed sooner",
}

// why is the reason that a clause stands for, with the clause's name.
func why(clause string) string {
	for c, words := range reasons {
		if c.String() == clause {
			return words + " (" + clause + ")"
		}
	}
	return clause
}

// at is the i-th candidate; nil for none.
func (d *Decision) at(i int) *Candidate {
	if i < 0 || i >= len(d.Candidates) {
		return nil
	}
	return &d.Candidates[i]
}

// maxOthers is how many candidates are named besides the two that matter.
const maxOthers = 3

// explainOthers names the cheapest of the other candidates.
func (d *Decision) explainOthers(t *text) {
	var others []*Candidate
	for i := range d.Candidates {
		if i != d.Best && (i != d.Now || d.Kind != api.DecisionDelayed.String()) {
			others = append(others, &d.Candidates[i])
		}
	}
	slices.SortStableFunc(others, func(a, b *Candidate) int { return cmp.Compare(a.CostMs, b.CostMs) })
	for _, k := range others[:min(len(others), maxOthers)] {
		t.say("  Other candidate: %s, ready in %.1f ms, cost %.1f ms.", k, k.StartMs, k.CostMs)
	}
}

// explainRequest says what the call's route, arguments and key contributed.
func (d *Decision) explainRequest(t *text) {
	if d.Sketch != nil && d.RunMs > 0 && d.KeySavesMs == 0 {
		t.say("Predicted run time for this route and these arguments: %.1f ms.", d.RunMs)
	}
	d.explainKey(t)
}

// explainKey says what the state of the call's affinity key meant for its sandbox.
func (d *Decision) explainKey(t *text) {
	k := d.at(d.Best)
	if d.Freed.By != "" {
		k = &d.Freed.Slot
	}
	switch {
	case d.KeySavesMs == 0 || k == nil:
	case k.LacksKey:
		t.say(d.term("The sandbox on %s lacks the affinity key's state; loading it takes %.0f ms.",
			"%s has not cached the conversation's prompt; processing it takes %.0f ms."), k.Node, d.KeySavesMs)
	default:
		t.say(d.term("The sandbox on %s holds the affinity key's state, which saves %.0f ms.",
			"%s has cached the conversation's prompt, which saves %.0f ms."), k.Node, d.KeySavesMs)
	}
}

// explainSkipped names the nodes that were no candidates because of failures.
func (d *Decision) explainSkipped(t *text) {
	if len(d.Avoided) > 0 {
		t.say("The function avoids %s, where it has failed much more often than elsewhere.", strings.Join(d.Avoided, ", "))
	}
	if d.AvoidedZone != "" {
		t.say("The call avoided zone %s, where recent calls of its route or key have failed or hung.", d.AvoidedZone)
	}
	if len(d.FailedOn) > 0 {
		t.say("This retry avoids %s, where the call has failed.", strings.Join(d.FailedOn, ", "))
	}
	if d.AnyNode {
		t.say("This call could use any node all the same, since it risked a rejection or its deadline.")
	}
}

// modeOn is the mode in which the policy decides alone.
const modeOn = "on"

// explainMode says how far the policy acted.
func (d *Decision) explainMode(t *text) {
	if d.Mode != "" && d.Mode != modeOn {
		t.say("The policy mode is %s: %s made the decision.", d.Mode, d.Policy)
	}
	if d.Guarded {
		t.say("The circuit breaker had disabled waiting because it increased latency. " +
			"A few calls still wait, as probes.")
	}
	if s := d.Shadow; s.Kind != "" {
		t.say("The rubato policy %s %s, at a cost of %.1f ms (%s).", map[string]string{
			"run": "would have run it immediately on", "delayed": "would have waited for",
			"queued": "would have queued it for",
		}[s.Kind], cmp.Or(s.Node, "no node"), s.CostMs, s.Clause)
	}
}

// explainLater says what became of the call between the decision and its end.
func (d *Decision) explainLater(t *text) {
	if c := d.Copied; c.From != "" {
		t.say("After %.1f ms its data was copied from site %s: %.2f MB in %.1f ms (expected: %.1f ms).",
			ms(c.At.Sub(d.Arrived)), c.From, c.MB, c.TookMs, c.ExpectedMs)
	}
	if c := d.Download; c.MB > 0 {
		t.say("Its node got the code from %s: %.1f MB in %.0f ms.",
			cmp.Or(c.Source, "the object store"), c.MB, c.TookMs)
	}
	if d.NewestFirst {
		t.say("It went before older calls (newest first), since callers of its function were giving up in the queue.")
	}
	d.explainForward(t)
	d.explainLink(t)
	if f := d.Freed; f.By == ByProbe {
		t.say("It ran on %s as a probe, to find out whether that node had caused the function's failures.", &f.Slot)
	} else if f.By != "" {
		index := ""
		if f.Index > 0 {
			index = fmt.Sprintf(" (%.2f)", f.Index)
		}
		t.say("After %.1f ms it got a freed slot on %s.", ms(f.At.Sub(d.Arrived)), &f.Slot)
		t.say("  Waiting calls: %d. It ranked first by %s%s.", f.Waiting, f.By, index)
		t.say("  Predicted time to completion: %.1f ms (80%% interval: %.1f-%.1f ms).",
			f.Slot.ExpectedMs, f.Slot.LowMs, f.Slot.HighMs)
	}
	if d.Express {
		t.say("All slots of its node were taken, so it ran beside longer calls, and shared their cores.")
	}
	if h := d.Hedge; h.Node != "" {
		won := ""
		if h.Won {
			won = ", which completed first"
		}
		t.say("After %.1f ms, past its upper bound of %.1f ms, it was hedged on %s%s.", h.AfterMs, h.BoundMs, h.Node,
			won)
	}
}

// explainEnd says how the call ended and where its time went.
func (d *Decision) explainEnd(t *text) {
	m, how, missed := &d.Timing, "succeeded", ""
	if d.Code != api.CodeOK {
		how = "failed (" + string(d.Code) + ")"
	}
	if d.Requeued {
		how = "went back to the queue (" + string(d.Code) + ")"
	}
	if m.Missed {
		missed = ", past its deadline"
	}
	if m.Node != "" {
		how += " on " + m.Node
	}
	t.say("It %s after %.1f ms%s.", how, d.TotalMs, missed)
	t.say("  Phases: queue %.1f ms, delay %.1f ms, fetch %.1f ms, %s %.1f ms, run %.1f ms.",
		m.QueueMs, m.DelayMs, m.FetchMs, d.term("init", "load"), m.InitMs, m.RunMs)
	if d.BacklogMs >= 1 {
		t.say("  Total since its acceptance: %.1f ms, with %.1f ms in the backlog.", d.BacklogMs+d.TotalMs, d.BacklogMs)
	}
	if d.StalledMs >= 1 {
		t.say("  The start waited %.1f ms for a core.", d.StalledMs)
	}
	if d.Decisions > 0 { // a throttled call has none
		t.say("  Decisions: %d (last: %s).", d.Decisions, d.Final)
	}
}

// String describes a candidate.
func (k *Candidate) String() string {
	s := fmt.Sprintf("%s (%s", k.Node, sandboxText(k.Sandbox, k.model))
	if k.FirstMs > 0 {
		s += fmt.Sprintf(", %.0f ms more for a first call", k.FirstMs)
	}
	if k.LacksKey {
		s += ", without the affinity key's state"
	}
	if k.Missing > 0 && k.hinted {
		s += fmt.Sprintf(", %.1f MB not cached", float64(k.Missing)/1e6)
	} else if k.Missing > 0 {
		s += fmt.Sprintf(", %.1f MB to fetch", float64(k.Missing)/1e6)
	}
	source := "from " + k.Estimate
	if k.Estimate == api.SourceNone.String() {
		source = "by default"
	}
	s += fmt.Sprintf(", estimated %.1f ms %s", k.ExecMs, source)
	if k.UpperMs >= 0 {
		s += fmt.Sprintf(", upper bound %.1f ms", k.UpperMs)
	}
	return s + ")"
}

// sandboxText describes a sandbox state by the kind of start that it means.
func sandboxText(state string, model bool) string {
	if model {
		return ModelState(state)
	}
	switch state {
	case api.SandboxNone.String():
		return "cold"
	case api.SandboxFetched.String():
		return "cold, artifact fetched"
	case api.SandboxPrepared.String():
		return "cold, artifact prepared"
	}
	return state
}

// ModelState describes the state of a model's sandbox. A model that is loading counts as loaded.
func ModelState(sandbox string) string {
	if sandbox == api.SandboxWarm.String() {
		return "loaded"
	}
	return "not loaded"
}
