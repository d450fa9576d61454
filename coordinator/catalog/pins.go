package catalog

import (
	"maps"
	"slices"
)

// PinnedZones returns the zones that tenants' limits or the pins of callable versions name, in order.
func (c *Catalog) PinnedZones() []string {
	named := map[string]bool{}
	add := func(zones []string) {
		for _, zone := range zones {
			named[zone] = true
		}
	}
	for _, e := range c.entries {
		switch f := e.Function; {
		case e.Deleted:
		case e.Resource != nil && e.Resource.Account != nil:
			add(e.Resource.Account.Limits.Zones)
		case f != nil:
			for i := range f.Versions {
				if v := &f.Versions[i]; v == f.Current() || slices.Contains(f.Published, v.Version) {
					add(v.Sites)
				}
			}
		}
	}
	return slices.Sorted(maps.Keys(named))
}
