package zonesched

import (
	"slices"
	"time"

	"github.com/rubato-faas/rubato/api/wire"
)

// health says whether a node gets calls.
type health struct {
	live        bool
	silent      bool // it has not reported under this leader's epoch yet
	suspect     bool // its reports are overdue, see silence.go
	leaving     bool // it will drain soon, see leaving.go
	diskFailed  bool // it can serve only from its warm sandboxes
	draining    bool
	unreachable bool // it is not subscribed; it gets no calls until its next report
	quarantined bool
	cleared     bool      // nothing begins here until a large call fits, see clearing
	left        bool      // it drained before its heartbeats stopped, so nothing was lost with it
	failures    uint8     // failed calls in a row, up to quarantineAfter
	avoidUntil  time.Time // no calls before this time: quarantine, or a pause after a rejection
}

// usable reports whether the node gets calls now.
func (h *health) usable(now time.Time) bool {
	return h.serves() && !h.silent && !h.suspect && !now.Before(h.avoidUntil) && !h.cleared
}

// serves reports whether the node gets calls, now or later.
func (h *health) serves() bool { return h.live && !h.draining && !h.unreachable }

// avoidsDisk reports whether f must not start on n, because n's disk has failed and another node can run f. That node
// may be busy: a wait is better than a start that fails or hangs.
func (f *function) avoidsDisk(n *node) bool {
	return n.health.diskFailed && f.anyServer(func(o *node) bool {
		isHealthy := !o.health.diskFailed && !o.health.suspect && !o.health.silent && !o.health.quarantined
		return isHealthy && o.spec.memMB >= f.leastMB() && !f.isAvoiding(o)
	})
}

// pause stops the use of the node for a moment. It does not shorten a quarantine.
func (h *health) pause(now time.Time) {
	if until := now.Add(rejectionPause); until.After(h.avoidUntil) {
		h.avoidUntil = until
	}
}

// contact is when and how late a node's last report was read.
type contact struct {
	lastSeen    time.Time
	lostAt      time.Time     // when the node last counted as lost
	returnedAt  time.Time     // when it last reported after a silence
	keptUntil   time.Time     // it does not count as lost before, since others have returned; see silence.go
	late        time.Duration // how much later than usual
	wantsHello  bool          // see wire.Heartbeat
	clock       clock
	healthCheck *wire.HealthCheck
}

// clock compares a node's clock with this scheduler's. The difference between them is smallest for reports that are
// read at once. How much larger it is for another one is the time for which that report has waited.
type clock struct {
	began         time.Time // of this scheduler, at the first report; all differences count from there
	said          int64     // by the node, at the same time, in Unix ms
	last          int64     // the node's time in its previous report
	least, before int64     // the smallest difference since the time since, and in the period before, in ms
	since         time.Time
}

const (
	// clockWindow is the shortest time for which the smallest difference counts. If a node's clock stands still
	// for a while, its reports seem to be late for up to twice this time.
	clockWindow = 5 * time.Minute
	// minClockStep is how much older than the previous report one must be to show that the node's clock was set back.
	minClockStep = time.Second
	// maxReadDelay is the longest that a report plausibly waits to be read. More is the error of a clock.
	maxReadDelay = time.Minute
	// minLateness is the shortest delay that counts: less is usual. maxLateness is the longest one, so that a node whose
	// clock stood still cannot hide the loss of others for long.
	minLateness = 100 * time.Millisecond
	maxLateness = 10 * time.Second
)

// lateMs is how much later than usual a report is read. It is 0 for nodes that do not send their time.
func (c *clock) lateMs(now time.Time, said *wire.HealthCheck) int64 {
	if said == nil || said.UnixMs == 0 {
		return 0
	}
	if c.began.IsZero() || c.last-said.UnixMs > minClockStep.Milliseconds() {
		*c = clock{began: now, said: said.UnixMs, since: now}
	}
	c.last = said.UnixMs
	diff := now.Sub(c.began).Milliseconds() - (said.UnixMs - c.said)
	if now.Sub(c.since) >= clockWindow {
		c.before, c.least, c.since = c.least, diff, now
	}
	c.least = min(c.least, diff)
	return diff - min(c.least, c.before)
}

// readLate notes and returns how late a report is read. This is mostly this scheduler's own delay: it has too little
// CPU, and the reports of all nodes wait. So nodes are not blamed for it.
func (c *contact) readLate(now time.Time, hb *wire.Heartbeat) time.Duration {
	late := c.clock.lateMs(now, hb.HealthCheck)
	if c.healthCheck = hb.HealthCheck.Received(now); c.healthCheck != nil && late <= maxReadDelay.Milliseconds() {
		c.healthCheck.AheadMs += late // otherwise the delay would look like a wrong clock
	}
	c.late = 0
	if late >= minLateness.Milliseconds() {
		c.late = time.Duration(min(late, maxLateness.Milliseconds())) * time.Millisecond
	}
	return c.late
}

// expire ends quarantines, and handles the nodes that are silent.
func (z *Zone) expire(now time.Time, out []Action) []Action {
	for _, n := range z.fleet.nodes {
		if n.health.live {
			out = z.checkSilence(now, n, out)
		}
		if n.health.quarantined && n.health.live && !now.Before(n.health.avoidUntil) {
			n.health.quarantined, n.health.failures = false, 0
		}
	}
	z.fleet.returns = z.fleet.returns[:0]
	return out
}

// markLost declares n lost: its calls fail or are retried, and the zone forgets what it had.
func (z *Zone) markLost(now time.Time, n *node, out []Action) []Action {
	n.health.live, n.health.suspect = false, false
	n.contact.lostAt = now
	if n.listing.lost { // it was lost before and came back: list it by its last loss
		i := slices.Index(z.fleet.lost, n)
		z.fleet.lost = slices.Delete(z.fleet.lost, i, i+1)
	}
	n.listing.lost, z.fleet.lost = true, append(z.fleet.lost, n)
	if n.health.left = n.health.draining && len(n.running) == 0; !n.health.left {
		z.counters.NodesLost++
		z.isolation.nodeLostAt = now
		out = append(out, Action{Kind: ActNodeLost, Node: n.name})
	}
	lost := n.endAll(now)
	z.fleet.touch(n)
	out = z.lostRunning(now, n, lost, "its node was lost", out)
	z.queue.nodeGone(n)
	out = z.rejectStranded(now, n, out)
	for _, d := range slices.Backward(n.code.downloads) {
		z.endDownload(d)
	}
	n.dropSandboxes()
	n.holdOnly(nil)
	if n.health.silent {
		z.term.Miss()
	}
	return z.reportReceived(now, &n.health.silent, out)
}

// stopUsing takes n out of service until its next report. why is the field of n that says so.
func (z *Zone) stopUsing(n *node, why *bool) {
	*why = true
	z.fleet.touch(n)
	z.queue.nodeGone(n)
}

// discountPause ignores the time in which the scheduler itself did not run (a paused machine, no CPU). The nodes'
// reports of that time arrive after this tick, and those from before it may be older than the latest dispatches.
func (fl *fleet) discountPause(now time.Time) {
	still := now.Sub(fl.tickedAt) - max(fl.cfg.NodeTimeout/3, 2*TickInterval)
	if !fl.tickedAt.IsZero() && still > 0 {
		for _, n := range fl.nodes {
			n.seq.sentAt = now
			for _, r := range n.running {
				r.sentAt = now
			}
			if n.contact.lastSeen = n.contact.lastSeen.Add(still); n.contact.lastSeen.After(now) {
				n.contact.lastSeen = now
			}
		}
	}
	fl.tickedAt = now
}

// quarantine stops the use of a node for a while after several failures in a row. At most a third of the nodes in
// service are in quarantine, and never the last one with its labels.
func (z *Zone) quarantine(now time.Time, n *node) {
	n.health.failures = min(n.health.failures+1, quarantineAfter)
	if n.health.failures < quarantineAfter || n.health.quarantined {
		return
	}
	serving, out, like := 0, 0, 0
	for _, k := range z.fleet.nodes {
		switch {
		case !k.health.serves():
			continue
		case k.health.quarantined:
			out++
		case k != n && k.profile == n.profile:
			like++ // can run the calls of n instead
		}
		serving++
	}
	if like == 0 || (out+1)*3 > serving {
		return
	}
	n.health.quarantined, n.health.avoidUntil = true, now.Add(quarantineDuration)
	z.queue.nodeGone(n)
}

const (
	// quarantineAfter is how many failures in a row put a node into quarantine, quarantineDuration how long it lasts.
	quarantineAfter    = 3
	quarantineDuration = 5 * time.Second
	// rejectionPause is how long a node gets no calls after it has rejected one.
	rejectionPause = 20 * time.Millisecond
)
