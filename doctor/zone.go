package doctor

import (
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/rubato-faas/rubato/cluster"
	"github.com/rubato-faas/rubato/internal/console"
	"github.com/rubato-faas/rubato/zonesched"
)

// removedAfter is the time after which a lost node was probably removed. The list of nodes still has it.
const removedAfter = 24 * time.Hour

// zone checks a zone's nodes and schedulers.
func (c *checker) zone(g *gatewayResponse) {
	r := g.Report
	zone := c.part("zone", r.Zone)
	if r.Leader == "" {
		c.add(severityProblem, zone, "has no leader, so it runs no calls",
			"Wait some seconds. If this stays, check that most etcd servers run and that the schedulers reach them.")
	}
	live := 0
	for i := range r.Nodes {
		n := &r.Nodes[i]
		switch n.State {
		case zonesched.NodeDrained:
			if !n.Live {
				continue
			}
			where := c.part("node", r.Zone+"/"+n.Name)
			c.add(severityNote, where, "is drained, so it takes no calls",
				"To put it back into service: rubato drain NODE --undo")
			c.daemon(where, n.Checkup, g.Ahead)
			continue
		case zonesched.NodeLost:
			if n.SeenMs > float64(removedAfter/time.Millisecond) {
				c.add(severityNote, "node "+r.Zone+"/"+n.Name, "was lost more than a day ago",
					"If it was removed, nothing needs to be done.")
			} else if where := c.part("node", r.Zone+"/"+n.Name); c.onlyCutOff(n.Name) {
				c.add(severityProblem, where,
					"is not heard, perhaps because it is connected to a NATS server that does not answer",
					"Start that server again, or its machine. If the node is not back some seconds later, look at its log.")
			} else {
				c.add(severityProblem, where, silentProblem, silentFix)
			}
			continue
		}
		live++
		where := c.part("node", r.Zone+"/"+n.Name)
		if n.Slower > 0 {
			c.add(severityNote, where, "its calls take longer than on equal nodes: "+console.Slowdown(n.Slower, n.SlowMs),
				"Calls avoid it where others are faster. See what else runs on its machine, and look at its disk and cooling.")
		}
		c.daemon(where, n.Checkup, g.Ahead)
	}
	if live == 0 && r.Errors["nodes"] == "" {
		c.add(severityProblem, zone, "has no nodes in service, so it runs no calls", "Start a node with this zone's name.")
	}
	c.standbys(r)
}

// onlyCutOff reports whether a lost node may be well: a NATS server is down to which it may have been connected, and
// the node's own machine has no such server, or its scheduler answers. "rubato site" gives all parts of a machine its
// name.
func (c *checker) onlyCutOff(node string) bool {
	_, serves := c.nats[node]
	down := slices.Contains(slices.Collect(maps.Values(c.nats)), true)
	return down && (!serves || slices.ContainsFunc(c.gateways, func(g gatewayResponse) bool {
		return g.Report != nil && g.Report.Scheduler == node
	}))
}

// standbys looks for schedulers that were not asked, and for zones with a single one.
func (c *checker) standbys(r *cluster.Report) {
	if why := r.Errors["candidates"]; why != "" {
		c.add(severityProblem, "scheduler "+r.Zone+"/"+r.Scheduler, "cannot ask etcd who may lead the zone: "+why,
			"Check that most etcd servers run. Until then, a leader that fails is not replaced.")
		return
	}
	asked := map[string]bool{}
	silent := false // then the scheduler that is missing here is probably that one
	for _, g := range c.gateways {
		if silent = silent || g.Report == nil; g.Report != nil && g.Report.Zone == r.Zone {
			asked[g.Report.Scheduler] = true
		}
	}
	for _, name := range r.Candidates {
		if !asked[name] && !silent {
			c.skipped("scheduler %s/%s itself. Add its gateway to --server.", r.Zone, name)
		}
	}
	if len(r.Candidates) == 1 && redundant(r) {
		fix := "Start a second scheduler on another machine."
		if silent {
			fix = "Start the gateways that do not answer: each is also a scheduler."
		}
		c.add(severityWarning, "zone "+r.Zone, "has no standby: its calls fail while its only scheduler is down", fix)
	}
}

// tokens compares what the gateways of each zone accept. Zones may have different tokens.
func (c *checker) tokens() {
	with := map[string]map[string][]string{} // zone -> hash -> schedulers
	for _, g := range c.gateways {
		if r := g.Report; r != nil && r.Tokens != "" {
			if with[r.Zone] == nil {
				with[r.Zone] = map[string][]string{}
			}
			if same := with[r.Zone][r.Tokens]; !slices.Contains(same, r.Scheduler) {
				with[r.Zone][r.Tokens] = append(same, r.Scheduler)
			}
		}
	}
	for _, zone := range slices.Sorted(maps.Keys(with)) {
		if len(with[zone]) < 2 {
			continue
		}
		var groups []string
		for _, same := range with[zone] {
			slices.Sort(same)
			groups = append(groups, strings.Join(slices.Compact(same), " and "))
		}
		slices.Sort(groups)
		c.add(severityProblem, "zone "+zone, "its gateways accept different tokens: "+strings.Join(groups, ", unlike "),
			"Copy the same tokens.yaml to all of them; they read it within seconds. "+
				"Until then, a token that was removed may "+
				"still work at some.")
	}
}

// isolation reports the versions that run without isolation in a zone.
func (c *checker) isolation(r *cluster.Report) {
	for _, name := range r.Unisolated.Names {
		c.add(severityWarning, "function "+name,
			"runs without isolation, because it was deployed before or during an upgrade", UnisolatedFix)
	}
	for _, name := range r.UnisolatedOnRequest.Names {
		c.add(severityNote, "function "+name, "runs without isolation, as requested with --isolation process",
			"It can read and change all that its node's user can. To isolate it, deploy it with --isolation \"\".")
	}
	if more := r.Unisolated.More + r.UnisolatedOnRequest.More; more > 0 {
		c.skipped("%d more versions without isolation. \"rubato functions NAME\" shows those of one function.", more)
	}
}
