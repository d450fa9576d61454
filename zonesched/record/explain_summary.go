package record

import (
	"slices"
	"strings"
)

// Summary is the short form of Explain. It depends only on the encoded fields of a Decision, so a gateway can also
// make it for the record of an older leader.
type Summary struct {
	// Headline has the sentences of Explain that say why the call waited, where it went and how it ended.
	Headline string  `json:"headline"`
	Phases   []Phase `json:"phases,omitempty"`
	// Exclusions has a text for each entry of Decision.Excluded.
	Exclusions []string `json:"exclusions,omitempty"`
}

// Phase is a part of a call's time.
type Phase struct {
	Kind string  `json:"kind"` // wait, start, run or net
	Name string  `json:"name"`
	Ms   float64 `json:"ms"`
}

// Summarize returns the summary of the decision.
func (d *Decision) Summarize() Summary {
	d = d.forText()
	t := &text{}
	d.explainWait(t)
	d.explainForward(t)
	d.explainKey(t)
	if d.Ended {
		d.explainEnd(t)
	}
	lines := strings.Split(strings.TrimSpace(t.String()), "\n")
	lines = slices.DeleteFunc(lines, func(line string) bool { return strings.HasPrefix(line, " ") }) // details
	s := Summary{Headline: strings.Join(lines, " "), Phases: d.phases()}
	for _, e := range d.Excluded {
		s.Exclusions = append(s.Exclusions, e.String())
	}
	return s
}

// phases returns the phases in order, without those that took no time.
func (d *Decision) phases() []Phase {
	m, backlogMs := &d.Timing, d.BacklogMs
	if d.Async { // 0.11.0 records this wait only as a part of the limit's
		backlogMs = max(backlogMs, d.Limit.WaitedMs-m.QueueMs)
	}
	heldMs := min(m.QueueMs, max(d.Limit.WaitedMs-backlogMs, 0))
	fetch := "Fetch"
	if m.S3.Misses > 0 && len(d.Hints) > 0 {
		fetch = "Fetch (with S3 downloads)"
	}
	return slices.DeleteFunc([]Phase{
		{"wait", "Backlog (since acceptance)", backlogMs},
		{"wait", "Concurrency limit", heldMs},
		{"wait", "Queue (for a slot)", m.QueueMs - heldMs},
		{"wait", "Delay (for a better node)", m.DelayMs},
		{"start", fetch, m.FetchMs},
		{"start", d.term("Init (sandbox start)", "Load (of the model)"), m.InitMs},
		{"run", "Run", m.RunMs},
		{"net", "Network (scheduler to node and back)", m.NetMs},
	}, func(p Phase) bool { return p.Ms < 0.05 })
}
