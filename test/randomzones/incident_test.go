package randomzones

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
)

var incidentKinds = []string{"spike", "restart", "slow", "stuck", "sick", "drain", "deploy"}

// tail is how long calls still arrive after the judged ones, so that those do not complete in an empty zone.
const tail = 10

// incident is a disturbance that ends. Times are in seconds.
type incident struct {
	kind    string
	at, end float64
	// The zone must have recovered for the requests that begin in this time.
	judgedFrom, judgedUntil float64
	// yaml continues the scenario's list of changes.
	yaml string
}

// drawIncident adds callers who hang up and retry, and an incident. It changes nothing that draw has chosen.
func (z *zone) drawIncident() {
	d := dice{rand.New(rand.NewPCG(z.seed, 1))}
	in := &incident{kind: incidentKinds[d.IntN(len(incidentKinds))], at: 2 * z.warmup}
	var run, start float64
	for i := range z.groups {
		g := &z.groups[i]
		g.attempts = d.oneOf(2, 3, 3, 4)
		if i == 0 || d.chance(0.7) {
			g.hangUp = min(max(2, 1.5*z.slowCall(g))*d.log(1, 5), 600)
		}
		run = max(run, g.run)
		start = max(start, g.start+g.firstCall)
	}
	in.end = in.at
	if in.kind != "deploy" {
		in.end += math.Ceil(max(10, 3*run) * d.log(1, 4))
	}
	in.judgedFrom = in.end + max(60, 10*start, 10*run)
	in.judgedUntil = in.judgedFrom + max(30, 400/z.rate)
	in.yaml = z.drawEffect(d, in)
	z.incident = in
}

// slowCall is what callers must allow for: a slow run in a warm sandbox of the slowest node, without cached data.
func (z *zone) slowCall(g *group) (seconds float64) {
	run := g.run
	if g.hasRoutes {
		run *= 5.5
	}
	for _, c := range z.classes {
		seconds = max(seconds, (run+g.load)*math.Exp(2*g.spread)/c.speedOf(g.waits)+2*g.objectMB*8/c.mbps)
	}
	return seconds
}

func (z *zone) drawEffect(d dice, in *incident) string {
	function := fmt.Sprintf("function: %c", 'a'+d.IntN(len(z.groups)))
	if d.chance(0.5) {
		function += "-0" // the group's busiest
	}
	change := func(do, undo string) string {
		return fmt.Sprintf("  - {at: %s, %s}\n  - {at: %s, %s}\n", ms(in.at), do, ms(in.end), undo)
	}
	multiply := func(key string, by float64) string { return change(fmt.Sprint(key, by), fmt.Sprint(key, 1/by)) }
	disturb := func(kind, target string) string {
		return fmt.Sprintf("incidents: [{kind: %s, at: %s, for: %s, %s}]\n", kind, ms(in.at), ms(in.end-in.at), target)
	}
	switch in.kind {
	case "spike":
		return multiply("rate: ", math.Ceil(d.linear(1.5, 3)/z.load))
	case "restart":
		return disturb("down", "nodes: 0") + fmt.Sprintf("outages: [{at: %s, zone: main}]\n", ms(in.end))
	case "slow":
		return multiply(function+", run: ", d.whole(3, 20))
	case "sick":
		if d.chance(0.5) {
			return disturb("stuck", "nodes: 1")
		}
		first := slices.IndexFunc(z.classes, func(c class) bool { return c.count > 0 })
		sick := "class: " + z.classes[first].name + ", sick: "
		return change(fmt.Sprintf("%s{fail: %g, nodes: 1}", sick, d.oneOf(0.3, 1)), sick+"{}")
	case "drain":
		return disturb("drain", fmt.Sprint("nodes: ", math.Ceil(z.nodes*d.linear(0.1, 0.5))))
	}
	return disturb(in.kind, function)
}

// control returns the same zone and callers without the incident.
func (z *zone) control() *zone {
	c := *z
	c.incident = new(*z.incident)
	c.incident.yaml = ""
	return &c
}
