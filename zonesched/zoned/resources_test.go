package zoned

import (
	"testing"

	"github.com/rubato-faas/rubato/api"
)

func TestOnlyRelevantChangesRereadSchedulesAndSources(t *testing.T) {
	account := func(state api.TenantState) api.Resource {
		return api.Resource{Kind: api.KindAccount, Account: &api.Account{State: state}}
	}
	s := &scheduler{restricted: map[string]string{}}
	for i, c := range []struct {
		change             api.Resource
		schedules, sources int
	}{
		{api.Resource{Kind: api.KindSchedule}, 1, 0},
		{api.Resource{Kind: api.KindSource}, 0, 1},
		{api.Resource{Kind: api.KindSecret}, 0, 1},
		{api.Resource{Kind: api.KindToken}, 0, 0},
		{account(api.TenantActive), 0, 1},
		{account(api.TenantSuspended), 1, 1},
		{account(api.TenantSuspended), 0, 1},
		{account(api.TenantActive), 1, 1},
		{account(api.TenantDeleting), 1, 1},
		{api.Resource{Kind: api.KindAccount}, 1, 1},
	} {
		s.schedulesChanged, s.sourcesChanged = make(chan struct{}, 1), make(chan struct{}, 1)
		s.notifyReaders(&c.change)
		if len(s.schedulesChanged) != c.schedules || len(s.sourcesChanged) != c.sources {
			t.Errorf("change %d: schedules %d, sources %d", i, len(s.schedulesChanged), len(s.sourcesChanged))
		}
	}
}
