package doctor

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/rubato-faas/rubato/api/zoneview"
	"github.com/rubato-faas/rubato/internal/base/console"
	"github.com/rubato-faas/rubato/internal/daemons/report"
)

// zone checks a zone's nodes and schedulers.
func (c *checker) zone(g *gatewayResponse) {
	r := g.Report
	zone := c.part("zone", r.Zone)
	if r.Leader == "" {
		c.add(severityProblem, zone, "has no leader, so it runs no calls",
			"Wait a few seconds. If this persists, check that etcd has a quorum and that the schedulers can reach it.")
	}
	live := 0
	for i := range r.Nodes {
		n := &r.Nodes[i]
		switch n.State {
		case zoneview.NodeDrained:
			if !n.Live {
				continue
			}
			where := c.part("node", r.Zone+"/"+n.Name)
			c.add(severityNote, where, "is drained, so it accepts no calls",
				"To return it to service: rubato drain NODE --undo")
			c.daemon(where, n.HealthCheck, g.Ahead)
			continue
		case zoneview.NodeLost:
			if n.HealthCheck != nil && n.HealthCheck.Ephemeral {
				c.add(severityNote, "node "+r.Zone+"/"+n.Name, "has left its pool without draining",
					"If the pool has replaced it, no action is needed.")
			} else if n.SeenMs > float64(zoneview.RemovedAfter/time.Millisecond) {
				c.add(severityNote, "node "+r.Zone+"/"+n.Name, "was lost more than a day ago",
					"If it was removed, no action is needed.")
			} else if where := c.part("node", r.Zone+"/"+n.Name); c.onlyDisconnected(n.Name) {
				c.add(severityProblem, where,
					"sends no heartbeats, possibly because its NATS server does not respond",
					"Restart that server or its machine. If the node does not reconnect within seconds, check its log.")
			} else {
				c.add(severityProblem, where, silentProblem, silentFix)
			}
			continue
		}
		live++
		where := c.part("node", r.Zone+"/"+n.Name)
		if n.Failing != nil {
			c.remarks(where, n.Failing.Remark(n.Name))
		}
		if n.Slower > 0 {
			c.add(severityNote, where, "runs calls slower than comparable nodes: "+console.Slowdown(n.Slower, n.SlowMs),
				"Calls prefer faster nodes. Check its machine for other load, a slow disk or thermal throttling.")
		}
		c.daemon(where, n.HealthCheck, g.Ahead)
	}
	if live == 0 && r.Errors["nodes"] == "" && r.Place().RunsFunctions() {
		c.remarks(zone, zoneview.NoNodes)
	}
	for _, p := range r.OwnProblems {
		if p.Machine == "" && p.Remark != zoneview.NoNodes { // the report has more exact facts about machines
			c.remarks(zone, p.Remark)
		}
	}
	if r.Capacity != nil {
		c.capacity(zone, r.Capacity)
	}
	c.standbys(r)
}

// busyLoop is the busy share of a leader's loop from which bursts get rejected. The alert ZoneLoopBusy has it too.
const busyLoop = 0.7

// capacity checks whether a zone has outgrown its leader, or its settings.
func (c *checker) capacity(zone string, z *report.Capacity) {
	if z.LoopBusy >= busyLoop {
		c.add(severityWarning, zone,
			fmt.Sprintf("its leader's loop is busy %.0f %% of the time, and rejects calls at 100 %%", 100*z.LoopBusy),
			"Add a zone, and move nodes and callers to it. If the leader's machine is short of CPU, fix that first.")
	}
	if limit := z.DefaultAsyncLimit; limit > 0 && z.Slots/2 > limit {
		c.add(severityNote, zone, fmt.Sprintf("has %d slots, but runs at most %d asynchronous calls", z.Slots, limit),
			"To use half of the slots, set async.max_running to auto. First limit the functions that could "+
				"overload a database: rubato limit NAME N")
	}
}

// onlyDisconnected reports whether a lost node may be healthy: a NATS server is down to which it may have been
// connected, and the node's own machine has no such server, or its scheduler responds. "rubato site" gives all parts of
// a machine its name.
func (c *checker) onlyDisconnected(node string) bool {
	_, serves := c.nats[node]
	down := slices.Contains(slices.Collect(maps.Values(c.nats)), true)
	return down && (!serves || slices.ContainsFunc(c.gateways, func(g gatewayResponse) bool {
		return g.Report != nil && g.Report.Scheduler == node
	}))
}

// standbys looks for schedulers that were not asked, and for zones with a single one.
func (c *checker) standbys(r *report.Report) {
	if why := r.Errors["candidates"]; why != "" {
		c.add(severityProblem, "scheduler "+r.Zone+"/"+r.Scheduler, "cannot read the leader election from etcd: "+why,
			"Check that etcd has a quorum. Without one, there is no failover.")
		return
	}
	queried := map[string]bool{}
	silent := false // then the scheduler that is missing here is probably that one
	for _, g := range c.gateways {
		if silent = silent || g.Report == nil; g.Report != nil && g.Report.Zone == r.Zone {
			queried[g.Report.Scheduler] = true
		}
	}
	for _, name := range r.Candidates {
		if !queried[name] && !silent {
			c.skipped("health check of scheduler %s/%s. Add its gateway to --server.", r.Zone, name)
		}
	}
	if len(r.Candidates) == 1 && redundant(r) {
		fix := "Start a second scheduler on another machine."
		if silent {
			fix = "Start the gateways that do not respond: each is also a scheduler."
		}
		c.add(severityWarning, "zone "+r.Zone, "has no standby: its calls fail while its only scheduler is down", fix)
	}
}

// tokenHolders has the names of the schedulers or zones that accept each set of tokens, by its hash.
type tokenHolders map[string][]string

// String returns text like "a and c, unlike b".
func (h tokenHolders) String() string {
	var groups []string
	for _, same := range h {
		groups = append(groups, strings.Join(slices.Compact(slices.Sorted(slices.Values(same))), " and "))
	}
	slices.Sort(groups)
	return strings.Join(groups, ", unlike ")
}

// tokens compares what the gateways of each zone accept, and then the zones, which may differ on purpose.
func (c *checker) tokens() {
	schedulers, zones := map[string]tokenHolders{}, tokenHolders{}
	for _, g := range c.gateways {
		if r := g.Report; r != nil && r.Tokens != "" {
			if schedulers[r.Zone] == nil {
				schedulers[r.Zone] = tokenHolders{}
			}
			schedulers[r.Zone][r.Tokens] = append(schedulers[r.Zone][r.Tokens], r.Scheduler)
		}
	}
	for _, zone := range slices.Sorted(maps.Keys(schedulers)) {
		hashes := strings.Join(slices.Sorted(maps.Keys(schedulers[zone])), " ")
		if zones[hashes] = append(zones[hashes], zone); len(schedulers[zone]) < 2 {
			continue
		}
		c.add(severityProblem, "zone "+zone, "its gateways accept different tokens: "+schedulers[zone].String(),
			"Copy the same tokens.yaml to all of them; they reload it within seconds. "+
				"Until then, some may still accept a revoked token.")
	}
	if len(zones) > 1 {
		c.add(severityNote, "cluster", "its zones accept different tokens: "+zones.String(),
			"Unless that is intended, copy the same tokens.yaml to all gateways. A token that is revoked in one zone "+
				"still works in the others, and can deploy to all.")
	}
}
