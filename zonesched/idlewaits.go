package zonesched

import "time"

// IdleWait is a call that waits although a node that suits it runs nothing.
type IdleWait struct {
	Call, Node string
	Waited     time.Duration
	// IsChosen: its policy has seen a free candidate, and prefers to wait.
	IsChosen bool
}

// IdleWaits returns all such pairs of a call and a node, except where a concurrency limit, a download, avoidance
// or headroom holds the call. It is for tests of the zone's accounting, so it ignores the counts of slots and memory.
func (in *Inspector) IdleWaits(now time.Time) (all []IdleWait) {
	for _, n := range in.fleet.nodes {
		if len(n.running) > 0 || !n.health.serves() {
			continue
		}
		for i, c := range in.queue.waiting {
			suits := c.exclusion(now, n, ifKeptFree) == "" && !c.fn.spec.SingleServer
			isHeld := n.needsDownload(now, c.fn, n.sandbox(c.fn.h))
			// Only the oldest calls decide again when a slot stays free, and speak for those behind them.
			isChosen := c.fallback != nil || i >= redoScan && c.lane.calls[0].fallback != nil
			if suits && !isHeld {
				all = append(all, IdleWait{c.inv.ID, n.name, now.Sub(c.arrived), isChosen})
			}
		}
	}
	return all
}
