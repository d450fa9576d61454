package zonesched

import (
	"fmt"
	"slices"

	"github.com/rubato-faas/rubato/api"
)

// profile is one set of labels and restrictions, and the nodes that have it. There are few sets, however many nodes
// there are. A function knows which profiles it fits, so a check is one look into an array.
type profile struct {
	id     int
	labels api.Labels // sorted
	nodes  []*node    // in order of arrival; lost ones too
	open   []openNodes
	totals totals
	stuck  stuckLoad
	own    ownUse
	// largest is the memory in MB of the largest node in service; below 0: not computed yet.
	largest int
	// wanted is how many lanes with waiting calls belong to functions that fit here.
	wanted int
	// restrictions are equivalent to those of each node, and may be nil.
	restrictions *api.Restrictions
}

// openNodes are a profile's nodes of one hardware class that are in service and have a free slot, in no order.
type openNodes struct {
	hardware uint8
	nodes    []*node
}

// openOf returns p's open nodes of a hardware class, and makes the list if needed.
func (p *profile) openOf(hardware uint8) *openNodes {
	for i := range p.open {
		if p.open[i].hardware == hardware {
			return &p.open[i]
		}
	}
	p.open = append(p.open, openNodes{hardware: hardware})
	return &p.open[len(p.open)-1]
}

// maxProfiles is how many sets of labels are remembered. Nodes with further sets count as nodes without labels, until
// another profile has lost its last node.
const maxProfiles = 256

// fits reports whether n has the labels that f needs. Memory is checked elsewhere.
func (n *node) fits(f *function) bool { return f.fits[n.profile.id] }

// setLabels puts n into the profile of the labels and restrictions that it reports.
func (fl *fleet) setLabels(n *node, l *api.Labels, r *api.Restrictions) {
	same := n.profile != nil && n.listing.labels.Equal(l) && n.profile.restrictions.Equivalent(r)
	n.listing.restrictions = r
	// a node that only counts as one without labels may have a profile of its own now
	if same && (n.profile != fl.profiles[0] || l.IsZero()) {
		return
	}
	n.listing.labels = *l
	p := fl.profileOf(l, r)
	if p == n.profile {
		return
	}
	if n.profile != nil {
		fl.discount(n)
		old := n.profile.nodes
		at := slices.Index(old, n)
		n.profile.nodes = slices.Delete(old, at, at+1)
	}
	n.profile = p
	p.nodes = append(p.nodes, n)
	fl.touch(n)
}

// profileOf returns the profile of a node's labels and restrictions, and makes it if needed.
func (fl *fleet) profileOf(l *api.Labels, r *api.Restrictions) *profile {
	none := fl.profiles[0]
	var labels api.Labels
	if l.Validate() == nil {
		labels = l.Clone()
	}
	unused := -1
	for i, p := range fl.profiles {
		if p.labels.Equal(&labels) && p.restrictions.Equivalent(r) {
			return p
		}
		if i > 0 && len(p.nodes) == 0 {
			unused = i
		}
	}
	p := &profile{id: len(fl.profiles), labels: labels, restrictions: r, largest: -1}
	switch {
	case unused >= 0:
		p.id = unused
		fl.profiles[unused] = p
	case len(fl.profiles) < maxProfiles:
		fl.profiles = append(fl.profiles, p)
	default:
		return none
	}
	for _, f := range fl.fns {
		f.matchProfile(fl.profiles, p)
		if f.fits[p.id] {
			p.wanted += f.busyLanes()
		}
	}
	return p
}

func (f *function) suits(p *profile) bool {
	return !f.excluded && f.secretError == "" && p.takes(f)
}

// takes reports whether p's nodes have the labels that f needs, and allow it.
func (p *profile) takes(f *function) bool {
	return p.labels.Meet(&f.needs) && p.restrictions.Forbids(f.spec) == ""
}

// misfits reports whether f.fits is out of date: a new version may differ in what some nodes forbid.
func (fl *fleet) misfits(f *function) bool {
	return slices.ContainsFunc(fl.profiles, func(p *profile) bool { return f.fits[p.id] != f.suits(p) })
}

// whyForbidden returns a restriction of nodes in service that could otherwise run f, or "".
func (fl *fleet) whyForbidden(f *function) string {
	for _, p := range fl.profiles {
		if why := p.restrictions.Forbids(f.spec); why != "" && p.totals.slots > 0 && p.labels.Meet(&f.needs) {
			return why
		}
	}
	return ""
}

// matchProfile checks whether f fits a new profile.
func (f *function) matchProfile(all []*profile, p *profile) {
	if p.id == len(f.fits) {
		f.fits = append(f.fits, false)
	}
	f.fits[p.id] = f.suits(p)
	f.on = f.on[:0]
	for i, ok := range f.fits {
		if ok {
			f.on = append(f.on, all[i])
		}
	}
}

// matchProfiles finds the profiles of a function that is new or has new needs.
func (fl *fleet) matchProfiles(f *function) {
	waiting := f.busyLanes()
	f.want(-waiting)
	f.fits, f.on = make([]bool, len(fl.profiles)), f.on[:0]
	for i, p := range fl.profiles {
		if f.fits[i] = f.suits(p); f.fits[i] {
			f.on = append(f.on, p)
		}
	}
	f.want(waiting)
}

// busyLanes is how many of f's lanes have waiting calls.
func (f *function) busyLanes() int {
	n := 0
	for i := range f.lanes {
		if len(f.lanes[i].calls) > 0 {
			n++
		}
	}
	return n
}

// want counts so many more lanes of f with waiting calls.
func (f *function) want(queues int) {
	for _, p := range f.on {
		p.wanted += queues
	}
}

// wanted reports whether there are waiting calls that fit n.
func (n *node) wanted() bool { return n.profile.wanted > 0 }

// fitting counts the nodes that f fits, up to limit+1. Lost ones count.
func (f *function) fitting(limit int) int {
	n := 0
	for _, p := range f.on {
		if n += len(p.nodes); n > limit {
			break
		}
	}
	return n
}

// drawOpen returns a random open node for f, of which there are count.
func (fl *fleet) drawOpen(f *function, count int) *node {
	at := fl.rng.IntN(count)
	for _, p := range f.on {
		for i := range p.open {
			nodes := p.open[i].nodes
			if at < len(nodes) {
				return nodes[at]
			}
			at -= len(nodes)
		}
	}
	return nil
}

// drawKind returns a random open node of the nth kind (labels and hardware class) that has open nodes; nil for none.
// Without it, the only nodes of a fast kind would rarely be looked at.
func (fl *fleet) drawKind(f *function, nth, kinds int) *node {
	nth %= max(kinds, 1)
	for _, p := range f.on {
		for i := range p.open {
			if nodes := p.open[i].nodes; len(nodes) > 0 {
				if nth == 0 {
					return nodes[fl.rng.IntN(len(nodes))]
				}
				nth--
			}
		}
	}
	return nil
}

// openFor is how many open nodes fit f, and of how many kinds (labels and hardware class) they are.
func (f *function) openFor() (n, kinds int) {
	for _, p := range f.on {
		for i := range p.open {
			if k := len(p.open[i].nodes); k > 0 {
				n, kinds = n+k, kinds+1
			}
		}
	}
	return n, kinds
}

// drawAny returns a random node that fits f, in service or not; nil for none.
func (fl *fleet) drawAny(f *function) *node {
	count := f.fitting(maxNodes)
	if count == 0 {
		return nil
	}
	at := fl.rng.IntN(count)
	for _, p := range f.on {
		if at < len(p.nodes) {
			return p.nodes[at]
		}
		at -= len(p.nodes)
	}
	return nil
}

// largestIn is the memory in MB of p's largest node in service.
func (p *profile) largestIn() int {
	if p.largest < 0 {
		p.largest = 0
		for _, n := range p.nodes {
			if n.health.serves() {
				p.largest = max(p.largest, n.spec.memMB)
			}
		}
	}
	return p.largest
}

// whyUnplaceable says why no node in service can run f, with an error code; empty if one can. If labels are missing,
// the caller may retry, since such a node may come back. If memory is missing, a retry is pointless, unless a large
// enough node was seen within nodeRetention.
func (fl *fleet) whyUnplaceable(f *function) (api.Code, string) {
	if f.excluded {
		return api.CodeUnavailable, f.whyPinned(fl.cfg.Zone)
	}
	if f.secretError != "" {
		return api.CodeUnavailable, f.secretError
	}
	fits := false
	for _, p := range f.on {
		if p.totals.slots > 0 {
			if p.largestIn() >= f.leastMB() {
				return api.CodeOK, ""
			}
			fits = true
		}
	}
	if !fits && fl.allDrained() {
		return api.CodeUnavailable, "no node in service in zone " + fl.cfg.Zone + ": all nodes are drained"
	}
	if why := fl.whyForbidden(f); why != "" && !fits {
		return api.CodeUnavailable, fmt.Sprintf("no node in service in zone %s allows function %s: %s",
			fl.cfg.Zone, f.spec.Name, why)
	}
	needs := f.needs.String()
	switch {
	case f.model != "":
		return api.CodeUnavailable, fmt.Sprintf("no server in service in zone %s has the model %s", fl.cfg.Zone, f.model)
	case fits && fl.hasSeenNodeFor(f):
		return api.CodeUnavailable, fmt.Sprintf(
			"function %s wants %d MB: the nodes that are large enough are out of service", f.spec.Name, f.spec.MemoryMB,
		)
	case needs == "" && fits:
		return api.CodeInvalid, fmt.Sprintf(
			"function %s wants %d MB: no node in service is that large", f.spec.Name, f.spec.MemoryMB,
		)
	case needs == "" && fl.totals.slots > 0:
		return api.CodeUnavailable, "zone " + fl.cfg.Zone + " has only model servers in service, which run no functions"
	case needs == "":
		return api.CodeUnavailable, "no node in service in zone " + fl.cfg.Zone
	case fits:
		return api.CodeInvalid, fmt.Sprintf(
			"function %s wants %d MB and needs %s: no node in service that offers this is that large", f.spec.Name,
			f.spec.MemoryMB, needs,
		)
	}
	return api.CodeUnavailable, fmt.Sprintf(
		"function %s needs %s: no node in service in zone %s offers that", f.spec.Name, needs, fl.cfg.Zone,
	)
}

// allDrained reports whether the zone has live nodes, and all of them are drained.
func (fl *fleet) allDrained() bool {
	return !slices.ContainsFunc(fl.nodes, func(n *node) bool { return n.health.live && !n.health.draining }) &&
		slices.ContainsFunc(fl.nodes, func(n *node) bool { return n.health.live })
}

// hasSeenNodeFor reports whether a node that can run f has reported within nodeRetention, in service or not.
func (fl *fleet) hasSeenNodeFor(f *function) bool {
	suits := func(n *node) bool {
		return n.spec.memMB >= f.leastMB() && fl.tickedAt.Sub(n.contact.lastSeen) < nodeRetention
	}
	return slices.ContainsFunc(f.on, func(p *profile) bool { return slices.ContainsFunc(p.nodes, suits) })
}
