package zonesched

import (
	"time"

	"github.com/rubato-faas/rubato/api"
)

// isolation detects that a leader has lost etcd and at least half of its nodes. Those nodes may then have a new
// leader, which continues their calls and resumes the waiting ones. See "A partitioned leader" in DESIGN.md.
type isolation struct {
	confirmedAt time.Time // of the last EvConfirmed
	nodeLostAt  time.Time // when a node last counted as lost
	// membersAt is the last tick at which the leader was not isolated. The nodes that were live then count.
	membersAt  time.Time
	minorityAt time.Time // the last tick at which at least half of them were silent
	mostLostAt time.Time // the last tick at which more than half were
	countedAt  time.Time // the last tick
}

// suspectAfter is the silence after which a node counts as unreachable. It must pass before the node counts as lost,
// since that retries its calls.
func (c *Config) suspectAfter() time.Duration { return c.NodeTimeout / 2 }

// count counts the silent nodes. It runs at each tick.
func (is *isolation) count(now time.Time, fl *fleet) {
	if is.confirmedAt.IsZero() {
		return
	}
	// A pause of this process does not end an isolation, however long ago the last tick was.
	continues := !is.minorityAt.IsZero() && is.minorityAt.Equal(is.countedAt) && !is.confirmed(now, fl.cfg)
	if !continues && !is.isolated(now, fl.cfg) {
		is.membersAt = now
	}
	is.countedAt = now
	silentSince := now.Add(-fl.cfg.suspectAfter() - fl.behind)
	members, silent := 0, 0
	for _, n := range fl.nodes {
		drained := n.health.draining && len(n.running) == 0 && (n.health.live || n.health.left)
		if drained || !n.health.live && n.contact.lostAt.Before(is.membersAt) {
			continue
		}
		if members++; n.contact.lastSeen.Before(silentSince) {
			silent++
		}
	}
	if silent > 0 && 2*silent >= members {
		is.minorityAt = now
	}
	if 2*silent > members {
		is.mostLostAt = now
	}
}

// stillHolds reports whether what a tick has found still counts. It does for a moment after the nodes are back: their
// messages may name a new leader, or bring results.
func stillHolds(now, foundAt time.Time, cfg *Config) bool {
	return !foundAt.IsZero() && now.Sub(foundAt) <= cfg.suspectAfter()+TickInterval
}

func (is *isolation) inMinority(now time.Time, cfg *Config) bool {
	return stillHolds(now, is.minorityAt, cfg)
}

// etcdSilent reports whether etcd's last confirmation has expired.
func (is *isolation) etcdSilent(now time.Time, cfg *Config) bool {
	return now.Sub(is.confirmedAt) > cfg.suspectAfter()
}

// confirmed reports whether etcd has confirmed this leader recently, and after the last loss of a node. An earlier
// confirmation does not permit retries of that node's calls: the leader may have lost etcd in between.
func (is *isolation) confirmed(now time.Time, cfg *Config) bool {
	return !is.etcdSilent(now, cfg) && is.confirmedAt.After(is.nodeLostAt)
}

func (is *isolation) isolated(now time.Time, cfg *Config) bool {
	return is.inMinority(now, cfg) && !is.confirmed(now, cfg)
}

// blocks reports whether a call must not start, since a new leader may run it, too. A synchronous call that arrives
// during the isolation has come from this side of the partition.
func (is *isolation) blocks(now time.Time, cfg *Config, c *call) bool {
	return is.isolated(now, cfg) && c.inv.Retryable() && (c.inv.Async || c.losses > 0 || !c.arrived.After(is.membersAt))
}

// parkIsolated takes a call that isolation blocks out of the queue for one tick. It does not fail while it only
// waits for the confirmation that follows the loss of a node.
func (z *Zone) parkIsolated(now time.Time, c *call, out []Action) []Action {
	if !c.inv.Async && !now.Before(c.heldUntil()) && z.isolation.etcdSilent(now, &z.cfg) {
		return z.fail(now, c, api.CodeUnavailable,
			"the zone's leader is cut off from etcd and at least half of its nodes; the call may or may not have run", out)
	}
	c.account(now)
	z.queue.leave(now, c, callParked)
	c.delayed, c.lacksSandbox = false, false
	return append(out, c.wakeAt(now.Add(TickInterval)))
}

// InMinority reports whether at least half of this leader's nodes are silent. It then needs an EvConfirmed after each
// tick.
func (in *Inspector) InMinority(now time.Time) bool { return in.isolation.inMinority(now, &in.cfg) }

// Isolated reports whether this leader is InMinority, and etcd has not confirmed it recently.
func (in *Inspector) Isolated(now time.Time) bool { return in.isolation.isolated(now, &in.cfg) }

// LostMostNodes reports whether more than half of this leader's nodes are silent.
func (in *Inspector) LostMostNodes(now time.Time) bool {
	return stillHolds(now, in.isolation.mostLostAt, &in.cfg)
}
