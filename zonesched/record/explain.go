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
	t.say("Call %s of %s (version %d). Policy: %s. Model version: %d.", d.ID, d.Function, d.Version, d.Policy,
		d.ModelVersion)
	d.explainChoice(t)
	d.explainOthers(t)
	d.explainRequest(t)
	d.explainMode(t)
	if d.DeadlineMs >= 0 {
		t.say("Its deadline was %.0f ms away.", d.DeadlineMs)
	}
	d.explainLater(t)
	switch {
	case d.Ended:
		d.explainEnd(t)
		d.explainStream(t)
		d.explainHindsight(t)
	case d.Timing.Node != "":
		t.say("It runs on %s.", d.Timing.Node)
	default:
		t.say("It has not ended yet.")
	}
	if d.Clause != "" && d.Propensity < 1 { // some choices are drawn at random, to learn from them
		t.say("The choice had a probability of %.4f.", d.Propensity)
	}
	return t.String()
}

// explainChoice says what was decided and why.
func (d *Decision) explainChoice(t *text) {
	now, best := d.at(d.Now), d.at(d.Best)
	late := d.Clause == policy.ClauseLate.String()
	switch {
	case d.Kind == api.DecisionRefused.String() && late:
		t.say("It was refused at once: no node was expected to answer before its deadline.")
	case d.Kind == api.DecisionRefused.String():
		t.say("The zone did not take it.")
	case d.Forward.Reason == ForwardPinned:
		d.explainWhyForwarded(t, false)
	case d.Clause == "":
		t.say("Nothing was decided about it, or the decision is no longer kept.")
	case late:
		t.say("It was given to another zone: no node here was expected to answer before its deadline.")
	case d.Kind == api.DecisionForwarded.String():
		d.explainWhyForwarded(t, now != nil)
	case d.Kind == api.DecisionDelayed.String() && d.Clause == policy.ClauseMemory.String() && now != nil:
		t.say("It waited: memory is short, and a new sandbox on %s evicts others, at a cost of %.1f ms.", now,
			now.EvictMs)
		t.say("Calls of the function wait for that long together, so that one start serves several (%s).", d.Clause)
	case d.Kind == api.DecisionDelayed.String() && now != nil && best != nil:
		t.say("It waited for a better node.")
		t.say("  At once: %s, for a cost of %.1f ms.", now, now.CostMs)
		t.say("  Better: %s, ready in %.1f ms, for a cost of %.1f ms in all.", best, best.StartMs, best.CostMs)
		if d.ThresholdMs < 0 {
			t.say("  The function was starting a sandbox already, so a second one had to be clearly quicker.")
		} else {
			t.say("  The gain of %.1f ms is above the threshold of %.1f ms.", now.CostMs-best.CostMs, d.ThresholdMs)
		}
		t.say("  Deadline: %s.", why(d.Clause))
	case d.Kind == api.DecisionQueued.String() && best != nil:
		t.say("No slot was free in the zone. It queued for %s, expected in %.1f ms.", best, best.StartMs)
	case best != nil:
		t.say("It ran at once: %s.", why(d.Clause))
		t.say("  Node: %s, for a cost of %.1f ms.", best, best.CostMs)
		if d.ThresholdMs != 0 {
			t.say("A wait for a busy node would have had to gain %.1f ms.", d.ThresholdMs)
		}
	default:
		t.say("No node could take it, so it queued (%s).", d.Clause)
	}
}

// reasons put the clauses of Rubato's policy and of common fallbacks into words.
var reasons = map[policy.Clause]string{
	policy.ClauseBestFree:      "no busy node was better",
	policy.ClauseGainTooSmall:  "waiting for a busy node would have gained too little",
	policy.ClauseDelayMax:      "it had waited for as long as a call may",
	policy.ClauseDeadlineClose: "its deadline was too close to wait for a better node",
	policy.ClauseDelayOff:      "waiting for a better node was switched off",
	policy.ClauseExplore:       "it was drawn to measure this node again",
	policy.ClauseLeastLoaded:   "this node had the smallest share of busy slots",
	policy.ClauseNext:          "it was this node's turn",
	policy.ClauseMemory:        "another node would have had to evict sandboxes",
	policy.ClauseRunsThere:     "it ran there already, for the zone's leader before",
	policy.ClauseNoDeadline:    "none",
	policy.ClauseSafeWait:      "far enough to wait, and to start on the free node after that",
	policy.ClauseMissesLess:    "a miss was less likely on the better node",
	policy.ClauseMissesAnyway:  "it would have been missed on the free node for certain",
	policy.ClauseStartUnderWay: "a second start would not have ended sooner",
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
		t.say("  Other candidate: %s, ready in %.1f ms, for a cost of %.1f ms.", k, k.StartMs, k.CostMs)
	}
}

// explainRequest says what the call's route, arguments and key contributed.
func (d *Decision) explainRequest(t *text) {
	if d.Sketch != nil && d.RunMs > 0 && d.KeySavesMs == 0 {
		t.say("Calls with this route and these arguments run for about %.1f ms.", d.RunMs)
	}
	k := d.at(d.Best)
	if d.Freed.By != "" {
		k = &d.Freed.Slot
	}
	switch {
	case d.KeySavesMs == 0 || k == nil:
	case k.LacksKey:
		t.say("The sandbox on %s does not have the key's state. Loading it takes %.0f ms.", k.Node, d.KeySavesMs)
	default:
		t.say("The sandbox on %s has the key's state, which saves %.0f ms.", k.Node, d.KeySavesMs)
	}
}

// modeOn is the mode in which the policy decides alone.
const modeOn = "on"

// explainMode says how far the policy acted.
func (d *Decision) explainMode(t *text) {
	if d.Mode != "" && d.Mode != modeOn {
		t.say("The policy's mode is %s: %s decided.", d.Mode, d.Policy)
	}
	if d.Guarded {
		t.say("The circuit breaker had stopped waiting, since it lost time. " +
			"A few calls still wait, to try whether it pays again.")
	}
	if s := d.Shadow; s.Kind != "" {
		t.say("Rubato's policy %s %s, for a cost of %.1f ms (%s).", map[string]string{
			"run": "would have run it at once on", "delayed": "would have waited for",
			"queued": "would have queued it for",
		}[s.Kind], orNone(s.Node), s.CostMs, s.Clause)
	}
}

// explainLater says what became of the call between the decision and its end.
func (d *Decision) explainLater(t *text) {
	if c := d.Copied; c.From != "" {
		t.say("After %.1f ms its data was copied here from site %s: %.2f MB in %.1f ms (expected: %.1f ms).",
			ms(c.At.Sub(d.Arrived)), c.From, c.MB, c.TookMs, c.ExpectedMs)
	}
	d.explainForward(t)
	if f := d.Freed; f.By != "" {
		index := ""
		if f.Index > 0 {
			index = fmt.Sprintf(" (%.2f)", f.Index)
		}
		t.say("After %.1f ms it got a freed slot on %s, as the first of %d waiting calls by %s%s.",
			ms(f.At.Sub(d.Arrived)), &f.Slot, f.Waiting, f.By, index)
		t.say("  Expected answer: %.1f ms later (8 times of 10 within %.1f-%.1f ms).",
			f.Slot.ExpectedMs, f.Slot.LowMs, f.Slot.HighMs)
	}
	if h := d.Hedge; h.Node != "" {
		won := ""
		if h.Won {
			won = ", which answered first"
		}
		t.say("After %.1f ms, past its bound of %.1f ms, it was sent to %s as well%s.", h.AfterMs, h.BoundMs, h.Node,
			won)
	}
}

// explainEnd says how the call ended and where its time went.
func (d *Decision) explainEnd(t *text) {
	m, how, missed := &d.Timing, "answered", ""
	if d.Code != api.CodeOK {
		how = string(d.Code)
	}
	if m.Missed {
		missed = ", past its deadline"
	}
	t.say("End: %s on %s after %.1f ms%s.", how, orNone(m.Node), d.TotalMs, missed)
	t.say("  Queued %.1f ms, waited for a better node %.1f ms, fetch %.1f ms, init %.1f ms, run %.1f ms.",
		m.QueueMs, m.DelayMs, m.FetchMs, m.InitMs, m.RunMs)
	t.say("  Decisions: %d, the last one %s.", d.Decisions, d.Final)
}

// String describes a candidate.
func (k *Candidate) String() string {
	s := fmt.Sprintf("%s (sandbox %s", k.Node, k.Sandbox)
	if k.LacksKey {
		s += ", without the key's state"
	}
	if k.Missing > 0 {
		s += fmt.Sprintf(", %.1f MB to fetch", float64(k.Missing)/1e6)
	}
	by := k.Estimate
	if by == api.SourceNone.String() {
		by = "a guess"
	}
	s += fmt.Sprintf(", runs %.1f ms by %s", k.ExecMs, by)
	if k.UpperMs >= 0 {
		s += fmt.Sprintf(", at most %.1f ms", k.UpperMs)
	}
	return s + ")"
}

func orNone(node string) string {
	if node == "" {
		return "no node"
	}
	return node
}
