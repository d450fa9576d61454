package failover

import (
	"slices"
	"time"

	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/nodeagent"
)

// firstMachine is the part of the bus for the first scheduler and node of a zone, while they are isolated.
const firstMachine = 2

// isolateFor cuts off a machine that has the scheduler, a node and a server of the bus, if no node is cut off yet.
func (s *scheduler) isolateFor(d time.Duration) {
	i := slices.Index(s.zone.schedulers, s)
	whole := !slices.ContainsFunc(s.zone.nodes, func(n *node) bool { return n.partition != 0 })
	if n := s.zone.nodes[i]; whole && s.partition == 0 {
		part := firstMachine + i + len(s.zone.nodes)*slices.Index(s.zones, s.zone)
		s.cutFor(d, part)
		n.cutFor(d, part)
		s.etcdFor(d)
	}
}

// isolateWithHalf drains one of the three nodes, and then cuts off the leader's machine with one of the other two.
func (w *world) isolateWithHalf(z *zone) {
	leader, standby := z.leaderAndStandby()
	z.nodes[slices.Index(z.schedulers, standby)].step(&nodeagent.Event{Kind: nodeagent.EvService, Out: true})
	w.after(w.between(2*time.Second, 4*time.Second), func() { leader.isolateFor(7 * time.Second) })
}

// loseNodesFirst cuts the leader off from the bus, and then its machine from everything. Its nodes count as lost while
// etcd's last confirmation is recent. The standbys lack etcd meanwhile, so they cannot depose it.
func (w *world) loseNodesFirst(z *zone) {
	leader, _ := z.leaderAndStandby()
	alone := w.between(2*time.Second, 2400*time.Millisecond)
	for _, s := range z.schedulers {
		if s != leader {
			s.etcdFor(alone)
		}
	}
	leader.cutFor(alone, 1)
	w.after(alone+time.Millisecond, func() { leader.isolateFor(5 * time.Second) })
}

// checkRetry checks that an isolated leader does not start a call that it had sent to a healthy node, while all other
// nodes are healthy, too. It may if etcd has confirmed it since that node counted as lost: that is an ordinary retry,
// even if a partition begins just before its dispatch.
func (s *scheduler) checkRetry(m *wire.Run, to *node) {
	c := s.callOf(m.Call.ID)
	if c == nil || m.Call.Attempt == 0 || s.partition < firstMachine || to.partition != s.partition || !s.noEtcd {
		return
	}
	before := s.moved.Add(-quiet / 2)
	if s.ledAt.After(before) || s.etcdLostAt.After(s.moved) ||
		slices.ContainsFunc(s.zone.nodes, func(n *node) bool { return n != to && (n.drains || n.failedSince(before)) }) {
		return
	}
	for _, r := range c.runs {
		if r.id == m.Call.ID && r.on != to && r.began.Before(s.moved) && !s.confirmedLoss(r) {
			s.violated(r.id, "the isolated leader %s retries the call, which has run on %s", s.name, r.on.name)
		}
	}
}

// confirmedLoss reports whether the run's node has counted as lost, and etcd has confirmed this leader afterwards.
func (s *scheduler) confirmedLoss(r *run) bool {
	lostAt := s.nodeLostAt[r.on.name]
	return lostAt.After(r.began) && s.confirmedAt.After(lostAt)
}

// rejoins reports whether the node's isolation had just ended at the time t. Until the next heartbeats, it and its
// scheduler do not know of a new leader.
func (n *node) rejoins(t time.Time) bool { return t.After(n.split) && t.Sub(n.split) < time.Second }
