package zonesched

import (
	"fmt"
	"iter"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/tidwall/btree/v2"
)

// functionIndex keeps ticks and changes of the catalog from reading all of fleet.fns, of which a provider has several
// hundred thousand. See "Large catalogs" in DESIGN.md.
type functionIndex struct {
	groups [groupKinds]map[string]*functionGroup // by name; none is empty
	// active has the functions that are not dormant, by ID. See dormancy.go.
	active  btree.Map[string, *function]
	sweptAt time.Time
	// measured has the newest versions that have a run time, by ID.
	measured btree.Map[string, *function]
	// runTimes is the sum of the run times of all versions that have one, and timed is their number.
	runTimes time.Duration
	timed    int
}

// groupKind says what the functions of a group have in common.
type groupKind int

const (
	byTenant groupKind = iota
	byCaller           // their tenant, and that they call other functions
	bySecret           // a secret that they use, as "tenant/name"
	byModel            // the canonical name of their model
	byNeeds            // what they need of a node
	byZone             // one of function.zones
	groupKinds
)

type groupKey struct {
	kind groupKind
	name string
}

type functionGroup struct {
	groupKey
	members map[*function]bool
	// calledAt is the latest remotes.calledAt of the members that have become dormant.
	calledAt time.Time
}

// indexEntry is how a function is listed in functionIndex.
type indexEntry struct {
	groups  []*functionGroup // empty for a staged or deleted function
	runTime time.Duration    // its part of runTimes
	isTimed bool
	dormancy
}

// groupKeys returns the groups that f belongs to, without repetitions.
func (f *function) groupKeys() []groupKey {
	tenant, n := f.spec.Tenant, &f.needs
	needs := fmt.Sprintf("%s/%s %q %q %d", n.Arch, n.Accelerator, n.Tags, n.Runs, f.leastMB())
	keys := []groupKey{{byTenant, tenant}, {byNeeds, needs}}
	if len(f.spec.Calls) > 0 {
		keys = append(keys, groupKey{byCaller, tenant})
	}
	if f.model != "" {
		keys = append(keys, groupKey{byModel, f.model})
	}
	for _, name := range f.spec.SecretNames() {
		keys = append(keys, groupKey{bySecret, tenant + "/" + name})
	}
	for _, zone := range slices.Compact(slices.Sorted(slices.Values(f.zones()))) {
		keys = append(keys, groupKey{byZone, zone})
	}
	return keys
}

// update lists a function of fleet.fns that is new or has changed.
func (x *functionIndex) update(f *function) {
	var groups []*functionGroup
	for _, key := range f.groupKeys() {
		if x.groups[key.kind] == nil {
			x.groups[key.kind] = map[string]*functionGroup{}
		}
		g := x.groups[key.kind][key.name]
		if g == nil {
			g = &functionGroup{groupKey: key, members: map[*function]bool{}}
			x.groups[key.kind][key.name] = g
		}
		g.members[f] = true
		groups = append(groups, g)
	}
	x.setGroups(f, groups)
	x.countRunTime(f)
	if f.isBusy() || f.indexed.wasUsed {
		x.activate(f)
	}
}

// remove must be called before f leaves fleet.fns, or gets another ID.
func (x *functionIndex) remove(f *function) {
	x.setGroups(f, nil)
	x.countRunTime(f)
	x.active.Delete(f.id)
	f.indexed.dormancy = dormancy{wasUsed: f.indexed.isActive} // so that update activates it again
}

// setGroups takes f out of all its other groups.
func (x *functionIndex) setGroups(f *function, groups []*functionGroup) {
	for _, g := range f.indexed.groups {
		if !slices.Contains(groups, g) {
			delete(g.members, f)
		}
		if len(g.members) == 0 {
			delete(x.groups[g.kind], g.name)
		}
	}
	f.indexed.groups = groups
}

// countRunTime must be called when f.runMs has changed.
func (x *functionIndex) countRunTime(f *function) {
	e := &f.indexed
	isTimed := f.runMs.n > 0 && len(e.groups) > 0
	switch {
	case isTimed && !e.isTimed:
		x.timed++
		if f.id == f.name {
			x.measured.Set(f.id, f)
		}
	case !isTimed && e.isTimed:
		x.timed--
		x.measured.Delete(f.id)
	}
	x.runTimes -= e.runTime
	e.isTimed, e.runTime = isTimed, 0
	if isTimed {
		e.runTime = duration(f.runMs.v)
	}
	x.runTimes += e.runTime
}

// members returns the functions of some groups of a kind, in order of ID.
func (x *functionIndex) members(kind groupKind, names ...string) []*function {
	var all []*function
	for _, name := range names {
		if g := x.groups[kind][name]; g != nil {
			all = slices.AppendSeq(all, maps.Keys(g.members))
		}
	}
	slices.SortFunc(all, func(a, b *function) int { return strings.Compare(a.id, b.id) })
	return slices.Compact(all)
}

// oneOfEach yields any one member of each group of a kind.
func (x *functionIndex) oneOfEach(kind groupKind) iter.Seq[*function] {
	return func(yield func(*function) bool) {
		for _, g := range x.groups[kind] {
			for f := range g.members {
				if !yield(f) {
					return
				}
				break
			}
		}
	}
}
