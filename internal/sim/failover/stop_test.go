package failover

import (
	"time"

	"github.com/rubato-faas/rubato/zonesched/takeover"
)

// stopFor shuts a scheduler down gracefully, as an upgrade does, and starts it again after d.
func (s *scheduler) stopFor(d time.Duration) {
	if !s.up || s.paused || s.leaving {
		return
	}
	s.note("", "%s stops", s.name)
	s.leaving = true
	s.drainSource(func() {
		s.draining = true
		s.stopQueue()
		s.retire(s.now)
		s.exitWhenIdle(d)
	})
}

// retire lets a leader resign when another one can lead.
func (s *scheduler) retire(since time.Time) {
	if !s.views[s.zone].Mine {
		if !s.standsBy() {
			s.elector.resign()
		}
		return
	}
	responded := false
	response := func(o takeover.Offer) {
		if responded {
			return
		}
		responded = true
		resigns, asks := o.Resigns(s.now.Sub(since))
		if resigns {
			s.elector.resign()
		}
		if asks {
			s.in(takeover.RetryInterval, func() { s.retire(since) })
		}
	}
	for _, o := range s.zone.schedulers {
		s.send(&o.process, "standby", func() {
			offer, after := takeover.OfferOf(o.views[o.zone].Mine || o.leaving, o.core.Inspect().KnowsNodes(o.now))
			if offer == takeover.Yes {
				o.promised = o.now
			}
			o.in(after, func() { o.send(&s.process, "reply", func() { response(offer) }) })
		})
	}
	s.in(takeover.OfferTimeout, func() { response(takeover.No) })
}

func (s *scheduler) standsBy() bool { return s.now.Sub(s.promised) < takeover.OfferTTL }

func (s *scheduler) exitWhenIdle(d time.Duration) {
	if s.core.Inspect().Idle() && s.callers.Len() == 0 && s.async.Idle() && len(s.transits) == 0 && !s.standsBy() {
		s.elector.resign()
		s.killFor(d, s.kill, s.start)
	} else {
		s.in(10*time.Millisecond, func() { s.exitWhenIdle(d) })
	}
}
