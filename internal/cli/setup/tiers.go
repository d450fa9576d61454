package setup

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/rubato-faas/rubato/api"
)

// SetTiers applies flags of the form [ZONE=]TIER to the machines of some places. The hub is a Region without a name.
// Without ZONE, a flag is for all zones that no other flag names.
func SetTiers(flags []string, places ...Region) error {
	for _, flag := range flags {
		zone, tier, named := strings.Cut(flag, "=")
		if !named {
			tier = flag
		}
		if tier != "edge" && tier != "core" {
			return fmt.Errorf("%w: --tier %q: want edge or core, or for one zone such as ledger=core", api.ErrInvalid, flag)
		}
		used := false
		for _, place := range places {
			for i := range place.Machines {
				switch m := &place.Machines[i]; {
				case !named:
					m.Tier = cmp.Or(m.Tier, tier)
					used = true
				case zone == cmp.Or(m.Zone, place.Name, defaultZone):
					m.Tier = tier
					used = true
				}
			}
		}
		if !used {
			return fmt.Errorf("%w: --tier %s: this command adds no machine to such a zone", api.ErrInvalid, flag)
		}
	}
	return nil
}

// tierOf returns the tier of a new zone. named is the one that the operator has named, or "".
func (p *Plan) tierOf(zone, place, named string) (string, error) {
	atEdgeSite := !p.At(place).Trusted()
	switch {
	case atEdgeSite && named == "core":
		return "", fmt.Errorf("%w: --tier core: the zones of an edge site are edge zones. For a data centre, use --region",
			api.ErrInvalid)
	case atEdgeSite:
		return "edge", nil
	case named != "":
		return named, nil
	case strings.Contains(zone, "edge"):
		p.EdgeByName = append(p.EdgeByName, zone)
		return "edge", nil
	}
	return "core", nil
}
