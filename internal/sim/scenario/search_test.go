package scenario

import (
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"strings"
	"testing"

	"github.com/rubato-faas/rubato/internal/testkit/soaktest"
)

// families add one difficulty each to the function, its calls, the nodes and the scenario.
var families = []struct{ name, function, calls, nodes, rest string }{
	{name: "steady"},
	{name: "bursts", calls: ", burst: 3, burst_for: 2s, burst_every: 10s"},
	{name: "inputs", calls: ", objects: files", nodes: ", link_mbps: 1000, cache: 60MB",
		rest: "objects: [{name: files, count: 50, size: 4MB, spread: .5, zipf: .9}]"},
	{name: "crashes", nodes: ", mtbf: 2m, repair: 5s"},
	{name: "drift", nodes: ", drift: .4, drift_period: 20s"},
	{name: "waiting", function: ", kernel: io, uses: {held: .3, peak: .5, cores: .1}"},
}

func randomScenario(seed int) string {
	r, f := rand.New(rand.NewPCG(uint64(seed), 0)), families[seed%len(families)]
	between := func(low, high float64) float64 { return low * math.Pow(high/low, r.Float64()) }
	nodes, cores, runMs, spread := 2+r.IntN(6), 1<<r.IntN(3), between(50, 500), between(.1, 1)
	perS := between(.2, .7) * float64(nodes*cores) * 1000 / (runMs * math.Exp(spread*spread/2))
	return fmt.Sprintf(`name: %s-%d
duration: 50s
warmup: 20s
learn: {publish: 200ms}
uses: {held: .3, peak: .5}
functions:
  - {name: app, count: %d, artifact: 1MB, run: %.0fms, spread: %.2f, start: %.0fms%s,
     calls: {per_s: %.1f, ramp: 10s%s}}
zones:
  - {name: core, nodes: [{count: %d, slots: %d, cores: %d, memory_mb: 8192, by_use: true%s}]}
%s
`, f.name, seed, 1+r.IntN(6), runMs, spread, between(20, 2000), f.function, perS, f.calls,
		nodes, cores*(1+r.IntN(3)), cores, f.nodes, f.rest)
}

// The search logs each scenario in which one rival is over 10 % ahead on all of three seeds, for "rubato sim compare".
// Some rival wins somewhere in hindsight, so it fails only if that is common.
func TestRandomScenariosAgainstSimpleRivals(t *testing.T) {
	count, lost := soaktest.Pick(len(families), 210), 0
	for i := range count {
		s, err := Read(strings.NewReader(randomScenario(i)))
		if err != nil {
			t.Fatalf("%v\n%s", err, randomScenario(i))
		}
		rivals := []string{"least-loaded", "power-of-two", "hiku", "fixed-delay"}
		for seed := uint64(1); seed <= 3 && len(rivals) > 0; seed++ {
			rivals = farAhead(t, s, rivals, seed)
		}
		if len(rivals) > 0 {
			lost++
			t.Logf("over 10 %% behind %v in:\n%s", rivals, randomScenario(i))
		}
	}
	t.Logf("behind in %d of %d scenarios", lost, count)
	if lost > 1+count/10 {
		t.Error("want at most a tenth")
	}
}

func farAhead(t *testing.T, s *Scenario, rivals []string, seed uint64) (ahead []string) {
	r, err := Compare(t.Context(), s, policies(t, append([]string{"rubato"}, rivals...)...), []uint64{seed}, nil)
	if err != nil {
		t.Fatal(err)
	}
	rows, _ := Overall(r)
	for i, name := range rivals {
		if rows[0].MeanMs > 1.1*rows[i+1].MeanMs {
			ahead = append(ahead, name)
		}
	}
	return ahead
}

// A random search has found these workloads. Each limit is well below what Rubato reaches without the rule for it.
func TestWorkloadsThatWereLost(t *testing.T) {
	t.Parallel()
	latency := func(r Row) float64 { return r.MeanMs }
	downloads := func(r Row) float64 { return float64(r.FetchedBytes) }
	for _, c := range []struct {
		name    string
		measure func(Row) float64
		limit   float64 // relative to least-loaded
	}{
		{"few-cores-launch", latency, 0.5},
		{"few-cores-step", latency, 0.5},
		{"few-cores-tail", latency, 1.08},
		{"cached-input", downloads, 0.4},
	} {
		text, err := os.ReadFile("../../../scenarios/ablation/" + c.name + ".yaml")
		if err != nil {
			t.Fatal(err)
		}
		r, err := Compare(t.Context(), read(t, string(text)), policies(t, "rubato", "least-loaded"), []uint64{1, 2, 3}, nil)
		if err != nil {
			t.Fatal(err)
		}
		rows, _ := Overall(r)
		if ratio := c.measure(rows[0]) / c.measure(rows[1]); ratio > c.limit {
			t.Errorf("%s: %.2f times least-loaded, want at most %v", c.name, ratio, c.limit)
		}
	}
}
