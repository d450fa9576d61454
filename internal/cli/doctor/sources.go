package doctor

import (
	"fmt"
	"maps"
	"slices"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/daemons/report"
)

const (
	brokerFix = "Add the broker and the source's tenant to the setting brokers of all schedulers of the zone, and " +
		"restart them."
	spoolFix = `Act now: the MQTT broker drops messages once its own queue is full. "rubato source list" with a token ` +
		"of the tenant shows why the source does not keep up."
	lastErrorFix = `"rubato source list" with a token of the tenant shows the last error.`
)

// sourceFixes say what to do in the states in which a source has failed.
var sourceFixes = map[api.SourceState]string{
	api.SourceDisconnected: "Remove that cause. Usually the zone's schedulers cannot reach the broker, or it rejects " +
		"the credentials or a topic. The source reconnects by itself.",
	api.SourceBackoff: lastErrorFix + ` Fix the function, or make dead letters of the failing messages with ` +
		`"rubato source skip NAME". The source retries by itself.`,
	api.SourceBlocked: "Free space in the tenant's quota or in the object store. The source continues by itself.",
}

// sourceZone is what the schedulers of a zone report about sources.
type sourceZone struct {
	name, leader string
	// hasBroker is by source and scheduler. Schedulers that were not asked, or do not list a source, are missing.
	hasBroker map[string]map[string]bool
	// problems are by source.
	problems map[string]report.SourceProblem
}

// sources checks that each source has a zone that consumes it, also after a failover, and reports its problems there.
func (c *checker) sources(responses map[string]*gatewayResponse) {
	defined := map[string]report.Source{}
	for _, g := range c.gateways {
		if g.Report == nil || g.Report.Sources == nil {
			continue
		}
		for _, s := range g.Report.Sources.Defined {
			defined[s.Name] = s
		}
		if g.Report.Sources.More > 0 {
			c.skipped("the zones and brokers of all but the first %d sources.", report.MaxListed)
		}
	}
	if len(defined) == 0 {
		return
	}
	var zones []*sourceZone
	exists, complete := map[string]bool{}, false // complete: the coordinators have listed all zones
	for _, name := range slices.Sorted(maps.Keys(responses)) {
		r := responses[name].Report
		zones = append(zones, c.sourceZone(r))
		exists[name] = true
		listsAll := len(r.Zones) > 0 && !r.Place().Confined() // a joined site gets only its own zones
		complete = complete || listsAll
		for i := range r.Zones {
			exists[r.Zones[i].Name] = true
		}
	}
	for _, name := range slices.Sorted(maps.Keys(defined)) {
		s, placed := defined[name], false
		for _, z := range zones {
			placed = c.sourceIn(z, &s) || placed
		}
		switch {
		case placed || !complete:
		case s.Zone != api.AllZones && !exists[s.Zone]:
			c.add(severityProblem, c.part("source", name), "is not consumed: there is no zone "+s.Zone,
				"Start that zone, or remove the source and add it in another zone.")
		case s.Zone == api.AllZones && len(exists) == len(zones) && allLeadersLack(zones, name):
			c.add(severityProblem, c.part("source", name),
				fmt.Sprintf("is not consumed: no zone has the broker %s for its tenant", s.Broker), brokerFix)
		}
	}
	for _, z := range zones {
		for _, name := range slices.Sorted(maps.Keys(z.problems)) {
			c.sourceProblem(z.name, z.problems[name])
		}
	}
}

// allLeadersLack reports whether the leader of each zone is known to lack the broker of a source.
func allLeadersLack(zones []*sourceZone, source string) bool {
	return !slices.ContainsFunc(zones, func(z *sourceZone) bool {
		has, asked := z.hasBroker[source][z.leader]
		return has || !asked
	})
}

// sourceZone gathers the reports of a zone. main is its leader's, if that was asked.
func (c *checker) sourceZone(main *report.Report) *sourceZone {
	z := &sourceZone{
		name: main.Zone, leader: main.Leader, hasBroker: map[string]map[string]bool{},
		problems: map[string]report.SourceProblem{},
	}
	for _, g := range c.gateways {
		if r := g.Report; r != nil && r.Zone == z.name && r.Sources != nil {
			for _, s := range r.Sources.Defined {
				if z.hasBroker[s.Name] == nil {
					z.hasBroker[s.Name] = map[string]bool{}
				}
				z.hasBroker[s.Name][r.Scheduler] = s.HasBroker
			}
		}
	}
	if why := main.Errors["sources"]; why != "" {
		c.skipped("the state of the sources of zone %s: %s", z.name, why)
	}
	if main.Sources != nil {
		for _, p := range main.Sources.Problems {
			z.problems[p.Name] = p
		}
		if len(z.problems) >= report.MaxSourceProblems {
			c.skipped("problems of more than %d sources of zone %s.", report.MaxSourceProblems, z.name)
		}
	}
	return z
}

// sourceIn reports whether a zone should consume a source, and if so, checks that all its schedulers can.
func (c *checker) sourceIn(z *sourceZone, s *report.Source) bool {
	has := z.hasBroker[s.Name]
	anyHas := slices.Contains(slices.Collect(maps.Values(has)), true)
	if s.Zone != z.name && (s.Zone != api.AllZones || !anyHas) {
		return false
	}
	where := c.part("source", s.Name)
	leaderHas, asked := has[z.leader]
	if asked && !leaderHas {
		c.add(severityProblem, where, fmt.Sprintf("is not consumed in zone %s: its leader %s has no broker %s for the "+
			"source's tenant", z.name, z.leader, s.Broker), brokerFix)
		delete(z.problems, s.Name) // the leader may say the same
		return true
	}
	for _, name := range slices.Sorted(maps.Keys(has)) {
		if !has[name] {
			c.add(severityWarning, "scheduler "+z.name+"/"+name, fmt.Sprintf("has no broker %s for the tenant of some "+
				"sources, so they stop if it becomes the leader", s.Broker), brokerFix)
		}
	}
	return true
}

func (c *checker) sourceProblem(zone string, p report.SourceProblem) {
	severity, fix := severityProblem, sourceFixes[p.State]
	if p.SpoolFull {
		fix = spoolFix
	} else if fix == "" {
		severity, fix = severityWarning, lastErrorFix
	}
	c.add(severity, c.part("source", p.Name), fmt.Sprintf("in zone %s (%s): %s", zone, p.State, p.Problem), fix)
}
