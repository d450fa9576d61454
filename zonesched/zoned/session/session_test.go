package session

import (
	"context"
	"log/slog"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/base/tasks"
	"github.com/rubato-faas/rubato/messaging"
	"github.com/rubato-faas/rubato/messaging/membus"
	"github.com/rubato-faas/rubato/zonesched"
	"github.com/rubato-faas/rubato/zonesched/admin"
	"github.com/rubato-faas/rubato/zonesched/async"
	"github.com/rubato-faas/rubato/zonesched/callers"
)

// The tests of zoned cover this package together with a scheduler.

// newManager returns a manager of a standby with the default settings, and its bus. It has no loop.
func newManager(t *testing.T) (*Manager, messaging.Bus) {
	t.Helper()
	return newManagerOn(t, func(bus messaging.Bus) messaging.Bus { return bus })
}

func newManagerOn(t *testing.T, wrap func(messaging.Bus) messaging.Bus) (*Manager, messaging.Bus) {
	t.Helper()
	hub, err := membus.NewHub(membus.DefaultConfig())
	if err != nil {
		t.Fatal(err)
	}
	bus, group, log, leader := hub.Connect(), tasks.NewGroup(), slog.New(slog.DiscardHandler), NewLeader()
	t.Cleanup(func() { group.Close(); _ = bus.Close() })
	conn := messaging.NewConn(group.Ctx, wrap(bus), log)
	return New(Config{Zone: "z", AskAfter: 2 * time.Second, DispatchGrace: zonesched.DefaultConfig().DispatchGrace}, Deps{
		Tasks: group, Conn: conn, Log: log, Leader: leader, Cuts: func() uint64 { return 0 },
		Admin: admin.New("z", admin.Deps{Conn: conn, Log: log, Leads: leader.Mine}),
	}), bus
}

func (m *Manager) forward(ctx context.Context, inv *api.Invocation) *wire.Response {
	return m.deliverer.deliver(ctx, m.env.otherZone("far", NewLeader()), inv, false)
}

func invocation() *api.Invocation { return &api.Invocation{ID: "i1", Tenant: "t", Function: "f"} }

type noSettings struct{ async.Zone }

func (noSettings) Settings(string) async.Settings { return async.Settings{} }

// A scheduler steps down while it loads a call. The next leader runs that.
func TestLoadOfAnEarlierTermIsDropped(t *testing.T) {
	for _, ended := range []bool{false, true} {
		m, _ := newManager(t)
		m.env.Loop, m.env.Lifecycle = idleLoop{}, serving{}
		m.Callers.Step(&callers.Event{Kind: callers.EvLead, Epoch: api.Epoch{Generation: 1, Revision: 1}})
		term, end := context.WithCancel(t.Context())
		r, queued := m.Callers.async, &async.Message{Call: invocation()}
		r.core, r.fetching = async.New(async.Config{MaxRunning: 1}, noSettings{r}), term
		r.step(&async.Event{Kind: async.EvStart})
		load := r.core.Step(time.Now(), &async.Event{Kind: async.EvQueued, Messages: []*async.Message{queued}}, nil)[0]
		if ended {
			end()
		}
		r.step(&async.Event{Kind: async.EvLoaded, Op: load.Op, Message: queued})
		if started := m.Callers.Core.Knows("i1"); started == ended {
			t.Errorf("the term has ended: %t; the call has started: %t", ended, started)
		}
		end()
	}
}

// Another zone's leader takes a call and dies, or its response comes while the bus is away: whoever waits learns so
// soon after, and not when all patience is over. While the leader has the call it is waited for.
func TestAnswersThatWillNotComeAreNotWaitedFor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mgr, bus := newManager(t)
		listen := func(subject string, h messaging.Handler) {
			if _, err := bus.Subscribe(subject, "", h); err != nil {
				t.Fatal(err)
			}
		}
		var asked atomic.Int32
		listen(wire.SubjectForward("far"), func(*messaging.Msg) {})
		listen(wire.SubjectForwardResume("far"),
			func(m *messaging.Msg) { mgr.env.Conn.Send(m.Reply, &wire.Response{ID: "i1"}) })
		listen(wire.SubjectLeader("far", "query"), func(m *messaging.Msg) {
			q := &wire.Query{}
			if err := wire.Decode(m.Data, q); err != nil || q.Kind != "known" || q.Arg != "i1" {
				t.Errorf("asked %+v, %v", q, err)
			}
			mgr.env.Conn.Send(m.Reply, wire.NewQueryReply(q, []byte(strconv.FormatBool(asked.Add(1) <= 3)), nil))
		})
		for _, key := range []string{"", "k"} {
			asked.Store(0)
			call := &api.Invocation{ID: "i1", Tenant: "t", Function: "f", IdemKey: key}
			a := mgr.forward(t.Context(), call)
			if a.Code != api.CodeOK || asked.Load() < 5 {
				t.Errorf("key %q: %+v after %d probes: want the response to the resumed call after at least 5", key, a,
					asked.Load())
			}
		}
	})
}

// The link to another zone is cut while that zone has a call. Nobody notices for five seconds, and everything that is
// sent meanwhile is lost. With the settings that everybody has, the caller learns of it soon after.
func TestCallBehindACutLinkEndsSoon(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mgr, bus := newManager(t)
		const healthy, unnoticed = time.Minute, 5 * time.Second
		began := time.Now()
		for subject, h := range map[string]messaging.Handler{
			wire.SubjectForward("far"): func(*messaging.Msg) {},
			wire.SubjectLeader("far", "query"): func(m *messaging.Msg) {
				if time.Since(began) < healthy {
					mgr.env.Conn.Send(m.Reply, wire.NewQueryReply(&wire.Query{}, []byte("true"), nil))
				}
			},
		} {
			sub, err := bus.Subscribe(subject, "", h)
			if err != nil {
				t.Fatal(err)
			}
			time.AfterFunc(healthy+unnoticed, func() { _ = sub.Stop() })
		}
		a := mgr.forward(t.Context(), invocation())
		noticed := time.Since(began) - healthy - unnoticed
		if a.Code != api.CodeUnavailable || a.Rejected || a.Moved || !strings.Contains(a.Message, "link") ||
			noticed < 0 || noticed > mgr.env.AskAfter {
			t.Errorf("%+v, %v after the cut was noticed", a, noticed)
		}
	})
}

// The bus has a time limit for requests whose context has none. It must not end calls that take longer.
func TestCallsOutlastTheLimitOfRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mgr, bus := newManager(t)
		for subject, h := range map[string]messaging.Handler{
			wire.SubjectForward("far"): func(m *messaging.Msg) {
				time.AfterFunc(api.MaxTimeout, func() { mgr.env.Conn.Send(m.Reply, &wire.Response{ID: "i1"}) })
			},
			wire.SubjectLeader("far", "query"): func(m *messaging.Msg) {
				mgr.env.Conn.Send(m.Reply, wire.NewQueryReply(&wire.Query{}, []byte("true"), nil))
			},
		} {
			if _, err := bus.Subscribe(subject, "", h); err != nil {
				t.Fatal(err)
			}
		}
		if a := mgr.forward(t.Context(), invocation()); a.Code != api.CodeOK {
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

// The leader receives a cancellation for each caller who leaves, however late the delivery notices.
func TestLeaderLearnsOfEachCallerWhoLeaves(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mgr, bus := newManager(t)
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
			mgr.forward(slowContext{gone}, invocation())
		}
		if synctest.Wait(); canceled.Load() != calls {
			t.Errorf("%d of %d calls were canceled", canceled.Load(), calls)
		}
	})
}
