package rollout

import (
	"fmt"
	"strings"
	"testing"

	"github.com/rubato-faas/rubato/api"
)

func fleet() []api.ZoneVersion {
	zones := []api.ZoneVersion{{Zone: "core", Place: "hub"}, {Zone: "eu1", Place: "eu"}, {Zone: "eu2", Place: "eu"}}
	for i := range 21 {
		name := fmt.Sprint("shop", i)
		zones = append(zones, api.ZoneVersion{Zone: name, Place: name, Edge: true, Online: true})
	}
	return zones
}

func TestWaves(t *testing.T) {
	for text, want := range map[string]string{
		"shop1,10%,eu,100%": "[1 2 2 0]", "shop2* + hub, 99.9 %": "[3 19 0]", "100%": "[0]",
		"shpo1": "matches no site", "eu1": "name eu instead", "50%,10%": "grow", "100%,eu": "grow", "NaN%": "grow",
		"": "want a share", "a;b": "want a share",
	} {
		waves, err := ParseWaves(text)
		var sizes []int
		if err == nil {
			err = waves.Check(fleet())
			for _, w := range waves.Resolve(fleet()) {
				sizes = append(sizes, len(w.Zones))
			}
		}
		if got := fmt.Sprint(sizes, err); !strings.Contains(got, want) || (err == nil) != (want[0] == '[') {
			t.Errorf("%q: %s, want %s", text, got, want)
		}
	}
	if err := (Waves{"10%", "100%"}).Check(fleet()[:3]); err == nil {
		t.Error("a share without edge sites would deploy everywhere at once")
	}
}

func FuzzWaves(f *testing.F) {
	f.Add("shop1+shop1*,10%,eu,100%")
	f.Fuzz(func(t *testing.T, text string) {
		waves, err := ParseWaves(text)
		if err != nil {
			return
		}
		plan := api.RolloutPlan{Waves: waves.Resolve(fleet())}
		for i, w := range plan.Waves {
			for _, zone := range w.Zones {
				if plan.WaveOf(zone) != i+1 {
					t.Errorf("%s is in two waves", zone)
				}
			}
		}
	})
}
