package doctor

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"
)

// maxClockSkew is how far clocks may be apart. Network latency makes the difference look larger than it is.
const maxClockSkew = 2 * time.Second

// clocks compares all clocks with that of the median machine.
func (c *checker) clocks() {
	machines := onePerMachine(c.daemons)
	if len(machines) == 0 {
		return
	}
	slices.SortStableFunc(machines, func(a, b daemonInfo) int { return cmp.Compare(a.ahead, b.ahead) })
	median := machines[len(machines)/2]
	if other := machines[(len(machines)-1)/2]; other.ahead.Abs() < median.ahead.Abs() {
		median = other // the local clock breaks a tie
	}
	agree := 0
	for _, m := range machines {
		if (m.ahead - median.ahead).Abs() <= maxClockSkew {
			agree++
		}
	}
	reference := "most others"
	if agree*2 <= len(machines) {
		reference = "that of " + median.name
	}
	for _, d := range c.daemons {
		skew, way := d.ahead-median.ahead, "ahead of"
		if skew < 0 {
			skew, way = -skew, "behind"
		}
		if skew > maxClockSkew {
			c.add(severityWarning, d.name, fmt.Sprintf("its clock is %v %s %s", skew.Round(time.Second), way, reference),
				"Synchronize the clocks with NTP, for example with chrony. "+
					"Certificate validation and log ordering depend on it.")
		}
	}
}

// onePerMachine returns the first daemon of each name, without its kind and zone. "rubato site" gives all daemons of a
// machine the same name.
func onePerMachine(all []daemonInfo) (out []daemonInfo) {
	seen := map[string]bool{}
	for _, d := range all {
		if name := d.name[strings.LastIndexAny(d.name, " /")+1:]; !seen[name] {
			seen[name], out = true, append(out, d)
		}
	}
	return out
}
