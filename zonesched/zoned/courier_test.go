package zoned

import (
	"context"
	"errors"
	"log/slog"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/membership"
	"github.com/rubato-faas/rubato/messaging"
	"github.com/rubato-faas/rubato/messaging/membus"
	"github.com/rubato-faas/rubato/zonesched/record"
)

// The leader's catalogue may be behind a follower's, whose caller has just deployed.
func TestGatewayWaitsForALeaderWhoseCatalogueLags(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBed(t)
		slow := func(c *Config, _ *Deps) { c.CatalogEvery = time.Hour }
		lead, follow := b.scheduler("a", slow), b.scheduler("b", nil)
		b.worker("n1", 1, lead, follow)
		g := b.fn
		g.Name = "g"
		b.deploy(g)
		b.until("the follower knows it", func() bool { _, known := follow.Function("t/g"); return known })
		got := b.ask(b.ctx, follow, invocation("i1", func(i *api.Invocation) { i.Function = "g" }))
		b.until("the leader refused it", func() (refused bool) {
			b.must(lead.view(b.ctx, func() { refused = lead.core.Counters().Refused > 0 }))
			return refused
		})
		refused := time.Now()
		b.send(b.bus, wire.SubjectAnnounce, &wire.Announce{})
		if a := b.answer(got); a.Code != api.CodeOK {
			t.Errorf("%+v", a)
		}
		var d record.Decision
		b.must(lead.view(b.ctx, func() { d, _ = lead.core.Decision("i1") }))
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
		b.until("it is not ready", func() bool { return s.Ready() != nil })
		if a := s.Invoke(b.ctx, invocation("i1")); a.Code != api.CodeUnavailable ||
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

func (silent) Heard(membership.Leadership) {}

func (silent) Latest(context.Context) (api.Epoch, error) { return api.Epoch{}, nil }

func (silent) Depose(context.Context, membership.Leadership) (bool, error) {
	return false, errors.New("etcd is away")
}

// Another zone's leader takes a call and dies, or its answer comes while the bus is away: whoever waits learns so
// soon after, and not when all patience is over. While the leader has the call it is waited for.
func TestAnswersThatWillNotComeAreNotWaitedFor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBed(t)
		s := b.scheduler("a", func(c *Config, _ *Deps) { c.AskAfter = 5 * time.Millisecond })
		far := b.hub.Connect()
		defer func() { b.must(far.Close()) }()
		listen := func(subject string, h messaging.Handler) {
			if _, err := far.Subscribe(subject, "", h); err != nil {
				t.Fatal(err)
			}
		}
		var asked atomic.Int32
		listen(wire.SubjectForward("far"), func(*messaging.Msg) {})
		listen(wire.SubjectForwardResume("far"), func(m *messaging.Msg) { b.send(far, m.Reply, &wire.Answer{ID: "i1"}) })
		listen(wire.SubjectLeader("far", "query"), func(m *messaging.Msg) {
			q := &wire.Query{}
			if err := wire.Decode(m.Data, q); err != nil || q.Kind != "known" || q.Arg != "i1" {
				t.Errorf("asked %+v, %v", q, err)
			}
			b.send(far, m.Reply, wire.NewQueryReply(q, []byte(strconv.FormatBool(asked.Add(1) <= 3)), nil))
		})
		for _, key := range []string{"", "k"} {
			asked.Store(0)
			call := invocation("i1", func(i *api.Invocation) { i.IdemKey = key })
			a := s.carry(b.ctx, s.leaderOf("far"), call, false)
			want := api.CodeUnavailable
			if key != "" {
				want = api.CodeOK // it may run twice, so it is resumed
			}
			if a.Code != want || a.Moved || a.Refused || asked.Load() < 5 {
				t.Errorf("key %q: %+v after %d questions: want %s after at least 5", key, a, asked.Load(), want)
			}
		}

		follow := b.scheduler("b", func(c *Config, _ *Deps) { c.AskAfter = time.Second })
		w := b.worker("n1", 1, s)
		w.holdAll()
		answer := b.ask(b.ctx, follow, invocation("i2"))
		known := func() string {
			raw, err := follow.Query(b.ctx, "known", "i2")
			b.must(err)
			return string(raw)
		}
		b.until("the leader has the call", func() bool { return known() == "true" })
		w.finish("i2")
		if a := b.answer(answer); a.Code != api.CodeOK || known() != "false" {
			t.Errorf("%+v, known afterwards: %s", a, known())
		}
	})
}

// The link to another zone is cut while that zone has a call. Nobody notices for five seconds, and everything that is
// sent meanwhile is lost. With the settings that everybody has, the caller hears of it soon after.
func TestCallBehindACutLinkEndsSoon(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d, bus := unstarted(t)
		const healthy, unnoticed = time.Minute, 5 * time.Second
		began := time.Now()
		for subject, h := range map[string]messaging.Handler{
			wire.SubjectForward("far"): func(*messaging.Msg) {},
			wire.SubjectLeader("far", "query"): func(m *messaging.Msg) {
				if time.Since(began) < healthy {
					d.send(m.Reply, wire.NewQueryReply(&wire.Query{}, []byte("true"), nil))
				}
			},
		} {
			sub, err := bus.Subscribe(subject, "", h)
			if err != nil {
				t.Fatal(err)
			}
			time.AfterFunc(healthy+unnoticed, func() { _ = sub.Stop() })
		}
		a := d.carry(t.Context(), d.leaderOf("far"), invocation("i1"), false)
		noticed := time.Since(began) - healthy - unnoticed
		if a.Code != api.CodeUnavailable || a.Refused || a.Moved || !strings.Contains(a.Message, "link") ||
			noticed < 0 || noticed > d.cfg.AskAfter {
			t.Errorf("%+v, %v after the cut was noticed", a, noticed)
		}
	})
}

// The bus has a time limit for requests whose context has none. It must not end calls that take longer.
func TestCallsOutlastTheLimitOfRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d, bus := unstarted(t)
		for subject, h := range map[string]messaging.Handler{
			wire.SubjectForward("far"): func(m *messaging.Msg) {
				time.AfterFunc(api.MaxTimeout, func() { d.send(m.Reply, &wire.Answer{ID: "i1"}) })
			},
			wire.SubjectLeader("far", "query"): func(m *messaging.Msg) {
				d.send(m.Reply, wire.NewQueryReply(&wire.Query{}, []byte("true"), nil))
			},
		} {
			if _, err := bus.Subscribe(subject, "", h); err != nil {
				t.Fatal(err)
			}
		}
		if a := d.carry(t.Context(), d.leaderOf("far"), invocation("i1"), false); a.Code != api.CodeOK {
			t.Errorf("%+v", a)
		}
	})
}

// slowContext delays whoever waits for it, as a busy machine does.
type slowContext struct{ context.Context }

func (c slowContext) Done() <-chan struct{} {
	<-time.After(time.Millisecond)
	return c.Context.Done()
}

// The leader receives a cancellation for each caller who leaves, however late the courier notices.
func TestLeaderHearsOfEachCallerWhoLeaves(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d, bus := unstarted(t)
		var canceled atomic.Int32
		for subject, h := range map[string]messaging.Handler{
			wire.SubjectForward("far"):       func(*messaging.Msg) {},
			wire.SubjectForwardCancel("far"): func(*messaging.Msg) { canceled.Add(1) },
		} {
			if _, err := bus.Subscribe(subject, "", h); err != nil {
				t.Fatal(err)
			}
		}
		gone, leave := context.WithCancel(t.Context())
		leave()
		const calls = 32
		for range calls {
			d.carry(slowContext{gone}, d.leaderOf("far"), invocation("i1"), false)
		}
		if synctest.Wait(); canceled.Load() != calls {
			t.Errorf("%d of %d calls were canceled", canceled.Load(), calls)
		}
	})
}

// unstarted returns a scheduler with the default settings that does not run, and its bus.
func unstarted(t *testing.T) (*Daemon, messaging.Bus) {
	t.Helper()
	hub, err := membus.NewHub(membus.DefaultConfig())
	if err != nil {
		t.Fatal(err)
	}
	bus := hub.Connect()
	t.Cleanup(func() { _ = bus.Close() })
	cfg := DefaultConfig()
	cfg.Zone, cfg.Name, cfg.Dir = "z", "a", t.TempDir()
	d, err := New(cfg, Deps{Bus: bus, Log: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(d.stop)
	return d, bus
}
