package record

import (
	"cmp"
	"slices"
)

// Reason says why a node may not take a call. It is empty if the node may.
type Reason string

// The reasons. Their values appear in JSON.
const (
	Unfit        Reason = "labels"
	TooSmall     Reason = "too_small"
	Paused       Reason = "paused"
	DiskFailed   Reason = "disk_failed"
	Avoided      Reason = "avoided"
	FailedBefore Reason = "failed_before"
	Leaving      Reason = "leaving"
	Headroom     Reason = "headroom"
	OwnCallers   Reason = "own_callers"
)

var reasonTexts = map[Reason]string{
	Unfit:        "lacks a label or runtime that the function needs",
	TooSmall:     "has less memory than the function",
	Paused:       "is drained, silent, in quarantine or kept for a large call",
	DiskFailed:   "has a failed disk",
	Avoided:      "is avoided by the function",
	FailedBefore: "has failed this call before",
	Leaving:      "is leaving, and starts no sandbox",
	Headroom:     "keeps its capacity for others, since this function is stuck (its calls run far longer than usual)",
	OwnCallers:   "keeps its capacity for this zone's own callers",
}

// Exclusion counts the nodes that one decision has looked at, and could not use for one reason.
type Exclusion struct {
	Reason Reason `json:"reason"`
	Nodes  int    `json:"nodes"`
}

// Exclusions has each reason at most once.
type Exclusions []Exclusion

// Add counts a node, unless its reason is empty.
func (all *Exclusions) Add(why Reason) {
	if why == "" {
		return
	}
	if i := slices.IndexFunc(*all, func(e Exclusion) bool { return e.Reason == why }); i >= 0 {
		(*all)[i].Nodes++
		return
	}
	*all = append(*all, Exclusion{why, 1})
}

func (all Exclusions) explain(t *text) {
	for _, e := range all {
		t.say("  Excluded nodes: %d. Each %s.", e.Nodes, cmp.Or(reasonTexts[e.Reason], "has the reason "+string(e.Reason)))
	}
}
