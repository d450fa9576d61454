package zonesched

import (
	"slices"
	"time"

	"github.com/rubato-faas/rubato/api/wire"
)

// clock compares a node's clock with this scheduler's. The difference between them is smallest for reports that are
// read at once. How much larger it is for another one is the time for which that report has waited.
type clock struct {
	began         time.Time // of this scheduler, at the first report; all differences count from there
	said          int64     // by the node, at the same time, in Unix ms
	least, before int64     // the smallest difference since the time since, and in the period before, in ms
	since         time.Time
}

const (
	// clockFor is the shortest time for which the smallest difference counts. If a node's clock is set back, its reports
	// seem to be late for up to twice this time.
	clockFor = 5 * time.Minute
	// lateFrom is the shortest delay that counts: less is usual. lateMost is the longest one, so that a node whose clock
	// was set back cannot hide the loss of others for long.
	lateFrom = 100 * time.Millisecond
	lateMost = 10 * time.Second
)

// lateMs is how much later than usual a report is read. It is 0 for nodes that do not send their time.
func (c *clock) lateMs(now time.Time, said *wire.Checkup) int64 {
	if said == nil || said.UnixMs == 0 {
		return 0
	}
	if c.began.IsZero() {
		*c = clock{began: now, said: said.UnixMs, since: now}
	}
	diff := now.Sub(c.began).Milliseconds() - (said.UnixMs - c.said)
	if now.Sub(c.since) >= clockFor {
		c.before, c.least, c.since = c.least, diff, now
	}
	c.least = min(c.least, diff)
	return diff - min(c.least, c.before)
}

// readLate notes how late a report of n is read. This is mostly this scheduler's own delay: it has too little CPU, and
// the reports of all nodes wait. So nodes are not blamed for it.
func (z *Zone) readLate(now time.Time, n *node, hb *wire.Heartbeat) {
	late := n.clock.lateMs(now, hb.Checkup)
	if n.checkup = hb.Checkup.Received(now); n.checkup != nil {
		n.checkup.AheadMs += late // otherwise the delay would look like a wrong clock
	}
	n.late = 0
	if late >= lateFrom.Milliseconds() {
		n.late = time.Duration(min(late, lateMost.Milliseconds())) * time.Millisecond
	}
	z.behind = n.late
}

// expire ends quarantines, and declares the nodes lost that have been silent for too long. The next report of one may
// wait to be read for as long as the last one that was read, whichever node sent that.
func (z *Zone) expire(now time.Time, out []Action) []Action {
	since := now.Add(-z.cfg.NodeTimeout - z.behind)
	for _, n := range z.fleet.nodes {
		if n.live && n.lastSeen.Before(since) {
			out = z.lose(now, n, out)
		}
		if n.quarantined && n.live && !now.Before(n.avoidUntil) {
			n.quarantined, n.failures = false, 0
		}
	}
	return out
}

// lose declares n lost: its calls end, and the zone forgets what it had.
func (z *Zone) lose(now time.Time, n *node, out []Action) []Action {
	n.live = false
	if n.listed { // it was lost before and came back: list it by its last loss
		i := slices.Index(z.fleet.lost, n)
		z.fleet.lost = slices.Delete(z.fleet.lost, i, i+1)
	}
	n.listed, z.fleet.lost = true, append(z.fleet.lost, n)
	if n.left = n.draining && len(n.running) == 0; !n.left {
		z.counters.NodesLost++
		out = append(out, Action{Kind: ActNodeLost, Node: n.name})
	}
	lost := n.endAll(now)
	z.fleet.touch(n)
	out = z.lostRunning(now, n, lost, "its node was lost", out)
	z.queue.nodeGone(n)
	n.dropSandboxes()
	n.dropObjects()
	if n.silent {
		z.term.Miss()
	}
	return z.heard(now, &n.silent, out)
}

// stopUsing takes n out of service until its next report. why is the field of n that says so.
func (z *Zone) stopUsing(n *node, why *bool) {
	*why = true
	z.fleet.touch(n)
	z.queue.nodeGone(n)
}

// forgivePause ignores the time in which the scheduler itself did not run (a paused machine, no CPU). The nodes'
// reports of that time arrive after this tick, and those from before it may be older than the latest dispatches.
func (z *Zone) forgivePause(now time.Time) {
	still := now.Sub(z.tickedAt) - max(z.cfg.NodeTimeout/3, 2*TickEvery)
	if !z.tickedAt.IsZero() && still > 0 {
		for _, n := range z.fleet.nodes {
			n.sentAt = now
			for _, r := range n.running {
				r.sentAt = now
			}
			if n.lastSeen = n.lastSeen.Add(still); n.lastSeen.After(now) {
				n.lastSeen = now
			}
		}
	}
	z.tickedAt = now
}

// quarantine stops the use of a node for a while after several failures in a row. At most a third of the nodes in
// service are in quarantine, and never the last one with its labels.
func (z *Zone) quarantine(now time.Time, n *node) {
	n.failures++
	if n.failures < quarantineAfter || n.quarantined {
		return
	}
	serving, out, like := 0, 0, 0
	for _, k := range z.fleet.nodes {
		switch {
		case !k.serves():
			continue
		case k.quarantined:
			out++
		case k != n && k.profile == n.profile:
			like++ // can run the calls of n instead
		}
		serving++
	}
	if like == 0 || (out+1)*3 > serving {
		return
	}
	n.quarantined, n.avoidUntil = true, now.Add(quarantineFor)
	z.queue.nodeGone(n)
}

const (
	// quarantineAfter is how many failures in a row put a node into quarantine, quarantineFor how long it lasts.
	quarantineAfter = 3
	quarantineFor   = 5 * time.Second
	// refusalPause is how long a node gets no calls after it has refused one.
	refusalPause = 20 * time.Millisecond
)

// pause stops the use of n for a moment. It does not shorten a quarantine.
func (n *node) pause(now time.Time) {
	if until := now.Add(refusalPause); until.After(n.avoidUntil) {
		n.avoidUntil = until
	}
}
