package coordinator

import (
	"slices"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/base/places"
)

// Regions returns the region of each zone that is in one, also of silent zones. See wire.Announce.
func (p *Planner) Regions() map[string]string {
	regions := map[string]string{}
	for _, z := range p.zones {
		if z.place().IsRegion() && len(regions) < api.MaxRegionZones {
			regions[z.name] = z.digest.Site
		}
	}
	return regions
}

// reaches reports whether z can send calls to another zone. That is places.Place.Reaches, except that an edge site
// must have read the buckets of a region, and that a drained zone gets nothing from other places.
func (z *zone) reaches(o *zone) bool {
	switch {
	case z.sameSite(o):
		return z != o
	case o.digest.Drained:
		return false
	case z.place().IsHub(), o.place().IsHub():
		return true
	}
	betweenRegions := z.place().IsRegion() && o.place().IsRegion()
	return betweenRegions || z.reads(o) || o.reads(z)
}

// offloadsTo reports whether z may use another zone for load, speed or hardware. A joined site could claim to be the
// best for all of these, so it only gets the calls that are pinned to it or have their inputs there.
func (z *zone) offloadsTo(o *zone) bool {
	return z.reaches(o) && (!o.place().Confined() || z.sameSite(o))
}

// reads reports whether o is in a region whose buckets z has read. Large bodies and results need that.
func (z *zone) reads(o *zone) bool {
	return o.place().IsRegion() && slices.Contains(z.digest.Regions, o.digest.Site)
}

func (z *zone) place() places.Place { return places.Of(&z.digest) }

func (z *zone) sameSite(o *zone) bool { return z.digest.Site == o.digest.Site }

// beside reports whether o is another zone of z's site. Zones of the hub may be anywhere.
func (z *zone) beside(o *zone) bool { return z != o && !z.place().IsHub() && z.sameSite(o) }

// reachesBeyond reports whether z offloads to a zone that is not beside it.
func (z *zone) reachesBeyond(o *zone) bool { return z.offloadsTo(o) && !z.beside(o) }

// distance ranks a zone that z reaches, from 0 to z.maxDistance: its own site, the regions by their round trip, and
// then edge sites. The hub ranks with the nearest region, since all links pass it.
func (z *zone) distance(o *zone) int {
	switch {
	case z.beside(o):
		return 0
	case z.place().IsHub() || o.place().IsHub():
		return 1
	case z.reads(o):
		return 1 + slices.Index(z.digest.Regions, o.digest.Site)
	case o.place().IsRegion(): // not measured yet
		return z.maxDistance() - 1
	}
	return z.maxDistance()
}

func (z *zone) maxDistance() int { return len(z.digest.Regions) + 2 }

// needsInputsOf reports whether z should be able to send calls to the site of o, because their inputs are there. Only
// the hub gets such shares in advance: an idle site must not send grants to every zone of every region.
func (z *zone) needsInputsOf(o *zone) bool {
	return z.reaches(o) && (z.place().IsHub() || slices.Contains(z.digest.InputSites, o.digest.Site))
}

// inAnotherRegion returns the condition for second standing shares, given the first ones.
func inAnotherRegion(first []api.Share, zones []*zone) func(from, to *zone) bool {
	used := map[string]string{} // sites, by sender
	for _, s := range first {
		if to := find(zones, s.To); to != nil {
			used[s.From] = to.digest.Site
		}
	}
	return func(from, to *zone) bool {
		return from.reads(to) && from.reaches(to) && to.digest.Site != used[from.name]
	}
}

// reroutes reports whether the sorted table next follows a change of distances or a drain, however small its shares.
func reroutes(present, next []api.Share, zones []*zone) bool {
	closed := slices.ContainsFunc(present, func(s api.Share) bool {
		from, to := find(zones, s.From), find(zones, s.To)
		return from != nil && to != nil && !from.reaches(to)
	})
	return closed || slices.ContainsFunc(next, func(s api.Share) bool {
		_, exists := slices.BinarySearchFunc(present, s, api.Share.Compare)
		return !exists && find(zones, s.To).place().IsRegion()
	})
}

// nearestWith returns the first of the nearest zones with a kind of node that z reaches, or nil.
func (z *zone) nearestWith(k *api.NodeKind, zones []*zone) (best *zone) {
	for _, o := range zones {
		if z.offloadsTo(o) && (best == nil || z.distance(o) < z.distance(best)) && o.has(k) {
			best = o
		}
	}
	return best
}
