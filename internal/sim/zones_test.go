package sim

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/zonesched"
	"github.com/rubato-faas/rubato/zonesched/baseline"
)

// zones is a world of two to four zones of different sizes. Some nodes crash, and the smaller zones get more calls than
// they can run.
func zones(t *rapid.T, seed uint64) Config {
	cfg := several(seed)
	cfg.Record, cfg.Loss = true, rapid.SampledFrom([]float64{0, .001, .05}).Draw(t, "loss")
	cfg.Between = rapid.SampledFrom([]time.Duration{time.Millisecond, 20 * time.Millisecond}).Draw(t, "between")
	group, streams := cfg.Zones[0].Nodes, cfg.Streams[:3]
	cfg.Zones, cfg.Streams = nil, nil
	for z := range rapid.IntRange(2, 4).Draw(t, "zones") {
		zone := zoneOf(fmt.Sprintf("z%d", z), rapid.SampledFrom(baseline.Names()).Draw(t, "policy"), group[0], group[1])
		zone.Core.WhenLate = rapid.SampledFrom([]string{
			zonesched.LateRun, zonesched.LateReject, zonesched.LateForward,
		}).Draw(t, "when_late")
		// The shorter one ends before the next grant comes, so calls arrive after it.
		zone.Core.GrantTTL = rapid.SampledFrom([]time.Duration{time.Second, 200 * time.Millisecond}).Draw(t, "grant_ttl")
		zone.Core.MaxWaiting = rapid.IntRange(10, 300).Draw(t, "max_waiting")
		zone.Nodes[0].Count = rapid.SampledFrom([]int{1, 1, 6}).Draw(t, "nodes")
		zone.Nodes[1].Count = rapid.IntRange(0, 2).Draw(t, "mortal")
		if zone.Nodes[1].Count == 0 {
			zone.Nodes = zone.Nodes[:1]
		}
		if rapid.Bool().Draw(t, "special") { // only this zone has nodes that fit f2
			zone.Nodes[0].Core.Tags = []string{"ssd"}
			cfg.Functions[2].Spec.Needs = api.Labels{Tags: []string{"ssd"}}
		}
		cfg.Zones = append(cfg.Zones, zone)
		for _, st := range streams {
			st.Zone, st.PerS, st.Until = z, rapid.SampledFrom([]float64{2, 20, 60}).Draw(t, "rate"), 2*time.Second
			cfg.Streams = append(cfg.Streams, st)
		}
	}
	return cfg
}

// Property: whatever happens to nodes, messages and zones, every call is answered once, by the zone where it arrived. A
// forwarded call is not forwarded again. No zone gets more calls under a grant than it granted, nor any after the grant
// has expired.
func TestZonesShareWithoutLoss(t *testing.T) {
	forwarded := 0
	rapid.Check(t, func(t *rapid.T) {
		seed := rapid.Uint64Range(1, 1<<40).Draw(t, "seed")
		cfg := zones(t, seed)
		w, err := New(cfg)
		if err != nil {
			t.Fatal(err)
		}
		rng := rand.New(rand.NewPCG(seed, 1))
		for range rapid.IntRange(0, 4).Draw(t, "crashes") {
			z := rng.IntN(len(cfg.Zones))
			i, at := rng.IntN(w.Nodes(z)), time.Duration(rng.IntN(2500))*time.Millisecond
			w.At(z, at, func() { w.Crash(z, i) })
			w.At(z, at+time.Duration(rng.IntN(4000))*time.Millisecond, func() { w.Restart(z, i) })
		}
		// for as long as a call may take
		for at := 10 * time.Second; at == 10*time.Second || w.Open() > 0 && at <= 2*api.MaxTimeout; at += 10 * time.Second {
			w.Run(at)
		}
		if v := w.Violation(); v != "" || w.Open() != 0 {
			t.Fatalf("%d calls have no answer; %s", w.Open(), v)
		}
		calls, home := uint64(0), 0
		for _, s := range w.FunctionStats() {
			if calls += s.Calls; s.Succeeded+s.Rejected+s.Failed != s.Calls {
				t.Fatalf("%d calls, but %d answered, %d refused, %d failed", s.Calls, s.Succeeded, s.Rejected, s.Failed)
			}
		}
		for z := range cfg.Zones {
			if err := w.Core(z).Check(); err != nil {
				t.Fatalf("zone %d: %v", z, err)
			}
			for id, n := range w.Responses(z) {
				if strings.HasPrefix(id[1:], fmt.Sprintf("%04x", z)) {
					if home++; n != 1 {
						t.Fatalf("call %s: %d answers in zone %d", id, n, z)
					}
				}
			}
			forwarded += hops(t, z, cfg.Zones[z].Core.GrantTTL, w.Steps(z))
		}
		if uint64(home) != calls {
			t.Fatalf("%d of %d calls were answered by the zone where they arrived", home, calls)
		}
	})
	if forwarded == 0 {
		t.Error("no call was forwarded in any of the worlds")
	}
}

// hops counts the calls that a zone accepted from others. It fails if such a call is forwarded again, or was not
// granted. A grant replaces the last one to the same zone, unless it has no slots: then the last one stays valid until
// it expires. What is left of replaced grants serves only the calls that were sent under them.
func hops(t *rapid.T, zone int, ttl time.Duration, steps []Step) (taken int) {
	type grant struct {
		id            uint64
		left, earlier int
		expires       time.Time
	}
	issued := uint64(0) // a zone numbers its grants that have slots
	guests := map[string]bool{}
	grants := map[string]grant{} // by receiving zone
	for i := range steps {
		s := &steps[i]
		refused := false
		for _, a := range s.Actions {
			var id, to string
			var n, slots int
			if _, err := fmt.Sscanf(a, "forward %s to %s grant=%d", &id, &to, &n); err == nil && guests[id] {
				t.Fatalf("zone %d forwards call %s to %s, although it came from another zone", zone, id, to)
			}
			if _, err := fmt.Sscanf(a, "grant to %s slots=%d", &to, &slots); err == nil && slots > 0 {
				issued++
				replaced := grants[to]
				grants[to] = grant{id: issued, left: slots, earlier: replaced.earlier + replaced.left, expires: s.At.Add(ttl)}
			}
			refused = refused || strings.HasPrefix(a, "answer ") && s.Event.Kind == zonesched.EvArrive &&
				strings.HasPrefix(a, "answer "+s.Event.Call.ID+" ")
		}
		if c := s.Event.Call; s.Event.Kind == zonesched.EvArrive && c.Forwarded != "" && !refused {
			guests[c.ID] = true
			taken++
			g := grants[c.Forwarded]
			if s.Event.GrantID < g.id && g.earlier > 0 {
				g.earlier--
			} else {
				g.left--
			}
			if g.left < 0 || !s.At.Before(g.expires) {
				t.Fatalf("zone %d accepted call %s from zone %s at %v, but its last grant had %d calls left until %v",
					zone, c.ID, c.Forwarded, s.At, g.left+1, g.expires)
			}
			grants[c.Forwarded] = g
		}
	}
	return taken
}

// Half of the nodes crash, so that the others are overloaded, and start again with empty caches. Within thirty seconds,
// nearly all calls meet their deadlines again, with the policy and with the fallback.
func TestGoodputComesBack(t *testing.T) {
	for _, name := range []string{"rubato", "least-loaded"} {
		cfg := Config{
			Seed: 7, Latency: time.Millisecond, Heartbeat: 500 * time.Millisecond,
			Learn: Learning{Every: 1, Publish: 100 * time.Millisecond}, Keep: true,
		}
		f := functionOf(0, 60*time.Millisecond)
		f.Spec.Objective.Deadline = 500 * time.Millisecond
		cfg.Functions = []Function{f}
		g := nodesOf(8, 2)
		cfg.Zones = []Zone{zoneOf("z", name, g)}
		cfg.Streams = []Stream{{PerS: 160, Objects: -1}} // 60 % of what all nodes can do
		w, err := New(cfg)
		if err != nil {
			t.Fatal(err)
		}
		for i := range 4 {
			w.At(0, 10*time.Second, func() { w.Crash(0, i) })
			w.At(0, 20*time.Second, func() { w.Restart(0, i) })
		}
		goodput := func(from, to time.Duration) float64 {
			w.Run(from)
			a := w.FunctionStats()[0]
			w.Run(to)
			b := w.FunctionStats()[0]
			return 1 - float64(b.Misses-a.Misses)/float64(b.Calls-a.Calls)
		}
		before, during, after := goodput(
			5*time.Second, 10*time.Second,
		), goodput(10*time.Second, 20*time.Second), goodput(50*time.Second, 80*time.Second)
		if during >= .95 || before < .95 || after < .95 {
			t.Errorf(
				"%s: share of calls in time: %.3f before, %.3f while half of the nodes were down, %.3f half a minute later; "+
					"want .95 or more in the first and last, and less in between",
				name, before, during, after,
			)
		}
	}
}

// For half a minute, a zone gets ten times the calls that it can run. It refuses most of them. The others wait for
// seconds, not for a minute. Long calls in the same time still run.
func TestAFloodIsShed(t *testing.T) {
	cfg := Config{Seed: 7, Latency: time.Millisecond, Heartbeat: 500 * time.Millisecond,
		Learn: Learning{Every: 1, Publish: 100 * time.Millisecond}}
	cfg.Functions = []Function{functionOf(0, 100*time.Millisecond), functionOf(1, 6*time.Second)}
	cfg.Zones = []Zone{zoneOf("z", "rubato", nodesOf(4, 2))}
	cfg.Streams = []Stream{{PerS: 30, Objects: -1, Until: time.Minute},
		{PerS: 800, Objects: -1, Until: 30 * time.Second}, {Function: 1, PerS: .2, Objects: -1, Until: time.Minute}}
	w, err := New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	w.Run(2 * time.Minute)
	short, long := w.FunctionStats()[0], w.FunctionStats()[1]
	if median, most := short.Latency.Quantile(.5), short.Latency.Quantile(1); median > 6000 || most > 20_000 ||
		short.Rejected < 15_000 || short.Succeeded < 1500 {
		t.Errorf("%d calls answered, %d refused; half of them took up to %.0f ms, the longest %.0f", short.Succeeded,
			short.Rejected, median, most)
	}
	if long.Rejected+long.Failed > 0 || long.Succeeded == 0 {
		t.Errorf("long calls: %d answered, %d refused, %d failed", long.Succeeded, long.Rejected, long.Failed)
	}
}

// After a short peak, a small and overloaded zone clears its backlog and forwards what it cannot run, while another
// zone is idle.
func TestAnIdleZoneTakesTheBacklog(t *testing.T) {
	cfg := Config{
		Seed: 7, Latency: time.Millisecond, Between: 10 * time.Millisecond, Heartbeat: 500 * time.Millisecond,
		Learn: Learning{Every: 1, Publish: 100 * time.Millisecond},
	}
	f := functionOf(0, 100*time.Millisecond)
	f.Spec.Objective.Deadline = time.Second
	cfg.Functions = []Function{f}
	cfg.Zones = []Zone{zoneOf("edge", "rubato", nodesOf(2, 4)), zoneOf("core", "rubato", nodesOf(16, 4))}
	cfg.Streams = []Stream{{PerS: 100, Objects: -1}, {PerS: 1000, Until: time.Second, Objects: -1}}
	w, err := New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	w.Run(20 * time.Second)
	a := w.FunctionStats()[0]
	w.Run(40 * time.Second)
	b := w.FunctionStats()[0]
	if calls, late := b.Calls-a.Calls, b.Misses-a.Misses; calls < 1900 || late > calls/100 {
		t.Errorf("%d of %d calls were late, long after the peak", late, calls)
	}
}

// The link of an edge zone to an idle zone can carry four of its calls per second. So the edge zone forwards no more of
// them, although it has a peak to clear. It still forwards calls with little data.
func TestANarrowLinkIsNotFlooded(t *testing.T) {
	cfg := Config{
		Seed: 7, Latency: time.Millisecond, Between: 10 * time.Millisecond, Heartbeat: 500 * time.Millisecond,
		Learn: Learning{Every: 1, Publish: 100 * time.Millisecond},
	}
	heavy, light := functionOf(0, 100*time.Millisecond), functionOf(1, 100*time.Millisecond)
	cfg.Functions = []Function{heavy, light}
	cfg.Objects = []ObjectSet{{Name: "frames", Count: 100, Bytes: 1500 << 10}}
	cfg.Zones = []Zone{zoneOf("edge", "rubato", nodesOf(2, 4)), zoneOf("core", "rubato", nodesOf(16, 4))}
	cfg.Zones[0].Core.MaxWaitRuns = 0 // the peak comes before any zone has sent a grant
	cfg.Links = []Link{{A: 0, B: 1, Latency: 10 * time.Millisecond, Mbps: 50}}
	cfg.Streams = []Stream{
		{Function: 0, PerS: 50, Objects: 0, Inputs: 1}, {Function: 1, PerS: 50, Objects: -1},
		{Function: 0, PerS: 250, Until: time.Second, Objects: 0, Inputs: 1},
	}
	w, err := New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	w.Run(60 * time.Second)
	for i, s := range w.FunctionStats() {
		if s.Succeeded+s.Open != s.Calls || s.Open > 50 || s.Forwarded < 30 {
			t.Errorf(
				"function %d: %d calls, %d answered, %d open, %d of the former by the other zone", i, s.Calls, s.Succeeded, s.Open,
				s.Forwarded,
			)
		}
		if worst := s.Latency.Quantile(1); worst > 10_000 {
			t.Errorf("function %d: a call took %.0f ms", i, worst)
		}
	}
}
