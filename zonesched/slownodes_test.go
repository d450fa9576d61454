package zonesched

import (
	"fmt"
	"math"
	"strings"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
)

// A node whose calls take twice as long as on equal nodes is named, with the time since when, until it is as fast as
// they are again. Nodes of a slower class are no news.
func TestSlowNodesAreNamed(t *testing.T) {
	b := newBed(t, nil)
	speed := map[string]float64{"a": 1, "b": 1, "c": 2, "old": 3}
	for name := range speed {
		hb := b.report(name, 1, 1)
		if name == "old" {
			hb.Class = 9
		}
		b.step(&Event{Kind: EvHeartbeat, Heartbeat: hb})
	}
	rounds := 0
	each := func(n int) string { // n calls on each node, a second apart
		t.Helper()
		for range n {
			rounds++
			on := map[string]string{}
			for i := range speed {
				id := fmt.Sprint("i", rounds, i)
				b.invoke(id, "f")
				if a := find(b.acts, ActRun, id); a != nil {
					on[id] = a.Node
				}
			}
			if len(on) != len(speed) {
				t.Fatalf("%d of %d calls run", len(on), len(speed))
			}
			for id, node := range on {
				b.done(id, node, func(m *wire.Completion) {
					m.RunMs, m.Echo.Source, m.Echo.AveragesMu = 100*speed[node], api.SourceAverages, math.Log(100)
				})
			}
			b.after(time.Second)
		}
		var slow []string
		for _, n := range b.view().Nodes(b.now) {
			if n.Slower > 0 {
				slow = append(slow, fmt.Sprintf("%s %g %g", n.Name, n.Slower, n.SlowForMs/1e3))
			}
		}
		return strings.Join(slow, ", ")
	}
	if s := each(paceCalls - 1); s != "" {
		t.Errorf("after few calls: %q", s)
	}
	if s := each(101); s != "c 1.9 101" && s != "c 2 101" {
		t.Errorf("slow: %q", s)
	}
	speed["c"] = 1
	if s := each(200); s != "" {
		t.Errorf("fast again, but %q", s)
	}
}

// The predictor soon avoids a very slow node, so a few calls must do. They do not if all nodes have become slow.
func TestFewVerySlowCallsNameANode(t *testing.T) {
	for elsewhere, want := range map[float64]float64{1: 5, 5: 0} {
		w := newWard(t, 2)
		fl, f := &w.z.fleet, w.z.fleet.fns["t/f"]
		observe := func(node string, factor float64) {
			fl.observePace(w.now, f, fl.byName[node], math.Log(100), 100*factor)
			w.pass(time.Second)
		}
		for i := range 100 {
			observe(w.nodes[i%2], 1)
		}
		for range streakCalls {
			observe("n0", 5)
		}
		observe("n1", elsewhere)
		if got := w.view().Node(w.now, "n0").Slower; math.Abs(got-want) > .2 {
			t.Errorf("with %v times as long elsewhere, the node is %v times slower", elsewhere, got)
		}
		observe("n0", 1)
		if got := w.view().Node(w.now, "n0").Slower; got != 0 {
			t.Errorf("after a fast call, it is %v times slower", got)
		}
	}
}
