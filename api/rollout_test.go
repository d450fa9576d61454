package api_test

import (
	"errors"
	"testing"

	"github.com/rubato-faas/rubato/api"
)

func TestWavesHaveNoPatterns(t *testing.T) {
	for zone, want := range map[string]error{"shop1": nil, "shop*": api.ErrInvalid, "a.>": api.ErrInvalid} {
		plan := api.RolloutPlan{Waves: []api.Wave{{Zones: []string{zone}}, {}}, Ignored: []string{"lab*"}}
		if err := plan.Validate(); !errors.Is(err, want) {
			t.Errorf("zone %s: error %v, want %v", zone, err, want)
		}
	}
}
