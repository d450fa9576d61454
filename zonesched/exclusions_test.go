package zonesched

import (
	"slices"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/zonesched/record"
)

func TestDecisionCountsExcludedNodes(t *testing.T) {
	w := newWired(t, 6, 2, nil)
	nodes := w.z.fleet.nodes
	nodes[0].health.avoidUntil = w.now.Add(time.Minute)
	nodes[1].health.avoidUntil = w.now.Add(time.Minute)
	nodes[2].health.diskFailed = true
	nodes[4].health.leaving = true
	w.arrive(api.Invocation{FailedOn: []string{"n3"}})
	want := record.Exclusions{
		{Reason: record.Paused, Nodes: 2, First: "n0"}, {Reason: record.DiskFailed, Nodes: 1, First: "n2"},
		{Reason: record.FailedBefore, Nodes: 1, First: "n3"}, {Reason: record.Leaving, Nodes: 1, First: "n4"},
	}
	if d, _ := w.view().Decision("c"); !slices.Equal(d.Excluded, want) || w.in["c"] != "n5/1" {
		t.Errorf("it runs in %q, and has excluded %v", w.in["c"], d.Excluded)
	}
	w.explains("c", "Excluded: n2 has a failed disk.")
}
