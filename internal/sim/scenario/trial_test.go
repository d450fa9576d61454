package scenario

import (
	"math"
	"os"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/base/stats"
	"github.com/rubato-faas/rubato/internal/sim"
	"github.com/rubato-faas/rubato/internal/testkit/soaktest"
)

// trials runs a policy trial of so many rounds with each seed, after the scenario's warm-up.
func trials(t *testing.T, s *Scenario, seeds, rounds int, period time.Duration, policies ...string) []*api.Trial {
	t.Helper()
	length, all := time.Duration(rounds*len(policies))*period, make([]*api.Trial, seeds)
	long := *s
	long.Duration = s.Warmup + Duration(length+period)
	var runs errgroup.Group
	runs.SetLimit(runtime.GOMAXPROCS(0))
	for i := range all {
		runs.Go(func() error {
			cfg, err := long.Config(Policy{Base: "rubato", Wait: -1}, uint64(60001+i))
			if err != nil {
				return err
			}
			w, err := sim.New(cfg)
			if err != nil {
				return err
			}
			w.At(0, cfg.Warmup+time.Duration(i)*time.Millisecond, func() { // the start seeds the order of the policies
				err = w.StartTrial(0, api.TrialPlan{
					Policies: policies, DurationMs: length.Milliseconds(), PeriodMs: period.Milliseconds(),
				})
			})
			for err == nil && (all[i] == nil || all[i].State == api.TrialRunning) {
				w.Run(w.Now() + period)
				all[i] = w.Trial(0)
			}
			return err
		})
	}
	if err := runs.Wait(); err != nil {
		t.Fatal(err)
	}
	return all
}

// trialWorkload reads a scenario of the experiments, with their accounting.
func trialWorkload(t *testing.T, name string, load float64) *Scenario {
	t.Helper()
	text, err := os.ReadFile("../../../scenarios/" + name + ".yaml")
	if err != nil {
		t.Fatal(err)
	}
	s, err := Read(strings.NewReader(string(text)))
	if err == nil && load > 0 {
		s, err = s.ByUse(Uses{Held: .3, Peak: .5}).AtLoad(load)
	}
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func TestATrialOfAPolicyAgainstItselfRarelyHasAWinner(t *testing.T) {
	seeds, winners := soaktest.Pick(4, 200), 0
	for _, r := range trials(t, trialWorkload(t, "real/mix", 0), seeds, 8, 10*time.Second, "rubato", "rubato") {
		if r.State != api.TrialCompleted || r.Rounds != 8 {
			t.Errorf("%d rounds: %s", r.Rounds, r.Summary)
		}
		if r.Winner != "" {
			winners++
		}
	}
	if t.Logf("%d winners in %d trials", winners, seeds); winners > max(seeds*16/200, 1) {
		t.Error("too many")
	}
}

// It also logs how far a trial is from separate runs, which start from each policy's own warm state.
func TestATrialFindsTheBetterPolicy(t *testing.T) {
	type comparison struct {
		scenario, rival string
		load            float64
	}
	for _, c := range soaktest.Pick([]comparison{{"arguments", "least-loaded", .6}}, []comparison{
		{"arguments", "least-loaded", .6}, {"mixed", "least-loaded", .6}, {"deadlines", "least-loaded", .6},
		{"data-heavy", "least-loaded", .3}, {"real/mix", "least-loaded", 0}, {"init-heavy", "fixed-delay=400ms", .3},
	}) {
		// There the rival uses the sandboxes that Rubato has prewarmed, and the guide says that a trial misses the gain.
		biased := c.scenario == "init-heavy"
		s, seeds := trialWorkload(t, c.scenario, c.load), soaktest.Pick(1, 2)
		rounds, period := soaktest.Pick(10, 12), soaktest.Pick(9*time.Second, 30*time.Second)
		var gains []float64
		for _, r := range trials(t, s, seeds, rounds, period, "rubato", c.rival) {
			if r.Winner != "rubato" && !biased {
				t.Errorf("%s: %s %s", c.scenario, r.Summary, r.Arms[1].Dropped)
			}
			gains = append(gains, 1-r.Arms[0].LatencyMs.Value/r.Arms[1].LatencyMs.Value)
		}
		s.Duration = s.Warmup + Duration(time.Duration(rounds)*period/2)
		rival, _ := ParsePolicy(c.rival)
		separate, err := Compare(t.Context(), s, []Policy{{Name: "rubato", Base: "rubato", Wait: -1}, rival},
			[]uint64{1, 2}[:seeds], nil)
		if err != nil {
			t.Fatal(err)
		}
		rows, _ := Overall(separate)
		gain, truth := stats.Mean(gains), 1-rows[0].MeanMs/rows[1].MeanMs
		t.Logf("%s: rubato is %.0f %% faster than %s in trials, and %.0f %% in separate runs", c.scenario, 100*gain,
			c.rival, 100*truth)
		if accurate := math.Abs(gain-truth) < truth/2; accurate == biased {
			t.Errorf("%s: within half of the true gain: %v", c.scenario, accurate)
		}
	}
}

func TestATrialDropsAPolicyThatOverloadsTheZone(t *testing.T) {
	const period = 30 * time.Second
	s := trialWorkload(t, "keys", .06)
	r := trials(t, s, 1, 8, period, "rubato", "least-loaded")[0]
	if r.Arms[1].Dropped == "" || r.State != api.TrialStopped || r.Policy != "rubato" ||
		slices.ContainsFunc(r.Periods, func(p api.TrialPeriod) bool { return p.Arm == 1 }) {
		t.Errorf("%+v", r)
	}
	t.Log(r.Arms[1].Dropped)
}
