package session

import (
	"fmt"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/zonesched/callers"
)

func TestIntakeRejectsOnlyUnderLoad(t *testing.T) {
	now, calls := time.Unix(1e9, 0), 0
	in := &intake{byID: map[string]*waiter{}, byTenant: map[string]*tenantLine{}}
	accepts := func(tenant string, resumed bool) bool {
		calls++
		call := &api.Invocation{ID: fmt.Sprint(calls), Tenant: tenant, BudgetMs: 5000}
		rejection, _ := in.add(now, "z", &callers.Arrival{Call: call, Resumed: resumed})
		return rejection == nil
	}
	accepts("busy", false)
	now = now.Add(time.Second)
	for range intakeCrowd - 1 {
		if !accepts("busy", false) {
			t.Fatal("a pause of the loop gets one of few calls rejected")
		}
	}
	if accepts("busy", false) || !accepts("busy", true) || !accepts("quiet", false) {
		t.Error("want only the new call of the busy tenant rejected")
	}
	first, second := in.next(now).Call, in.next(now).Call
	if first.WaitedMs != 1000 || first.BudgetMs != 4000 || second.Tenant != "quiet" {
		t.Errorf("the loop gets %+v, then %+v", first, second)
	}
	for accepts("burst", false) {
	}
	if in.waiting != maxIntake || !accepts("quiet", false) {
		t.Errorf("a burst has filled %d places, and must leave one for a quiet tenant", in.waiting)
	}
}
