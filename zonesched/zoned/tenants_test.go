package zoned

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/testkit/polltest"
	"github.com/rubato-faas/rubato/messaging"
	"github.com/rubato-faas/rubato/zonesched/admin"
)

// tenants asks one gateway.
func (b *bed) tenants(s *instance, limit int) tenants {
	b.t.Helper()
	v, err := s.Admin.Tenants(b.ctx, limit)
	if err != nil {
		b.t.Fatal(err)
	}
	return tenants(v)
}

type tenants admin.TenantsView

func (v tenants) of(tenant string) admin.TenantView {
	for _, t := range v.Tenants {
		if t.Tenant == tenant {
			return t
		}
	}
	return admin.TenantView{}
}

// Every gateway shows what tenants use in all zones, and what any gateway has refused. What the coordinators or a zone
// do not say, because they are down or of an older release, is missing and named.
func TestTenantsOfAllZones(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBed(t)
		lead := b.scheduler("a", nil)
		follow := b.scheduler("b", func(c *Config, _ *Deps) { c.DigestInterval = 5 * time.Millisecond })
		w := b.worker("n1", 1, lead, follow)
		w.holdAll()
		runs := b.ask(b.ctx, lead, invocation("runs"))
		polltest.Until(t, "a call runs", func() bool { return len(w.ran()) == 1 })
		waits := b.ask(b.ctx, follow, invocation("waits"))
		follow.Admin.Rejected("greedy", api.CodeOverloaded, "too\x1bmany")
		lead.Admin.Rejected("greedy", api.CodeOverloaded, "too many")

		polltest.Until(t, "one call runs, one waits, and the leader knows both refusals", func() bool {
			v := b.tenants(follow, 10)
			calls, refused := v.of("t"), v.of("greedy").Rejected
			return calls.Running == 1 && calls.Waiting == 1 && len(refused) == 1 && refused[0].Count == 2
		})
		v := b.tenants(follow, 10)
		if calls := v.of("t"); calls.Functions != 1 || calls.Share != 1 || !slices.Equal(v.Missing, []string{"coordinator"}) {
			t.Errorf("without a coordinator: %+v", v)
		}
		if r := v.of("greedy").Rejected[0]; r.Code != api.CodeOverloaded || r.Message != "too many" {
			t.Errorf("refused: %+v", r)
		}

		reply := func(subject string, r *wire.QueryReply) {
			if _, err := b.bus.Subscribe(subject, "", func(m *messaging.Msg) { b.send(b.bus, m.Reply, r) }); err != nil {
				t.Fatal(err)
			}
		}
		reply(wire.SubjectStatus, &wire.QueryReply{Data: []byte(`{
		"zones": [{"Name": "gone", "Stale": true}, {"Name": "old"}, {"Name": "x"}, {"Name": "z"}],
		"tenants": {"t": {"functions": 2, "names": 3, "versions": 5},
			"idle": {"functions": 1, "names": 1, "versions": 1}}}`)})
		reply(wire.SubjectLeader("old", "query"), &wire.QueryReply{Code: api.CodeInvalid, Message: `unknown query "tenants"`})
		reply(wire.SubjectLeader("x", "query"), &wire.QueryReply{Data: []byte(`{
		"tenants": [{"tenant": "t", "running": 3, "waiting": 4, "slot_s": 1}],
		"refused": [{"tenant": "greedy", "code": "overloaded", "count": 5, "message": "x"}]}`)})
		v = b.tenants(lead, 2)
		if len(v.Tenants) != 2 || v.More != 1 || !slices.Equal(v.Missing, []string{"gone", "old"}) {
			t.Fatalf("with a coordinator: %+v", v)
		}
		if calls := v.of("t"); calls.Running != 4 || calls.Waiting != 5 || calls.Functions != 2 || calls.Versions != 5 {
			t.Errorf("calls of two zones: %+v", calls)
		}
		if r := v.of("greedy").Rejected; len(r) != 1 || r[0].Count != 7 {
			t.Errorf("refused in two zones: %+v", r)
		}
		w.holdNone()
		w.finish("runs")
		b.answer(runs)
		b.answer(waits)
	})
}
