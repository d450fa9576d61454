package coordinator

import (
	"cmp"
	"math/bits"
	"slices"
	"strings"
	"time"

	"github.com/rubato-faas/rubato/api"
)

// Pressure is load (running and queued calls) divided by slots. A zone above the limit may send calls to other zones,
// and one below it has headroom. The limit is the pressure that all zones would have if they shared everything, but at
// least minPressure/pressureDen and at most maxPressure/pressureDen. A fixed limit would not let an overloaded zone use
// one that is three quarters full.
//
// All these are integers: the plan is compared with the table in the log, and must not change by rounding.
const (
	minPressure = 14
	maxPressure = 19
	pressureDen = 20
)

func limit(zones []*zone) int64 {
	var busy, slots int64
	for _, z := range zones {
		if !z.place().Confined() {
			busy, slots = busy+load(&z.digest), slots+int64(z.digest.Slots)
		}
	}
	return min(max((pressureDen*busy+slots-1)/max(slots, 1), minPressure), maxPressure)
}

// headroom returns how far a zone is below the limit, in slots times pressureDen. It is negative above the limit.
func headroom(d *api.Digest, limit int64) int64 {
	return limit*int64(d.Slots) - pressureDen*load(d)
}

func load(d *api.Digest) int64 { return int64(d.Busy) + int64(d.Queued) }

func (p *Planner) planIfDue(now time.Time, out []Action) []Action {
	if now.Before(p.nextPlan) {
		return out
	}
	p.nextPlan = now.Add(p.cfg.PlanInterval)
	if !p.gotDigest {
		return out // this coordinator is partitioned, not the zones: they keep their table
	}
	p.gotDigest = false
	out = p.forget(now, out)
	fresh := make([]*zone, 0, len(p.zones))
	names := make([]string, 0, len(p.zones))
	for _, z := range p.zones {
		if p.fresh(now, z) {
			fresh, names = append(fresh, z), append(names, z.name)
		}
	}
	requests := requested(fresh, int(now.Sub(p.ledSince)/probeTurn))
	requests = slices.Concat(betweenSiblings(fresh), requests, unlistedPins(fresh, p.pinned))
	table := plan(fresh, requests...)
	fillsGap := len(missing(p.shares, fresh)) > len(missing(table, fresh)) || opens(p.shares, table, requests)
	regroups := siblingShares(table) != siblingShares(p.shares)
	needed := fillsGap || regroups || p.worthwhile(table, names) || reroutes(p.shares, table, fresh)
	if !needed || slices.Equal(table, p.shares) {
		return out
	}
	p.planned = names
	stored, unstored := split(table, fresh)
	return append(out, Action{Kind: ProposeShares, Shares: stored, Unstored: unstored})
}

// worthwhile reports whether a new table is worth a log entry. That is so if a share changes by MinChange, if a zone
// has joined or left since the last proposal, if a zone has no share yet, or if the current table names a zone that is
// gone.
func (p *Planner) worthwhile(table []api.Share, names []string) bool {
	if !slices.Equal(names, p.planned) && p.planned != nil {
		return true
	}
	sends := map[string]bool{}
	for _, s := range p.shares {
		if !has(names, s.From) || !has(names, s.To) {
			return true
		}
		sends[s.From] = true
	}
	if slices.ContainsFunc(table, func(s api.Share) bool { return !sends[s.From] }) {
		return true
	}
	return largestChange(p.shares, table) >= p.cfg.MinChange
}

func has(sorted []string, name string) bool {
	_, ok := slices.BinarySearch(sorted, name)
	return ok
}

// largestChange compares two sorted tables. A row that only one of them has counts in full.
func largestChange(a, b []api.Share) int {
	largest := 0
	for len(a) > 0 || len(b) > 0 {
		c := 0
		switch {
		case len(a) == 0:
			c = 1
		case len(b) == 0:
			c = -1
		default:
			c = a[0].Compare(b[0])
		}
		change := 0
		if c <= 0 {
			change = a[0].Permille
			a = a[1:]
		}
		if c >= 0 {
			change -= b[0].Permille
			b = b[1:]
		}
		largest = max(largest, change, -change)
	}
	return largest
}

// flow is the headroom of one zone in a plan.
type flow struct {
	*zone
	left int64 // headroom that the plan has not used yet
}

// plan returns all shares, also those that split leaves out of the table. zones are in order of name.
//   - A zone above the limit gets shares for the part above it, towards zones with headroom, in proportion to their
//     headroom. All senders together fill at most the headroom of a receiver: if each planned alone, all would flood
//     the emptiest zone. If there is less headroom than excess, all senders get the same part of what they need.
//   - Every other zone gets a small standing share for sudden load, see partners.
//   - A zone of a site fills the other zones of that site first, and then the nearest region. It has standing shares
//     to one of those zones, and to the two nearest other places.
//   - Zones get the shares that they request, see requested.
//   - If a zone cannot reach some kind of node, it gets a standing share to a zone that has it.
//   - A zone of the hub gets a standing share to each site, for calls with inputs there. Others request that.
func plan(zones []*zone, requests ...api.Share) []api.Share {
	most := limit(zones)
	var with []flow
	var spare, excess int64
	senders := 0
	var trusted, joined []*zone
	for _, z := range zones {
		r := headroom(&z.digest, most)
		if r > 0 {
			with = append(with, flow{z, r})
		} else if r < 0 {
			senders++
		}
		if z.place().Confined() {
			joined = append(joined, z)
			continue
		}
		trusted = append(trusted, z)
		spare += max(r, 0)
		excess += max(-r, 0)
	}
	table := draft{zones: zones, bySender: map[string][]api.Share{}}
	targets := min(MaxTargets, max(1, api.MaxShares/max(senders, 1)))
	sends := map[*zone]bool{} // zones that have shares by their excess
	// Joined sites get what is left, the smallest need first: a false claim then takes nothing from others.
	slices.SortStableFunc(joined, func(a, b *zone) int {
		return cmp.Compare(headroom(&b.digest, most), headroom(&a.digest, most))
	})
	for _, z := range append(trusted, joined...) {
		r := headroom(&z.digest, most)
		if r >= 0 || table.rows+targets > api.MaxShares {
			continue
		}
		want := -r
		if excess > spare {
			want = mulDiv(want, spare, excess)
		}
		rows := spread(z, want, with, targets)
		table.add(rows)
		sends[z] = len(rows) > 0
	}
	calm := slices.DeleteFunc(slices.Clone(zones), func(z *zone) bool { return sends[z] })
	partners := newPartners(zones, most)
	first := partners.standing(calm, (*zone).reachesBeyond)
	table.add(first)
	table.add(requests)
	table.add(missing(table.sorted(), zones))
	table.add(partners.standing(calm, (*zone).beside)) // last, since the table may be full
	table.add(partners.standing(calm, inAnotherRegion(first, zones)))
	return table.sorted()
}

// partners are the zones that standing shares can go to: those with headroom first, and then the largest first. The
// grants of a full one tell when it has headroom again.
type partners []partner

type partner struct {
	*zone
	full    bool
	senders int64 // standing shares so far
}

func newPartners(zones []*zone, limit int64) (all partners) {
	sized := bySize(zones)
	for _, full := range []bool{false, true} {
		for _, z := range sized {
			if z.digest.Slots > 0 && headroom(&z.digest, limit) < 0 == full {
				all = append(all, partner{zone: z, full: full})
			}
		}
	}
	return all
}

// standing returns a standing share for each sender, if some partner suits it.
func (all partners) standing(senders []*zone, suits func(from, to *zone) bool) (rows []api.Share) {
	for _, z := range senders {
		to := all.take(z, suits)
		if to != nil {
			rows = append(rows, api.Share{Class: api.AllClasses, From: z.name, To: to.name, Permille: standingShare})
		}
	}
	return rows
}

// take returns the zone for a standing share, or nil. It is the nearest one that suits the sender, or another one
// of that tier with more slots for each of its senders. If all shares went to one zone, each would get little of its
// headroom.
func (all partners) take(from *zone, suits func(from, to *zone) bool) *zone {
	var best *partner
	for i := range all {
		if p := &all[i]; suits(from, p.zone) && (best == nil || p.betterFor(from, best)) {
			best = p
		}
	}
	if best == nil {
		return nil
	}
	best.senders++
	return best.zone
}

// betterFor compares p with a partner that precedes it.
func (p *partner) betterFor(from *zone, o *partner) bool {
	if farther := from.distance(p.zone) - from.distance(o.zone); farther != 0 {
		return p.full == o.full && farther < 0
	}
	return p.full == o.full && p.digest.Tier == o.digest.Tier &&
		int64(p.digest.Slots)*(o.senders+1) > int64(o.digest.Slots)*(p.senders+1)
}

// bySize returns the zones, largest first.
func bySize(zones []*zone) []*zone {
	return slices.SortedFunc(slices.Values(zones), func(a, b *zone) int {
		return cmp.Or(cmp.Compare(b.digest.Slots, a.digest.Slots), strings.Compare(a.name, b.name))
	})
}

// missing returns the standing shares that a table lacks. Without them, a call that needs a kind of node its own zone
// does not have could run nowhere, and the inputs of a site would always be copied to the hub.
func missing(table []api.Share, zones []*zone) []api.Share {
	var kinds []*api.NodeKind // all kinds of nodes
	sized := bySize(zones)
	for _, z := range sized {
		for i := range z.digest.Kinds {
			k := &z.digest.Kinds[i]
			covered := func(o *api.NodeKind) bool { return o.Covers(k) }
			if len(kinds) < api.MaxNodeKinds && !z.place().Confined() && !slices.ContainsFunc(kinds, covered) {
				kinds = append(kinds, k)
			}
		}
	}
	byName := make(map[string]*zone, len(zones))
	for _, z := range zones {
		byName[z.name] = z
	}
	open := make(map[string][]*zone, len(zones)) // other zones where a zone's calls may run
	add := func(class string) {
		for _, s := range table {
			if to := byName[s.To]; to != nil && s.Class == class {
				open[s.From] = append(open[s.From], to)
			}
		}
	}
	add(api.AllClasses)
	var out []api.Share
	for _, z := range zones {
		if z.digest.Slots > 0 && len(z.digest.Kinds) == 0 {
			continue // its version does not report kinds of nodes
		}
		to := append(open[z.name], z)
		for _, k := range kinds {
			if slices.ContainsFunc(to, func(t *zone) bool { return t.has(k) }) {
				continue
			}
			if t := z.nearestWith(k, sized); t != nil {
				to = append(to, t)
				out = append(out, api.Share{Class: api.AllClasses, From: z.name, To: t.name, Permille: standingShare})
			}
		}
		open[z.name] = to
	}
	add(api.InputsClass)
	return append(out, towardsInputs(open, sized)...)
}

// towardsInputs returns a share to the largest zone of each site, from each zone that needs one and whose calls may not
// run there yet. zones are in order of size.
func towardsInputs(open map[string][]*zone, zones []*zone) []api.Share {
	var sites []*zone // the largest of each
	for _, z := range zones {
		if !z.place().IsHub() && z.digest.Slots > 0 && !slices.ContainsFunc(sites, z.sameSite) {
			sites = append(sites, z)
		}
	}
	var out []api.Share
	for _, to := range sites {
		for _, z := range zones {
			if z.needsInputsOf(to) && len(out) < maxPlanned && !slices.ContainsFunc(open[z.name], to.sameSite) {
				out = append(out, api.Share{
					Class: api.InputsClass, From: z.name, To: to.name,
					Permille: max(min(standingShare, api.MaxPermille/len(sites)), 1),
				})
			}
		}
	}
	return out
}

// has reports whether some nodes of the zone can run what nodes of kind k can.
func (z *zone) has(k *api.NodeKind) bool {
	return slices.ContainsFunc(z.digest.Kinds, func(o api.NodeKind) bool { return o.Covers(k) })
}

// standingShare is the share, in thousandths, of a zone that is not above the limit. It is very small compared with the
// shares of those that are.
const standingShare = 10

// spread plans want of z's load for the nearest zones with the most headroom left, and reduces their headroom.
func spread(z *zone, want int64, with []flow, targets int) []api.Share {
	slices.SortFunc(with, func(a, b flow) int {
		return cmp.Or(cmp.Compare(b.left, a.left), strings.Compare(a.name, b.name))
	})
	// A share is a part of what the zone can do itself. As a part of its whole queue, the share of a zone that is far
	// behind would be too small to matter.
	total := pressureDen * max(min(load(&z.digest), int64(z.digest.Slots)), 1)
	want = min(want, total)
	var rows []api.Share
	for distance := range z.maxDistance() + 1 {
		var to []*flow
		var sum int64
		for i := range with {
			t := &with[i]
			if len(rows)+len(to) < targets && t.left > 0 && z.offloadsTo(t.zone) && z.distance(t.zone) == distance {
				to, sum = append(to, t), sum+t.left
			}
		}
		given := min(want, sum)
		want -= given
		for _, t := range to {
			part := mulDiv(given, t.left, sum)
			permille := int(mulDiv(part, api.MaxPermille, total))
			if permille == 0 {
				continue
			}
			t.left -= part
			rows = append(rows, api.Share{Class: api.AllClasses, From: z.name, To: t.name, Permille: permille})
		}
	}
	slices.SortFunc(rows, api.Share.Compare)
	return rows
}

// mulDiv returns a*b/c, rounded down, for 0 <= a, b and 0 < c. a*b may need more than 64 bits, but not the result: for
// a thousand zones it is about 2^86.
func mulDiv(a, b, c int64) int64 {
	hi, lo := bits.Mul64(uint64(a), uint64(b))
	q, _ := bits.Div64(hi, lo, uint64(c))
	return int64(q)
}
