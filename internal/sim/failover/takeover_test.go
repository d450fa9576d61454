package failover

import (
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/zonesched/takeover"
)

// watch gives the takeover machine an event.
func (s *scheduler) watch(ev takeover.Event) {
	actions := s.watcher.Step(s.now, ev, nil)
	if s.watcher.MissesPings(s.now) && s.bug != trustsSilence {
		s.missedPings++
	}
	for _, a := range actions {
		switch a.Kind {
		case takeover.ActWake:
			s.watched++
			wake := s.watched
			s.in(max(a.At.Sub(s.now), 0), func() {
				switch {
				case s.watched != wake:
				case s.partition < 0:
					s.watch(takeover.Event{Kind: takeover.EvDisconnected})
				default:
					s.watch(takeover.Event{Kind: takeover.EvWake})
				}
			})
		case takeover.ActProbe:
			response, nobody := takeover.Event{Kind: takeover.EvReply, Leader: s.leader()}, takeover.EvNoResponders
			s.toLeader(s.zone, "query", func(l *scheduler) {
				l.send(&s.process, "reply", func() {
					s.repliedAt = s.now
					s.watch(response)
				})
			}, func() { s.watch(takeover.Event{Kind: nobody, Leader: response.Leader}) })
		case takeover.ActAsk:
			s.hello("", &wire.Hello{Epoch: s.views[s.zone].Epoch, Leader: s.views[s.zone].Leader, Check: true})
		case takeover.ActCount:
			ev := takeover.Event{Kind: takeover.EvNodes}
			if ev.Reported, ev.WithoutHello, ev.Known = s.core.Inspect().Reported(a.Alive, a.Asked); s.bug == actsUnreached {
				ev.Reported, ev.Known = 1, 1
			}
			s.in(0, func() { s.watch(ev) })
			if s.bug != deposesAtReturn || 2*ev.Reported <= ev.Known {
				break
			}
			fallthrough
		case takeover.ActRevoke:
			s.checkDoubt()
			revoked := false
			s.elector.depose(s.views[s.zone].Epoch, func() {
				if !revoked {
					revoked = true
					s.watch(takeover.Event{Kind: takeover.EvRevoked})
				}
			})
		}
	}
}

// mayDepose checks that a standby replaces a leader only if it reaches more nodes itself.
func (s *scheduler) mayDepose(leader *scheduler) {
	late := s.now.Sub(s.moved) < 2*s.slow      // nodes' reports may still have been on their way when it was cut off
	late = late || s.routeReturns.After(s.now) // or they arrive although nothing reaches the nodes
	if leader.up && !leader.paused && s.reachedNodes() == 0 && leader.reachedNodes() > 0 && !late {
		s.violated("", "%s reaches no node, and replaces the leader %s, which reaches them", s.name, leader.name)
	}
}
