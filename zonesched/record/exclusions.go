package record

import (
	"cmp"
	"fmt"
	"slices"
)

// Reason says why a node may not take a call. It is empty if the node may.
type Reason string

// The reasons. Their values appear in JSON.
const (
	Unfit        Reason = "labels"
	TooSmall     Reason = "too_small"
	Drained      Reason = "drained"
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
	Drained:      "is drained",
	Paused:       "is unavailable, for example silent, in quarantine or kept for a large call",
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
	First  string `json:"first,omitempty"` // name of the first of them
}

// String describes the nodes and their reason.
func (e Exclusion) String() string {
	why := cmp.Or(reasonTexts[e.Reason], "has the reason "+string(e.Reason))
	switch {
	case e.First == "":
		return fmt.Sprintf("Excluded nodes: %d. Each %s.", e.Nodes, why)
	case e.Nodes == 1:
		return fmt.Sprintf("Excluded: %s %s.", e.First, why)
	}
	return fmt.Sprintf("Excluded: %s and %d more. Each %s.", e.First, e.Nodes-1, why)
}

// Exclusions has each reason at most once.
type Exclusions []Exclusion

// Add counts a node, unless its reason is empty.
func (all *Exclusions) Add(node string, why Reason) {
	if why == "" {
		return
	}
	if i := slices.IndexFunc(*all, func(e Exclusion) bool { return e.Reason == why }); i >= 0 {
		(*all)[i].Nodes++
		return
	}
	*all = append(*all, Exclusion{why, 1, node})
}

func (all Exclusions) explain(t *text) {
	for _, e := range all {
		t.say("  %s", e)
	}
}
