package randomzones

import (
	"fmt"
	"math"
	"strings"
)

// A rule can help a zone's mean, and still ruin one kind of request. So in mixed zones, each function has several
// routes, with their own run times and callers. They are small, and often nearly full, since guards fire there.

const firstMixed, lastMixed = 200_001, 300_000

func isMixed(seed uint64) bool { return seed >= firstMixed && seed <= lastMixed }

// route is one class of a function's callers. Times are in seconds.
type route struct {
	name                 string
	share, run           float64
	deadline, hangUp     float64
	burst, burstInterval float64
	async                bool
}

func routesYAML(routes []route) string {
	var all []string
	for _, r := range routes {
		all = append(all, fmt.Sprintf(
			"\n       {name: %s, share: %.5f, run: %s, deadline: %s, hang_up: %s, async: %v, burst: %g, burst_every: %s}",
			r.name, r.share, ms(r.run), ms(r.deadline), ms(r.hangUp), r.async, r.burst, ms(r.burstInterval)))
	}
	return strings.Join(all, ",")
}

func drawMixed(d dice, seed uint64) *zone {
	z := &zone{seed: seed, functions: d.whole(2, 5), load: d.linear(0.1, 0.8), cacheMB: 1}
	if d.chance(0.5) {
		z.load = d.linear(0.8, 1.3)
	}
	z.has = map[string]bool{"mixed": true, "by-use": d.chance(0.75), "tight": d.chance(0.3), "gpu": d.chance(0.3)}
	for !z.drawMixedDetails(d) {
		z.groups = nil
	}
	z.functions = float64(len(z.groups))
	return z
}

// drawMixedDetails reports whether the run has enough calls, and not too many.
func (z *zone) drawMixedDetails(d dice) bool {
	cores, tenants := d.oneOf(2, 2, 4, 4, 8), int(d.whole(1, 3))
	z.nodes = d.whole(1, 6)
	z.classes = []class{{name: "p", count: z.nodes, cores: cores, slots: cores, speed: 1, mbps: 1000}}
	for range int(z.functions) {
		g := drawMixedGroup(d, d.log(0.005, 1))
		g.tenant = fmt.Sprint("t", d.IntN(tenants))
		z.groups = append(z.groups, g)
	}
	z.drawMemory(d)
	z.rate = z.load / z.loadPerCall()
	if z.has["gpu"] {
		z.addGPUs(d)
	}
	shares := sum(z.groups, func(g *group) float64 { return g.share })
	z.rate *= shares
	for i := range z.groups {
		z.groups[i].share /= shares
	}
	z.warmup = 50
	calls := z.rate * z.duration()
	return calls > maxCalls/4 && calls < 1.5*maxCalls
}

// addGPUs adds nodes with one slot, and a server that needs them. The zone's load counts neither.
func (z *zone) addGPUs(d dice) {
	gpus := class{name: "gpu", count: d.whole(1, 3), cores: 8, slots: 1, speed: 1, mbps: 1000, hasGPU: true}
	g := drawMixedGroup(d, d.log(0.05, 1))
	g.needsGPU = true
	g.waits = true
	g.cores = 0.05
	g.concurrency = d.oneOf(16, 50)
	g.share = min(d.log(0.5, 8), 0.3*gpus.count*g.concurrency/g.run) / z.rate
	z.groups = append(z.groups, g)
	z.classes = append(z.classes, gpus)
	z.nodes += gpus.count
}

// drawMixedGroup draws one function, whose usual route runs for so many seconds.
func drawMixedGroup(d dice, run float64) group {
	g := group{
		count: 1, spread: d.linear(0.1, 0.6), start: d.log(0.05, 4), artifactMB: 0.1, memoryMB: d.oneOf(128, 256, 512),
		held: d.linear(0.2, 0.7), cores: 1, concurrency: d.oneOf(1, 1, 1, 4, 16, 50), waits: d.chance(0.5),
	}
	if d.chance(0.25) {
		g.spread = d.linear(1, 1.8)
	}
	if g.waits {
		g.cores = d.log(0.02, 0.5)
	}
	g.batches = g.concurrency > 1 && d.chance(0.2)
	if d.chance(0.15) {
		g.firstCall = d.log(0.1, 5)
	}
	if d.chance(0.2) {
		g.keys, g.keyZipf = d.whole(4, 50), d.linear(0, 1.5)
		g.keep, g.load = d.whole(1, 16), d.log(0.1, 3)
	}
	if d.chance(0.3) {
		g.burst, g.burstLength = d.linear(2, 8), d.log(0.5, 5)
		g.burstInterval = g.burstLength * d.linear(4, 10)
	}
	g.routes = drawRoutes(d, run, g.spread)
	work := sum(g.routes, func(r *route) float64 { return r.share * r.run })
	g.run = work / sum(g.routes, func(r *route) float64 { return r.share })
	g.share = d.log(0.1, 3) / math.Sqrt(g.run)
	return g
}

func drawRoutes(d dice, run, spread float64) []route {
	routes := []route{{name: "patient", share: 1, run: run}}
	if d.chance(0.5) {
		r := route{name: "impatient", share: d.log(0.3, 8), run: run}
		timeout := max(run*math.Exp(spread)*d.log(2, 10), d.log(0.3, 3))
		if d.chance(0.5) {
			r.hangUp = timeout
		} else {
			r.deadline = timeout
		}
		routes = append(routes, r)
	}
	if d.chance(0.5) {
		slow := min(run*d.log(3, 500), 15)
		routes = append(routes, route{name: "slow", share: d.log(0.1, 3) * run / slow, run: slow})
	}
	if d.chance(0.25) {
		routes = append(routes, route{
			name: "bursts", share: 0.0001, run: d.log(2, 15), burst: d.whole(2, 10), burstInterval: d.linear(25, 60),
		})
	}
	if d.chance(0.2) {
		routes = append(routes, route{name: "async", share: d.log(0.1, 1), run: run * d.log(1, 5), async: true})
	}
	return routes
}
