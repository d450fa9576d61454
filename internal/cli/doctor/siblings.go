package doctor

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/coordinator"
	"github.com/rubato-faas/rubato/internal/base/places"
)

// siblings checks the zones that could be homes of each other's functions, and the limits on their number.
func (c *checker) siblings(zones []coordinator.ZoneStatus) {
	members, withoutHomes, inRegions := map[string]int{}, map[string][]string{}, 0
	for i := range zones {
		d := &zones[i].Digest
		if places.Of(d).IsRegion() {
			inRegions++
		}
		group := d.SiblingGroup()
		if group == "" || d.Slots == 0 || zones[i].Stale {
			continue
		}
		members[group]++
		if !d.HomeZones {
			withoutHomes[group] = append(withoutHomes[group], d.Zone)
		}
	}
	const merge = "Move the nodes into fewer zones: see docs/guides/scale.md."
	if inRegions > api.MaxRegionZones {
		c.add(severityWarning, "cluster", fmt.Sprintf("its regions have %d zones, and the coordinators announce only the "+
			"first %d by name", inRegions, api.MaxRegionZones), merge)
	}
	for _, group := range slices.Sorted(maps.Keys(members)) {
		off := withoutHomes[group]
		switch n := members[group]; {
		case n-len(off) > api.MaxRegionZones:
			c.add(severityWarning, group,
				fmt.Sprintf("has %d zones, and only the first %d by name are home zones", n, api.MaxRegionZones), merge)
		case n > 1 && len(off) > 0:
			c.add(severityNote, group, "home zones are off in "+strings.Join(off, ", ")+
				", so a rarely called function starts in each zone that gets its calls",
				"For fewer cold starts, set zone.scheduler.home_zones to true on their schedulers (in site.yaml: "+
					"scheduler.zone.scheduler.home_zones). See docs/guides/scale.md.")
		}
	}
}
