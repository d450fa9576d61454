package scenario

import (
	"os"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/sim"
)

func TestOverloadedZoneWorksAndRecovers(t *testing.T) {
	file, err := os.ReadFile("../../../scenarios/overload/spike.yaml")
	if err != nil {
		t.Fatal(err)
	}
	const (
		capacityPerS, seeds = 8, 3
		late, end           = 36 * time.Second, 42 * time.Second
		recovered           = end + 30*time.Second
	)
	for name, edits := range map[string][]string{
		"spike":       nil,
		"max-running": {"count: 2", "count: 8", "name: shop", "name: shop, max_running: 8"},
		"cold restart": {
			"start: 1s", "start: 3s",
			"changes: [{at: 30s, rate: 4}, {at: 42s, rate: 0.25}]",
			"incidents: [{kind: down, at: 30s, for: 12s}]\noutages: [{at: 42s, zone: core}]",
		},
	} {
		t.Run(name, func(t *testing.T) {
			var latePerS, offered, succeeded float64
			for seed := range uint64(seeds) {
				visit(t, changed(t, string(file), edits...), 1+seed, func(v *sim.Visit, code api.Code, now time.Duration) {
					if v.Began >= recovered {
						offered++
					}
					switch {
					case code != api.CodeOK:
					case v.Began >= recovered:
						succeeded++
					case now >= late && now < end:
						latePerS += 1 / (end - late).Seconds() / seeds
					}
				})
			}
			t.Logf("%.1f successes per second late in the incident; later %g of %g", latePerS, succeeded, offered)
			// Under a limit, the order changes only once most callers give up, which is within the measured time.
			least := map[string]float64{"spike": 0.8, "max-running": 0.7}[name]
			if latePerS < least*capacityPerS {
				t.Error("the zone does not use its capacity in the spike")
			}
			if succeeded <= 0.98*offered {
				t.Error("the zone does not recover")
			}
		})
	}
}
