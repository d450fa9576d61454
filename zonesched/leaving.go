package zonesched

import (
	"slices"
	"strings"
	"time"
)

const (
	// leavingLease is how long a node counts as leaving after an EvHandOver. So an abandoned handover needs no cleanup.
	leavingLease = 2 * time.Second
	// inUseFor is how long after its last call a function is worth a sandbox on another node.
	inUseFor = 5 * time.Minute
)

// handover is the state of a leaving node, which still serves its warm functions while they start elsewhere.
type handover struct {
	began, expires time.Time
	pending        bool // a replacement is worth waiting for
}

// handOver marks n as leaving, and starts the missing replacements of its sandboxes. n may be nil.
func (z *Zone) handOver(now time.Time, n *node, out []Action) []Action {
	if n == nil || !z.term.Leads() || !n.health.serves() || n.spec.server != nil {
		return out
	}
	if !n.health.leaving {
		n.health.leaving, n.handover.began = true, now
	}
	n.handover.expires = now.Add(leavingLease)
	n.handover.pending = false
	for _, held := range n.holdings {
		f := held.h.fn
		if f == nil || f.staged || f.warmAt.After(n.handover.began) { // a replacement that has failed is given up
			continue
		}
		want := n.replacements(now, f)
		out, _ = z.warm(now, f, want-f.boxes(want), out)
		if want > 0 && !n.handover.pending && !f.hasWarm(want) {
			// The prewarms of other functions count, since this one may be waiting for its turn.
			isWarming := func(o *node) bool { return !o.health.leaving && o.load.prewarms > 0 }
			n.handover.pending = f.boxes(want) >= want || len(f.h.code.downloads) > 0 || f.anyServer(isWarming)
		}
	}
	return out
}

// HandOverPending reports whether a leaving node should wait before it drains, as of its last EvHandOver.
func (in *Inspector) HandOverPending(node string) bool {
	n := in.fleet.byName[node]
	return n != nil && n.health.leaving && n.handover.pending
}

// replacements is how many sandboxes f should have on the remaining nodes before n drains.
func (n *node) replacements(now time.Time, f *function) int {
	switch {
	case n.boxes(f) == 0 || f.spec.SingleServer:
		return 0
	case f.spec.NoPrewarm || !f.h.inUse(now):
		return f.minWarm()
	}
	return max(f.minWarm(), min(f.boxesNeeded(now), n.boxes(f)), 1)
}

// inUse reports whether the version was called recently. A new leader knows that only from the nodes' reports.
func (h *holding) inUse(now time.Time) bool {
	wasCalled := func(s sandboxes) bool { return s.busy > 0 || s.idle > s.unused && now.Sub(s.idleFrom) < inUseFor }
	return h.fn != nil && (now.Sub(h.fn.lastAt) < inUseFor || slices.ContainsFunc(h.boxes, wasCalled))
}

// hasWarm reports whether want of the sandboxes that boxes counts have completed their start.
func (f *function) hasWarm(want int) bool {
	for _, n := range f.h.nodes {
		for _, r := range n.running {
			isStart := r.cold || strings.HasPrefix(r.id, prewarmPrefix) // also of an earlier leader
			if r.h == f.h && isStart && !n.health.leaving {
				want++
			}
		}
	}
	return f.boxes(want) >= want
}

// mustSpare reports whether a prewarm of f is a replacement that would evict a function in use.
func (f *function) mustSpare(now time.Time, victims []*holding) bool {
	return slices.ContainsFunc(victims, func(h *holding) bool { return h.inUse(now) }) &&
		slices.ContainsFunc(f.h.nodes, func(n *node) bool { return n.health.leaving })
}

// canStartElsewhere reports whether a node that is not leaving can begin a cold start for c now.
func (c *call) canStartElsewhere(now time.Time) bool {
	return c.fn.anyServer(func(n *node) bool {
		takesStarts := !n.health.leaving && !n.health.diskFailed
		isEligible := takesStarts && c.exclusion(now, n, ifPaused|ifKeptFree) == ""
		return isEligible && n.fitsSandbox(c.fn) && n.slotFor(c.fn, true) && !n.needsDownload(now, c.fn, n.sandbox(c.fn.h))
	})
}
