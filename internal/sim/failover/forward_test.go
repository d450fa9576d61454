package failover

import (
	"slices"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/zonesched"
	"github.com/rubato-faas/rubato/zonesched/callers"
)

// shares let both zones forward calls to each other, and be homes if they have that setting.
var shares = []api.Share{
	{Class: api.SiblingsClass, From: "a", To: "b", Permille: 500},
	{Class: api.SiblingsClass, From: "b", To: "a", Permille: 500},
}

func (w *world) zone(name string) *zone {
	return w.zones[slices.IndexFunc(w.zones, func(z *zone) bool { return z.name == name })]
}

// forward takes a call to another zone.
func (s *scheduler) forward(a *zonesched.Action) {
	grant, inv := *a, a.Call
	if inv.Async && inv.IdemKey == "" {
		inv = callers.KeyedByID(inv)
	}
	s.deliver(&transit{to: s.world.zone(a.To), grant: &grant, respond: func(ans *wire.Response) {
		s.step(&zonesched.Event{Kind: zonesched.EvForwardDone, ID: grant.ID, Response: ans})
	}}, inv, a.Resumed)
}

// onGrant takes another zone's grant. A higher epoch means that it has a new leader.
func (s *scheduler) onGrant(g *wire.Grant) {
	z := s.world.zone(g.From)
	s.sees(z, s.views[z].Granted(g.Epoch))
	s.step(&zonesched.Event{Kind: zonesched.EvGrant, Grant: g})
}

// queryTimeout limits the wait for the reply to a query.
const queryTimeout = 5 * time.Second

// askHeld asks another zone which calls of this zone it has.
func (s *scheduler) askHeld(zone string) {
	ev, own := &zonesched.Event{Kind: zonesched.EvHeld, ID: zone, Err: api.ErrUnavailable}, s.core.Epoch()
	responded := false
	got := func() {
		if !responded {
			responded = true
			s.step(ev)
		}
	}
	s.toLeader(s.world.zone(zone), "query", func(l *scheduler) {
		held := l.core.HeldFor(l.now, s.zone.name, own)
		l.send(&s.process, "reply", func() { ev.Held, ev.Err = held, nil; got() })
	}, got)
	s.in(queryTimeout, got)
}
