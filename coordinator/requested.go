package coordinator

import (
	"slices"
	"time"

	"github.com/rubato-faas/rubato/api"
)

const (
	// fasterTargets limits the faster zones that one zone gets shares to.
	fasterTargets = 3
	// leastGain is the gain, in thousandths, from which a zone counts as faster.
	leastGain = 100
	// probeTurn is how long a zone may probe one unmeasured zone before the next one has its turn.
	probeTurn = 30 * time.Second
	// pinShare is the share towards a zone that functions are pinned to. It only opens the way: such calls need no room.
	pinShare = 1
)

// requested returns the shares that zones ask for in their digests, whatever their load. The most important come first,
// since the table may have no room for all: those for pinned functions, then those towards faster zones, then one for
// each zone towards a zone that it has not measured. zones are in order of name. turn counts probeTurn.
func requested(zones []*zone, turn int) []api.Share {
	var out []api.Share
	add := func(from *zone, name string, permille int) bool {
		to := find(zones, name)
		ok := to != nil && to.digest.Slots > 0 && from.reaches(to)
		if ok && len(out) < api.MaxShares {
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
			if targets < fasterTargets && s.GainPermille >= leastGain && add(z, s.Zone, s.GainPermille) {
				targets++
			}
		}
	}
	for i, z := range zones {
		for k := 0; z.digest.Probing && k < len(zones); k++ {
			if to := zones[(i+turn+k)%len(zones)]; !z.hasMeasured(to) && add(z, to.name, standing) {
				break
			}
		}
	}
	return out
}

func (z *zone) hasMeasured(o *zone) bool {
	return slices.ContainsFunc(z.digest.Speeds, func(s api.ZoneSpeed) bool { return s.Zone == o.name })
}

// grantRequests adds requested shares to a table. A share above the standing one takes only the room that overloaded
// zones have left.
func grantRequests(table, requests []api.Share, zones []*zone, with []flow) []api.Share {
	rooms := make(map[string]*flow, len(with))
	for i := range with {
		rooms[with[i].name] = &with[i]
	}
	for _, s := range requests {
		at := slices.IndexFunc(table, func(o api.Share) bool { return compareRows(o, s) == 0 })
		if at < 0 {
			if len(table) == api.MaxShares {
				continue
			}
			at, table = len(table), append(table, s)
			table[at].Permille = min(s.Permille, standing)
			fit(table, s.From)
		}
		to, more := rooms[s.To], min(s.Permille-table[at].Permille, api.MaxPermille-sumFrom(table, s.From))
		if to == nil || more <= 0 {
			continue
		}
		total := pressureDen * int64(max(find(zones, s.From).digest.Slots, 1))
		part := min(mulDiv(total, int64(more), api.MaxPermille), to.left)
		to.left -= part
		table[at].Permille += int(mulDiv(part, api.MaxPermille, total))
	}
	return table
}

func sumFrom(table []api.Share, from string) (permille int) {
	for _, s := range table {
		if s.From == from && s.Class == api.AllClasses {
			permille += s.Permille
		}
	}
	return permille
}

// opens reports whether the sorted table next has a requested share that the present one lacks.
func opens(present, next, requests []api.Share) bool {
	return slices.ContainsFunc(requests, func(s api.Share) bool {
		_, had := slices.BinarySearchFunc(present, s, compareRows)
		_, has := slices.BinarySearchFunc(next, s, compareRows)
		return has && !had
	})
}
