package catalog

import (
	"maps"
	"slices"

	"github.com/rubato-faas/rubato/api"
)

// PinnedZones returns the zones that tenants' limits or the pins of callable versions name, in order.
func (c *Catalog) PinnedZones() []string { return slices.Sorted(maps.Keys(c.pins)) }

// countPins updates PinnedZones for an entry that is added, or with by = -1 removed.
func (c *Catalog) countPins(e *Entry, by int) {
	add := func(zones []string) {
		for _, zone := range zones {
			c.pins[zone] += by
			if c.pins[zone] == 0 {
				delete(c.pins, zone)
			}
		}
	}
	switch f := e.Function; {
	case e.Deleted:
	case e.Resource != nil && e.Resource.Account != nil:
		add(e.Resource.Account.Limits.Zones)
	case f != nil:
		for i := range f.Versions {
			v := &f.Versions[i]
			callable := v == f.Current() || slices.Contains(f.Published, v.Version)
			if callable && !v.HasZonePattern() { // with a pattern, no call is forwarded
				add(v.Sites)
			}
		}
	}
}

// PatternVersion is the oldest version of the log that has patterns of zones, in pins and in schedules.
const PatternVersion = 8

// ResolvePatterns replaces patterns by pins for a zone's scheduler, if it reads an older version of the log. Newer
// schedulers do that themselves, since their gateways must show and keep the pattern.
func ResolvePatterns(functions []api.Function, published map[string]api.Published, zone string, reads int) {
	if reads >= PatternVersion {
		return
	}
	for i := range functions {
		functions[i] = functions[i].InZone(zone)
		versions := published[functions[i].ID()].Versions
		for j := range versions {
			versions[j] = versions[j].InZone(zone)
		}
	}
}
