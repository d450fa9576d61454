package scenario

import (
	"fmt"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/internal/sim"
	"github.com/rubato-faas/rubato/internal/testkit/soaktest"
)

// The long form logs the table of sites with few calls in docs/evidence/measurements.md. A scenario file cannot pin a
// population to the hub, so "rubato sim run" cannot measure that rival.
func TestFewCallsAgainstTheHubAlone(t *testing.T) {
	for _, name := range soaktest.Pick([]string{"sites"}, []string{"sites", "slow-link", "rare", "equal"}) {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			text := edgeScene(t, name)
			withoutProofs := changed(t, text, "scheduler: {", "scheduler: {forward_by_proofs: false, ")
			ownMB := measureFewCalls(t, "rubato", text, nil)
			measureFewCalls(t, "without proofs", withoutProofs, nil)
			hubMB := measureFewCalls(t, "hub only", text, []string{"hub"})
			if ownMB >= hubMB {
				t.Errorf("the links carry %.1f MB, and only %.1f MB if all calls run at the hub", ownMB, hubMB)
			}
		})
	}
}

// measureFewCalls runs a scene whose functions are pinned to zones, or to none. It logs the means over the seeds, and
// returns the mean traffic on the links in MB.
func measureFewCalls(t *testing.T, contender, text string, zones []string) float64 {
	t.Helper()
	seeds := soaktest.Pick([]uint64{21}, []uint64{21, 22, 23})
	runs := float64(len(seeds))
	var meanMs, medianMs, lostShare, linkMB float64
	for _, seed := range seeds {
		s := read(t, changed(t, text, "seed: 1,", fmt.Sprintf("seed: %d,", seed)))
		s.Warmup = soaktest.Pick(0, s.Warmup)
		s.Duration = soaktest.Pick(Duration(20*time.Second), s.Duration)
		for i := range s.Functions {
			s.Functions[i].Sites = zones
		}
		w, each := ranWithSeed(t, s, seed)
		total := sim.Total(each)
		meanMs += meanTotal(&total) / runs
		medianMs += total.Latency.Quantile(0.5) / runs
		lostShare += float64(lost(&total)) / float64(total.Calls) / runs
		linkMB += float64(w.LinkBytes()) / 1e6 / runs
	}
	t.Logf("%s: mean %.0f ms, median %.0f ms, %.2f %% failed, %.0f MB on links",
		contender, meanMs, medianMs, 100*lostShare, linkMB)
	return linkMB
}
