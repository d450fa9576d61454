package zonesched

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/rubato-faas/rubato/api"
)

// If a nested call is rejected, its caller fails with its effects half done. So an overloaded zone favors the nested
// calls that running calls wait for. They skip the limits on predicted waiting, and take the slots that their tenant's
// new calls of the same class have won. If they pile up even so, new calls of the outermost caller are rejected.

const (
	// favoredPerCaller limits the favored calls in progress, so that a wide fan-out does not displace visitors.
	favoredPerCaller = 8
	// rejectionsPerFavor is how many new calls are rejected in place of a nested one. With only one, at least half of
	// them would be accepted, however high the load.
	rejectionsPerFavor = 3
)

// nestedCalls is about the nested calls that a function makes.
type nestedCalls struct {
	favored  int         // those in progress whose node could not name the calling call
	versions []*function // those that are callers; only the newest version has this list
	// owed is how many of the function's next calls are rejected, until owedUntil.
	owed      int
	owedUntil time.Time
}

// nesting is a call's place among nested calls.
type nesting struct {
	favored int       // its own nested calls that are favored and in progress
	counter *int      // where it counts as favored; nil if it is not
	root    *function // of the outermost caller that is known; nil if it is not favored
}

func (n *nesting) isFavored() bool { return n.counter != nil }

// add counts a favored call once more (sign 1) or once less (-1).
func (n *nesting) add(sign int) {
	if n.isFavored() {
		*n.counter += sign
	}
}

// nestingOf decides whether a new call is favored. calls are those in progress.
func (fl *fleet) nestingOf(c *call, calls map[string]*call) nesting {
	if !c.awaited() || c.inv.Parent == nil {
		return nesting{}
	}
	name := c.inv.Tenant + "/" + c.inv.Parent.Function
	if p := calls[c.inv.Parent.ID]; p != nil && p.state == callRunning && p.fn.name == name {
		if p.nested.favored >= favoredPerCaller {
			return nesting{}
		}
		return nesting{counter: &p.nested.favored, root: cmp.Or(p.nested.root, p.fn)}
	}
	f := fl.fns[name]
	if f == nil {
		return nesting{}
	}
	running, busiest := 0, f
	for _, version := range f.nested.versions {
		running += version.h.refs
		if version.h.refs > busiest.h.refs {
			busiest = version
		}
	}
	if f.nested.favored >= favoredPerCaller*running {
		return nesting{}
	}
	return nesting{counter: &f.nested.favored, root: busiest}
}

// shiftRejection returns the rejection of a new call, or nil. r is the one that its predicted wait would cause, and u
// is its tenant; both may be nil.
func (c *call) shiftRejection(now time.Time, r *rejection, u *usage) *rejection {
	if c.nested.isFavored() {
		pilesUp := func(w *call) bool { return w.nested.root == c.nested.root && now.Sub(w.arrived) > stallWait }
		if r != nil && u != nil && slices.ContainsFunc(u.nested, pilesUp) {
			c.nested.root.nested.owe(now)
		}
		return nil
	}
	own := &c.fn.nested
	if r != nil || c.awaited() || own.owed == 0 || now.After(own.owedUntil) {
		return r
	}
	own.owed--
	why := fmt.Sprintf("the functions that %s calls are overloaded", c.inv.Function)
	return &rejection{api.CodeOverloaded, limitRetryMs, why}
}

func (n *nestedCalls) owe(now time.Time) {
	if now.After(n.owedUntil) {
		n.owed = 0
	}
	n.owed += rejectionsPerFavor
	n.owedUntil = now.Add(stallWait)
}

// nestedFirst returns the best claim of a favored call with the winner's tenant and class, or else the winner's.
func (pr *pricer) nestedFirst(now time.Time, n *node, winner *claim) (best claim) {
	for _, w := range winner.c.favoredBefore() {
		if w.lane.class != winner.c.lane.class || !n.fits(w.fn) {
			continue
		}
		cl, ok := pr.claim(now, n, w, 0, pr.queue.startDebt <= 0, &best)
		if ok && (best.c == nil || cl.before(&best.precedence)) {
			best = cl
		}
	}
	if best.c == nil {
		return *winner
	}
	best.nested = true
	return best
}

// nestedInLane returns the oldest favored call that waits in c's lane, or else c.
func (c *call) nestedInLane() *call {
	for _, w := range c.favoredBefore() {
		if w.lane == c.lane {
			return w
		}
	}
	return c
}

// favoredBefore returns the oldest of the favored calls that may take c's place.
func (c *call) favoredBefore() []*call {
	if c.nested.isFavored() {
		return nil
	}
	return c.tenant.nested[:min(len(c.tenant.nested), matchScan)]
}
