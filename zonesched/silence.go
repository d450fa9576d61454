package zonesched

import (
	"slices"
	"time"

	"github.com/rubato-faas/rubato/api/wire"
)

// A node that sends no reports may have failed, or only its NATS server has. In the second case all nodes of that
// server fall silent together, and return through the other servers. In a large cluster that takes longer than
// Config.NodeTimeout, since each handshake costs those servers CPU time. To declare such nodes lost would fail their
// calls, or run them twice. So silence has three stages:
//
//  1. After half of NodeTimeout, a node is suspect. It gets no new calls, and its calls do not time out.
//  2. After NodeTimeout it is lost, unless a node that fell silent in the same second has returned within the last
//     NodeTimeout. Such a return is the evidence that the others are still reconnecting.
//  3. After maxSilence it is lost in any case.

const (
	// cohortWindow is the time within which the last reports of nodes must be, if one cause has silenced them.
	cohortWindow = time.Second
	// maxSilence limits how long a silent node keeps its calls, unless Config.NodeTimeout is longer.
	maxSilence = 30 * time.Second
)

// noteReturn handles a report, before it changes the node. It notes if the node was silent for long.
func (fl *fleet) noteReturn(now time.Time, n *node, hb *wire.Heartbeat) {
	silentSince := n.contact.lastSeen
	n.health.suspect = false
	n.contact.keptUntil = time.Time{}
	if hb.Boot != n.seq.boot || now.Sub(silentSince) <= fl.cfg.suspectAfter() {
		return
	}
	n.contact.returnedAt = now
	// Nearly equal times are listed once. So there are at most a few hundred, however many nodes return.
	if now.Sub(silentSince) < maxSilence && !hasTimeNear(fl.returns, silentSince, cohortWindow/10) {
		fl.returns = append(fl.returns, silentSince)
	}
}

func hasTimeNear(times []time.Time, t time.Time, within time.Duration) bool {
	return slices.ContainsFunc(times, func(other time.Time) bool { return other.Sub(t).Abs() <= within })
}

// checkSilence takes a live node through the stages. It runs at each tick. The node's next report may wait to be read
// for as long as the last one that was read, whichever node sent that.
func (z *Zone) checkSilence(now time.Time, n *node, out []Action) []Action {
	if hasTimeNear(z.fleet.returns, n.contact.lastSeen, cohortWindow) {
		n.contact.keptUntil = now.Add(z.cfg.NodeTimeout)
	}
	silence := now.Sub(n.contact.lastSeen) - z.fleet.behind
	wasSuspect := n.health.suspect
	n.health.suspect = silence > z.cfg.suspectAfter()
	if n.health.suspect && !wasSuspect {
		z.queue.nodeGone(n)
	}
	if silence <= z.cfg.NodeTimeout {
		return out
	}
	othersReturn := now.Before(n.contact.keptUntil) && silence < maxSilence
	overdueWitness := n.health.silent && !z.term.AwaitsWitness(now)
	if !othersReturn || overdueWitness {
		return z.markLost(now, n, out)
	}
	return z.retryUrgent(now, n, out)
}

// retryUrgent retries those calls of a silent node whose deadline would not allow a retry later.
func (z *Zone) retryUrgent(now time.Time, n *node, out []Action) []Action {
	var urgent []*running
	for _, r := range n.running {
		if c := z.calls[r.id]; c != nil && c.on(n) && c.inv.Retryable() && c.mustRetryNow(now) {
			urgent = append(urgent, r)
		}
	}
	if len(urgent) == 0 {
		return out
	}
	for _, r := range urgent {
		n.drop(now, r.id)
	}
	z.isolation.nodeLostAt = now // a partitioned leader must not retry them
	return z.lostRunning(now, n, urgent, "its node fell silent", out)
}

// mustRetryNow reports whether another attempt needs all the time until the call's deadline. That attempt may need a
// cold start, so it gets at least half of the time that the first one had.
func (c *call) mustRetryNow(now time.Time) bool {
	if c.hard.IsZero() {
		return false
	}
	needs := c.fn.spec.Timeout
	if c.run.ownMs > 0 { // its time was predicted
		needs = min(needs, max(duration(c.run.upperMs), c.hard.Sub(c.run.at)/2))
	}
	return c.hard.Sub(now) <= needs+TickInterval
}

// awaitsReturn reports whether a call that is past its timeout must not fail yet. Its node may have the result, and has
// had no chance to send it. If that node is lost instead, the call can still be retried.
func (fl *fleet) awaitsReturn(now time.Time, c *call) bool {
	n := c.run.node
	cutOff := n.health.suspect || now.Sub(n.contact.returnedAt) < fl.cfg.DispatchGrace
	callerWaits := c.hard.IsZero() || now.Before(c.hard)
	return cutOff && callerWaits && now.Sub(c.timeoutAt) < maxSilence
}

// rejectStranded rejects the calls that have arrived since a lost node fell silent, if no node is left for them. Later
// calls are rejected in the same way.
func (z *Zone) rejectStranded(now time.Time, n *node, out []Action) []Action {
	if n.profile.totals.slots > 0 {
		return out
	}
	for _, c := range slices.Clone(z.queue.waiting) {
		if c.state != callWaiting || c.losses > 0 || c.arrived.Before(n.contact.lastSeen) {
			continue
		}
		if code, why := z.fleet.whyNotHere(c); why != "" {
			c.account(now)
			out = z.forwardOrReject(now, c, &rejection{code, retryUnplaceableMs, why}, out)
		}
	}
	return out
}
