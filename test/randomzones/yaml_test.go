package randomzones

import (
	"fmt"
	"io"
	"math"
	"slices"
	"strings"
)

func ms(seconds float64) string { return fmt.Sprintf("%.0fms", 1000*seconds) }

func (z *zone) traitNames() (names []string) {
	for name, has := range z.has {
		if has {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

func (z *zone) String() string {
	return fmt.Sprintf("load %.2f, %g nodes, %g functions, %s", z.load, z.nodes, z.functions,
		strings.Join(z.traitNames(), " "))
}

// yaml returns the zone as a scenario file. A policy that places no call by the forest runs faster with a tiny one.
func (z *zone) yaml(tinyForest bool) string {
	w := &strings.Builder{}
	fmt.Fprintf(w, "name: random-%d\nabout: %s\nduration: %s\n", z.seed, z, ms(z.duration()))
	if !z.has["launch"] {
		fmt.Fprintf(w, "warmup: %s\n", ms(z.warmup))
	}
	fmt.Fprint(w, "learn:\n  publish: 200ms\n")
	if tinyForest {
		fmt.Fprint(w, "  trees: 1\n  window: 64\n")
	}
	z.writeFunctions(w)
	fmt.Fprintf(w, "zones:\n  - name: main\n    store_mbps: %.0f\n    nodes:\n", z.storeMbps)
	for i := range z.classes {
		z.writeNodes(w, &z.classes[i])
	}
	fmt.Fprint(w, "changes:\n")
	if z.has["sick"] {
		fmt.Fprintf(w, "  - {at: %gs, class: %s, sick: {fail: 0.5, nodes: 2}}\n", z.warmup, z.classes[0].name)
	}
	if z.has["step"] {
		fmt.Fprintf(w, "  - {at: %s, rate: 3}\n", ms(1.5*z.warmup))
	}
	if z.has["slowdown"] {
		fmt.Fprintf(w, "  - {at: %s, class: ailing, speed: %.2f}\n", ms(1.5*z.warmup), z.slowedTo)
	}
	if z.incident != nil {
		fmt.Fprint(w, z.incident.yaml)
	}
	return w.String()
}

func (z *zone) writeFunctions(w io.Writer) {
	fmt.Fprint(w, "objects:\n")
	for i, g := range z.groups {
		if g.objects > 0 {
			fmt.Fprintf(w, "  - {name: %c, count: %g, size: %.3fMB, spread: 0.5, zipf: %.2f}\n",
				'a'+i, g.objects, g.objectMB, g.objectZipf)
		}
	}
	fmt.Fprint(w, "functions:\n")
	for i := range z.groups {
		z.groups[i].write(w, rune('a'+i))
		z.writeCalls(w, &z.groups[i], rune('a'+i))
	}
}

func (z *zone) duration() float64 {
	if z.incident != nil {
		return z.incident.judgedUntil + tail
	}
	return 3 * z.warmup
}

// write leaves the function's mapping open for its calls.
func (g *group) write(w io.Writer, name rune) {
	fmt.Fprintf(w, "  - {name: %c, count: %g, zipf: %.2f, run: %s, spread: %.2f, start: %s, concurrency: %g,\n",
		name, g.count, g.zipf, ms(g.run), g.spread, ms(g.start), g.concurrency)
	line := func(applies bool, format string, args ...any) {
		if applies {
			fmt.Fprintf(w, "     "+format+",\n", args...)
		}
	}
	line(true, "prepare: 20ms, cold_spread: 0.2, artifact: %.3fMB, timeout: 10m", g.artifactMB)
	line(true, "memory_mb: %g, uses: {held: %.2f, peak: %.2f, cores: %.2f}", g.memoryMB, g.held, g.held+0.1, g.cores)
	line(g.waits, "kernel: io")
	line(g.readsS3, "s3: {}")
	line(g.firstCall > 0, "first_call: %s", ms(g.firstCall))
	line(g.deadline > 0, "deadline: %s", ms(g.deadline))
	line(g.hasRoutes, "routes: [{name: short, share: 9, run: %s}, {name: long, run: %s}]", ms(g.run/2), ms(g.run*5.5))
	line(g.tenant != "", "tenant: %s", g.tenant)
	line(g.responseMB > 0, "response: %.3fMB", g.responseMB)
	line(g.atHub > 0, "in: {hub: {run: %g}}", g.atHub)
	line(g.errors > 0, "errors: %g", g.errors)
	line(g.isOld, "eager_forwarding: false")
	line(g.placement == onlyAtHub, "sites: [hub]")
	line(g.needsGPU, "accelerator: gpu")
	line(g.batches, "batching: true")
	line(len(g.routes) > 0, "routes: [%s]", routesYAML(g.routes))
	line(g.keys > 0 && !g.hasLock, "state: {keep: %g, load: %s}", g.keep, ms(g.load))
	line(g.hasLock, "state: {keep: %g, load: %s, lock: true}", g.keep, ms(g.load))
}

func (z *zone) writeCalls(w io.Writer, g *group, name rune) {
	rate, ramp := z.rate*g.share, 0.6*z.warmup
	if z.has["step"] {
		rate /= 3
	}
	if z.has["launch"] {
		ramp = 0.1 * z.warmup
	}
	fmt.Fprintf(w, "     calls: {per_s: %.4f, ramp: %s", rate, ms(ramp))
	if g.keys > 0 {
		fmt.Fprintf(w, ", affinity: %g, affinity_zipf: %.2f", g.keys, g.keyZipf)
	}
	if g.objects > 0 {
		fmt.Fprintf(w, ", objects: %c", name)
	}
	if g.payloadMB > 0 {
		fmt.Fprintf(w, ", payload: %.3fMB, payload_spread: 0.5", g.payloadMB)
	}
	if g.placement == onlyLocal {
		fmt.Fprint(w, ", local: true")
	}
	if g.attempts > 0 {
		fmt.Fprintf(w, ", hang_up: %s, attempts: %g", ms(g.hangUp), g.attempts)
	}
	if g.burst > 0 {
		fmt.Fprintf(w, ", burst: %.2f, burst_for: %s, burst_every: %s", g.burst, ms(g.burstLength), ms(g.burstInterval))
	}
	fmt.Fprint(w, "}}\n")
}

func (z *zone) writeNodes(w io.Writer, c *class) {
	if c.count == 0 {
		return
	}
	if c.hasGPU {
		fmt.Fprintf(w, "      - {count: %g, class: %s, cores: %g, slots: 1, memory_mb: 16384, by_use: true,\n"+
			"         accelerator: gpu}\n", c.count, c.name, c.cores)
		return
	}
	hidden := "link_mbps"
	if c.unlabeled {
		hidden += ", class"
	}
	memoryMB := max(128*math.Ceil(z.slotMB*c.slots/128), 2*z.largestMB())
	fmt.Fprintf(w, "      - {count: %g, class: %s, cores: %g, slots: %g, memory_mb: %.0f, by_use: %v, cache: %.0fMB,\n",
		c.count, c.name, c.cores, c.slots*max(z.slotFactor, 1), memoryMB, z.has["by-use"], z.cacheMB)
	fmt.Fprintf(w, "         speed: {cpu: %.2f, io: %.2f}, drift: 0.05, store_rtt: 2ms, link_mbps: %.0f, hidden: [%s]}\n",
		c.speed, c.speedOf(true), c.mbps, hidden)
}
