package coordinator

import (
	"slices"
	"time"

	"github.com/rubato-faas/rubato/api"
)

// A joined site cannot ask other zones whether a function works there. So digests report outages, announcements name
// their functions, and the next digests say where those work. Without an outage, no message grows.

// Failing returns wire.Announce.Failing. Zones take turns, so that a few cannot fill the list.
func (p *Planner) Failing(now time.Time) (ids []string) {
	for i := range api.MaxOutages {
		for _, z := range p.zones {
			all := z.digest.Outages
			if i < len(all) && all[i].Worked && p.fresh(now, z) && !slices.Contains(ids, all[i].Function) {
				ids = append(ids, all[i].Function)
			}
			if len(ids) == api.MaxFailing {
				return ids
			}
		}
	}
	return ids
}

// judgeOutages returns a zone's digest in which the outages that are local are marked, and count as problems.
func (p *Planner) judgeOutages(now time.Time, d api.Digest) api.Digest {
	d.Outages = slices.Clone(d.Outages)
	for i := range d.Outages {
		o := &d.Outages[i]
		o.Local = o.Worked && slices.ContainsFunc(p.zones, func(z *zone) bool {
			return slices.Contains(z.digest.Working, o.Function) && p.fresh(now, z)
		})
		if o.Local && d.Health != nil {
			d.Health = new(*d.Health)
			d.Health.Problems++
		}
	}
	return d
}
