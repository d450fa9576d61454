package hubclock

import (
	"path/filepath"
	"testing"
	"time"
)

func TestClockOutlastsWrongClocks(t *testing.T) {
	file := filepath.Join(t.TempDir(), "time")
	year := func(y int) time.Time { return time.Date(y, 3, 1, 0, 0, 0, 0, time.UTC) }
	var wall time.Time
	var c *Clock
	for _, step := range []struct {
		name            string
		restart         bool
		wall, hub, want int // years; the hub's is 0 while offline
	}{
		{"first start without a clock", true, 1970, 2027, 2027},
		{"offline boot without a clock", true, 1970, 0, 2027},
		{"offline boot after a year", true, 2028, 0, 2028},
		{"linked", false, 2028, 2028, 2028},
		{"the hub jumps", false, 2028, 2032, 2028},
		{"the site jumps", false, 2032, 0, 2028},
		{"both agree", false, 2029, 2029, 2029},
	} {
		wall = year(step.wall)
		if step.restart {
			c = Open(file, func() time.Time { return wall })
		}
		if step.hub != 0 {
			if err := c.Observe(year(step.hub)); err != nil {
				t.Fatal(err)
			}
		}
		if now, _ := c.Now(); now.Year() != step.want {
			t.Errorf("%s: got %v, want %d", step.name, now, step.want)
		}
	}
}
