package backup

import (
	"errors"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/rubato-faas/rubato/api"
)

func savedSources(sources map[string]api.EventSource) savedResources {
	all := savedResources{}
	for name, s := range sources {
		all.apply([]api.Resource{{Kind: api.KindSource, Tenant: "t", Name: name, Source: &s}})
	}
	return all
}

func TestRestoreReplacesOnlyTheSameSource(t *testing.T) {
	t.Parallel()
	var plan restorePlan
	plan.compareResources(savedSources(map[string]api.EventSource{
		"same": {ID: "a"}, "changed": {ID: "b", Function: "new"}, "recreated": {ID: "newer"},
	}), savedSources(map[string]api.EventSource{
		"same": {ID: "a"}, "changed": {ID: "b", Function: "old"}, "recreated": {ID: "c"}, "lost": {ID: "d"},
	}))
	if got := slices.Sorted(maps.Keys(plan.resources)); !slices.Equal(got, []string{"source/t/changed", "source/t/lost"}) {
		t.Errorf("it writes %v", got)
	}
	for _, want := range []string{"sources 2, ", "skipped: the sources t/recreated, "} {
		if !strings.Contains(plan.String(), want) {
			t.Errorf("the plan lacks %q:\n%v", want, &plan)
		}
	}
}

func TestACopyOfAClusterStartsNoTriggersUnasked(t *testing.T) {
	t.Parallel()
	plan := &restorePlan{resources: savedSources(map[string]api.EventSource{"orders": {ID: "a"}})}
	plan.resources.apply([]api.Resource{{Kind: api.KindSchedule, Tenant: "t", Name: "bill", Schedule: &api.Schedule{}}})
	o := &Options{NATS: []string{"nats://127.0.0.1"}}
	if err := o.checkTriggers(nil, nil, plan); !errors.Is(err, ErrUsage) {
		t.Errorf("without a choice: %v", err)
	}
	plan.resources.stopTriggers()
	if err := o.checkTriggers(nil, nil, plan); err != nil || len(plan.resources) != 1 {
		t.Errorf("stopped, %d are left: %v", len(plan.resources), err)
	}
}
