package doctor

import (
	"maps"
	"slices"

	"github.com/rubato-faas/rubato/cluster"
	"github.com/rubato-faas/rubato/coordinator"
)

// redundant reports whether there are several NATS servers. Who runs only one has chosen a cluster that stops with it.
// If most servers are down, streams do not tell where they are, but the configuration still wants replicas.
func redundant(r *cluster.Report) bool {
	return slices.ContainsFunc(r.Streams, func(s cluster.StreamReport) bool {
		return len(s.Servers) > 0 || s.WantReplicas > 1 || s.Error != ""
	})
}

// shared checks what all zones use: coordinators, etcd, and the streams of NATS. Any zone's report will do, but one
// zone may reach what another does not.
func (c *checker) shared(zones map[string]*gatewayResponse) {
	seen := map[string]bool{}
	for _, name := range slices.Sorted(maps.Keys(zones)) {
		g := zones[name]
		for _, s := range g.Report.Etcd {
			where := c.part("etcd server", s.Endpoint)
			if s.Error != "" {
				c.add(severityProblem, where, silentProblem, silentFix)
			}
		}
		c.servers(g.Report.Streams)
		for i := range g.Report.Streams {
			if s := &g.Report.Streams[i]; !seen[s.Name] {
				seen[s.Name] = s.Error == ""
				c.stream(s)
			}
		}
		if g.Report.Errors["link"] != "" {
			c.add(severityProblem, "site "+g.Report.Site, "has no link to the hub",
				"Calls go on, but nobody can deploy functions here. If the link should be up, look at the logs of the site's "+
					"servers. They connect to the addresses in their setting hub, where the hub's servers listen if they have the "+
					"setting ports.sites.")
		} else if !seen["coordinators"] {
			seen["coordinators"] = c.coordinators(g)
		}
		for i := range g.Report.Zones {
			z := &g.Report.Zones[i]
			if zones[z.Name] != nil {
				continue
			}
			switch at := z.Digest.Site; {
			case z.State == coordinator.ZoneLive:
				c.skipped("zone %s. Add one of its gateways to --server.", z.Name)
			case at != "" && at != g.Report.Site:
				c.add(severityProblem, c.part("zone", z.Name), "is silent: the coordinators do not hear from its site, "+at,
					"Check the link to the site. If only that is down, calls go on there. To see whether the site works, run "+
						"\"rubato doctor\" there, with its gateways in --server.")
			default:
				c.add(severityProblem, c.part("zone", z.Name), "is silent: the coordinators do not hear from its leader",
					"Start its schedulers; if it is at an edge site, check the link first. A zone that was removed leaves the "+
						"list after a day.")
			}
		}
	}
	hub := slices.DeleteFunc(slices.Collect(maps.Values(zones)), func(g *gatewayResponse) bool {
		return g.Report.Site != "" // a small site has a single machine, and others go on without it
	})
	if len(hub) > 0 && !slices.ContainsFunc(hub, func(g *gatewayResponse) bool { return redundant(g.Report) }) {
		c.add(severityNote, "cluster", "has a single NATS server, and stops while that is down",
			"For production, use three machines: rubato init a=ADDRESS b=ADDRESS c=ADDRESS")
	}
}

// coordinators checks the coordinators as one zone sees them. It returns false if that zone cannot say.
func (c *checker) coordinators(g *gatewayResponse) bool {
	if why := g.Report.Errors["coordinators"]; why != "" {
		c.add(severityProblem, "coordinators", "no leader answers: "+why,
			"Start most of them. Calls go on, but nobody can deploy functions or change settings.")
		return false
	}
	if len(g.Report.Coordinators) == 0 {
		c.older("coordinators")
		return true
	}
	for _, replica := range g.Report.Coordinators {
		where := c.part("coordinator", replica.Name)
		switch {
		case replica.Checkup != nil:
			c.daemon(where, replica.Checkup, g.Ahead)
		case c.upgrade: // coordinators of an older release ignore this request
			c.add(severityWarning, where, "does not answer, or runs an older release", upgradeFix)
		default:
			c.add(severityProblem, where, silentProblem, silentFix)
		}
	}
	return true
}
