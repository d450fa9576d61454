package zonesched

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/rubato-faas/rubato/zonesched/internal/speed"
)

// checkIndex checks functionIndex, and the chains of nested calls that rest on it.
func (ck *checker) checkIndex() error {
	x := &ck.fleet.index
	var runTimes time.Duration
	var listings, active, measured, timed int
	for id, f := range ck.fleet.fns {
		for _, key := range f.groupKeys() {
			listings++
			if g := x.groups[key.kind][key.name]; g == nil || !g.members[f] || !slices.Contains(f.indexed.groups, g) {
				return fmt.Errorf("function %s is not in the group %v", id, key)
			}
		}
		listed, isActive := x.active.Lookup(id)
		if isActive != f.indexed.isActive || isActive && listed != f || !isActive && !f.mayBeDormant(x.sweptAt) {
			return fmt.Errorf("function %s is listed as active: %v, which is wrong", id, isActive)
		}
		if isActive {
			active++
		}
		if f.runMs.n > 0 {
			timed++
			runTimes += duration(f.runMs.v)
		}
		if listed := x.measured.Get(id); listed == f && f.runMs.n > 0 && id == f.name {
			measured++
		} else if f.runMs.n > 0 && id == f.name {
			return fmt.Errorf("function %s has a run time, and is not listed as measured", id)
		}
		if len(f.spec.Calls) > 0 && !slices.Contains(ck.fleet.chained[f.spec.Tenant], f) {
			return fmt.Errorf("the chain of function %s was not measured", id)
		}
	}
	for _, groups := range x.groups {
		for _, g := range groups {
			listings -= max(len(g.members), 1)
		}
	}
	got := fmt.Sprint(-listings, x.active.Len(), x.measured.Len(), x.timed, x.runTimes)
	if want := fmt.Sprint(0, active, measured, timed, runTimes); got != want {
		return fmt.Errorf("surplus members, active, measured and timed functions, run times: %s, counted %s", want, got)
	}
	return nil
}

// mayBeDormant reports whether nothing that a tick reads of f is recent.
func (f *function) mayBeDormant(now time.Time) bool {
	times := []time.Time{f.lastAt, f.demand.unplaceableAt, f.impatience.givenUpAt}
	for i := range f.remotes.zones {
		times = append(times, f.remotes.zones[i].ranAt)
	}
	isRecent := func(t time.Time) bool { return !t.IsZero() && now.Sub(t) < speed.TTL }
	return !f.isBusy() && !slices.ContainsFunc(times, isRecent)
}

// checkHoldingsAndSecrets checks fleet.holdingsOf, each holding's limit, and fleet.unreadable.
func (ck *checker) checkHoldingsAndSecrets() error {
	fl, listed := ck.fleet, 0
	for key, h := range fl.holdings {
		if !slices.Contains(fl.holdingsOf[h.name()], h) || h.limit != fl.limits.of(key) {
			return fmt.Errorf("version %s is not listed under its function, or lacks its limit", key)
		}
	}
	for _, versions := range fl.holdingsOf {
		listed += max(len(versions), 1)
	}
	if listed != len(fl.holdings) {
		return fmt.Errorf("%d versions, counted %d", len(fl.holdings), listed)
	}
	unreadable := map[string]bool{}
	for id, s := range fl.secrets {
		if s.Problem != "" {
			unreadable[id] = true
		}
	}
	if !maps.Equal(unreadable, fl.unreadable) {
		return fmt.Errorf("%d secrets are unreadable, counted %d", len(unreadable), len(fl.unreadable))
	}
	return nil
}
