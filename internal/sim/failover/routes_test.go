package failover

import (
	"slices"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/zonesched/takeover"
)

// way is one direction between two processes.
type way struct{ from, to *process }

// breakWays loses all messages on these ways for d. Their servers notice that after a while, or at once if the route is
// reset. From then on, a request has no responders.
func (w *world) breakWays(d time.Duration, ways []way) {
	if slices.ContainsFunc(ways, w.isBroken) {
		return
	}
	noticedAt := w.now.Add(time.Duration(w.rng.IntN(2)) * w.between(0, 4*time.Second))
	for _, way := range ways {
		w.note("", "the route from %s to %s is broken for %v", way.from.name, way.to.name, d)
		w.broken[way] = noticedAt
		for _, p := range []*process{way.from, way.to} {
			p.routeReturns = latest(p.routeReturns, w.now.Add(d))
		}
		w.after(d, func() { delete(w.broken, way) })
	}
}

func latest(a, b time.Time) time.Time { return slices.MaxFunc([]time.Time{a, b}, time.Time.Compare) }

func (w *world) isBroken(way way) bool {
	_, isBroken := w.broken[way]
	return isBroken
}

// knowsOf reports whether the server of p knows the subscriptions of another process.
func (p *process) knowsOf(other *process) bool {
	noticedAt, isBroken := p.broken[way{p, other}]
	return !isBroken || p.now.Before(noticedAt)
}

// route returns the ways between the servers of two schedulers. With hasNodes, each server also has a node.
func (s *scheduler) route(to *scheduler, hasNodes, bothWays bool) (ways []way) {
	clients := func(s *scheduler) []*process {
		if hasNodes {
			return []*process{&s.process, &s.zone.nodes[slices.Index(s.zone.schedulers, s)].process}
		}
		return []*process{&s.process}
	}
	for _, a := range clients(s) {
		for _, b := range clients(to) {
			ways = append(ways, way{a, b})
			if bothWays {
				ways = append(ways, way{b, a})
			}
		}
	}
	return ways
}

// breakRoute breaks the route to one other scheduler, in one direction or both.
func (s *scheduler) breakRoute(d time.Duration) {
	others := slices.DeleteFunc(slices.Clone(s.zone.schedulers), func(o *scheduler) bool { return o == s })
	from, to := s, others[s.rng.IntN(len(others))]
	if s.rng.IntN(2) == 0 {
		from, to = to, from
	}
	s.breakWays(d, from.route(to, s.rng.IntN(2) == 0, s.rng.IntN(2) == 0))
}

// returnLate cuts off, pauses or kills a scheduler for d. Its route to the leader returns seconds after the others.
func (s *scheduler) returnLate(d time.Duration) {
	switch s.rng.IntN(3) {
	case 0:
		s.cutFor(d, 1)
	case 1:
		s.pauseFor(d, s.wake)
	case 2:
		s.killFor(d, s.kill, s.start)
	}
	s.after(d-time.Millisecond, func() {
		for _, leader := range s.zone.schedulers {
			if leader != s && leader.up && leader.serves {
				s.breakWays(s.between(time.Second, 3*time.Second), s.route(leader, true, true))
			}
		}
	})
}

// noticedCut is how long a scheduler is cut off until it has certainly found out.
const noticedCut = leaseTTL + time.Second

// checkDoubt checks that a scheduler deposes no healthy leader between its return and a reply of any leader. It may if
// its route is still broken after takeover.RouteGrace.
func (s *scheduler) checkDoubt() {
	i := slices.IndexFunc(s.zone.schedulers, func(l *scheduler) bool {
		return l != s && l.up && !l.paused && l.core.Epoch() == s.views[s.zone].Epoch
	})
	if i < 0 || 2*s.zone.schedulers[i].reachedNodes() <= len(s.zone.nodes) {
		return
	}
	if !s.repliedAt.After(s.returnedAt) && s.now.Sub(s.returnedAt) < takeover.RouteGrace {
		s.violated("", "%s has just returned, and deposes the healthy leader %s", s.name, s.zone.schedulers[i].name)
	}
}

func (s *scheduler) reachedNodes() (count int) {
	for _, n := range s.zone.nodes {
		isBroken := s.isBroken(way{&s.process, &n.process}) || s.isBroken(way{&n.process, &s.process})
		if n.up && !n.paused && n.partition == s.partition && s.partition >= 0 && !isBroken {
			count++
		}
	}
	return count
}

func TestBrokenRouteChangesTheLeaderAtMostOnce(t *testing.T) {
	for f, most := range map[fault]int{oneBrokenRoute: 1, oneLateRoute: 0} {
		for seed := uint64(2); seed <= 40; seed += 2 { // these have one zone
			w := simulate(seed, none, nil, f)
			if changes := w.zones[0].terms - 1; changes > most {
				w.violated("", "the leader has changed %d times", changes)
			}
			if w.violation != "" {
				t.Errorf("fault %d, seed %d: %s\n%s", f, seed, w.violation, explain(seed, f))
				break
			}
		}
	}
}
