package testbed

import "testing"

func TestFaultyNodeShareCountsOnlyTheFault(t *testing.T) {
	on := func(node int, atMs float64) outcome {
		return outcome{AtMs: atMs, Calls: []call{{Node: nodeName(node)}}}
	}
	trial := Trial{WarmupMs: 1000, DurationMs: 8000}
	outcomes := []outcome{on(0, 1900), on(0, 2000), on(1, 3000), on(2, 4000), on(3, 7900), on(0, 8000)}
	if got := faultyNodeShare(&trial, outcomes); got != .25 {
		t.Errorf("share %v", got)
	}
}
