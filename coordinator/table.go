package coordinator

import (
	"maps"
	"slices"

	"github.com/rubato-faas/rubato/api"
)

// The table in the log has at most api.MaxShares rows. That is too few for links: the shares between an edge site and
// the hub or a region, which grow with the fleet, and those between siblings, which grow with their square. So a link
// needs no row. It is stored while rows are free, and otherwise only the leader has it, in memory. Zones pull both
// kinds together and cannot tell them apart.

const (
	// MaxLinks limits the links of a plan, since each causes about three grants per second. Links towards inputs are left
	// out first, and then those of pins without recent calls.
	MaxLinks = 16384
	// maxPlanned limits all shares of a plan.
	maxPlanned = api.MaxShares + MaxLinks
)

// isLink reports whether a share is a link. zones are in order of name, and have both of its ends.
func isLink(s api.Share, zones []*zone) bool {
	return s.Class == api.SiblingsClass || find(zones, s.From).place().Trusted() != find(zones, s.To).place().Trusted()
}

// draft collects the shares of a plan, the most important first.
type draft struct {
	zones       []*zone
	bySender    map[string][]api.Share
	rows, links int
}

// add adds shares while they fit, or raises those that the draft has.
func (d *draft) add(shares []api.Share) {
	for _, s := range shares {
		own := d.bySender[s.From]
		at := slices.IndexFunc(own, func(o api.Share) bool { return o.To == s.To && o.Class == s.Class })
		count, limit := &d.rows, api.MaxShares
		if isLink(s, d.zones) {
			count, limit = &d.links, MaxLinks
		}
		switch {
		case at >= 0:
			own[at].Permille = max(own[at].Permille, s.Permille)
		case *count < limit:
			*count++
			d.bySender[s.From] = append(own, s)
		default:
			continue
		}
		if s.Class == api.AllClasses {
			fit(d.bySender[s.From])
		}
	}
}

// sorted returns all shares, in the order of the table.
func (d *draft) sorted() []api.Share { return SortedShares(slices.Collect(maps.Values(d.bySender))...) }

// SortedShares joins lists of shares, in the order of the table. It modifies none of them.
func SortedShares(lists ...[]api.Share) []api.Share {
	all := slices.Concat(lists...)
	slices.SortFunc(all, api.Share.Compare)
	return all
}

// fit keeps one sender's shares for all classes at 1,000 thousandths together. It reduces the largest one. Only the
// pins of a digest count, since those of a large fleet would leave nothing for an overload.
func fit(shares []api.Share) {
	sum, pins, largest := 0, 0, -1
	for i, s := range shares {
		switch {
		case s.Class != api.AllClasses:
			continue
		case s.Permille == pinShare:
			pins++
		default:
			sum += s.Permille
		}
		if largest < 0 || s.Permille > shares[largest].Permille {
			largest = i
		}
	}
	sum += min(pins, api.MaxDigestZones+MaxTargets) * pinShare // an excess can be as small as a pin
	shares[largest].Permille -= max(sum-api.MaxPermille, 0)
}

// split divides a plan into a table that the catalog accepts, and the links that it has no space for.
func split(planned []api.Share, zones []*zone) (table, unstored []api.Share) {
	var rows, links []api.Share
	for _, s := range planned {
		if isLink(s, zones) {
			links = append(links, s)
		} else {
			rows = append(rows, s)
		}
	}
	type sender struct{ class, zone string }
	sums := map[sender]int{}
	for _, s := range append(rows, links...) {
		from := sender{s.Class, s.From}
		if len(table) == api.MaxShares || sums[from]+s.Permille > api.MaxPermille {
			unstored = append(unstored, s)
			continue
		}
		sums[from] += s.Permille
		table = append(table, s)
	}
	return SortedShares(table), unstored
}
