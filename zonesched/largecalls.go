package zonesched

import (
	"math"
	"time"

	"github.com/rubato-faas/rubato/internal/base/rule"
	"github.com/rubato-faas/rubato/zonesched/policy"
	"github.com/rubato-faas/rubato/zonesched/record"
)

// clearing is a node that is cleared for one large call. Such a call needs most of a node's memory, so it cannot start
// while anything else runs there. Freed slots go to smaller calls, so it could wait forever. For an old call of this
// kind, one node at a time is cleared: nothing else begins there until the call fits. After that, no node is cleared
// for seven times as long, or for as long after a model's call. The API calls such a node "kept".
type clearing struct {
	n     *node
	c     *call
	since time.Time
	until time.Time // the node is released then, even if the call does not fit
	next  time.Time // no node is cleared before this time
}

// A call counts as old after minClearWait, and that of a model after twice its load and run time. A node is cleared for
// at most clearPatience times the predicted time until the call fits, plus minClearWait. clearScan limits the nodes
// that one tick looks at.
const (
	minClearWait  = time.Second
	clearPatience = 4
	clearScan     = 4096
)

// clearNode runs once a tick. It releases the cleared node if that no longer helps. If no node is cleared, it finds
// one for the oldest call that needs it; higher classes come first.
func (qu *queue) clearNode(now time.Time) {
	if k := &qu.clearing; k.n != nil {
		if !k.n.health.serves() || !k.n.fits(k.c.fn) || k.n.spec.memMB < k.c.fn.leastMB() || now.After(k.until) {
			qu.stopClearing(now)
		}
		return // each call that completes there offers the node to c again
	}
	if now.Before(qu.clearing.next) {
		return
	}
	old := func(c *call) bool {
		isHeld := c.fn.lacksHeadroom(true) || c.borrows() && c.takesReserve(now)
		return now.Sub(c.arrived) > max(minClearWait, duration(2*c.fn.scaleMs())) && !isHeld
	}
	var last *call
	for left := clearScan; left > 0; {
		left -= 1 + len(qu.lanes)/4 // the cost of this search, counted in nodes
		var c *call
		for _, q := range qu.lanes {
			if x := q.calls[0]; old(x) && (last == nil || last.servedBefore(x)) && (c == nil ||
				x.servedBefore(c)) {
				c = x
			}
		}
		if c == nil {
			return
		}
		if n, ms := qu.nodeToClear(now, c, &left); n != nil && rule.On(rule.ClearNode) {
			n.health.cleared = true
			qu.clearing = clearing{n: n, c: c, since: now, until: now.Add(minClearWait + duration(clearPatience*ms))}
			qu.nodeGone(n) // the call itself decides again, too, and waits
			return
		}
		last = c
	}
}

// servedBefore orders old calls: by class, then by age.
func (c *call) servedBefore(o *call) bool {
	if a, b := classOf(c.inv.Priority), classOf(o.inv.Priority); a != b {
		return a > b
	}
	if !c.arrived.Equal(o.arrived) {
		return c.arrived.Before(o.arrived)
	}
	return c.inv.ID < o.inv.ID
}

// nodeToClear finds the node that is expected to fit the call first, and in how many ms. It looks at no
// more than left nodes, and continues there the next time. It returns nil if the call waits for a slot and not for
// memory: a node has enough already, or will when the next call completes.
func (qu *queue) nodeToClear(now time.Time, c *call, left *int) (best *node, ms float64) {
	memMB := c.fn.leastMB()
	var buf [64]float64
	total := 0
	for _, p := range c.fn.on {
		total += len(p.nodes)
	}
	bySlot := false // the call fits best as soon as one call completes there
	look := func(n *node) (has bool) {
		if c.exclusion(now, n, ifPaused) != "" || n.needsDownload(now, c.fn, n.sandbox(c.fn.h)) {
			return false
		}
		if n.spec.server != nil {
			if c.avoids(now, n) {
				return false
			}
			_, _, waitMs := n.fleet.modelVictims(now, n, c.fn)
			if best == nil || waitMs < ms {
				best, ms = n, waitMs
			}
			return waitMs == 0 || n.sandbox(c.fn.h).resident()
		}
		held := n.heldByServers(now, c.fn)
		if n.fitsMemory(c.fn) && !held {
			return true
		}
		ends, _ := n.freeAfter(now, memMB)
		if held {
			ends = len(n.running)
		}
		if t := n.freeTimes(now, nil, buf[:0]); len(t) >= ends && (best == nil || t[ends-1] < ms) {
			best, ms, bySlot = n, t[ends-1], ends == 1
		}
		return false
	}
	begin := qu.clearFrom % max(total, 1)
	for looked := range min(total, max(*left, 0)) {
		at, i := (begin+looked)%total, 0
		for at >= len(c.fn.on[i].nodes) {
			at -= len(c.fn.on[i].nodes)
			i++
		}
		*left--
		qu.clearFrom++
		if look(c.fn.on[i].nodes[at]) {
			return nil, 0
		}
	}
	if bySlot { // slotFreed will offer it that slot
		return nil, 0
	}
	return best, ms
}

// offerCleared starts the call for which n is cleared, if it fits now. It reports whether n is still cleared.
func (z *Zone) offerCleared(now time.Time, n *node, out []Action) (still bool, _ []Action) {
	c := z.queue.clearing.c
	if !n.health.cleared {
		return false, out
	}
	if !n.health.serves() || c.exclusion(now, n, 0) != "" {
		z.queue.stopClearing(now)
		return false, out
	}
	if n.free() <= 0 || now.Before(n.health.avoidUntil) || !n.fitsMemory(c.fn) || c.hasExpired(now) {
		return true, out
	}
	if z.pricer.offer(now, n, c) == nil {
		return true, out
	}
	return false, z.take(now, c, *z.pricer.price(now, c), record.Freed{By: firstByCleared}, out)
}

// stopClearing releases the node. The longer it was cleared, the longer is the pause before the next one.
func (qu *queue) stopClearing(now time.Time) {
	took := now.Sub(qu.clearing.since) + duration(math.Max(qu.clearing.c.takesMs(), 0))
	pause := (policy.StartPart - 1) * took
	if qu.clearing.c.fn.model != "" { // took is many seconds, and other models wait for their turn
		pause = took
	}
	qu.clearing.n.health.cleared = false
	qu.clearing = clearing{next: now.Add(pause)}
}
