package zonesched

import (
	"fmt"
	"math"
	"math/rand/v2"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/zonesched/policy"
	"github.com/rubato-faas/rubato/zonesched/record"
)

// byPayload predicts 1 ms for each byte of payload, and 100 ms for a start. It knows no route.
type byPayload struct{}

func (byPayload) Version() uint64 { return 1 }

func (byPayload) RunMs(*api.Request, []float64) bool { return false }

func (byPayload) Estimate(req *api.Request, cands []api.Candidate, out []api.Estimate) {
	for i := range cands {
		ms := float64(req.PayloadBytes)
		if cands[i].Sandbox != api.SandboxWarm {
			ms += 100
		}
		mu := math.Log(ms)
		out[i] = api.Estimate{Mu: mu, AveragesMu: mu, Sigma: .1, UpperMs: 2 * ms, Source: api.SourceAverages}
	}
}

// twoZones is a zone with one node, and a model of the zone core, 40 ms away.
type twoZones struct {
	*bed
	here, there   float64 // real run time in proportion to the prediction
	queueMs, load float64
	stallMs       float64 // on the link, for the next forwarded call only
	code          api.Code
	turn          wire.Turn // of the calls that run here
	price         *float64
	spread        float64 // of ln run time
	rng           *rand.Rand
	seq           uint64
}

func newTwoZones(t *testing.T, there float64, change func(*Config)) *twoZones {
	w := &twoZones{bed: newBed(t, change), here: 1, there: there, spread: .1, rng: rand.New(rand.NewPCG(1, 2))}
	w.step(&Event{Kind: EvPredictor, Predictor: byPayload{}})
	return w
}

func (w *twoZones) refresh() {
	w.seq++
	w.node("a", 2, 1)
	w.step(&Event{Kind: EvGrant, Grant: &wire.Grant{
		ID: w.seq, From: "core", To: "z", Epoch: api.Epoch{Generation: 1}, Slots: 10, TTLMs: 1000, Price: w.price,
		Load: w.load,
	}})
}

// call runs one call that is predicted to take predictedMs here, and returns its record.
func (w *twoZones) call(predictedMs int64, change ...func(*api.Invocation)) record.Decision {
	w.refresh()
	id := fmt.Sprint("i", w.seq)
	w.invoke(id, "f", append(change, func(inv *api.Invocation) { inv.PayBytes = predictedMs })...)
	runMs := float64(predictedMs) * math.Exp(w.spread*w.rng.NormFloat64())
	if find(w.acts, ActForward, id) != nil {
		w.after(duration(40 + w.stallMs + w.queueMs + runMs*w.there))
		w.stallMs = 0
		w.step(&Event{Kind: EvForwardDone, ID: id, Response: &wire.Response{
			ID: id, Code: w.code, Timing: wire.Timing{Zone: "core", RunMs: runMs * w.there, QueueMs: w.queueMs},
		}})
	} else {
		echo := find(w.acts, ActRun, id).Run.Echo
		w.after(duration(runMs * w.here))
		w.done(id, "a", func(c *wire.Completion) {
			c.RunMs = runMs * w.here
			c.Echo = echo
			c.Turn = w.turn
		})
	}
	d, _ := w.view().Decision(id)
	if !d.Ended {
		w.t.Fatalf("call %s has not ended: %v", id, text(w.acts))
	}
	return d
}

// calls runs n calls, and counts those that left for speed and as probes.
func (w *twoZones) calls(n int, predictedMs int64, change ...func(*api.Invocation)) (faster, probes int) {
	for range n {
		switch d := w.call(predictedMs, change...); d.Forward.Reason {
		case record.ForwardFaster:
			faster++
		case record.ForwardProbe:
			probes++
		}
	}
	return faster, probes
}

// learned is a zone that has found that the core is three times faster.
func learned(t *testing.T) *twoZones {
	t.Helper()
	w := newTwoZones(t, 1./3, nil)
	if faster, probes := w.calls(100, 600); faster < 60 || probes < 3 {
		t.Fatalf("of 100 long calls, %d left for speed and %d as probes", faster, probes)
	}
	return w
}

func TestLongCallsGoToAFasterZone(t *testing.T) {
	w := learned(t)
	d := w.call(600)
	if said := d.Explain(); math.Abs(d.Forward.Speedup-3) > .2 || !strings.Contains(said, "could have run locally") ||
		!strings.Contains(said, fmt.Sprintf("Zone core runs this function %.1f times faster", d.Forward.Speedup)) {
		t.Errorf("explanation:\n%s", said)
	}
	var digest api.Digest
	w.view().RequestShares(w.now, &digest)
	if s := digest.Speeds; !digest.Probing || len(s) != 1 || s[0].Zone != "core" ||
		math.Abs(float64(s[0].GainPermille-600)) > 30 {
		t.Errorf("digest %+v, want a gain of 600 in the core", digest)
	}
	if faster, probes := w.calls(20, 50); faster+probes > 0 {
		t.Errorf("%d calls of 50 ms left over a link of 40 ms", faster+probes)
	}
	onRoute := func(inv *api.Invocation) { inv.Sketch = &api.Sketch{Route: 1} }
	if faster, probes := w.calls(20, 600, onRoute); faster+probes > 0 {
		t.Errorf("%d calls of an unknown route left", faster+probes)
	}
}

func TestAKeyMovesAsAWhole(t *testing.T) {
	w := learned(t)
	keyed := func(inv *api.Invocation) { inv.Affinity = "k" }
	w.load = 1 // the hub is full, so the key begins here
	reasons := w.call(600, keyed).Forward.Reason + "|"
	w.load = 0
	for range 9 {
		reasons += w.call(600, keyed).Forward.Reason + "|"
	}
	reasons += w.call(50, keyed).Forward.Reason // alone, it would be faster here
	if !regexp.MustCompile(`^\|{4,}move(\|home){2,}$`).MatchString(reasons) {
		t.Errorf("reasons %q: want several calls here, one move, and then all at the new home", reasons)
	}
	if d := w.call(600, func(inv *api.Invocation) { inv.Affinity = "new" }); d.Forward.Reason != record.ForwardMove {
		t.Errorf("a new key has no state to lose, but stays: %s", d.Explain())
	}
}

func TestAKeyThatCanStartStaysInItsRegion(t *testing.T) {
	for role, leaves := range map[api.SiteRole]bool{"": true, api.SiteRegion: false} {
		w := learned(t) // a region learns the same from its overflow
		w.z.cfg.Site, w.z.cfg.SiteRole = "eu", role
		d := w.call(600, func(inv *api.Invocation) { inv.Affinity = "new" })
		if (d.Forward.Zone != "") != leaves {
			t.Errorf("role %q: %s", role, d.Explain())
		}
	}
}

func TestOnlyProbesGoToAZoneThatIsNotFaster(t *testing.T) {
	for name, change := range map[string]func(*twoZones){
		"equal":       func(w *twoZones) { w.there = 1 },
		"equal, wide": func(w *twoZones) { w.there, w.spread = 1, .7 },
		"slower":      func(w *twoZones) { w.there = 2 },
		"failing":     func(w *twoZones) { w.code = api.CodeUnavailable },
	} {
		w := newTwoZones(t, 1./3, nil)
		change(w)
		if faster, probes := w.calls(1000, 600); faster > 0 || probes < 5 || probes > 25 {
			t.Errorf("%s: of 1000 calls, %d left for speed and %d as probes", name, faster, probes)
		}
	}
}

func TestForwardingForSpeedCanBeOff(t *testing.T) {
	for name, change := range map[string]func(*Config){
		"by setting": func(c *Config) { c.ForwardForSpeed = false },
		"by policy":  func(c *Config) { c.Policy = "least-loaded" },
		"by mode":    func(c *Config) { c.Mode = ModeShadow },
	} {
		w := newTwoZones(t, 1./3, change)
		var digest api.Digest
		faster, probes := w.calls(100, 600)
		if w.view().RequestShares(w.now, &digest); faster+probes > 0 || digest.Probing {
			t.Errorf("%s: %d calls left; digest %+v", name, faster+probes, digest)
		}
	}
}

func TestAFasterZoneLosesItsCallsAndWinsThemBack(t *testing.T) {
	for name, change := range map[string]func(*twoZones){
		"it queues":       func(w *twoZones) { w.queueMs = 2000 },
		"it is full":      func(w *twoZones) { w.load = 1 },
		"it becomes slow": func(w *twoZones) { w.there = 1.5 },
		"it fails":        func(w *twoZones) { w.code = api.CodeUnavailable },
	} {
		w := learned(t)
		change(w)
		w.calls(40, 600)
		if faster, _ := w.calls(100, 600); faster > 15 {
			t.Errorf("%s: it still gets %d of 100 calls", name, faster)
		}
		w.queueMs, w.load, w.there, w.code = 0, 0, 1./3, api.CodeOK
		w.calls(600, 600)
		if faster, _ := w.calls(100, 600); faster < 95 {
			t.Errorf("%s: it gets only %d of 100 calls after its recovery", name, faster)
		}
	}
}

// If the function gets faster everywhere, the other zone only seems faster: the prediction here is out of date.
func TestChecksKeepCallsWhileThePredictionIsWrong(t *testing.T) {
	w := learned(t)
	w.here = w.there
	w.calls(150, 600)
	if faster, _ := w.calls(50, 600); faster > 0 {
		t.Errorf("%d calls left although they run as fast here", faster)
	}
}

func TestANewVersionIsMeasuredAgain(t *testing.T) {
	w := learned(t)
	f, _ := w.view().Function("t/f")
	f.Version++
	w.step(&Event{Kind: EvFunctions, Functions: []api.Function{f}})
	if r := w.z.fleet.fns["t/f"].remoteIn("core"); r != nil {
		t.Errorf("the new version knows %+v", r)
	}
}

func TestThePriceOfAnotherZoneCounts(t *testing.T) {
	cheap, dear, invalid := .1, 10., math.NaN()
	for _, s := range []struct {
		price *float64
		goes  bool
	}{{&cheap, true}, {&dear, false}, {nil, true}, {&invalid, true}} {
		w := learned(t)
		w.z.fleet.fns["t/f"].spec.Objective.PriceWeight, w.price = msPerHour, s.price
		if faster, _ := w.calls(10, 600); faster > 0 != s.goes {
			t.Errorf("price %v: %d of 10 calls left", w.z.peers.grants["core"].price, faster)
		}
	}
}

func TestGrantsHaveTheMeanPriceOfSlots(t *testing.T) {
	b := newBed(t, nil)
	for name, slots := range map[string]int{"a": 1, "b": 3} {
		hb := b.report(name, slots, 0)
		hb.PricePerHour = float64(slots)
		b.step(&Event{Kind: EvHeartbeat, Heartbeat: hb})
	}
	b.step(&Event{Kind: EvShares, Shares: []api.Share{{From: "y", To: "z", Permille: 10}}})
	b.step(&Event{Kind: EvTick})
	if p := find(b.acts, ActGrant, "").Grant.Price; p == nil || *p != 2.5 {
		t.Errorf("price %v, want 2.5", p)
	}
}

func TestRemotesAreLimited(t *testing.T) {
	var f function
	for i := range 3 * maxRemotes {
		f.addRemote(fmt.Sprint("z", i)).sentAt = t0.Add(time.Duration(i) * time.Second)
		f.addRemote("busy").sentAt = t0.Add(time.Hour)
	}
	if len(f.remotes.zones) != maxRemotes || f.remoteIn("z0") != nil || f.remoteIn("busy") == nil {
		t.Errorf("remembered: %+v", f.remotes.zones)
	}
}

func TestComparingZonesAllocatesNothing(t *testing.T) {
	w := learned(t)
	w.refresh()
	c := &call{inv: &api.Invocation{ID: "x", PayBytes: 60}, fn: w.z.fleet.fns["t/f"], rules: measuredRules}
	o := &options{cands: []policy.Candidate{{Est: api.Estimate{Mu: math.Log(60)}}}}
	if n := testing.AllocsPerRun(10, func() {
		_, faster := w.z.forwardByChoice(w.now, c, o, &policy.Choice{Verb: policy.Run})
		c.inv.PayBytes = 90
		_, sooner := w.z.forwardByChoice(w.now, c, o, &policy.Choice{Verb: policy.Queue})
		if c.inv.PayBytes = 60; faster || sooner {
			t.Fatal("the call left")
		}
	}); n > 0 {
		t.Errorf("%v allocations", n)
	}
}

// A faster zone does not pay if it has to download a call's S3 object first.
func TestHintedDownloadCountsAgainstAnotherZone(t *testing.T) {
	for bytes, leave := range map[int64]bool{1 << 20: true, 100 << 20: false} {
		w := newTwoZones(t, .5, nil)
		for range 200 {
			w.call(400, func(inv *api.Invocation) {
				inv.Hints = []api.Object{{Key: api.S3Key("t", "store", "bucket", "video"), Bytes: bytes}}
			})
		}
		if n := w.z.counters.ForwardedOut; (n > 100) != leave {
			t.Errorf("with an object of %d bytes, %d of 200 calls were forwarded", bytes, n)
		}
	}
}

func TestASmallerLossIsNoReasonToMoveAKey(t *testing.T) {
	var h home
	c := &call{}
	h.add(c, -70_000)
	h.add(c, -60_000) // it decides again while the link drains
	if h.regretMs != 0 {
		t.Errorf("the key has a regret of %v ms", h.regretMs)
	}
}
