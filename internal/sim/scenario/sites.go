package scenario

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/sim"
)

// Place is how a function behaves in a zone: see sim.Place.
type Place struct {
	Run   float64 `yaml:"run"`
	Fails bool    `yaml:"fails"`
}

// maxPlaceFactor limits Place.Run.
const maxPlaceFactor = 1000

func (z *Zone) tier() string {
	if z.Site {
		return cmp.Or(z.Tier, "edge")
	}
	return cmp.Or(z.Tier, "core")
}

// expandZones replaces each group of zones by its members.
func (s *Scenario) expandZones() error {
	var zones []Zone
	for _, z := range s.Zones {
		if z.Count < 0 || z.Count > 0 && z.Count > sim.MaxZones-len(zones) {
			return fmt.Errorf("%w: zone %.60q: count %d: want 1-%d zones in all", api.ErrInvalid, z.Name, z.Count,
				sim.MaxZones)
		}
		if z.Count == 0 {
			zones = append(zones, z)
		}
		for i := range z.Count {
			member := z
			member.Name, member.group, member.Count = z.Name+"-"+strconv.Itoa(i), z.Name, 0
			zones = append(zones, member)
		}
	}
	s.Zones = zones
	return nil
}

// zonesNamed returns the index of a zone, or those of a group's members.
func (s *Scenario) zonesNamed(name string) (at []int) {
	for i := range s.Zones {
		if z := &s.Zones[i]; z.Name == name || z.group != "" && z.group == name {
			at = append(at, i)
		}
	}
	return at
}

// zoneSet is like zonesNamed, but an empty name means all zones.
func (s *Scenario) zoneSet(name string) (sim.ZoneSet, error) {
	zones := s.zonesNamed(name)
	if name != "" && len(zones) == 0 {
		return nil, fmt.Errorf("%w: zone %.60q: want the name of a zone or a group", api.ErrInvalid, name)
	}
	return zones, nil
}

// places returns sim.Function.Places.
func (s *Scenario) places(f *Function) (map[string]sim.Place, error) {
	places := map[string]sim.Place{}
	for _, name := range slices.Sorted(maps.Keys(f.In)) {
		zones, place := s.zonesNamed(name), f.In[name]
		if len(zones) == 0 || !(place.Run >= 0 && place.Run <= maxPlaceFactor) {
			return nil, fmt.Errorf("%w: function %s: in %.60q, run %v: want the name of a zone, and a factor of 0-%d",
				api.ErrInvalid, f.Name, name, place.Run, maxPlaceFactor)
		}
		for _, i := range zones {
			places[s.Zones[i].Name] = sim.Place(place)
		}
	}
	return places, nil
}
