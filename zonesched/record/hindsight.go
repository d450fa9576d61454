package record

import (
	"fmt"
	"math"
	"time"

	"github.com/rubato-faas/rubato/api"
)

// Hindsight compares what a call took with what its alternatives would have taken. That is known well if the same
// function has just run there in the same state. Otherwise it is predicted.

// Execution is one execution of a function.
type Execution struct {
	Node           int32
	Sandbox        api.SandboxState
	Missing, Input int64
	LacksKey       bool
	RunMs          float64 // as predicted from what the call asked for; 0 if it was not
	ExecMs         float64
	At             time.Time
}

const (
	// maxSeen is how many executions of a function are remembered, and seenFor how long they are used.
	maxSeen = 32
	seenFor = time.Minute
)

// History holds the last executions of a function.
type History struct {
	seen   []Execution // a ring
	oldest int
}

// Add remembers an execution in place of the oldest one.
func (h *History) Add(e Execution) {
	if len(h.seen) < maxSeen {
		h.seen = append(h.seen, e)
		return
	}
	h.seen[h.oldest] = e
	h.oldest = (h.oldest + 1) % maxSeen
}

// like finds the latest execution under the same conditions as on the candidate; false for none.
func (h *History) like(now time.Time, k *Candidate, input int64, runMs float64) (execMs float64, ok bool) {
	var at time.Time
	for i := range h.seen {
		s := &h.seen[i]
		if s.Node == k.node && s.Sandbox == k.sandbox && alike(s.Missing, k.Missing) && alike(s.Input, input) &&
			alike(s.RunMs, runMs) && s.LacksKey == k.LacksKey && now.Sub(s.At) <= seenFor && !s.At.Before(at) {
			execMs, at, ok = s.ExecMs, s.At, true
		}
	}
	return execMs, ok
}

// alike reports whether the smaller number is at least four fifths of the larger one.
func alike[T int64 | float64](a, b T) bool {
	return 5*min(a, b) >= 4*max(a, b)
}

// The values of Hindsight.Basis: where the time of an alternative comes from.
const (
	HindsightMeasured  = "measured"  // the function ran there in the same state within the last minute
	HindsightPredicted = "predicted" // it was predicted at the decision
)

// Hindsight compares a call's time, from its decision on, with its best alternative. Times are in ms as the caller
// sees them, without costs for other calls.
type Hindsight struct {
	CameMs float64 `json:"came_ms"`
	// Cut: the call was cut off without a result, so the regret may be larger.
	Cut bool `json:"cut,omitempty"`
	// Node is where the best alternative would have run, and Sandbox the state there. It can be the node that the
	// call ran on: by a start at once instead of a wait. AlternativeMs is its time, from Basis. In 8 of 10 cases the
	// real time is from LowMs to HighMs (equal if it was measured). Node is empty if there was no alternative.
	Node          string  `json:"node,omitempty"`
	Sandbox       string  `json:"sandbox,omitempty"`
	AlternativeMs float64 `json:"alternative_ms,omitempty"`
	LowMs         float64 `json:"low_ms,omitempty"`
	HighMs        float64 `json:"high_ms,omitempty"`
	Basis         string  `json:"basis,omitempty"`
	// RegretMs is how much longer the call took than its best alternative, including all prediction errors.
	RegretMs float64 `json:"regret_ms"`
	// SavedMs is what the decision saved (below 0: lost), by the actual wait and the predicted execution times. It is 0
	// if that is unknown, or if RegretMs contradicts it.
	SavedMs float64 `json:"saved_ms,omitempty"`
}

// Ended says how a call ended: its node (-1: none here), the state of its sandbox when it started, its input in
// bytes, and how long it waited after the decision.
type Ended struct {
	Node     int32
	Sandbox  api.SandboxState
	Input    int64
	WaitedMs float64
}

// LookBack compares a completed call with its alternatives: all candidates except what the decision chose or what the
// call did in the end.
func (d *Decision) LookBack(now time.Time, seen *History, e Ended) {
	h := &d.Hindsight
	*h = Hindsight{CameMs: ms(now.Sub(d.At))}
	otherMs := math.Inf(1) // the best alternative by predictions alone
	for i := range d.Candidates {
		k := &d.Candidates[i]
		k.HindsightMs, k.Hindsight = k.ExpectedMs, HindsightPredicted
		low, high := k.LowMs, k.HighMs
		if d.Best >= 0 && k.node == d.Candidates[d.Best].node && k.node != e.Node && e.WaitedMs > k.StartMs && !k.Free {
			// The call waited for this node for longer than predicted, and ran elsewhere. It would have started here
			// even later.
			late := e.WaitedMs - k.StartMs
			k.HindsightMs, low, high = k.HindsightMs+late, low+late, high+late
		}
		if exec, ok := seen.like(now, k, e.Input, d.RunMs); ok {
			k.HindsightMs += exec - k.ExecMs
			k.Hindsight = HindsightMeasured
			low, high = k.HindsightMs, k.HindsightMs
		}
		if k.Hindsight == HindsightPredicted && k.Estimate == api.SourceNone.String() {
			continue // a guess is no alternative
		}
		taken := k.node == e.Node && (i == d.Best || !k.Free && k.sandbox == e.Sandbox)
		if taken || k.Node == d.Hedge.From {
			continue
		}
		otherMs = min(otherMs, k.ExpectedMs+d.startErrorMs(k, e))
		if h.Node == "" || k.HindsightMs < h.AlternativeMs {
			h.Node, h.Sandbox, h.AlternativeMs, h.Basis, h.LowMs, h.HighMs = k.Node, k.Sandbox, k.HindsightMs,
				k.Hindsight, low, high
		}
	}
	if h.Node != "" {
		h.RegretMs = h.CameMs - h.AlternativeMs
	}
	if takenMs, ok := d.takenMs(e); ok && (takenMs-otherMs)*h.RegretMs > 0 {
		h.SavedMs = otherMs - takenMs
	}
}

// startErrorMs estimates how much later than predicted the call would have started on k. The calls ahead of it there
// are taken to be mispredicted like those that it has waited for.
func (d *Decision) startErrorMs(k *Candidate, e Ended) float64 {
	best := d.at(d.Best)
	if k.Free || best == nil || d.Forward.Zone != "" {
		return 0
	}
	return e.WaitedMs - min(best.StartMs, k.StartMs)
}

// takenMs is the call's time if its execution had taken as long as predicted; false without such a prediction.
func (d *Decision) takenMs(e Ended) (float64, bool) {
	if f := d.Forward; f.Zone != "" && !f.Back {
		return ms(f.At.Sub(d.At)) + f.ExpectedMs, true
	}
	for i := range d.Candidates {
		k := &d.Candidates[(max(d.Best, 0)+i)%len(d.Candidates)] // the chosen one first: a node can have several
		sameStart := (k.sandbox == api.SandboxWarm) == (e.Sandbox == api.SandboxWarm)
		if k.node == e.Node && sameStart && d.Hedge.Node == "" {
			return e.WaitedMs + k.LinkMs + k.ExecMs, k.Estimate != api.SourceNone.String()
		}
	}
	return e.WaitedMs, e.Node < 0
}

// LookBackCut does the same for a call that was cut off without a result. node is where it ran since dispatched; -1
// if it never ran.
func (d *Decision) LookBackCut(now time.Time, seen *History, node int32, dispatched time.Time, input int64) {
	if len(d.Candidates) == 0 || d.Hindsight.CameMs > 0 || !now.After(d.At) {
		return
	}
	d.LookBack(now, seen, Ended{Node: node, Sandbox: d.SandboxOn(node), Input: input,
		WaitedMs: ms(dispatched.Sub(d.At))})
	d.Hindsight.Cut = true
	d.Hindsight.SavedMs = min(d.Hindsight.SavedMs, 0) // without a result, nothing was saved
}

// SandboxOn is the state in which the call expected its sandbox on a node.
func (d *Decision) SandboxOn(node int32) api.SandboxState {
	if d.Freed.Slot.node == node && d.Freed.By != "" {
		return d.Freed.Slot.sandbox
	}
	for i := range d.Candidates {
		if d.Candidates[i].node == node {
			return d.Candidates[i].sandbox
		}
	}
	return api.SandboxNone
}

// explainHindsight says what the call took, and what it and its alternatives were expected to take.
func (d *Decision) explainHindsight(t *text) {
	if f := d.Forward; f.Zone != "" && !f.Back {
		t.say("Predicted latency: %.1f ms in zone %s.", f.ExpectedMs, f.Zone)
	} else if k := d.at(d.Best); k != nil {
		t.say("Predicted latency: %.1f ms on %s (80%% interval: %.1f-%.1f ms).", k.ExpectedMs, k.Node,
			k.LowMs, k.HighMs)
	}
	h := &d.Hindsight
	if h.CameMs == 0 {
		return
	}
	took := "It took"
	if h.Cut {
		took = "It was aborted after"
	}
	switch {
	case h.Node == "" && len(d.Candidates) > 0 && d.Candidates[0].Estimate == api.SourceNone.String():
		t.say("%s %.1f ms; the %s had no measurements yet.", took, h.CameMs, d.term("function", "model"))
		return
	case h.Node == "":
		t.say("%s %.1f ms; no alternative was recorded.", took, h.CameMs)
		return
	}
	basis := fmt.Sprintf("predicted, 80%% interval: %.1f-%.1f ms", h.LowMs, h.HighMs)
	if h.Basis == HindsightMeasured {
		basis = "recently measured there in the same state"
	}
	t.say("%s %.1f ms. The best alternative, %s (%s), was estimated at %.1f ms (%s).",
		took, h.CameMs, h.Node, sandboxText(h.Sandbox, d.Model != ""), h.AlternativeMs, basis)
	switch {
	case h.SavedMs > 0:
		t.say("The decision saved %.1f ms, assuming the predicted run times.", h.SavedMs)
	case h.SavedMs < 0:
		t.say("The decision lost %.1f ms, assuming the predicted run times.", -h.SavedMs)
	default:
		t.say("The difference may be a prediction error, so it is not attributed to the decision.")
	}
}

func ms(d time.Duration) float64 { return float64(d) / float64(time.Millisecond) }
