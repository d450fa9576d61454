package ablation

import (
	"math"
	"math/rand/v2"
	"testing"
)

func TestEffectsStandOutFromNoise(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	// Seeds differ far more than the effect, and each run has 5 % of noise.
	runs := func(factor float64) (all []Metrics) {
		for seed := range 6 {
			all = append(all, Metrics{factor * 1000 * float64(1+seed) * math.Exp(.05*rng.NormFloat64())})
		}
		return all
	}
	for _, c := range []struct {
		factor      float64
		least, most int
	}{{1, 0, 8}, {1.2, 190, 200}, {.8, 0, 0}} {
		needed := 0
		for range 200 {
			if e := compare(runs(c.factor), [][]Metrics{runs(1), runs(1)}); e.Needed() {
				needed++
			}
		}
		if needed < c.least || needed > c.most {
			t.Errorf("a factor of %v is needed in %d of 200 studies", c.factor, needed)
		}
	}
}

func TestRareEventsAreNoLargeEffect(t *testing.T) {
	missed := func(share float64) []Metrics { return []Metrics{{3: share}, {3: share}} }
	few := compare(missed(.0002), [][]Metrics{missed(.0001), missed(.0001)})
	many := compare(missed(.02), [][]Metrics{missed(.01), missed(.01)})
	if few.Needed() || !many.Needed() || cell(many[3], true) != "**1.0 to 2.0 %**" {
		t.Errorf("%+v and %+v", few[3], many[3])
	}
}
