package manage

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/zoneview"
	"github.com/rubato-faas/rubato/zonesched/admin/admintest"
)

func TestSurveyNamesSilentZones(t *testing.T) {
	t.Parallel()
	z := zones{own: "new", admin: admintest.New("new", func(to, _, _ string) (string, error) {
		switch to {
		case "coordinator":
			return `{"Zones": [{"Name": "new"}, {"Name": "down"}]}`, nil
		case "down":
			return "", api.ErrUnavailable
		}
		return `[{"zone": "new", "running": 2}]`, nil
	})}
	want := zoneSurvey{
		Zones: []string{"down", "new"}, Silent: []string{"down"},
		Usage: []zoneview.Limit{{Zone: "new", Running: 2}},
	}
	if diff := cmp.Diff(want, z.survey(t.Context(), "t/f", nil)); diff != "" {
		t.Error(diff)
	}
}
