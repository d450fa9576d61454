package zonesched

import (
	"testing"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
)

// measuredCore is a zone that has run f localRuns times, and has measured the given ratio in the core.
func measuredCore(t *testing.T, tier func(*Config), localRuns int, lnRatio float64) (*twoZones, *remote) {
	t.Helper()
	w := newTwoZones(t, 1, tier)
	w.spread = 0
	w.step(&Event{Kind: EvPredictor, Predictor: knowsRoutes{}})
	w.redeploy(true, func(*api.Function) {})
	w.calls(localRuns, shortMs)
	r := w.z.fleet.fns["t/f"].addRemote("core")
	w.after(time.Second)
	addSamples(w.now, r, lnRatio)
	r.noteSlowness(w.now)
	return w, r
}

func addSamples(now time.Time, r *remote, lnRatio float64) {
	r.ranAt = now
	for range settledSamples {
		r.addSample(lnRatio)
	}
}

// shortMs is the prediction of a call that stays, since it is shorter than a round trip.
const shortMs = 10

func TestAStalePredictionDiscardsOnlyTheSpeedsThatItExplains(t *testing.T) {
	const slower, muchSlower, faster = 1, 2.5, -2
	for name, c := range map[string]struct {
		tier      func(*Config)
		localRuns int
		lnRatio   float64
		runs      []float64 // in proportion to the prediction
		discards  bool
	}{
		"after a quick check":            {atTheEdge, 1, slower, []float64{20}, true},
		"calls become longer":            {atTheEdge, 30, slower, []float64{3, 3, 3}, true},
		"a good early prediction":        {atTheEdge, 1, slower, []float64{1, 1.5, 1.5, 1.5}, false},
		"scattered long calls":           {atTheEdge, 30, slower, []float64{20, 20, 1, 20, 20}, false},
		"two long calls":                 {atTheEdge, 30, slower, []float64{20, 20}, false},
		"calls are short again":          {atTheEdge, 30, slower, []float64{3, 3, 3, 1}, false},
		"an early long call was alone":   {atTheEdge, 1, slower, []float64{20, 1}, false},
		"calls stay rather long":         {atTheEdge, 30, slower, []float64{3, 3, 3, 1.9}, true},
		"a run has confirmed the speed":  {atTheEdge, 30, slower, []float64{1, 3, 3, 3}, false},
		"an early run has confirmed it":  {atTheEdge, 1, slower, []float64{1, 20}, false},
		"calls become shorter":           {atTheEdge, 30, slower, []float64{0.1, 0.1, 0.1}, false},
		"the other zone is slower still": {atTheEdge, 30, muchSlower, []float64{3, 3, 3}, false},
		"the other zone is faster":       {atTheEdge, 30, faster, []float64{3, 3, 3}, false},
		"the zone is not at a site":      {func(*Config) {}, 30, slower, []float64{3, 3, 3}, false},
	} {
		w, r := measuredCore(t, c.tier, c.localRuns, c.lnRatio)
		for _, here := range c.runs {
			w.here = here
			if d := w.call(shortMs); d.Forward.Zone != "" {
				t.Fatalf("%s: %s", name, d.Explain())
			}
		}
		if ratio := r.ratio(w.now); (ratio == 1) != c.discards {
			t.Errorf("%s: the ratio is %.2f", name, ratio)
		}
	}
}

func TestTheLongCallsOfAVaryingFunctionAreNoOverruns(t *testing.T) {
	w, r := measuredCore(t, atTheEdge, 30, 1)
	w.step(&Event{Kind: EvPredictor, Predictor: knowsSpread{}})
	w.here = 4
	w.calls(2*staleOverruns, shortMs)
	if r.ratio(w.now) == 1 {
		t.Error("the ratio was discarded")
	}
}

func TestSlowFirstCallsAloneShowNoStalePrediction(t *testing.T) {
	w, r := measuredCore(t, atTheEdge, 1, 1)
	w.turn = wire.TurnFirst
	w.here = 6
	w.calls(staleOverruns, shortMs)
	if r.ratio(w.now) == 1 {
		t.Error("the ratio was discarded")
	}
}

// knowsSpread is knowsRoutes for a function whose run time varies widely.
type knowsSpread struct{ knowsRoutes }

func (p knowsSpread) Estimate(req *api.Request, cands []api.Candidate, out []api.Estimate) {
	p.knowsRoutes.Estimate(req, cands, out)
	for i := range cands {
		out[i].Sigma = 1
	}
}

func TestACallThatLeftWithAStalePredictionCountsOnlyIfItIsSlowerStill(t *testing.T) {
	for runMs, samples := range map[float64]uint32{1800: 0, 9000: 1} {
		w := learnedEdge(t)
		if !w.leaves("early") {
			t.Fatal("the call has stayed")
		}
		w.here = 3
		w.calls(staleOverruns, shortMs)
		w.after(time.Second)
		w.step(&Event{Kind: EvForwardDone, ID: "early", Response: &wire.Response{
			ID: "early", Timing: wire.Timing{Zone: "core", RunMs: runMs},
		}})
		if r := w.z.fleet.fns["t/f"].remoteIn("core"); r.lnRatio.n != samples {
			t.Errorf("a run of %v ms has left %d samples, want %d", runMs, r.lnRatio.n, samples)
		}
		w.here = 1
		w.z.peers.grants["core"].speed = zoneSpeed{} // or the next call would leave by the earlier version's speed
		if d := w.call(shortMs); d.Forward.Zone != "" {
			t.Fatal(d.Explain())
		}
		if r := w.z.fleet.fns["t/f"].remoteIn("core"); r.lnRatio.n != samples {
			t.Errorf("after a short call, a run of %v ms has left %d samples, want %d", runMs, r.lnRatio.n, samples)
		}
	}
}

// A response sets the time since which a zone looks slower, and further slow ones do not renew it.
func TestOnlyASlownessThatBeganAfterTheLastGoodPredictionIsDiscarded(t *testing.T) {
	for _, wasSlower := range []bool{false, true} {
		w := learnedEdge(t)
		if !w.leaves("slow") {
			t.Fatal("the call has stayed")
		}
		r := w.z.fleet.fns["t/f"].remoteIn("core")
		addSamples(w.now, r, 1)
		if wasSlower {
			r.noteSlowness(w.now)
		}
		w.calls(1, shortMs)
		w.after(time.Second)
		w.step(&Event{Kind: EvForwardDone, ID: "slow", Response: &wire.Response{
			ID: "slow", Timing: wire.Timing{Zone: "core", RunMs: 1800},
		}})
		w.here = 3
		w.calls(staleOverruns, shortMs)
		if ratio := r.ratio(w.now); (ratio > 1) != wasSlower {
			t.Errorf("slower before the good prediction: %v, and the ratio is %.2f", wasSlower, ratio)
		}
	}
}

func TestSuspendedSamplesReturnOnlyIfTooFewNewOnesReplaceThem(t *testing.T) {
	for samples, returns := range map[int]bool{minSpeedSamples - 1: true, minSpeedSamples: false} {
		w, r := measuredCore(t, atTheEdge, 30, 1)
		w.here = 3
		w.calls(staleOverruns, shortMs)
		for range samples {
			r.addSample(0)
		}
		w.here = 1
		w.calls(1, shortMs)
		if ratio := r.ratio(w.now); (ratio > 1) != returns {
			t.Errorf("after %d new samples, the ratio is %.2f", samples, ratio)
		}
	}
}

func TestAFewNewSlowSamplesDoNotDisplaceTheSuspendedOnes(t *testing.T) {
	w, r := measuredCore(t, atTheEdge, 30, 1)
	w.here = 20
	w.calls(staleOverruns, shortMs)
	r.addSample(2)
	r.noteSlowness(w.now)
	w.calls(1, shortMs)
	w.here = 1
	w.calls(1, shortMs)
	if r.lnRatio.n != settledSamples {
		t.Errorf("%d samples have returned, want %d", r.lnRatio.n, settledSamples)
	}
}

func TestACallInFlightIsJudgedByTheRunsBesideIt(t *testing.T) {
	for name, c := range map[string]struct {
		runs    []float64 // here, in proportion to the prediction
		there   float64
		samples uint32
	}{
		"all are long":                   {[]float64{3, 3, 3}, 5, 0},
		"later ones are rather long":     {[]float64{3, 3, 3, 1.9}, 5, 0},
		"most are short":                 {[]float64{1, 1, 3, 3, 3, 1, 1}, 3, 1},
		"half are short":                 {[]float64{1, 1, 3, 3, 3, 1}, 3, 0},
		"one is short, and it is slower": {[]float64{1, 3, 3, 3}, 5, 1},
		"only earlier ones are short":    {[]float64{1, 1, 1, 1, 1, 3, 3, 3, 3, 3, 3, 3, 3}, 5, 0},
	} {
		w := learnedEdge(t)
		w.spread = 0
		w.calls(2, shortMs) // these are not beside it
		if !w.leaves("early") {
			t.Fatal("the call has stayed")
		}
		for _, here := range c.runs {
			w.here = here
			w.calls(1, shortMs)
		}
		w.step(&Event{Kind: EvForwardDone, ID: "early", Response: &wire.Response{
			ID: "early", Timing: wire.Timing{Zone: "core", RunMs: 600 * c.there},
		}})
		if r := w.z.fleet.fns["t/f"].remoteIn("core"); r.lnRatio.n != c.samples {
			t.Errorf("%s: %d samples, want %d", name, r.lnRatio.n, c.samples)
		}
	}
}

func TestASingleLongRunOnlySuspendsTheSampleOfASlowerCall(t *testing.T) {
	for there, samples := range map[float64]uint32{3: 0, 5: 1} {
		w := learnedEdge(t)
		w.spread = 0
		w.here = 3
		w.calls(staleOverruns-1, shortMs)
		if !w.leaves("early") {
			t.Fatal("the call has stayed")
		}
		w.calls(1, shortMs)
		w.step(&Event{Kind: EvForwardDone, ID: "early", Response: &wire.Response{
			ID: "early", Timing: wire.Timing{Zone: "core", RunMs: 600 * there},
		}})
		r := w.z.fleet.fns["t/f"].remoteIn("core")
		if r.lnRatio.n != 0 {
			t.Errorf("a ratio of %v counts before a short run", there)
		}
		w.here = 1
		w.z.peers.grants["core"].speed = zoneSpeed{} // or the next call would leave by the earlier version's speed
		w.calls(1, shortMs)
		if r.lnRatio.n != samples {
			t.Errorf("a ratio of %v has left %d samples, want %d", there, r.lnRatio.n, samples)
		}
	}
}
