package zonesched

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/base/hwclass"
	"github.com/rubato-faas/rubato/zonesched/reuse"
)

const (
	demandInterval, demandWeight = time.Second, 0.2 // between samples, and of each in the moving averages
	demandSettleTime             = 15 * time.Second // a new leader first measures run times for so long
	demandWarmFor                = 5 * time.Minute  // how long after a call its function should stay warm
	unplaceableFor               = 90 * time.Second // more than the longest backoff of an asynchronous call
	// Waiting calls ask for the capacity that completes them in catchUpMs. Unmeasured ones count with assumedRunMs.
	catchUpMs, assumedRunMs = 30_000, 1000
	// Further classes are omitted, and further needs share one key. No tenant can use up the keys.
	maxDemandClasses, maxNeeds, maxNeedsOfTenant = 64, 100, 10
)

// Demand is what autoscalers read: see "Autoscaling" in docs/reference/metrics.md. It never changes.
type Demand struct {
	WantedNodes map[string]float64 // fully used nodes, by class; empty until a new leader knows enough
	Unplaceable map[string]float64 // recent attempts that no node could run, by what they need
}

// demandMeter is the state of MeasureDemand. No decision reads it.
type demandMeter struct {
	last       *Demand
	at         time.Time
	restoredIn api.Epoch // the last term that has loaded the call histories
}

// functionDemand is a function's part of demandMeter.
type functionDemand struct {
	running, rejected float64 // for the next sample
	// accepted and excess are concurrent calls. The excess was rejected for lack of capacity, or waits on disk.
	accepted, excess float64
	hasTimedOut      bool
	unplaceable      float64 // attempts of about the last minute
	unplaceableAt    time.Time
}

// nodeShares are amounts in nodes: the slots and the declared memory of calls, and the memory of sandboxes.
type nodeShares struct{ slots, promised, warm float64 }

func (s *nodeShares) largest() float64 { return max(s.slots, s.promised, s.warm) }

// add counts a part of what so many concurrent calls of f, and at least so many warm sandboxes, take of nodes like n.
func (s *nodeShares) add(n *nodeSpec, f *function, calls, warm, part float64) {
	places := n.places(f)
	heldMB, _ := n.expect(f, true)
	_, share := n.expect(f, false)
	if n.hasGuests(f) {
		share = api.WholeSlot / places
	} else if u := f.h.use.share; u.n > 0 && n.usageBased && !n.declares(f) { // a new leader has it from the nodes
		share = min(share, int(u.v))
	}
	if f.spec.SingleServer {
		calls = min(calls, float64(places))
	}
	busy := calls / float64(places)
	s.slots += part * calls * max(float64(share)/api.WholeSlot/float64(n.slots), 1/float64(api.MaxCalls(n.slots)))
	s.promised += part * busy / float64(n.memMB/max(f.spec.MemoryMB, 1))
	s.warm += part * max(busy, warm) / float64(n.memMB/max(heldMB, 1))
}

// classDemand is the demand for the nodes of one class, for which the largest one stands.
type classDemand struct {
	node              *node
	rank              int // a function counts for the classes with the lowest rank that it fits
	accepted, offered nodeShares
}

// demandRank keeps ordinary functions from holding special nodes, and prefers named classes, which pools have.
func (n *node) demandRank() int {
	const derivedRank, acceleratorRank = 1 << 10, 1 << 11
	rank := len(n.profile.labels.Tags)
	if hwclass.IsDerived(n.spec.className) {
		rank += derivedRank
	}
	if n.profile.labels.Accelerator != "" {
		rank += acceleratorRank
	}
	return rank
}

// demandClasses returns the classes in service, in order of rank.
func (fl *fleet) demandClasses() (all []*classDemand) {
	for _, n := range fl.nodes {
		i := slices.IndexFunc(all, func(c *classDemand) bool { return c.node.spec.className == n.spec.className })
		switch {
		case n.listing.counted.slots == 0 || n.spec.server != nil:
		case i < 0 && len(all) < maxDemandClasses:
			all = append(all, &classDemand{node: n, rank: n.demandRank()})
		case i >= 0 && n.spec.memMB > all[i].node.spec.memMB:
			all[i].node = n
		}
	}
	slices.SortStableFunc(all, func(a, b *classDemand) int { return a.rank - b.rank })
	return all
}

// MeasureDemand must be called at each tick of a leader. due counts the calls of "tenant/name" that wait on disk.
func (in *Inspector) MeasureDemand(now time.Time, due func(function string) int) *Demand {
	m, ledFor := &in.demand, in.term.LedFor(now)
	if now.Sub(m.at) < min(demandInterval, ledFor) {
		return m.last
	}
	in.fleet.eachRunning(func(_ *node, f *function, r *running) {
		switch {
		case r.prewarm:
		case r.cold && f.runMs.v > 0: // without its start, which a larger pool would not need
			f.demand.running += f.runMs.v / (f.runMs.v + f.coldMs.v)
		default:
			f.demand.running++
		}
	})
	m.last = &Demand{WantedNodes: map[string]float64{}, Unplaceable: map[string]float64{}}
	all, taken, needsOf := in.fleet.demandClasses(), map[*limit]float64{}, map[string]int{}
	for id, f := range in.fleet.index.active.All() {
		in.fleet.sampleDemand(now, f, due(id), taken)
		f.addDemand(now, all)
		m.last.addUnplaceable(now, f, needsOf)
	}
	m.at = now
	knowsWarm := m.restoredIn == in.term.Epoch() || ledFor >= demandWarmFor
	if knowsWarm && ledFor >= demandSettleTime {
		for _, c := range all {
			m.last.WantedNodes[c.node.spec.className] = min(c.offered.largest(), 2*c.accepted.largest())
		}
	}
	return m.last
}

// sampleDemand updates f's moving averages. taken is the excess that other functions have counted against each limit.
func (fl *fleet) sampleDemand(now time.Time, f *function, due int, taken map[*limit]float64) {
	d, runMs := &f.demand, cmp.Or(f.runMs.v, assumedRunMs)
	perWaiting := min(runMs/catchUpMs, 1)
	for i := range f.backlogs {
		due += len(f.backlogs[i].aside)
	}
	accepted := d.running + perWaiting*float64(f.waiting())
	excess := d.rejected*runMs/ms(demandInterval) + perWaiting*float64(due)
	switch {
	case d.hasTimedOut && f.runMs.n == 0: // its calls hang, or are long jobs under a new leader: it must only not grow
		accepted, excess = min(accepted, d.accepted), 0
	case f.stuck.isStuck: // it would fill any number of nodes, so it counts with its usual run time
		accepted, excess = min(accepted, f.rate(now)*f.runMs.v/1000), 0
	}
	for _, l := range [...]*limit{f.h.limit, fl.accounts.limit(f.spec.Tenant, 0)} {
		if l != nil && excess > 0 {
			excess = min(excess, max(float64(l.max-l.running-l.queued)-taken[l], 0))
			taken[l] += excess
		}
	}
	d.accepted += demandWeight * (accepted - d.accepted)
	d.excess += demandWeight * (excess - d.excess)
	d.unplaceable *= 1 - demandInterval.Minutes()
	d.running, d.rejected = 0, 0
}

// addDemand divides f's demand evenly. A division by where its calls run would depend on the sizes of the pools.
func (f *function) addDemand(now time.Time, all []*classDemand) {
	d, warm := &f.demand, float64(min(f.spec.MinWarm, f.maxRunning()))
	if f.h.refs+f.waiting() > 0 || f.outlook.history.ActiveSince(reuse.MinuteOf(now.Add(-demandWarmFor))) {
		warm = max(warm, 1)
	}
	if warm == 0 || f.maxRunning() == 0 {
		return
	}
	chosen := make([]*classDemand, 0, maxDemandClasses)
	for _, c := range all {
		isPreferred := len(chosen) == 0 || c.rank == chosen[0].rank
		if isPreferred && c.node.fits(f) && c.node.spec.memMB >= f.spec.MemoryMB {
			chosen = append(chosen, c)
		}
	}
	for _, c := range chosen {
		c.accepted.add(&c.node.spec, f, d.accepted, warm, 1/float64(len(chosen)))
		c.offered.add(&c.node.spec, f, d.accepted+d.excess, warm, 1/float64(len(chosen)))
	}
}

// addUnplaceable counts the attempts of f that a new node could run. needsOf counts the keys that each tenant has
// added.
func (d *Demand) addUnplaceable(now time.Time, f *function, needsOf map[string]int) {
	if now.Sub(f.demand.unplaceableAt) > unplaceableFor || f.excluded || f.secretError != "" || f.maxRunning() == 0 {
		return
	}
	needs := cmp.Or(f.model, f.spec.Needs.String(), fmt.Sprintf("%d MB", f.spec.MemoryMB))
	if d.Unplaceable[needs] == 0 {
		needsOf[f.spec.Tenant]++
		if len(d.Unplaceable) >= maxNeeds || needsOf[f.spec.Tenant] > maxNeedsOfTenant {
			needs = "(other)"
		}
	}
	d.Unplaceable[needs] += f.demand.unplaceable
}
