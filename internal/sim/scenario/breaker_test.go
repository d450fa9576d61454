package scenario

import (
	"os"
	"strings"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/internal/sim"
	"github.com/rubato-faas/rubato/internal/testkit/soaktest"
)

// The circuit breaker does not stop delays where they pay.
func TestWaitingIsNotStoppedInHealthyScenarios(t *testing.T) {
	for _, name := range soaktest.Pick([]string{"data-heavy"}, []string{"data-heavy", "init-heavy"}) {
		f, err := os.Open("../../../scenarios/" + name + ".yaml")
		if err != nil {
			t.Fatal(err)
		}
		s, err := Read(f)
		if cerr := f.Close(); err == nil {
			err = cerr
		}
		if err != nil {
			t.Fatal(err)
		}
		p, err := ParsePolicy("rubato")
		if err != nil {
			t.Fatal(err)
		}
		s.Duration *= 8 // long enough to be judged
		cfg, err := s.Config(p, 1)
		if err != nil {
			t.Fatal(err)
		}
		w, err := sim.New(cfg)
		if err != nil {
			t.Fatal(err)
		}
		w.Run(time.Duration(s.Duration))
		g, c := w.Core(0).Inspect().WaitingBreaker(), w.Core(0).Inspect().Counters()
		t.Logf("%s: %+v; %d delayed", name, g, c.Delayed)
		if g.Stopped || c.WaitingStopped != 0 || g.Calls < 50 {
			t.Errorf("%s: delays were stopped %d times: %+v", name, c.WaitingStopped, g)
		}
	}
}

// A run reports what its circuit breakers did. Here, predictions are wrong by large factors that differ between nodes,
// so delays lose time.
func TestRunsReportTheCircuitBreaker(t *testing.T) {
	s, err := Read(strings.NewReader(`
name: wrong
duration: 30s
learn: {noise: 2}
functions:
  - {name: f, memory_mb: 128, run: 50ms, spread: .2, prepare: 0s, start: 0s, calls: {per_s: 120}}
zones:
  - {name: z, nodes: [{class: a, count: 12, slots: 1, cores: 1, memory_mb: 1024, cache: 10MB}]}
`))
	if err != nil {
		t.Fatal(err)
	}
	r, err := Compare(t.Context(), s, policies(t, "oracle", "metronome"), []uint64{1, 2, 3}, nil)
	if err != nil {
		t.Fatal(err)
	}
	stopped := uint64(0)
	for i := range r.Runs {
		run := &r.Runs[i]
		if stopped += run.WaitingStopped; run.WaitingResumed > run.WaitingStopped || run.Policy == "metronome" &&
			run.WaitingStopped+run.WaitsJudged > 0 || run.Policy == "oracle" && run.WaitingStopped == 0 &&
			run.WaitsJudged < 50 {
			t.Errorf("%s, seed %d: delays were stopped %d times and resumed %d times, %d calls judged", run.Policy, run.Seed,
				run.WaitingStopped, run.WaitingResumed, run.WaitsJudged)
		}
	}
	if stopped == 0 {
		t.Error("delays were never stopped")
	}
}
