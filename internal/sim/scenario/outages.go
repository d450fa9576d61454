package scenario

import (
	"fmt"
	"slices"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/sim"
)

// Outage is the failure of a zone's leader, or with Lost of the whole zone.
type Outage struct {
	At   Duration `yaml:"at"`
	Zone string   `yaml:"zone"`
	Lost bool     `yaml:"lost"`
}

func (s *Scenario) outages(cfg *sim.Config) error {
	for _, o := range s.Outages {
		zone := slices.IndexFunc(s.Zones, func(z Zone) bool { return z.Name == o.Zone })
		if zone < 0 {
			return fmt.Errorf("%w: outage at %v: no zone %.60q; the zones of a group are NAME-0, NAME-1 and so on",
				api.ErrInvalid, time.Duration(o.At), o.Zone)
		}
		cfg.Outages = append(cfg.Outages, sim.Outage{At: time.Duration(o.At), Zone: zone, Lost: o.Lost})
	}
	return nil
}
