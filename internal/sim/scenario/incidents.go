package scenario

import (
	"fmt"
	"slices"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/sim"
)

// Incident is a temporary disturbance: see sim.Incident.
type Incident struct {
	Kind     string   `yaml:"kind"`
	At       Duration `yaml:"at"`
	For      Duration `yaml:"for"`
	Function string   `yaml:"function"`
	Nodes    int      `yaml:"nodes"`
	Zone     string   `yaml:"zone"`
}

func (s *Scenario) incidents(cfg *sim.Config) error {
	for _, in := range s.Incidents {
		at, functions := time.Duration(in.At), s.named(in.Function)
		lasts := slices.Contains([]string{sim.Stuck, sim.Fail, sim.Drain, sim.Down}, in.Kind) && in.For > 0 && in.Nodes >= 0
		deploys := in.Kind == sim.Deploy && in.Function != ""
		zones, err := s.zoneSet(in.Zone)
		switch {
		case err != nil:
			return err
		case in.Function != "" && len(functions) == 0:
			return fmt.Errorf("%w: incident at %v: no function %.60q", api.ErrInvalid, at, in.Function)
		case !lasts && !deploys, cfg.Router.Kind != sim.NoRouter:
			return fmt.Errorf("%w: incident at %v: want stuck, fail, drain or down for some time on 0 or more nodes, "+
				"or deploy with a function, in zones that have a scheduler", api.ErrInvalid, at)
		}
		cfg.Incidents = append(cfg.Incidents, sim.Incident{
			Kind: in.Kind, At: at, Until: at + time.Duration(in.For), Functions: functions, Nodes: in.Nodes, Zones: zones,
		})
	}
	return nil
}
