package randomzones

import (
	"context"
	"fmt"
	"io"
	"maps"
	"slices"
	"testing"

	"github.com/rubato-faas/rubato/internal/sim"
	"github.com/rubato-faas/rubato/internal/sim/scenario"
)

const (
	// A class of callers is harmed if its mean or p95 is over harmRatio times as high and harmMs higher, or if it loses a
	// further harmLost of its calls, and at least harmCalls.
	harmRatio, harmMs, harmLost, harmCalls = 2, 100, 0.1, 5
	// minClassCalls is how many calls a class needs to be judged.
	minClassCalls = 10
	// A harm on the first seed must also show in the pooled calls of the seeds up to lastHarmSeed. Most faults need a
	// rare episode, so they would not show on each seed.
	lastHarmSeed = 4
)

// served is what one class of callers got. Times are those of the calls that have succeeded.
type served struct{ Calls, Succeeded, MeanMs, P95Ms float64 }

func servedOf(s *sim.Stats) served {
	succeeded := float64(s.Succeeded)
	return served{float64(s.Calls), succeeded, s.TotalMs / max(succeeded, 1), s.Latency.Quantile(0.95)}
}

func (s served) lost() float64 { return 1 - s.Succeeded/max(s.Calls, 1) }

func (s served) String() string {
	return fmt.Sprintf("mean %.0f ms, p95 %.0f ms, %.0f%% of %g lost", s.MeanMs, s.P95Ms, 100*s.lost(), s.Calls)
}

// plus pools two runs. Its p95 is the weighted mean of theirs, since other builds report no histograms.
func (s served) plus(o served) served {
	succeeded := s.Succeeded + o.Succeeded
	mean := func(a, b float64) float64 { return (a*s.Succeeded + b*o.Succeeded) / max(succeeded, 1) }
	return served{s.Calls + o.Calls, succeeded, mean(s.MeanMs, o.MeanMs), mean(s.P95Ms, o.P95Ms)}
}

func (s served) isHarmedAgainst(base served) bool {
	if min(s.Calls, base.Calls) < minClassCalls {
		return false
	}
	moreLost := s.lost() - base.lost()
	if moreLost > harmLost && moreLost*s.Calls >= harmCalls {
		return true
	}
	exceeds := func(own, other float64) bool { return own > max(harmRatio*other, other+harmMs) }
	isSlower := exceeds(s.MeanMs, base.MeanMs) || exceeds(s.P95Ms, base.P95Ms)
	isComparable := moreLost > -harmLost && base.Succeeded > 0 // the base may be faster by losing its slow calls
	return isSlower && isComparable
}

// classesOf names the classes as the rows of `rubato sim compare` do.
func classesOf(w *sim.World, cfg *sim.Config) map[string]served {
	classes := map[string]served{}
	for i := range cfg.Functions {
		f, byRoute := &cfg.Functions[i], w.RouteStats(i)
		switch {
		case len(f.Routes) > 1:
			for k, r := range f.Routes {
				classes[f.Spec.Name+"/"+r.Name] = servedOf(&byRoute[k+1])
			}
		case len(cfg.Functions) == 1:
			classes["all"] = servedOf(new(sim.Total(byRoute)))
		default:
			classes[f.Spec.Name] = servedOf(new(sim.Total(byRoute)))
		}
	}
	return classes
}

func classesOfRows(rows []scenario.Row) map[string]served {
	classes := map[string]served{}
	for _, r := range rows {
		classes[r.Function] = served{float64(r.Calls), float64(r.Succeeded), r.MeanMs, r.P95Ms}
	}
	return classes
}

// harm is a class of callers with its pooled results.
type harm struct {
	class      string
	own, other served
}

// findHarms returns the classes whose harm on the first seed is confirmed.
func (d *duel) findHarms(ctx context.Context, own, other build) (harms []harm, _ error) {
	for _, name := range slices.Sorted(maps.Keys(d.own.Classes)) {
		if d.own.Classes[name].isHarmedAgainst(d.other.Classes[name]) {
			harms = append(harms, harm{class: name})
		}
	}
	for seed := uint64(2); seed <= lastHarmSeed && len(harms) > 0; seed++ {
		ours, theirs, err := d.rerun(ctx, own, other, seed)
		if err != nil {
			return nil, err
		}
		for i, h := range harms {
			harms[i] = harm{h.class, h.own.plus(ours.Classes[h.class]), h.other.plus(theirs.Classes[h.class])}
		}
	}
	return slices.DeleteFunc(harms, func(h harm) bool { return !h.own.isHarmedAgainst(h.other) }), nil
}

// reportHarms prints the harmed classes, and returns how many zones have one.
func reportHarms(w io.Writer, verdicts []*verdict) (zones int) {
	for _, v := range verdicts {
		zones += min(len(v.harms), 1)
		for _, h := range v.harms {
			fmt.Fprintf(w, "zone %d harms %s: %v; base: %v\n", v.best.zone.seed, h.class, h.own, h.other)
		}
	}
	fmt.Fprintf(w, "%d of %d zones harm a class of callers\n", zones, len(verdicts))
	return zones
}

func TestOnlyAClearHarmThatRepeatsIsConfirmed(t *testing.T) {
	usual, slow := served{100, 85, 40, 200}, served{100, 85, 400, 200}
	run := func(bySeed ...served) build {
		return func(_ context.Context, _ workload, _ contender, seed uint64) (outcome, error) {
			return outcome{Classes: map[string]served{"a": bySeed[min(int(seed), len(bySeed))-1]}}, nil
		}
	}
	for name, c := range map[string]struct {
		own  build
		want int
	}{
		"slower":             {run(slow), 1},
		"longer tail":        {run(served{100, 85, 40, 500}), 1},
		"loses calls":        {run(served{100, 70, 40, 200}), 1},
		"rare episode":       {run(slow, usual, slow, usual), 1},
		"only the first run": {run(slow, usual), 0},
		"under 100 ms more":  {run(served{100, 85, 120, 200}), 0},
		"serves slow calls":  {run(served{100, 100, 400, 900}), 0},
		"few calls":          {run(served{9, 0, 0, 0}), 0},
	} {
		var d duel
		d.own, _ = c.own(t.Context(), nil, rubato, 1)
		d.other, _ = run(usual)(t.Context(), nil, rubato, 1)
		harms, err := d.findHarms(t.Context(), c.own, run(usual))
		if err != nil || len(harms) != c.want {
			t.Errorf("%s: %v, %v", name, harms, err)
		}
	}
}
