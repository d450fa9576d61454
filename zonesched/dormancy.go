package zonesched

import (
	"slices"
	"time"

	"github.com/rubato-faas/rubato/zonesched/internal/speed"
)

// Most functions of a provider are called rarely. One that has not been used for an hour is dormant: it keeps all that
// the zone has learned, but ticks, digests and gauges pass over it. They may do so since whatever they read of it has
// expired by then. A new function is dormant until its first call.

const (
	// dormancyInterval is how often the zone looks for functions that have become dormant.
	dormancyInterval = time.Minute
	// dormantAfter exceeds the longest time for which a tick reads anything of a past call.
	dormantAfter = speed.TTL + dormancyInterval
)

// dormancy is a function's state in functionIndex.active.
type dormancy struct {
	isActive bool
	wasUsed  bool      // since the last sweep
	usedAt   time.Time // of the last sweep that found it used
}

// isBusy reports whether f has calls or starts on nodes or in the queue, or asks for warm sandboxes. A model always
// counts as busy, since the calls of another tenant's function can use its sandboxes.
func (f *function) isBusy() bool { return f.h.refs+f.waiting()+f.spec.MinWarm > 0 || f.model != "" }

// activate notes that f is used. It ignores nil, and a function that is staged or deleted.
func (x *functionIndex) activate(f *function) {
	if f == nil || len(f.indexed.groups) == 0 {
		return
	}
	f.indexed.wasUsed = true
	if !f.indexed.isActive {
		f.indexed.isActive = true
		x.active.Set(f.id, f)
	}
}

// findDormant runs at each tick.
func (z *Zone) findDormant(now time.Time) {
	x := &z.fleet.index
	if now.Sub(x.sweptAt) < dormancyInterval {
		return
	}
	x.sweptAt = now
	for _, c := range z.calls { // including those that are held, or run in another zone
		x.activate(c.fn)
	}
	for _, f := range slices.Collect(x.active.Values()) { // a copy, since deactivate changes the tree
		d := &f.indexed.dormancy
		if d.wasUsed || f.isBusy() {
			d.wasUsed = false
			d.usedAt = now
		} else if now.Sub(d.usedAt) >= dormantAfter {
			x.deactivate(f)
		}
	}
}

func (x *functionIndex) deactivate(f *function) {
	x.active.Delete(f.id)
	f.indexed.dormancy = dormancy{}
	f.demand = functionDemand{hasTimedOut: f.demand.hasTimedOut} // its averages decay no further
	for _, g := range f.indexed.groups {
		if f.remotes.calledAt.After(g.calledAt) {
			g.calledAt = f.remotes.calledAt
		}
	}
}
