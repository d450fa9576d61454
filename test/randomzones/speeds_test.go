package randomzones

import (
	"fmt"
	"math"
	"strings"
)

// sceneKinds are what happens to a function at a full site. In the last four, the hub is 4 or 8 times as slow.
var sceneKinds = []string{
	"steady",   // nothing
	"longer",   // its calls become longer when the load begins
	"check",    // the same after a single short call
	"blip",     // its calls are longer for up to 3 s
	"tail",     // its run times vary widely
	"hang",     // it hangs in all zones for 5 or 15 s
	"cut",      // the link is cut for 2 or 5 s
	"recovers", // the hub is 8 times as slow for about half a minute
	"slow", "slow-check", "slow-blip", "slow-tail",
}

// scene describes one function with closed-loop callers, who are 2 to 4 times as many as their site has slots.
type scene struct {
	slots, callers float64
	firstRun       float64 // before any change
	loadAt         float64 // until then, there is one caller
	isChecked      bool    // that caller makes a single call
	// These are YAML: keys of the calls, and changes of the link.
	pace, linkChanges string
}

// drawScene takes the kinds in turn, by seed.
func (f *fleet) drawScene(d dice) {
	kind := sceneKinds[(f.seed-1)%uint64(len(sceneKinds))]
	event, isSlow := strings.CutPrefix(kind, "slow")
	event = strings.TrimPrefix(event, "-")
	g := group{share: 1, run: d.oneOf(0.2, 0.5, 1), spread: d.oneOf(0.05, 0.15, 0.4), atHub: d.oneOf(1, 1, 1.3)}
	if isSlow {
		g.atHub = d.oneOf(4, 8)
	}
	rounds := d.oneOf(2, 3, 4)
	s := &scene{slots: d.oneOf(1, 2, 4), firstRun: g.run, loadAt: 5, pace: "think: " + ms(g.run/10)}
	s.callers = rounds * s.slots
	if d.chance(0.5) { // in waves
		s.pace = "every: " + ms(g.run*(rounds+4))
	}
	f.failureCost = 10 * g.run
	if isSlow || event == "hang" || event == "cut" || d.chance(0.5) {
		g.hangUp = g.run * (rounds + 1.5)
		f.failureCost = 2 * g.hangUp
	}
	f.scene = s
	f.groups = []group{g}
	f.has[kind] = true
	f.nodes, f.functions, f.load, f.end = 2, 1, rounds, 120
	f.drawEvent(d, event)
}

func (f *fleet) drawEvent(d dice, event string) {
	s, g := f.scene, &f.groups[0]
	at := math.Floor(d.linear(20, 41))
	earlyOrLate := func(from, to float64) float64 { return d.oneOf(math.Floor(d.linear(from, to+1)), at) }
	multiply := func(at, by float64, where string) string {
		return fmt.Sprintf("{at: %s, function: f, %srun: %g}, ", ms(at), where, by)
	}
	switch event {
	case "longer":
		times := d.oneOf(3, 5, 10)
		s.firstRun /= times
		s.loadAt = at
		f.changes = multiply(at, times, "")
	case "check":
		s.firstRun /= 20
		s.isChecked = true
		f.changes = multiply(4, 20, "")
	case "blip":
		times, from := d.oneOf(3, 5, 10), earlyOrLate(6, 12)
		f.changes = multiply(from, times, "") + multiply(from+d.oneOf(0.3, 1, 3), 1/times, "")
	case "tail":
		g.spread = 1
	case "hang":
		f.more = fmt.Sprintf("incidents: [{kind: stuck, at: %gs, for: %gs, function: f}]", earlyOrLate(5, 8), d.oneOf(5, 15))
	case "cut":
		from := earlyOrLate(6, 9)
		s.linkChanges = fmt.Sprintf("{at: %gs, cut: true}, {at: %gs}", from, from+d.oneOf(2, 5))
	case "recovers":
		g.atHub = 1
		f.changes = multiply(0, 8, "zone: hub, ") + multiply(at, 0.125, "zone: hub, ")
	}
}

func (f *fleet) sceneYAML() string {
	s, g, w := f.scene, &f.groups[0], &strings.Builder{}
	pin, calls := g.pins()
	if g.hangUp > 0 {
		calls += "hang_up: " + ms(g.hangUp) + ", "
	}
	callers := "{at: 0s, count: 1}"
	if s.isChecked {
		callers += ", {at: 100ms, count: 0}"
	}
	f.writeHeader(w)
	fmt.Fprintf(w, "scheduler: {%s}\nlearn: {trees: 2, %s}\n", f.scheduler, f.learn)
	fmt.Fprintf(w, "network: {links: [{from: shop, to: hub, rtt: 20ms, mbps: 20, changes: [%s]}]}\n", s.linkChanges)
	fmt.Fprintf(w, "functions:\n  - {name: f, run: %s, spread: %g, %sin: {hub: {run: %g}},\n",
		ms(s.firstRun), g.spread, pin, g.atHub)
	fmt.Fprintf(w, "     calls: {%s%s, callers: [%s, {at: %gs, count: %g}]}}\n",
		calls, s.pace, callers, s.loadAt, s.callers)
	fmt.Fprintf(w, `zones:
  - {name: shop, site: true, nodes: [{count: 1, class: a, slots: %g, memory_mb: 8192}]}
  - {name: hub, share: 0, nodes: [{count: 1, class: b, slots: 32, memory_mb: 32768}]}
changes: [%s]
%s
`, s.slots, f.changes, f.more)
	return w.String()
}
