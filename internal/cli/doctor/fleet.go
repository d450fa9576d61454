package doctor

import (
	"fmt"
	"slices"

	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/coordinator"
	"github.com/rubato-faas/rubato/internal/base/places"
	"github.com/rubato-faas/rubato/internal/daemons/report"
)

const addGateway = ". Add one of its gateways to --server." // follows the name of an unchecked zone

const revokeFix = "If it is gone for good, lock it out: rubato revoke site NAME"

// fleet checks the zones that the coordinators list in a report. asked are those that have a report of their own.
func (c *checker) fleet(r *report.Report, asked map[string]*gatewayResponse) {
	for _, id := range r.StalledRollouts {
		c.add(severityWarning, "function "+id, "has a rollout that has not moved for an hour, and blocks its deployments",
			"Continue it with rubato rollout NAME, or abort it with rubato rollout NAME --abort.")
	}
	zones := slices.Concat(r.Zones, r.Unlinked)
	for i := range zones {
		z := &zones[i]
		if places.Of(&z.Digest).Kind() == places.UnconfinedSite {
			c.add(severityNote, "site "+z.Digest.Site, "is unconfined: its machines can read and change all tenants",
				`If they can be stolen, replace it by a joined site: see docs/guides/edge.md.`)
		}
		if z.Digest.Site != "" && wire.IsTooOld(z.Digest.Release) {
			c.add(severityProblem, c.part("zone", z.Name), "runs a release older than "+wire.OldestRelease+
				", so it gets no deployments and no revocations", "Upgrade its machines. Until then, it serves what it has.")
		}
		if z.State == coordinator.ZoneLive {
			c.outages(z)
		}
		if z.Stalled {
			c.remarks(c.part("zone", z.Name), wire.StalledRemark)
		}
		if z.Cloned {
			c.add(severityProblem, c.part("zone", z.Name),
				"has run on two machines, or from an old copy of its disk, within the last day: calls can run twice, and "+
					"usage is lost",
				"Stop the copy; each shop needs its own join file. If only a copy is left, start it with an empty state "+
					"directory. If it is not yours: rubato revoke site NAME")
		}
		switch {
		case asked[z.Name] != nil:
		case z.State == coordinator.ZoneLive:
			c.liveZone(r, z)
		default:
			c.silentZone(r, z)
		}
	}
}

// outages quotes the names of functions, since they may come from an untrusted site.
func (c *checker) outages(z *coordinator.ZoneStatus) {
	const fix = `Check its database or other services from that zone. Find the errors with "rubato logs".`
	for _, o := range z.Digest.Outages {
		text := fmt.Sprintf("function %q fails or hangs here", o.Function)
		if o.Local {
			c.add(severityProblem, c.part("zone", z.Name), text+", but worked before, and works in another zone", fix)
		} else {
			c.add(severityNote, "zone "+z.Name, text, fix)
		}
	}
}

// liveZone checks a zone by its digest, since the gateways of an edge site may be behind NAT.
func (c *checker) liveZone(r *report.Report, z *coordinator.ZoneStatus) {
	c.pendingElsewhere(z)
	if places.Of(&z.Digest).Trusted() {
		c.skipped("zone %s%s", z.Name, addGateway)
	} else {
		c.part("zone", z.Name)
	}
	problems, replied := r.Problems[z.Name]
	if h := z.Digest.Health; h != nil && h.Problems > 0 && !replied {
		c.add(severityWarning, c.part("zone", z.Name), "has problems, but has not described them in time",
			`Try again, or run "rubato doctor" with one of its gateways in --server.`)
	}
	for _, p := range problems {
		if p.Machine != "" {
			p.Problem = fmt.Sprintf("machine %s: %s", p.Machine, p.Problem)
		}
		c.remarks(c.part("zone", z.Name), p.Remark)
	}
}

func (c *checker) silentZone(r *report.Report, z *coordinator.ZoneStatus) {
	atOtherSite := z.JoinedSite != "" || z.Digest.Site != "" && z.Digest.Site != r.Site
	switch {
	case z.State == coordinator.ZoneUnlinked:
		c.add(severityNote, "site "+z.JoinedSite, "has not linked yet", `Run "rubato site join" there. `+revokeFix)
	case z.JoinedSite != "" && z.Silence > coordinator.ForgetAfter: // it may be closed for the winter
		c.add(severityNote, "site "+z.JoinedSite, "has been silent for more than a day", revokeFix)
	case atOtherSite:
		site := "its site"
		if z.Place() != z.Name { // otherwise many shops share one finding
			site += ", " + z.Place()
		}
		c.add(severityProblem, c.part("zone", z.Name), "is silent: the coordinators receive no reports from "+site,
			"Check the link to the site. If only the link is down, calls still run there. To check the site, "+
				"run \"rubato doctor\" there.")
	default:
		c.add(severityProblem, c.part("zone", z.Name), "is silent: the coordinators receive no reports from its leader",
			"Start its schedulers; if it is at an edge site, check the link first. A removed zone disappears "+
				"from the list after a day.")
	}
}
