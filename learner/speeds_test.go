package learner

import (
	"fmt"
	"math"
	"math/rand/v2"
	"testing"

	"github.com/rubato-faas/rubato/api"
)

// site runs warm calls on hardware classes, with a little noise.
type site struct {
	*Learner
	rnd    *rand.Rand
	sketch *api.Sketch // of all calls
}

// newSite has a small forest, since its tests are about averages.
func newSite(t testing.TB, zone string, seed uint64) *site {
	t.Helper()
	l, err := New(Config{Seed: seed, Zone: zone, Window: 2048, Trees: 4, Pick: 4, Regrow: 200, MinForest: 20})
	if err != nil {
		t.Fatal(err)
	}
	return &site{Learner: l, rnd: rand.New(rand.NewPCG(seed, 1))}
}

func (s *site) estimate(fn string, class uint8, sandbox api.SandboxState) api.Estimate {
	var out [1]api.Estimate
	cand := api.Candidate{Node: fmt.Sprint("n", class), Class: class, Sandbox: sandbox}
	s.Snapshot().Estimate(&api.Request{Function: fn, Sketch: s.sketch}, []api.Candidate{cand}, out[:])
	return out[0]
}

// sample runs a call that takes about ms.
func (s *site) sample(fn string, class uint8, ms float64) *api.Sample {
	e := s.estimate(fn, class, api.SandboxWarm)
	return &api.Sample{RunMs: ms * math.Exp(.1*s.rnd.NormFloat64()), Sketch: s.sketch, Echo: api.Echo{
		Function: fn, Node: fmt.Sprint("n", class), Bins: e.Bins[:], SchemaEpoch: SchemaEpoch, Mu: e.Mu, Sigma: e.Sigma,
		AveragesMu: e.AveragesMu, Source: e.Source, Sandbox: api.SandboxWarm,
	}}
}

// run runs n calls on each of the classes 1, 2, ..., where they take ms[0], ms[1], ...; 0 skips a class.
func (s *site) run(fn string, n int, ms ...float64) {
	for range n {
		for class := uint8(1); int(class) <= len(ms); class++ {
			if ms[class-1] > 0 {
				s.Learn(s.sample(fn, class, ms[class-1]))
			}
		}
	}
}

// expect checks the averages on the classes 1, 2, ... to within 15 %.
func (s *site) expect(t *testing.T, fn string, ms ...float64) {
	t.Helper()
	for class := uint8(1); int(class) <= len(ms); class++ {
		got := math.Exp(s.estimate(fn, class, api.SandboxWarm).AveragesMu)
		if want := ms[class-1]; !(math.Abs(math.Log(got/want)) < .15) {
			t.Errorf("%s on class %d: %.1f ms, want %.0f", fn, class, got, want)
		}
	}
}

// forgetSpeeds makes the averages those of a release without speeds.
func forgetSpeeds(l *Learner) {
	l.classes, l.speeds, l.overlap, l.last = classSpeeds{}, newTable[fnSpeeds](maxFunctions), overlap{}, nil
}

func TestSpeedOfAClassAppliesToOtherFunctions(t *testing.T) {
	s := newSite(t, "a", 1)
	s.run("t/f", 40, 10, 30)
	s.run("t/g", 10, 200)
	s.expect(t, "t/f", 10, 30)
	s.expect(t, "t/g", 200, 600)
}

func TestClassesSuitFunctionsDifferently(t *testing.T) {
	s := newSite(t, "a", 1)
	for range 60 {
		s.run("t/f", 1, 100, 250)
		s.run("t/g", 1, 250, 100)
	}
	for range 300 { // the scheduler has noticed
		s.run("t/f", 1, 100)
		s.run("t/g", 1, 0, 100)
	}
	s.expect(t, "t/f", 100, 250)
	s.expect(t, "t/g", 250, 100)
}

func TestClassWithTheLongFunctionsIsNotSlow(t *testing.T) {
	s := newSite(t, "a", 1)
	for range 30 {
		s.run("t/short", 1, 5)
		s.run("t/long", 1, 0, 900)
	}
	s.expect(t, "t/short", 5, 5)
	s.expect(t, "t/long", 900, 900)
}

// One route runs on both classes, the other only on the fast one.
func TestRoutesAreLearnedWithoutTheClass(t *testing.T) {
	s, short, long := newSite(t, "a", 1), &api.Sketch{Route: 1}, &api.Sketch{Route: 2}
	for range 120 {
		s.sketch = short
		s.run("t/f", 1, 10, 30)
		s.sketch = long
		s.run("t/f", 1, 500)
	}
	s.expect(t, "t/f", 500, 1500)
	s.run("t/f", 200, 500) // the mix of classes changes while the short route does not run
	s.sketch = short
	s.expect(t, "t/f", 10, 30)
}

func TestMoreClassesThanAFunctionRemembers(t *testing.T) {
	s := newSite(t, "a", 1)
	ms := make([]float64, fnClasses+4)
	for i := range ms {
		ms[i] = float64(50 + 50*(i%3))
	}
	s.run("t/f", 80, ms...)
	s.expect(t, "t/f", ms...)
	restored(t, s.Learner)
}

// During an upgrade, a standby loads the old checkpoint and learns from the old leader's samples. Then it leads.
func TestTreesOfEarlierReleasesDoNotCountAClassTwice(t *testing.T) {
	w, old := newWorld(1, 12), testLearner(t, "a")
	w.classGap = 2
	w.run(old, 1600, func(*api.Estimate, *api.Sample) { forgetSpeeds(old) })
	standby := restored(t, old)
	w.run(old, 300, func(_ *api.Estimate, s *api.Sample) { forgetSpeeds(old); standby.Learn(s) })
	before, _ := w.errors(old, 500)
	if after, _ := w.errors(standby, 500); after > before+.1 { // counting twice would add .25
		t.Errorf("error %.2f after the upgrade, %.2f before", after, before)
	}
	w.run(standby, 400, nil)
	if later, _ := w.errors(standby, 500); later > before+.03 || standby.overlap.part() > .5 {
		t.Errorf("error %.2f after 400 calls, %.2f before; overlap %.2f", later, before, standby.overlap.part())
	}
}

// An upgrade gives nodes without a class a derived one.
func TestNodesThatGainAClassKeepOrRelearnTheirSpeed(t *testing.T) {
	equal, mixed := newSite(t, "a", 1), newSite(t, "b", 1)
	for range 300 {
		equal.Learn(equal.sample("f", 0, 300))
		mixed.Learn(mixed.sample("f", 0, 300))
		mixed.run("f", 1, 100)
	}
	equal.expect(t, "f", 300)
	mixed.run("f", 5, 100, 300)
	mixed.expect(t, "f", 100, 300)
}
