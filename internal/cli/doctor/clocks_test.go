package doctor

import (
	"testing"
	"time"
)

// Of two machines, neither is a majority, however many daemons it runs. The local clock decides.
func TestClocksOfTwoMachines(t *testing.T) {
	const step = 2 * time.Hour
	const first = "scheduler edge/a, node edge/a, coordinator a"
	for _, c := range []struct {
		a, b time.Duration
		want string
	}{
		{step, step, ""},
		{0, step, "node edge/b: its clock is 2h0m0s ahead of that of scheduler edge/a"},
		{0, -step, "node edge/b: its clock is 2h0m0s behind that of scheduler edge/a"},
		{step, 0, first + ": its clock is 2h0m0s ahead of that of node edge/b"},
		{-step, 0, first + ": its clock is 2h0m0s behind that of node edge/b"},
	} {
		check := checker{daemons: []daemonInfo{
			{name: "scheduler edge/a", ahead: c.a}, {name: "node edge/a", ahead: c.a},
			{name: "node edge/b", ahead: c.b}, {name: "coordinator a", ahead: c.a},
		}}
		check.clocks()
		got := ""
		for _, f := range check.Findings {
			got += joinPlaces(f.Where) + ": " + f.Problem
		}
		if got != c.want {
			t.Errorf("a is %v ahead and b %v: got %q, want %q", c.a, c.b, got, c.want)
		}
	}
}
