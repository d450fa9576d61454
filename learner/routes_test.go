package learner

import (
	"math"
	"math/rand/v2"
	"testing"

	"github.com/rubato-faas/rubato/api"
)

// routeBed teaches a learner calls of one function with 10 % of noise.
type routeBed struct {
	*Learner
	rng *rand.Rand
}

func newRouteBed(t *testing.T) routeBed {
	l, err := New(DefaultConfig())
	if err != nil {
		t.Fatal(err)
	}
	return routeBed{l, rand.New(rand.NewPCG(1, 2))}
}

func (b routeBed) ran(function string, s *api.Sketch, rank api.KeyRank, ms float64) {
	b.Learn(&api.Sample{
		Echo:  api.Echo{Function: function, Sandbox: api.SandboxWarm, Bins: make([]byte, api.NumFeatures)},
		RunMs: ms * math.Exp(.1*b.rng.NormFloat64()), Sketch: s, KeyRank: rank,
	})
}

// expect checks both ways of asking for a call's run time.
func (b routeBed) expect(t *testing.T, s *api.Sketch, rank api.KeyRank, ms float64) {
	t.Helper()
	req := &api.Request{Function: "t/f", Sketch: s, Keyed: rank != api.NoKey}
	var byRank [api.KeyRanks]float64
	var est [1]api.Estimate
	b.Snapshot().RunMs(req, byRank[:])
	b.Snapshot().Estimate(req, []api.Candidate{{Sandbox: api.SandboxWarm, KeyRank: rank}}, est[:])
	for _, got := range []float64{byRank[rank], est[0].MedianMs()} {
		if got < ms/1.25 || got > ms*1.25 {
			t.Errorf("%+v with rank %d: %.1f ms, want about %.1f", s, rank, got, ms)
		}
	}
}

func sizeOf(x float64) uint16 { return uint16(math.Round(api.SizeSteps * math.Log2(1+x))) }

func TestRoutesNumbersAndWordsExplainRunTimes(t *testing.T) {
	b := newRouteBed(t)
	health := &api.Sketch{Route: 1}
	// The time grows with width times height, and one of two formats takes four times as long. The third number and the
	// second word are identifiers.
	render := func(width, height float64, format uint32) *api.Sketch {
		return &api.Sketch{
			Route: 2, Words: [api.MaxWords]uint32{format, 10 + b.rng.Uint32N(1e9)}, Names: [api.MaxNumbers]uint16{1, 2, 3},
			Sizes: [api.MaxNumbers]uint16{sizeOf(width), sizeOf(height), sizeOf(1e6 * b.rng.Float64())},
		}
	}
	for range 300 {
		b.ran("t/f", health, api.NoKey, 3)
		w, h, format := 100+2000*b.rng.Float64(), 100+2000*b.rng.Float64(), 1+b.rng.Uint32N(2)
		b.ran("t/f", render(w, h, format), api.NoKey, w*h/5000*float64(format*format))
	}
	b.expect(t, health, api.NoKey, 3)
	b.expect(t, render(200, 500, 1), api.NoKey, 20)
	b.expect(t, render(2000, 1000, 2), api.NoKey, 1600)
	var out [1]float64
	if b.Snapshot().RunMs(&api.Request{Function: "t/f", Sketch: &api.Sketch{Route: 3}}, out[:]) {
		t.Errorf("a route that never ran is predicted: %v", out)
	}
}

func TestRanksTellHowManyKeysFit(t *testing.T) {
	b := newRouteBed(t)
	b.ran("t/f", nil, api.KeyMissing, 820)
	b.expect(t, nil, 1, 820) // no hit was measured yet
	for range 20 {
		for rank, ms := range []float64{20, 20, 20, 820} {
			b.ran("t/f", nil, api.KeyRankAt(rank+1), ms)
		}
		b.ran("t/f", nil, api.KeyMissing, 820)
	}
	for rank, ms := range map[api.KeyRank]float64{1: 20, 3: 20, 4: 820, 9: 820, api.KeyMissing: 820} {
		b.expect(t, nil, rank, ms)
	}
}

func TestHitsDoNotChangeTheTimeOfAMiss(t *testing.T) {
	b := newRouteBed(t)
	for range 20 { // at first, calls of one key overlap while it is loaded
		b.ran("t/f", nil, api.KeyMissing, 600)
		b.ran("t/f", nil, 1, 600)
	}
	for range 300 {
		b.ran("t/f", nil, 1, 12)
		b.ran("t/f", nil, api.NoKey, 2)
	}
	for rank, ms := range map[api.KeyRank]float64{1: 12, api.KeyMissing: 600} {
		b.expect(t, nil, rank, ms)
	}
}

func TestARouteFollowsAChange(t *testing.T) {
	b, s := newRouteBed(t), &api.Sketch{Route: 1}
	for _, ms := range []float64{10, 100} {
		for range 4 * routeMemory {
			b.ran("t/f", s, api.NoKey, ms)
		}
		b.expect(t, s, api.NoKey, ms)
	}
}

func TestInventedRoutesStayWithinTheirFunction(t *testing.T) {
	b := newRouteBed(t)
	for i := range uint32(10 * maxRoutes) {
		b.ran("t/public", &api.Sketch{Route: 1 + i, Words: [api.MaxWords]uint32{1 + i}}, api.NoKey, 1)
	}
	routes := 0
	b.routes.stats.each(func(uint64, *routeStat) { routes++ })
	if routes > routeSets*ways {
		t.Errorf("one function has %d of %d routes", routes, maxRoutes)
	}
}
