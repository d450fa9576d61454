package coordinator

import (
	"slices"

	"github.com/rubato-faas/rubato/api"
)

// Regions returns the region of each zone that is in one, also of silent zones. See wire.Announce.
func (p *Planner) Regions() map[string]string {
	regions := map[string]string{}
	for _, z := range p.zones {
		if z.inRegion() && len(regions) < api.MaxRegionZones {
			regions[z.name] = z.digest.Site
		}
	}
	return regions
}

// reaches reports whether z can send calls to another zone. Two edge sites never reach each other.
func (z *zone) reaches(o *zone) bool {
	switch {
	case z.sameSite(o):
		return z != o
	case o.digest.Drained:
		return false
	}
	return z.digest.Site == "" || o.digest.Site == "" || z.inRegion() && o.inRegion() || z.reads(o) || o.reads(z)
}

// offloadsTo reports whether z may use another zone for load, speed or hardware. A joined site could claim to be the
// best for all of these, so it only gets the calls that are pinned to it or have their inputs there.
func (z *zone) offloadsTo(o *zone) bool { return z.reaches(o) && (!o.digest.Joined || z.sameSite(o)) }

// reads reports whether o is in a region whose buckets z has read. Large bodies and results need that.
func (z *zone) reads(o *zone) bool {
	return o.inRegion() && slices.Contains(z.digest.Regions, o.digest.Site)
}

func (z *zone) inRegion() bool { return z.digest.SiteRole == api.SiteRegion }

func (z *zone) atEdgeSite() bool { return z.digest.Site != "" && !z.inRegion() }

func (z *zone) sameSite(o *zone) bool { return z.digest.Site == o.digest.Site }

// beside reports whether o is another zone of z's site. Zones of the hub may be anywhere.
func (z *zone) beside(o *zone) bool { return z != o && z.digest.Site != "" && z.sameSite(o) }

// reachesBeyond reports whether z offloads to a zone that is not beside it.
func (z *zone) reachesBeyond(o *zone) bool { return z.offloadsTo(o) && !z.beside(o) }

// distance ranks a zone that z reaches, from 0 to z.maxDistance: its own site, the regions by their round trip, and
// then edge sites. The hub ranks with the nearest region, since all links pass it.
func (z *zone) distance(o *zone) int {
	switch {
	case z.beside(o):
		return 0
	case z.digest.Site == "" || o.digest.Site == "":
		return 1
	case z.reads(o):
		return 1 + slices.Index(z.digest.Regions, o.digest.Site)
	case o.inRegion(): // not measured yet
		return z.maxDistance() - 1
	}
	return z.maxDistance()
}

func (z *zone) maxDistance() int { return len(z.digest.Regions) + 2 }

// needsInputsOf reports whether z should be able to send calls to the site of o, because their inputs are there. Only
// the hub gets such shares in advance: an idle site must not send grants to every zone of every region.
func (z *zone) needsInputsOf(o *zone) bool {
	return z.reaches(o) && (z.digest.Site == "" || slices.Contains(z.digest.InputSites, o.digest.Site))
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
		return !exists && find(zones, s.To).inRegion()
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
