package randomzones

import (
	"math"
	"math/rand/v2"
)

// maxCalls limits the calls of a run, which makes short calls rare in large, busy zones.
const maxCalls = 1600

type dice struct{ *rand.Rand }

func (d dice) log(low, high float64) float64    { return low * math.Pow(high/low, d.Float64()) }
func (d dice) linear(low, high float64) float64 { return low + (high-low)*d.Float64() }
func (d dice) whole(low, high float64) float64  { return math.Floor(d.log(low, high+1)) }
func (d dice) oneOf(xs ...float64) float64      { return xs[d.IntN(len(xs))] }
func (d dice) chance(p float64) bool            { return d.Float64() < p }

// traits are the properties that a zone may have, with their probabilities.
var traits = []struct {
	name   string
	chance float64
}{
	{"unequal", 0.4}, {"tight", 0.4}, {"inputs", 0.4}, {"store", 0.5}, {"keys", 0.35}, {"servers", 0.35},
	{"deadlines", 0.3}, {"bursts", 0.4}, {"by-use", 0.75}, {"few-cores", 0.2}, {"short", 0.3}, {"first-calls", 0.15},
}

// events happen in a tenth of the zones each: the load triples, a node turns slow, or the first starts count.
var events = []string{"step", "slowdown", "launch"}

// zone is one drawn scenario. Times are in seconds, and sizes in MB.
type zone struct {
	seed             uint64
	has              map[string]bool // traits and the event
	load             float64         // of the scarcest resource, with ideal caches and without cold starts
	nodes, functions float64

	classes                 []class
	groups                  []group
	slotMB, cacheMB         float64
	rate, warmup, storeMbps float64
	slowedTo                float64
	slotFactor              float64 // see contender
	failureCost             float64 // what a lost call counts as; 0 means the default of score

	incident *incident // nil: callers are patient, and nothing happens
}

// class is a group of equal nodes.
type class struct {
	name                             string
	count, cores, slots, speed, mbps float64
	unlabeled, hasGPU                bool
}

func (c *class) speedOf(waits bool) float64 {
	if waits {
		return math.Pow(c.speed, 0.3)
	}
	return c.speed
}

// group is a group of similar functions. Numbers are 0 for what it lacks.
type group struct {
	count, zipf, share                 float64
	run, spread, start, firstCall      float64
	artifactMB, memoryMB, held, cores  float64
	concurrency, deadline              float64
	keys, keyZipf, keep, load          float64
	objects, objectMB, objectZipf      float64
	fetchMB                            float64 // per call, with an ideal cache
	burst, burstLength, burstInterval  float64
	hangUp, attempts                   float64
	waits, hasRoutes, hasLock, readsS3 bool

	// Only mixed zones have these.
	tenant            string
	routes            []route
	needsGPU, batches bool

	// Only fleets have these.
	payloadMB, responseMB float64
	atHub                 float64 // multiplies its run time, since its database is near or far
	errors                float64
	isOld                 bool // it lacks eager forwarding
	placement             placement
}

func sum[T any](all []T, of func(*T) float64) (total float64) {
	for i := range all {
		total += of(&all[i])
	}
	return total
}

// draw returns the zone of a seed. It draws the traits once, and the rest until the run is small enough.
func draw(seed uint64) *zone {
	d := dice{rand.New(rand.NewPCG(seed, 0))}
	if isMixed(seed) {
		return drawMixed(d, seed)
	}
	z := &zone{seed: seed, has: map[string]bool{}, nodes: d.whole(2, 40), functions: d.whole(2, 100)}
	if isLarge(seed) {
		z.nodes = max(z.nodes, 12)
		defer z.enlarge(d)
	}
	z.load = d.linear(0.1, 0.8)
	if d.chance(0.15) {
		z.load = d.linear(0.8, 1.2)
	}
	if d.chance(0.15) {
		z.functions = 1
	}
	for _, t := range traits {
		z.has[t.name] = d.chance(t.chance)
	}
	z.has["store"] = z.has["store"] && z.has["inputs"]
	if i := d.IntN(10); i < len(events) {
		z.has[events[i]] = true
	}
	if isLarge(seed) && d.chance(0.2) {
		z.has["slowdown"] = true
	}
	for attempt := 1; !z.drawDetails(d); attempt++ {
		switch {
		case attempt%100 > 0:
		case z.nodes > 2:
			z.nodes = math.Floor(z.nodes * 0.75)
		default:
			z.functions = max(math.Floor(z.functions*0.75), 1)
		}
	}
	return z
}

// isLarge reports whether the seed is that of a zone of over 32 nodes, where decisions see only a sample.
func isLarge(seed uint64) bool { return seed > 100_000 && seed <= 200_000 }

// enlarge multiplies nodes and calls, and may let some nodes fail calls.
func (z *zone) enlarge(d dice) {
	times := math.Ceil(d.log(36, 72) / z.nodes)
	for i := range z.classes {
		z.classes[i].count *= times
	}
	z.nodes *= times
	z.rate *= times
	z.storeMbps *= times
	z.has["sick"] = d.chance(0.2)
}

// drawDetails reports whether the run is small enough.
func (z *zone) drawDetails(d dice) bool {
	z.drawNodes(d)
	cached := d.log(0.4, 6) // all caches over all data
	kinds := min(d.oneOf(1, 2, 3, 4), z.functions)
	z.groups = nil
	for k := range int(kinds) {
		g := z.drawGroup(d, part(z.functions, kinds, k), k == 0)
		g.fetchMB = meanSize * g.objectMB * missShare(g.objects, g.objectZipf, cached*g.objects, maxCalls/2/kinds)
		z.groups = append(z.groups, g)
	}
	shares := sum(z.groups, func(g *group) float64 { return g.share })
	z.cacheMB = cached / z.nodes * sum(z.groups, func(g *group) float64 { return meanSize * g.objectMB * g.objects })
	for i := range z.groups {
		z.groups[i].share /= shares
		z.cacheMB = max(z.cacheMB, 8*z.groups[i].objectMB, 1)
	}
	z.drawMemory(d)
	z.rate = z.load / z.loadPerCall()
	z.warmup = z.neededWarmup()
	z.slowedTo = d.linear(0.2, 0.5)
	if z.has["store"] { // ideal caches would use at most half of it
		neededMbps := 8 * z.rate * sum(z.groups, func(g *group) float64 { return g.share * g.fetchMB })
		z.storeMbps = max(neededMbps*d.log(2, 8), z.classes[0].mbps*d.log(0.2, 1))
	}
	return 2.7*z.warmup*z.rate <= maxCalls && z.warmup <= min(200, 1500/z.nodes)
}

// meanSize is the mean size of objects over their median.
const meanSize = 1.13

// part is the k-th of nearly equal, whole parts.
func part(total, parts float64, k int) float64 { return math.Ceil((total - float64(k)) / parts) }

func (z *zone) drawNodes(d dice) {
	kinds := 1.0
	if z.has["unequal"] {
		kinds = min(d.oneOf(2, 3), z.nodes)
	}
	first := class{
		cores: d.oneOf(1, 2, 2, 4, 4, 8), speed: 1, mbps: d.oneOf(100, 1000, 1000, 10000), unlabeled: d.chance(0.3),
	}
	z.classes = nil
	for k := range int(kinds) {
		c := first
		c.name = string(rune('p' + k))
		c.count = part(z.nodes, kinds, k)
		if k > 0 {
			c.cores = math.Ceil(c.cores * d.oneOf(0.5, 1, 1, 2))
			c.speed = d.log(0.3, 1.5)
			c.mbps *= d.oneOf(0.3, 1, 1)
		}
		c.slots = c.cores
		if z.has["few-cores"] {
			c.slots *= 2
		}
		z.classes = append(z.classes, c)
	}
	if z.has["slowdown"] { // nothing in the labels tells that node from the others
		z.classes[0].unlabeled = true
		z.classes[0].count--
		ailing := z.classes[0]
		ailing.name, ailing.count = "ailing", 1
		z.classes = append(z.classes, ailing)
	}
}

// drawGroup gives the first group all traits of the zone, and the others about half.
func (z *zone) drawGroup(d dice, count float64, isFirst bool) group {
	has := func(trait string) bool { return z.has[trait] && (isFirst || d.chance(0.5)) }
	g := group{
		count: count, zipf: d.linear(0.5, 1.4), run: d.log(0.005, 10), spread: d.log(0.1, 1), start: d.log(0.05, 20),
		artifactMB: d.log(0.05, 20), memoryMB: d.oneOf(128, 256, 256, 512, 1024), held: d.linear(0.2, 0.7), cores: 1,
		concurrency: 1, waits: d.chance(0.4), hasRoutes: d.chance(0.2),
	}
	if z.has["short"] {
		g.run = d.log(0.005, 0.1)
	}
	g.share = d.log(0.3, 3) / math.Sqrt(g.run) // short functions are called more
	if g.waits {
		g.cores = d.log(0.05, 0.5)
	}
	if has("servers") {
		g.concurrency = d.oneOf(4, 16, 50)
	}
	if has("first-calls") {
		g.firstCall = d.log(0.1, 5)
	}
	if has("keys") {
		g.keys, g.keyZipf = max(math.Floor(d.whole(8, 500)/count), 2), d.linear(0.5, 2)
		g.keep, g.load = d.whole(1, 32), d.log(0.1, 5)
		g.hasLock = g.concurrency > 1 && g.waits && d.chance(0.5)
	}
	if has("inputs") {
		g.objects, g.objectZipf = d.whole(20, 1000), d.linear(0.5, 1.3)
		g.objectMB, g.readsS3 = d.log(0.5, min(z.classes[0].mbps/5, 200)), d.chance(0.3)
	}
	if has("deadlines") {
		g.deadline = max(g.run*math.Exp(2*g.spread)*d.log(1.5, 10), 0.2)
	}
	if has("bursts") {
		g.burst, g.burstLength = d.linear(2, 8), d.log(0.5, 5)
		g.burstInterval = g.burstLength * d.linear(4, 10)
	}
	return g
}

func (z *zone) slots() float64 {
	return sum(z.classes, func(c *class) float64 { return c.count * c.slots })
}

func (z *zone) largestMB() (mb float64) {
	for i := range z.groups {
		mb = max(mb, z.groups[i].memoryMB)
	}
	return mb
}

// drawMemory lets each slot run a call of the largest function. Tight memory holds about the sandboxes that are needed.
func (z *zone) drawMemory(d dice) {
	idleMB := sum(z.groups, func(g *group) float64 {
		if z.has["by-use"] {
			return g.count * g.memoryMB * g.held
		}
		return g.count * g.memoryMB
	}) / z.slots()
	z.slotMB = (idleMB + z.largestMB()) * d.log(3, 10)
	if z.has["tight"] {
		z.slotMB = max((idleMB+z.largestMB()*z.load)*d.log(0.8, 1.6), z.largestMB())
	}
}

// missShare is that of one ideal cache for the whole zone: items that do not fit, and first uses.
func missShare(items, zipf, fit, calls float64) (share float64) {
	total := 0.0
	for k := 1.0; k <= items; k++ {
		total += math.Pow(k, -zipf)
	}
	for k := 1.0; k <= items; k++ {
		p := math.Pow(k, -zipf) / total
		if k <= fit {
			p *= math.Exp(-p * calls / 2)
		}
		share += p
	}
	return share
}

// loadPerCall is the load of the scarcest resource at one call per second.
func (z *zone) loadPerCall() float64 {
	mbps := sum(z.classes, func(c *class) float64 { return c.count * c.mbps })
	memoryMB := z.slots() * z.slotMB
	var cores, slots, memory, links float64
	for i := range z.groups {
		g := &z.groups[i]
		sandboxes := max(memoryMB/g.memoryMB/z.functions, 1)
		work := g.run + g.load*missShare(g.keys, g.keyZipf, sandboxes*g.keep, maxCalls/2*g.share/g.count)
		speed := sum(z.classes, func(c *class) float64 { return c.count * c.slots * c.speedOf(g.waits) }) / z.slots()
		work *= g.share * math.Exp(g.spread*g.spread/2) / speed
		link := g.share * g.fetchMB * 8 / mbps
		occupied := work + link*z.nodes
		slotShare, places := 1.0, min(g.concurrency, math.Floor(1/g.cores))
		if z.has["by-use"] {
			slotShare = max(g.cores, 0.125)
		}
		if g.hasLock {
			places = 1
		}
		cores += work * g.cores
		slots += occupied * slotShare
		memory += occupied * g.memoryMB / places
		links += link
	}
	allCores := sum(z.classes, func(c *class) float64 { return c.count * c.cores })
	return max(cores/allCores, slots/z.slots(), memory/memoryMB, links)
}

// neededWarmup has time to start every function, and the sandboxes that the load needs, and to load half of the keys.
func (z *zone) neededWarmup() float64 {
	warmup, work := max(12, 300/z.rate), 0.0
	for i := range z.groups {
		g := &z.groups[i]
		work += (g.start+g.firstCall)*(g.count+z.rate*g.share*g.run) + g.load*g.count*g.keys/2
		warmup = max(warmup, 4*(g.start+g.firstCall+g.run+g.load))
	}
	return math.Ceil(max(warmup, 4*work/sum(z.classes, func(c *class) float64 { return c.count * c.cores * c.speed })))
}
