package randomzones

import (
	"cmp"
	"fmt"
	"io"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
)

// The families of fleets. In quietEdge, one site has most calls, and the others are new or rarely called.
const edge, regions, siblings, quietEdge = "edge", "regions", "siblings", "quiet-edge"

// In smallSites, sites lack the memory for their functions. In speeds, a site is full, and run times change.
const smallSites, speeds = "small-sites", "speeds"

var families = []string{edge, regions, siblings, quietEdge, smallSites, speeds}

// A run has at most maxFleetCalls, and maxZoneSeconds in all its zones together.
const maxFleetCalls, maxZoneSeconds = 3000, 1200

// placement is where a function's calls may run.
type placement int

const (
	anywhere placement = iota
	onlyLocal
	onlyAtHub
)

// fleet is a drawn scenario with several zones. The embedded zone has its functions, one in each group.
type fleet struct {
	zone
	family  string
	members []member // at the edge, the hub is the last
	end     float64
	// The families smallSites and speeds have one of these instead of members.
	shops *shops
	scene *scene

	// These are YAML: keys of the scheduler and the learner, further functions, changes, and top-level keys.
	scheduler, learn, moreFunctions, changes, more string
	// addedMs is the mean round trip of callers whom a load balancer sends to another region.
	addedMs float64
}

// member is a zone of a fleet, with one class of nodes.
type member struct {
	class
	zone            string
	share, memoryMB float64
	opens           float64
	// A site's link leads to the hub. Regions lie on a line, and rtt is their place on it.
	rtt, upMbps, downMbps float64
	linkChanges           string
}

var fleetTraits = []struct {
	name   string
	chance float64
}{
	{"payloads", 0.45}, {"results", 0.3}, {"inputs", 0.2}, {"keys", 0.25}, {"servers", 0.3}, {"bursts", 0.4},
	{"by-use", 0.75}, {"tight", 0.2}, {"short", 0.3},
}

func (f *fleet) isEdge() bool { return f.family == edge || f.family == quietEdge }

func (f *fleet) name() string { return fmt.Sprint(f.family, " ", f.seed) }

func (f *fleet) clone() *fleet {
	c := *f
	c.groups = slices.Clone(f.groups)
	c.members = slices.Clone(f.members)
	return &c
}

func drawFleet(family string, seed uint64) *fleet {
	d := dice{rand.New(rand.NewPCG(seed, uint64(10+slices.Index(families, family))))}
	f := &fleet{family: family, seed: seed, has: map[string]bool{}}
	switch family {
	case smallSites:
		f.drawShops(d)
	case speeds:
		f.drawScene(d)
	default:
		f.drawMembers(d)
	}
	return f
}

// drawMembers draws the traits once, and the rest until a small run has time to warm up.
func (f *fleet) drawMembers(d dice) {
	f.functions = d.whole(1, 24)
	for _, t := range fleetTraits {
		f.has[t.name] = d.chance(t.chance)
	}
	zones := d.whole(2, 8)
	f.load = d.linear(0.1, 0.8)
	switch f.family {
	case edge, quietEdge:
		zones = 1 + d.whole(1, 12)
		f.load = d.log(0.03, 0.8)
		if d.chance(0.2) {
			f.load = d.linear(0.8, 1.8)
		}
		f.has["small-hub"] = d.chance(0.25)
		f.has["hub-callers"] = d.chance(0.4)
		f.has["near-data"] = d.chance(0.15)
		f.has["not-eager"] = d.chance(0.15)
	case regions:
		zones = d.whole(2, 4)
		fallthrough
	default:
		f.has["unequal"] = d.chance(0.3)
	}
	for attempt := 1; !f.drawParts(d, int(zones)); attempt++ {
		if attempt%200 == 0 {
			f.functions = math.Ceil(f.functions / 2)
			zones = max(zones-1, 2)
		}
	}
}

func (f *fleet) drawParts(d dice, zones int) bool {
	f.drawFunctions(d)
	f.members = nil
	if f.isEdge() {
		f.drawSites(d, zones-1)
	} else {
		f.drawPeers(d, zones)
	}
	f.nodes = sum(f.members, func(m *member) float64 { return m.count })
	f.rate = sum(f.members, func(m *member) float64 { return m.share })
	f.end = math.Floor(min(maxFleetCalls/f.rate, maxZoneSeconds/float64(zones)))
	f.warmup = math.Floor(0.4 * f.end)
	needed := max(14, max(200, float64(zones)*max(3*f.functions, 40))/f.rate)
	for _, m := range f.members {
		setup := sum(f.groups, func(g *group) float64 { return g.start + g.load*g.keys/2 })
		needed = max(needed, 3*setup/(m.count*m.cores*m.speed))
		for _, g := range f.groups {
			needed = max(needed, 4*(g.start+g.load+g.run)/m.speed)
		}
	}
	if f.family == quietEdge {
		f.addQuietSites(d)
	}
	return f.warmup >= needed
}

// drawFunctions draws up to four kinds of functions. The first has all traits of the fleet, and the others about half.
func (f *fleet) drawFunctions(d dice) {
	f.groups = nil
	kinds := min(d.oneOf(1, 2, 3, 4), f.functions)
	for k := range int(kinds) {
		kind := f.drawKind(d, func(trait string) bool { return f.has[trait] && (k == 0 || d.chance(0.5)) })
		zipf := d.linear(0.6, 1.6)
		for i := range int(part(f.functions, kinds, k)) {
			g := kind
			g.run *= d.log(0.4, 2.5)
			g.share *= math.Pow(float64(i+1), -zipf) / math.Sqrt(g.run)
			f.groups = append(f.groups, g)
		}
	}
	shares := sum(f.groups, func(g *group) float64 { return g.share })
	for i := range f.groups {
		f.groups[i].share /= shares
	}
}

func (f *fleet) drawKind(d dice, has func(trait string) bool) group {
	g := group{
		count: 1, share: d.log(0.3, 3), run: d.log(0.01, 5), spread: d.log(0.1, 0.8), start: d.log(0.05, 8), artifactMB: 1,
		memoryMB: d.oneOf(128, 256, 256, 512), held: d.linear(0.2, 0.7), cores: 1, concurrency: 1, waits: d.chance(0.35),
		isOld: has("not-eager"),
	}
	if f.has["short"] {
		g.run = d.log(0.01, 0.15)
	}
	if g.waits {
		g.cores = d.log(0.05, 0.5)
	}
	if has("servers") {
		g.concurrency = d.oneOf(4, 16, 50)
	}
	if has("payloads") {
		g.payloadMB = d.log(0.002, 1)
	}
	if has("results") {
		g.responseMB = d.log(0.002, 1)
	}
	if has("inputs") {
		g.objects, g.objectMB, g.objectZipf = d.whole(20, 300), d.log(0.3, 10), d.linear(0.5, 1.3)
	}
	if has("keys") {
		g.keys, g.keyZipf = d.whole(4, 40), d.linear(0.5, 1.5)
		g.keep, g.load = d.whole(4, 32), d.log(0.1, 2)
	}
	if has("bursts") {
		g.burst, g.burstLength = d.linear(2, 6), d.log(0.5, 5)
		g.burstInterval = g.burstLength * d.linear(4, 10)
	}
	if has("near-data") {
		g.atHub = d.oneOf(0.3, 0.5, 2, 4)
	}
	return g
}

// runIn is the mean run time of a function in a zone.
func (g *group) runIn(m *member) float64 {
	run := g.run * math.Exp(g.spread*g.spread/2) / m.speedOf(g.waits)
	if m.zone == "hub" {
		run *= cmp.Or(g.atHub, 1)
	}
	return run
}

// loadOf is the share of a zone's slots that one call per second takes.
func (f *fleet) loadOf(g *group, m *member) float64 {
	slots := 1.0
	if f.has["by-use"] {
		slots = max(g.cores, 0.125)
	}
	return slots * g.runIn(m) / (m.count * m.slots)
}

// capacity is how many calls a zone can run per second.
func (f *fleet) capacity(m *member) float64 {
	return 1 / sum(f.groups, func(g *group) float64 { return g.share * f.loadOf(g, m) })
}

// drawMember gives each node memory for its running calls, and for some or several idle sandboxes of each function.
func (f *fleet) drawMember(d dice, name string, count, cores, speed float64) member {
	var busyMB, idleMB float64
	for _, g := range f.groups {
		held, calls := 1.0, 1.0
		if f.has["by-use"] {
			held, calls = g.held, 1/math.Sqrt(g.cores)
		}
		busyMB = max(busyMB, g.memoryMB*calls*cores)
		idleMB += g.memoryMB * held
	}
	if f.has["tight"] && name != "hub" {
		idleMB *= d.log(0.7, 1.5) / count
	} else {
		idleMB *= max(2, cores/2)
	}
	hardware := class{name: fmt.Sprintf("cpu%.0f", 100*speed), count: count, cores: cores, slots: cores, speed: speed}
	return member{class: hardware, zone: name, memoryMB: busyMB + idleMB}
}

// drawSites draws up to three kinds of sites, and their hub. The first kind has the fleet's load without a link.
func (f *fleet) drawSites(d dice, sites int) {
	kinds := min(d.oneOf(1, 1, 2, 3), float64(sites))
	for k := range int(kinds) {
		speed := d.log(0.12, 0.8)
		if d.chance(0.15) {
			speed = 1
		}
		m := f.drawMember(d, "", d.oneOf(1, 1, 1, 2, 3), d.oneOf(2, 2, 4, 4, 8), speed)
		m.share = f.load * f.capacity(&m)
		if k > 0 {
			m.share *= d.log(0.4, 1)
		}
		m.rtt, m.upMbps = d.log(0.008, 0.15), d.log(2, 200)
		m.downMbps = m.upMbps * d.oneOf(1, 1, 4, 8)
		if d.chance(0.05) { // a satellite
			m.rtt = 0.6
		}
		for range int(part(float64(sites), kinds, k)) {
			m.zone = fmt.Sprint("site", len(f.members))
			f.members = append(f.members, m)
		}
	}
	rate, own := sum(f.members, func(m *member) float64 { return m.share }), 0.0
	perCore := f.capacity(new(f.drawMember(d, "hub", 1, 1, 1)))
	size := max(rate/perCore*d.log(2, 8), 8)
	if f.has["small-hub"] {
		size = max(rate/perCore*d.log(0.4, 1.3), 2)
	}
	if f.has["hub-callers"] {
		own = rate * d.log(0.1, 1)
		size += 1.5 * own / perCore
	}
	cores := min(d.oneOf(4, 8, 16), math.Ceil(size))
	hub := f.drawMember(d, "hub", math.Round(size/cores), cores, 1)
	hub.share = own
	f.members = append(f.members, hub)
}

// addQuietSites adds copies of the first site: two that open after the warm-up, and two with a twentieth of its calls.
func (f *fleet) addQuietSites(d dice) {
	for i := range 4 {
		m := f.members[0]
		m.zone = fmt.Sprint("quiet", i)
		m.share /= 20
		if i < 2 {
			m.share *= 5
			m.opens = f.warmup * d.linear(1, 1.5)
		}
		f.rate += m.share
		f.members = slices.Insert(f.members, 1, m)
	}
}

// drawPeers draws regions or siblings. The first may get more than its part of the calls.
func (f *fleet) drawPeers(d dice, zones int) {
	cores, size, place := d.oneOf(2, 4, 4, 8), d.whole(1, 5), 0.0
	for i := range zones {
		speed := 1.0
		if f.has["unequal"] {
			speed = d.oneOf(0.5, 0.7, 1, 1)
		}
		m := f.drawMember(d, fmt.Sprint("z", i), max(math.Round(size*d.log(0.5, 2)), 1), cores, speed)
		m.share = f.load * f.capacity(&m)
		place += d.log(0.012, 0.12)
		m.rtt = place
		f.members = append(f.members, m)
	}
	hottest := f.load * d.oneOf(1, 1.3, 2, 3)
	if f.family == regions {
		hottest = max(d.linear(0.7, 1.6), f.load)
	}
	others := sum(f.members[1:], func(m *member) float64 { return m.share })
	moved := min(f.members[0].share*(hottest/f.load-1), 0.9*others)
	f.members[0].share += moved
	for i := range f.members[1:] {
		f.members[i+1].share *= 1 - moved/others
	}
}

func (f *fleet) writeHeader(w io.Writer) {
	fmt.Fprintf(w, "name: %s-%d\nabout: %s\n", f.family, f.seed, &f.zone)
	fmt.Fprintf(w, "duration: %s\nwarmup: %s\n", ms(f.end), ms(f.warmup))
}

// yaml returns the fleet as a scenario file. Small forests keep its runs short.
func (f *fleet) yaml(bool) string {
	switch f.family {
	case smallSites:
		return f.shopsYAML()
	case speeds:
		return f.sceneYAML()
	}
	w := &strings.Builder{}
	f.writeHeader(w)
	fmt.Fprintf(w, "scheduler: {%s}\n", f.scheduler)
	fmt.Fprintf(w, "learn: {publish: 500ms, trees: 2, window: 256, %s}\n", f.learn)
	f.writeFunctions(w)
	fmt.Fprint(w, f.moreFunctions, "zones:\n")
	links, between := "", "20ms"
	for i, m := range f.members {
		place := ""
		switch {
		case f.family == siblings:
			place, between = "region: eu,", "500us"
			for _, o := range f.members[:i] {
				links += fmt.Sprintf("    - {from: %s, to: %s, changes: [%s]}\n", o.zone, m.zone, o.linkChanges+m.linkChanges)
			}
		case f.family == regions:
			place = "place: " + m.zone + ","
			for _, o := range f.members[:i] {
				links += fmt.Sprintf("    - {from: %s, to: %s, rtt: %s, mbps: 1000, changes: [%s]}\n",
					o.zone, m.zone, ms(m.rtt-o.rtt), o.linkChanges+m.linkChanges)
			}
		case m.zone != "hub":
			place = "site: true,"
			links += fmt.Sprintf("    - {from: %s, to: hub, rtt: %s, mbps: %.1f, down_mbps: %.1f, changes: [%s]}\n",
				m.zone, ms(m.rtt), m.upMbps, m.downMbps, m.linkChanges)
		}
		fmt.Fprintf(w, "  - {name: %s, %s share: %.4f, opens: %s,\n", m.zone, place, m.share, ms(m.opens))
		fmt.Fprintf(w, "     nodes: [{count: %g, class: %s, cores: %g, slots: %g, memory_mb: %.0f, by_use: %v,\n",
			m.count, m.name, m.cores, m.slots, m.memoryMB, f.has["by-use"])
		fmt.Fprintf(w, "              speed: {cpu: %.2f, io: %.2f}, drift: 0.05, link_mbps: 1000, cache: 4GB}]}\n",
			m.speed, m.speedOf(true))
	}
	fmt.Fprintf(w, "network:\n  between_zones: %s\n  links:\n%schanges: [%s]\n%s\n", between, links, f.changes, f.more)
	return w.String()
}
