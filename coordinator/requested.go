package coordinator

import (
	"slices"
	"time"

	"github.com/rubato-faas/rubato/api"
)

const (
	// fasterTargets limits the faster zones that one zone gets shares to.
	fasterTargets = 3
	// fasterShare is the share towards such a zone. Senders divide a zone's headroom by their shares, so a large one
	// would leave little for the sudden overload of others.
	fasterShare = 2 * standingShare
	// minGain is the gain, in thousandths, from which a zone counts as faster.
	minGain = 100
	// probeTurn is how long a zone may probe one unmeasured zone before the next one has its turn.
	probeTurn = 30 * time.Second
	// pinShare is the share towards a zone that functions are pinned to. It only permits forwarding: such calls need no
	// headroom.
	pinShare = 1
)

// requested returns the shares that zones ask for in their digests, whatever their load. The most important come first,
// since the table may not fit all: those for pinned functions, then those towards faster zones, then one for each zone
// towards a zone that it has not measured. zones are in order of name. turn counts probeTurn.
func requested(zones []*zone, turn int) []api.Share {
	var out []api.Share
	add := func(from *zone, name string, permille int) bool {
		to := find(zones, name)
		ok := to != nil && to.digest.Slots > 0 && (from.offloadsTo(to) || permille == pinShare && from.reaches(to))
		if ok && len(out) < maxPlanned {
			out = append(out, api.Share{Class: api.AllClasses, From: from.name, To: name, Permille: permille})
		}
		return ok
	}
	for rank := range api.MaxDigestZones {
		for _, z := range zones {
			if rank < len(z.digest.Pins) {
				add(z, z.digest.Pins[rank], pinShare)
			}
		}
	}
	for _, z := range zones {
		targets := 0
		for _, s := range z.digest.Speeds {
			if targets < fasterTargets && s.GainPermille >= minGain && add(z, s.Zone, fasterShare) {
				targets++
			}
		}
	}
	for i, z := range zones {
		for k := 0; z.digest.Probing && k < len(zones); k++ {
			to := zones[(i+turn+k)%len(zones)]
			if z.place().IsRegion() && !z.beside(to) { // it never probes these
				continue
			}
			if !z.hasMeasured(to) && add(z, to.name, standingShare) {
				break
			}
		}
	}
	return out
}

func (z *zone) hasMeasured(o *zone) bool {
	return slices.ContainsFunc(z.digest.Speeds, func(s api.ZoneSpeed) bool { return s.Zone == o.name })
}

// betweenSiblings returns a share from each zone to each of its siblings, if both use home zones.
func betweenSiblings(zones []*zone) (out []api.Share) {
	groups := map[string][]*zone{}
	for _, z := range zones {
		group := z.digest.SiblingGroup()
		if group == "" || !z.digest.HomeZones || len(groups[group]) == api.MaxRegionZones {
			continue
		}
		for _, o := range groups[group] {
			out = append(out,
				api.Share{Class: api.SiblingsClass, From: z.name, To: o.name, Permille: pinShare},
				api.Share{Class: api.SiblingsClass, From: o.name, To: z.name, Permille: pinShare})
		}
		groups[group] = append(groups[group], z)
	}
	return out
}

func siblingShares(shares []api.Share) (count int) {
	for _, s := range shares {
		if s.Class == api.SiblingsClass {
			count++
		}
	}
	return count
}

// unlistedPins returns the links to the catalog's pinned zones, for the zones whose digests cannot list them all.
func unlistedPins(zones []*zone, pinned []string) (out []api.Share) {
	for _, name := range pinned {
		to := find(zones, name)
		if to == nil || to.digest.Slots == 0 {
			continue
		}
		for _, z := range zones {
			truncated := len(z.digest.Pins) == api.MaxDigestZones
			if truncated && z.place().Trusted() != to.place().Trusted() && z.reaches(to) && len(out) < MaxLinks {
				out = append(out, api.Share{Class: api.AllClasses, From: z.name, To: name, Permille: pinShare})
			}
		}
	}
	return out
}

// opens reports whether the sorted table next fulfills a request that the current one does not.
func opens(present, next, requests []api.Share) bool {
	fulfills := func(table []api.Share, s api.Share) bool {
		at, found := slices.BinarySearchFunc(table, s, api.Share.Compare)
		return found && table[at].Permille >= s.Permille
	}
	return slices.ContainsFunc(requests, func(s api.Share) bool { return fulfills(next, s) && !fulfills(present, s) })
}
