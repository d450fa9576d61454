package setup

import (
	"fmt"

	"github.com/rubato-faas/rubato/api"
)

// SetZoneRegion gives the zones of machines at the hub a region, which makes its core zones siblings.
func SetZoneRegion(machines []Named, region string) error {
	switch {
	case region == "":
		return nil
	case region == api.DefaultRegion:
		return fmt.Errorf("%w: --zone-region %s is the default, which makes no siblings: choose another name",
			api.ErrInvalid, region)
	case len(machines) == 0:
		return fmt.Errorf("%w: --zone-region needs the machines of new zones, as ZONE/NAME=ADDRESS", api.ErrInvalid)
	}
	for i := range machines {
		machines[i].ZoneRegion = region
	}
	return api.CheckName("--zone-region", region)
}

// checkZoneLimits fails if the coordinators would leave out a zone, now that the plan has this one.
func (p *Plan) checkZoneLimits(name string) error {
	inRegions, siblings, added := 0, 0, p.Zones[name]
	for _, z := range p.Zones {
		if p.At(z.Site).IsRegion() {
			inRegions++
		}
		if z == added {
			siblings++
		}
	}
	var limit string
	switch {
	case len(p.Zones) > api.MaxZones:
		limit = fmt.Sprintf("a cluster can have %d zones", api.MaxZones)
	case p.At(added.Site).IsRegion() && inRegions > api.MaxRegionZones:
		limit = fmt.Sprintf("all regions together can have %d zones", api.MaxRegionZones)
	case added.Tier == "core" && siblings > api.MaxRegionZones:
		limit = fmt.Sprintf("region %s can have %d zones", added.Region, api.MaxRegionZones)
	default:
		return nil
	}
	return fmt.Errorf("%w: zone %s: %s: add its machines to an existing zone", api.ErrInvalid, name, limit)
}
