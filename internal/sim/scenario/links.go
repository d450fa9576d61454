package scenario

import (
	"cmp"
	"fmt"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/sim"
)

// Link connects two zones. It has a round-trip time and a bandwidth for each direction: see sim.Link.
type Link struct {
	From     string       `yaml:"from"`
	To       string       `yaml:"to"`
	RTT      Duration     `yaml:"rtt"`
	Mbps     float64      `yaml:"mbps"`
	DownMbps float64      `yaml:"down_mbps"`
	Changes  []LinkChange `yaml:"changes"`
}

// LinkChange is the state of a link from a time on. Without bandwidths, it has those of its Link.
type LinkChange struct {
	At       Duration `yaml:"at"`
	Mbps     float64  `yaml:"mbps"`
	DownMbps float64  `yaml:"down_mbps"`
	Cut      bool     `yaml:"cut"`
}

// links adds the links between zones.
func (s *Scenario) links(cfg *sim.Config) error {
	for _, l := range s.Network.Links {
		from, to := s.zonesNamed(l.From), s.zonesNamed(l.To)
		if len(from) == 0 || len(to) != 1 {
			return fmt.Errorf("%w: link from %.60q to %.60q: want the names of zones; only the first may be a group",
				api.ErrInvalid, l.From, l.To)
		}
		way := cfg.Between
		if l.RTT > 0 {
			way = time.Duration(l.RTT) / 2
		}
		if len(l.Changes) > maxChanges {
			return fmt.Errorf("%w: link from %s: %d changes: want at most %d", api.ErrInvalid, l.From, len(l.Changes),
				maxChanges)
		}
		link := sim.Link{B: to[0], Latency: way, Mbps: l.Mbps, DownMbps: l.DownMbps}
		for _, c := range l.Changes {
			link.Changes = append(link.Changes, sim.LinkChange{
				At: time.Duration(c.At), Mbps: cmp.Or(c.Mbps, l.Mbps), DownMbps: cmp.Or(c.DownMbps, l.DownMbps), Cut: c.Cut,
			})
		}
		for _, a := range from {
			link.A = a
			cfg.Links = append(cfg.Links, link)
		}
	}
	return nil
}
