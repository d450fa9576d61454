package zoned

import (
	"slices"
	"testing"

	"github.com/rubato-faas/rubato/api"
)

func TestOnlyRelevantChangesRereadSchedulesAndSources(t *testing.T) {
	for _, c := range []struct {
		kind               api.ResourceKind
		tenant             string // "schedule" and "source" have one of that kind
		schedules, sources int
	}{
		{api.KindSchedule, "other", 1, 0}, // its last one was deleted
		{api.KindSource, "other", 0, 1},
		{api.KindSecret, "source", 0, 1},
		{api.KindSecret, "other", 0, 0},
		{api.KindToken, "source", 0, 0},
		{api.KindAccount, "schedule", 1, 0},
		{api.KindAccount, "source", 0, 1},
		{api.KindAccount, "other", 0, 0},
	} {
		tr := newTriggers(nil)
		tr.has = func(kind api.ResourceKind, tenant string) bool { return string(kind) == tenant }
		tr.resourceChanged(&api.Resource{Kind: c.kind, Tenant: c.tenant})
		if len(tr.schedulesChanged) != c.schedules || len(tr.sourcesChanged) != c.sources {
			t.Errorf("%+v: schedules %d, sources %d", c, len(tr.schedulesChanged), len(tr.sourcesChanged))
		}
		if got := tr.takeTenants(); !slices.Equal(got, []string{c.tenant}[:c.schedules]) || len(tr.takeTenants()) > 0 {
			t.Errorf("%+v: the ticker reads %q", c, got)
		}
	}
}
