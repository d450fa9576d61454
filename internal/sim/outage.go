package sim

import (
	"slices"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/zonesched"
)

// Outage is the failure of a zone's leader, or of the whole zone. It shows what that does to placement and cold starts.
// All calls in progress there fail: how real leaders resume them is the subject of package failover.
type Outage struct {
	At   time.Duration
	Zone int
	// Lost: the zone and its nodes never return, and its open streams call the other zones in turn. Otherwise a new
	// leader takes over at once, with the predictor, the shares and the stored histories of calls.
	Lost bool
}

func (s *shard) fail(o *Outage) {
	if s.lost {
		return
	}
	for i := range s.calls.slots {
		if c := &s.calls.slots[i]; c.live {
			s.respond(&wire.Response{ID: c.id, Code: api.CodeUnavailable, Message: "the zone's leader has failed"})
		}
	}
	if !o.Lost {
		s.replaceLeader()
		return
	}
	s.lost = true
	for i := range s.fleet.nodes {
		s.fleet.crash(int32(i))
	}
}

func (s *shard) replaceLeader() {
	old, epoch := s.core.Inspect(), s.core.Epoch()
	histories, _ := old.Histories()
	s.earlierPrewarms += old.Counters().Prewarmed
	s.core, _ = zonesched.New(s.coreConfig) // it was valid for the first leader
	if s.installed != nil {
		s.install(s.installed)
	}
	epoch.Revision++
	s.lead(epoch)
	s.step(&zonesched.Event{Kind: zonesched.EvShares, Shares: s.shares})
	s.step(&zonesched.Event{Kind: zonesched.EvHistories, Histories: histories})
}

// redirect gives a call of a lost zone to another one, as a load balancer would.
func (s *shard) redirect(fn int32, number uint64, inv *api.Invocation) {
	zones := uint64(len(s.w.shards))
	for turn := range zones {
		to := s.w.shards[(mix(number)+turn)%zones]
		if !s.cfg.losesZone(int(to.index)) {
			const redirected = 1 << 39 // keeps the number, and so the call's noise, apart from that zone's own
			s.net.postAt(s.now, to.index, evDo, func() { to.begin(fn, number|redirected, inv, noCaller) })
			return
		}
	}
}

func (c *Config) losesZone(zone int) bool {
	return slices.ContainsFunc(c.Outages, func(o Outage) bool { return o.Lost && o.Zone == zone })
}
