package async

import (
	"testing"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
)

// setState changes the state of the tenant of t/f now.
func (b *bed) setState(state api.TenantState) {
	s := b.settings["t/f"]
	s.Tenant.State, s.Tenant.SinceMs = state, b.now.UnixMilli()
	b.settings["t/f"] = s
	b.wait(tickInterval)
}

func TestCallsOfASuspendedTenantNeitherRunNorExpire(t *testing.T) {
	for _, failover := range []bool{false, true} {
		b := newBed(t, 8)
		b.limit(2, api.AsyncPolicy{Retries: 1, MaxAgeMs: 10_000})
		b.accept("t/f", "fails", "returns", "queued")
		b.acceptCall(&api.Invocation{ID: "deadline", Tenant: "t", Function: "f", BudgetMs: 5000})
		b.setState(api.TenantSuspended)
		b.wait(time.Minute)
		b.respond("fails", failure)
		b.respond("returns", wire.Response{Code: api.CodeDenied, Limited: true}) // its node was lost
		b.accept("other/f", "other")
		b.respond("other", wire.Response{})
		b.wait(time.Minute)
		b.wantRan("fails", "returns", "other")
		if b.ran = nil; failover {
			b.failOver(8)
			b.wait(time.Minute)
		}
		b.setState(api.TenantActive)
		for _, id := range []string{"fails", "returns", "queued", "deadline"} {
			if b.respond(id, wire.Response{}); b.records[id].Response.Code != api.CodeOK {
				t.Errorf("%s: %+v", id, b.records[id].Response)
			}
		}
		if len(b.backoffs) != 1 || b.backoffs["fails"].Retries != 1 {
			t.Errorf("attempts were used: %+v", b.backoffs)
		}
	}
}

func TestAgeBeginsAgainWhenATenantIsResumed(t *testing.T) {
	b := newBed(t, 8)
	b.limit(0, api.AsyncPolicy{MaxAgeMs: 10_000})
	b.accept("t/f", "a")
	b.setState(api.TenantSuspended)
	b.wait(time.Minute)
	b.setState(api.TenantActive)
	if b.wait(9 * time.Second); b.records["a"].Response != nil {
		t.Fatal("it expired early")
	}
	if b.wait(2 * time.Second); b.records["a"].Response == nil {
		t.Error("it did not expire")
	}
}

func TestTenantLimitKeepsTheBacklogOnDisk(t *testing.T) {
	b := newBed(t, 8)
	b.settings["t/f"] = Settings{Tenant: TenantSettings{State: api.TenantActive, MaxRunning: 2}}
	b.settings["t/g"] = b.settings["t/f"]
	b.accept("t/f", "f1", "f2")
	b.accept("t/g", "g1", "g2")
	b.accept("other/f", "other")
	b.wantRan("f1", "f2", "other")
	b.respond("f1", wire.Response{})
	b.wantRan("f1", "f2", "other", "g1")
}

func TestPurgedCallsAreForgotten(t *testing.T) {
	b := newBed(t, 8)
	b.setState(api.TenantDeleting)
	b.accept("t/f", "a", "b")
	clear(b.stream)
	if b.setState(api.TenantDeleted); b.Len() != 0 || len(b.ran)+len(b.records) > 0 {
		t.Errorf("%d calls are known; ran %v, records %v", b.Len(), b.ran, b.records)
	}
}
