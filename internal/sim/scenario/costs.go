package scenario

import (
	"fmt"
	"slices"
	"time"
)

// MeasureCosts makes runs time the cores of leaders and coordinator on this machine, and describe that in notes.
func (s *Scenario) MeasureCosts() {
	began := time.Now()
	s.stopwatch = func() time.Duration { return time.Since(began) }
}

func (s *Scenario) costNotes(r *Run) []string {
	c, seconds := &r.costs, time.Duration(s.Duration-s.Warmup).Seconds()
	percent := func(d time.Duration) float64 { return 100 * d.Seconds() / seconds }
	leaders := slices.Sorted(slices.Values(c.Leaders))
	return []string{
		fmt.Sprintf("leaders: their cores were busy for %.1f %% of the simulated time (median), and at most %.1f %%",
			percent(leaders[len(leaders)/2]), percent(leaders[len(leaders)-1])),
		fmt.Sprintf("coordinator: its planner was busy for %.2f %%, and committed %d tables of shares",
			percent(c.Planner), c.Tables),
		fmt.Sprintf("between zones: %.0f messages and %.2f MB per second",
			float64(c.Messages)/seconds, float64(r.LinkBytes)/1e6/seconds),
		fmt.Sprintf("sandboxes: %.1f GB on average", c.SandboxMB/1000),
	}
}
