package zoned

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/membership"
	"github.com/rubato-faas/rubato/internal/testkit/polltest"
	"github.com/rubato-faas/rubato/zonesched/record"
)

// The leader's catalog may be behind a follower's, whose caller has just deployed.
func TestGatewayWaitsForALeaderWhoseCatalogueLags(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBed(t)
		slow := func(c *Config, _ *Deps) { c.CatalogInterval = time.Hour }
		lead, follow := b.scheduler("a", slow), b.scheduler("b", nil)
		b.worker("n1", 1, lead, follow)
		g := b.fn
		g.Name = "g"
		b.deploy(g)
		polltest.Until(t, "the follower knows it", func() bool { _, known := follow.Catalog.Function("t/g"); return known })
		got := b.ask(b.ctx, follow, invocation("i1", func(i *api.Invocation) { i.Function = "g" }))
		polltest.Until(t, "the leader refused it", func() (refused bool) {
			b.must(lead.sched.Wait(b.ctx, func() { refused = lead.sched.view.Counters().Rejected > 0 }))
			return refused
		})
		refused := time.Now()
		b.send(b.bus, wire.SubjectAnnounce, &wire.Announce{})
		if a := b.answer(got); a.Code != api.CodeOK {
			t.Errorf("%+v", a)
		}
		var d record.Decision
		b.must(lead.sched.Wait(b.ctx, func() { d, _ = lead.sched.view.Decision("i1") }))
		// the gateway tells how long it has waited, not for how long it tells so
		if d.Arrived.IsZero() || d.Arrived.After(refused.Add(50*time.Millisecond)) {
			t.Errorf("it counts as arrived at %v, and was refused for the first time before %v", d.Arrived, refused)
		}
	})
}

// While the election's store is away nobody tells of a leader's end: the others find out.
func TestAloneWithoutTheElectionsStore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBed(t)
		// Time enough to be ready first.
		s := b.scheduler("b", func(c *Config, d *Deps) { c.AskAfter, d.Elector = time.Second, silent{} })
		polltest.Until(t, "it is not ready", func() bool { return s.Ready() != nil })
		if a := s.Sessions.Invoke(b.ctx, invocation("i1")); a.Code != api.CodeUnavailable ||
			!strings.Contains(a.Message, "zone z has no leader") {
			t.Errorf("%+v", a)
		}
	})
}

// silent is an election's store that told of a leader once.
type silent struct{}

func (silent) Run(ctx context.Context, changed func(membership.Leadership)) error {
	changed(membership.Leadership{Leader: "gone", Epoch: api.Epoch{Generation: 1, Revision: 1}})
	<-ctx.Done()
	return nil
}

func (silent) Observe(membership.Leadership) {}

func (silent) Latest(context.Context) (api.Epoch, error) { return api.Epoch{}, nil }

func (silent) Depose(context.Context, membership.Leadership) (bool, error) {
	return false, errors.New("etcd is away")
}

// The leader tells a gateway whether it still has its call.
func TestLeaderKnowsCallsInProgress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBed(t)
		s := b.scheduler("a", nil)
		follow := b.scheduler("b", func(c *Config, _ *Deps) { c.AskAfter = time.Second })
		w := b.worker("n1", 1, s)
		w.holdAll()
		answer := b.ask(b.ctx, follow, invocation("i2"))
		known := func() bool {
			known, err := follow.Admin.HasCall(b.ctx, "z", "i2")
			b.must(err)
			return known
		}
		polltest.Until(t, "the leader has the call", known)
		w.finish("i2")
		if a := b.answer(answer); a.Code != api.CodeOK || known() {
			t.Errorf("%+v, known afterwards: %t", a, known())
		}
	})
}
