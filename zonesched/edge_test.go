package zonesched

import (
	"fmt"
	"math"
	"strings"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/zonesched/policy"
	"github.com/rubato-faas/rubato/zonesched/record"
)

// knowsRoutes is byPayload with a prediction for every route, as after a deployment.
type knowsRoutes struct{ byPayload }

func (knowsRoutes) RunMs(req *api.Request, out []float64) bool {
	for i := range out {
		out[i] = float64(req.PayloadBytes)
	}
	return true
}

func atTheEdge(c *Config) { c.Tier = api.TierEdge }

// learnedEdge is an edge zone that has found the core five times faster. Then f was deployed again, and has run once.
func learnedEdge(t *testing.T) *twoZones {
	t.Helper()
	w := newTwoZones(t, 0.2, atTheEdge)
	w.step(&Event{Kind: EvPredictor, Predictor: knowsRoutes{}})
	w.redeploy(true, func(*api.Function) {})
	if faster, _ := w.calls(20, 600); faster < 5 {
		t.Fatalf("only %d of the first 20 calls left for speed", faster)
	}
	w.redeploy(true, func(f *api.Function) { f.Version++ })
	if d := w.call(600); d.Forward.Zone != "" {
		t.Fatalf("the first call of a version left: %s", d.Explain())
	}
	return w
}

// redeploy changes f, and sets its api.Controls.EagerForwarding.
func (w *twoZones) redeploy(eager bool, change func(*api.Function)) {
	f, _ := w.view().Function("t/f")
	change(&f)
	w.warmKey = f.Key()
	w.step(&Event{Kind: EvFunctions, Functions: []api.Function{f},
		Marks: map[string]api.Controls{"t/f": {EagerForwarding: eager}},
	})
}

// leaves begins a long call, and reports whether it is forwarded.
func (w *twoZones) leaves(id string) bool {
	w.refresh()
	w.invoke(id, "f", func(inv *api.Invocation) { inv.PayBytes = 600 })
	return find(w.acts, ActForward, id) != nil
}

func TestAVersionStartsFromTheZonesSpeed(t *testing.T) {
	w := learnedEdge(t)
	d := w.call(600)
	if d.Forward.Reason != record.ForwardFaster || !strings.Contains(d.Explain(), "estimate for all functions") {
		t.Errorf("the second call: %s", d.Explain())
	}
	w.calls(4, 600)
	w.after(30 * time.Minute)
	var digest api.Digest
	w.view().RequestShares(w.now, &digest)
	links := w.z.peers.estimates(w.now)
	if len(digest.Speeds) != 1 || len(links) != 1 || math.Abs(links[0].ZoneSpeedup-5) > 1 {
		t.Errorf("after a pause, the zone reports %+v and %+v", digest.Speeds, links)
	}
	d = w.call(600)
	if d.Forward.Reason != record.ForwardFaster || !strings.Contains(d.Explain(), "the function's own calls") {
		t.Errorf("a later call: %s", d.Explain())
	}
}

func TestCallsThatDoNotFollowTheZonesSpeed(t *testing.T) {
	for name, call := range map[string]func(*twoZones) record.Decision{
		"below three round trips": func(w *twoZones) record.Decision { return w.call(110) },
		"the first of a route": func(w *twoZones) record.Decision {
			return w.call(600, func(inv *api.Invocation) { inv.Sketch = &api.Sketch{Route: 1} })
		},
		"a key without eager forwarding": func(w *twoZones) record.Decision {
			w.redeploy(false, func(*api.Function) {})
			return w.call(600, func(inv *api.Invocation) { inv.Affinity = "k" })
		},
		"without forward_for_speed": func(w *twoZones) record.Decision {
			w.z.cfg.ForwardForSpeed = false
			return w.call(600)
		},
		"after a stream": func(w *twoZones) record.Decision {
			w.leaves("s")
			w.step(&Event{Kind: EvForwardDone, ID: "s", Response: &wire.Response{ID: "s", Streams: true}})
			return w.call(600)
		},
		"while the hub is mostly full": func(w *twoZones) record.Decision {
			w.load = 1
			for range 3 * fullMemory {
				w.refresh()
			}
			w.load = 0
			return w.call(600)
		},
	} {
		if d := call(learnedEdge(t)); d.Forward.Zone != "" {
			t.Errorf("%s: %s", name, d.Explain())
		}
	}
}

// Such a function may need a device at its site. It leaves only as it would leave a zone of another tier.
func TestWithoutEagerForwardingOnlyFrequentCallsLeave(t *testing.T) {
	w := learnedEdge(t)
	w.redeploy(false, func(f *api.Function) { f.Version++ })
	if faster, probes := w.calls(9, 600); faster+probes > 0 {
		t.Errorf("of the first 9 calls, %d left for speed and %d as probes", faster, probes)
	}
	if faster, _ := w.calls(300, 600); faster == 0 {
		t.Error("frequent calls stay too")
	}
}

func TestTheHostNetworkNeverLeavesAnEdgeZoneForSpeed(t *testing.T) {
	withKey := func(inv *api.Invocation) { inv.Affinity = "k" }
	for _, eager := range []bool{false, true} {
		w := learnedEdge(t)
		w.redeploy(eager, func(f *api.Function) {
			f.Version++
			f.Network = api.NetworkHost
		})
		for range 300 {
			if plain, keyed := w.call(600), w.call(600, withKey); plain.Forward.Zone+keyed.Forward.Zone != "" {
				t.Fatalf("eager %v:\n%s\n%s", eager, plain.Explain(), keyed.Explain())
			}
		}
	}
}

func TestAFunctionThatWaitsStopsFollowing(t *testing.T) {
	w := learnedEdge(t)
	w.there = 1
	if faster, probes := w.calls(200, 600); faster == 0 || faster > 3 || probes > 15 {
		t.Errorf("of 200 calls, %d left for speed and %d as probes", faster, probes)
	}
}

func TestOneCallAtATimeUntilAVersionHasSucceeded(t *testing.T) {
	w := learnedEdge(t)
	first := w.leaves("a")
	w.after(2 * minProbeInterval)
	if !first || w.leaves("b") {
		t.Fatalf("want only the first call to leave: %v, then %v", first, text(w.acts))
	}
	w.step(&Event{Kind: EvForwardDone, ID: "a", Response: &wire.Response{ID: "a", Timing: wire.Timing{RunMs: 120}}})
	w.done("b", "a")
	w.after(time.Minute)
	if !w.leaves("c") || !w.leaves("d") {
		t.Errorf("a call stays after the success: %v", text(w.acts))
	}
}

func TestCallsStayAfterAFailureInAnotherZone(t *testing.T) {
	for name, ev := range map[string]*Event{
		"an error":          {Kind: EvForwardDone, Response: &wire.Response{Code: api.CodeFunction}},
		"a server's 500":    {Kind: EvForwardDone, Response: &wire.Response{HTTP: &api.HTTPResponse{Status: 500}}},
		"a handler's 502":   {Kind: EvForwardDone, Response: &wire.Response{Result: []byte(`{"statusCode": 502}`)}},
		"its caller leaves": {Kind: EvCancel},
	} {
		w := learnedEdge(t)
		if !w.leaves("a") {
			t.Fatal("the call stays")
		}
		ev.ID = "a"
		w.step(ev)
		w.redeploy(true, func(*api.Function) {})
		w.code = api.CodeFunction
		if faster, probes := w.calls(200, 600); faster > 0 || probes > 4 {
			t.Errorf("%s: of 200 calls, %d left for speed and %d as probes", name, faster, probes)
		}
		w.code = api.CodeOK
		w.calls(400, 600)
		if faster, _ := w.calls(20, 600); faster < 18 {
			t.Errorf("%s: only %d of 20 calls left after the recovery", name, faster)
		}
	}
}

func TestNoOverflowToAZoneWhereAVersionHasOnlyFailed(t *testing.T) {
	for pause, want := range map[time.Duration]bool{0: false, maxProbeInterval: true} {
		w := learnedEdge(t)
		w.code = api.CodeFunction
		w.call(600)
		w.after(pause)
		left := false
		for i := range 6 { // the node has two slots
			left = left || w.leaves(fmt.Sprint("burst", i))
		}
		if left != want {
			t.Errorf("after %v, a call left: %v", pause, left)
		}
	}
}

func TestComparingZonesAtTheEdgeAllocatesNothing(t *testing.T) {
	w := learnedEdge(t)
	w.refresh()
	c := &call{inv: &api.Invocation{ID: "x", PayBytes: 60}, fn: w.z.fleet.fns["t/f"], rules: edgeRules}
	k := &policy.Candidate{Est: api.Estimate{Mu: math.Log(60)}}
	if n := testing.AllocsPerRun(10, func() { w.z.peers.chooseForSpeed(w.now, c, k) }); n > 0 {
		t.Errorf("%v allocations", n)
	}
}

func TestOneStallOfTheLinkDoesNotEndProbing(t *testing.T) {
	w := newTwoZones(t, 0.2, atTheEdge)
	w.redeploy(true, func(f *api.Function) { f.Version, f.Timeout = f.Version+1, time.Minute })
	w.stallMs = 5000
	if faster, probes := w.calls(20, 10_000); faster == 0 {
		t.Errorf("no call has left for speed, after %d probes", probes)
	}
}

func TestNoCallLeavesARegionForSpeed(t *testing.T) {
	for role, leaves := range map[api.SiteRole]bool{"": true, api.SiteRegion: false} {
		w := newTwoZones(t, 0.2, func(c *Config) { c.Site, c.SiteRole = "eu", role })
		if faster, probes := w.calls(300, 600); (faster+probes > 0) != leaves {
			t.Errorf("role %q: %d calls left for speed, and %d as probes", role, faster, probes)
		}
	}
}

func TestCallsWithoutASandboxLeaveUntilTheyHavePaidForOne(t *testing.T) {
	w := learnedEdge(t)
	w.redeploy(true, func(f *api.Function) { f.Version++ })
	w.warmKey = "t/f@1" // so no sandbox of the new version stays
	if d := w.call(600); d.Forward.Zone != "" {
		t.Errorf("the first call of a version has left: %s", d.Explain())
	}
	left := 0
	for left < 20 && w.call(600).Forward.Reason == record.ForwardCold {
		left++
	}
	if left == 0 || left == 20 {
		t.Errorf("%d calls have left", left)
	}
}
