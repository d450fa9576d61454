package disasters

import (
	"bytes"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/rubato-faas/rubato/internal/sim/experiments"
	"github.com/rubato-faas/rubato/internal/sim/naive"
	"github.com/rubato-faas/rubato/internal/sim/scenario"
	"github.com/rubato-faas/rubato/internal/testkit/soaktest"
	"github.com/rubato-faas/rubato/zonesched/policy"
)

var disasterSeeds = []uint64{1, 2, 3, 4, 5}

// In every disaster, the other policy fails and the product's stays within its limits. An ordinary run has one seed.
// make soak has five, and also checks the limits with those of docs/experiments/disasters.md.
func TestDisasters(t *testing.T) {
	seeds := soaktest.Pick(disasterSeeds[:1], slices.Concat(disasterSeeds, publishedSeeds(t)))
	var outcomes [][]Outcome
	for i := range Disasters() {
		d := &Disasters()[i]
		s := scenarioOf(t, d)
		outcomes = append(outcomes, nil)
		t.Run(strings.ReplaceAll(d.Name, " ", "-"), func(t *testing.T) {
			runs, err := d.Run(t.Context(), s, seeds)
			if err != nil {
				t.Fatal(err)
			}
			outcomes[i] = runs
			for k := range runs {
				f := &runs[k]
				t.Logf("seed %d: %s %+v", f.Seed, d.naive.name, f.Naive)
				t.Logf("seed %d: rubato %+v", f.Seed, f.Ours)
				if f.Reference != nil {
					t.Logf("seed %d: %s %+v", f.Seed, d.reference.name, *f.Reference)
				}
				if slices.Contains(disasterSeeds, f.Seed) && !d.Failed(f) {
					t.Errorf("seed %d: the policy that should fail does not", f.Seed)
				}
				if !d.Passed(f) {
					t.Errorf("seed %d: rubato exceeds its limits", f.Seed)
				}
			}
		})
	}
	var page bytes.Buffer
	if err := WritePage(&page, outcomes); err != nil {
		t.Fatal(err)
	}
	for i := range Disasters() {
		if d := &Disasters()[i]; !strings.Contains(page.String(), "["+d.Name+"]") || strings.Contains(page.String(), "NaN") {
			t.Errorf("the page lacks %q, or has figures that are none:\n%s", d.Name, page.String())
		}
	}
}

// After a burst a zone finds back to using all of its slots, though two calls of its large function side by side
// strand two others. The same rule without a price for that does not in most runs; since it sometimes does, what is
// compared is the mean over seeds.
func TestZoneFindsBackFromStrandedSlots(t *testing.T) {
	d := Disaster{
		Name: "Stranded slots", Scenario: filepath.Join("..", "stranded.yaml"),
		naive: broken("rubato, counts slots", func(p policy.Policy) policy.Policy { return &naive.CountsSlots{Policy: p} }),
	}
	runs, err := d.Run(t.Context(), scenarioOf(t, &d), soaktest.Pick(disasterSeeds[:2], disasterSeeds))
	if err != nil {
		t.Fatal(err)
	}
	var counts, ours float64
	for i := range runs {
		t.Logf("seed %d: calls wait for %.1f ms, %.1f if only slots count", runs[i].Seed, runs[i].Ours.WaitMs,
			runs[i].Naive.WaitMs)
		counts, ours = counts+runs[i].Naive.WaitMs, ours+runs[i].Ours.WaitMs
		if runs[i].Ours.WaitMs > 43 || runs[i].Ours.Unserved > 0 {
			t.Errorf("seed %d: calls wait for %.1f ms, %d had no answer: want a third of a mean run at most, and all",
				runs[i].Seed, runs[i].Ours.WaitMs, runs[i].Ours.Unserved)
		}
	}
	if counts < 3*ours {
		t.Errorf("calls wait for %.0f ms in sum, %.0f if only slots count: the price is for nothing", ours, counts)
	}
}

func publishedSeeds(t *testing.T) []uint64 {
	t.Helper()
	text, err := os.ReadFile("../../../docs/experiments.yaml")
	if err != nil {
		t.Fatal(err)
	}
	plan, err := experiments.ReadPlan(bytes.NewReader(text))
	if err != nil {
		t.Fatal(err)
	}
	return plan.SeedList()
}

func scenarioOf(t *testing.T, d *Disaster) *scenario.Scenario {
	t.Helper()
	f, err := os.Open(filepath.Join("..", "..", "..", "scenarios", "disasters", d.Scenario))
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = f.Close() }()
	s, err := scenario.Read(f)
	if err != nil {
		t.Fatal(err)
	}
	return s
}
