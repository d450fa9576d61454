package noded

import (
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/base/tasks"
	"github.com/rubato-faas/rubato/internal/nodeagent"
	"github.com/rubato-faas/rubato/internal/objectstore/memstore"
	"github.com/rubato-faas/rubato/messaging"
	"github.com/rubato-faas/rubato/messaging/membus"
)

func callerRun(depth int) *wire.Run {
	return &wire.Run{Fn: api.Function{Extras: api.Extras{Calls: []string{"f"}}}, Call: api.Invocation{Depth: depth}}
}

func TestDepthOfNestedCalls(t *testing.T) {
	c := (&nested{cfg: &Config{}}).newCaller(1, callerRun(3))
	want := func(when, id string, depth int) {
		t.Helper()
		if got := c.depth(id); got != depth {
			t.Errorf("%s: depth %d, want %d", when, got, depth)
		}
	}
	want("during the start", "", 3)
	endShallow, endDeep := c.begin(&api.Invocation{ID: "shallow", Depth: 1}), c.begin(&api.Invocation{ID: "deep", Depth: 7})
	want("without an ID", "", 7)
	want("with an ID", "shallow", 1)
	endShallow()
	want("with the ID of a completed call", "shallow", 7)
	endDeep()
	want("after the last call", "", 7)
}

func TestNestedCallInheritsOnlyAKnownParentsTrace(t *testing.T) {
	c := (&nested{cfg: &Config{}}).newCaller(1, callerRun(0))
	c.begin(&api.Invocation{ID: "a", Trace: "parent's"})
	for _, want := range []struct {
		parent, trace string
		header        http.Header
	}{
		{"a", "parent's", http.Header{}},
		{"", "", http.Header{}},
		{"a", "own", http.Header{"Traceparent": {"own"}}},
		{"a", "", http.Header{"X-Amzn-Trace-Id": {"own"}}},
	} {
		if c.inheritTrace(want.header, want.parent); want.header.Get("Traceparent") != want.trace {
			t.Errorf("%+v", want)
		}
	}
}

func TestParentOfNestedCalls(t *testing.T) {
	c := (&nested{cfg: &Config{}}).newCaller(1, callerRun(0))
	want := func(when, id, parent string) {
		t.Helper()
		if got := c.parent(id); got != parent {
			t.Errorf("%s: parent %q, want %q", when, got, parent)
		}
	}
	want("during the start", "", "")
	endFirst := c.begin(&api.Invocation{ID: "first"})
	want("with one call", "", "first")
	c.begin(&api.Invocation{ID: "second"})
	want("with two calls", "", "")
	want("with an ID", "first", "first")
	endFirst()
	want("with the ID of a completed call", "first", "")
}

func TestPollingLendsASlot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mailbox := make(chan nodeagent.Event, 4)
		l := newLoop(t.Context(), func(m *message) { mailbox <- m.ev })
		go func() {
			for tasks.Await(t.Context(), l.mailbox.Ready()) {
				l.mailbox.Drain()
			}
		}()
		c := (&nested{cfg: &Config{}, loop: l}).newCaller(1, callerRun(0))
		for range 2 {
			c.notePoll("/v1/invocations/x")
			c.notePoll("/v1/invocations/x")
			if lent, back := <-mailbox, <-mailbox; lent.Nested != 1 || back.Nested != -1 {
				t.Errorf("the core got %d and %d", lent.Nested, back.Nested)
			}
			synctest.Wait()
		}
	})
}

// The zone has no leader at first. The leader that appears probes for a minute, and then crashes.
func TestNestedCallsWaitWhileTheLeaderProbes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		hub, err := membus.NewHub(membus.DefaultConfig())
		if err != nil {
			t.Fatal(err)
		}
		bus := hub.Connect()
		defer func() { _ = bus.Close() }()
		conn := messaging.NewConn(t.Context(), bus, slog.New(slog.DiscardHandler))
		n := &nested{
			cfg: &Config{Zone: "z"}, conn: conn, results: memstore.New(64 << 20),
			loop: newLoop(t.Context(), nil),
		}
		n.epoch.Store(&api.Epoch{})
		c, began := n.newCaller(1, callerRun(0)), time.Now()
		post := func(body string) *httptest.ResponseRecorder {
			w := httptest.NewRecorder()
			c.ServeHTTP(w, httptest.NewRequest(http.MethodPost, "/function/f", strings.NewReader(body)))
			return w
		}
		if w := post(strings.Repeat("x", api.MaxPayloadBytes+1)); w.Code != http.StatusRequestEntityTooLarge {
			t.Errorf("a large body: %d %s", w.Code, w.Body)
		}
		time.AfterFunc(time.Second, func() {
			_, err := conn.Subscribe(messaging.OnRequest(conn, wire.SubjectLeader("z", "query"), func(q *wire.Query, _ string) {
				for time.Since(began) < time.Minute {
					n.onProbe(&wire.NestedProbe{ID: q.Nested.ID}, "nobody")
					<-time.After(wire.NestedProbeInterval)
				}
			}))
			if err != nil {
				t.Error(err)
			}
		})
		w := post("")
		if took := time.Since(began); w.Code != http.StatusServiceUnavailable || took < time.Minute ||
			took > time.Minute+wire.NestedTimeout {
			t.Errorf("after %v: %d %s", took, w.Code, w.Body)
		}
	})
}

// A reconnect loses the request or its response, so no probe arrives.
func TestNestedCallAsksAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		hub, err := membus.NewHub(membus.DefaultConfig())
		if err != nil {
			t.Fatal(err)
		}
		bus := hub.Connect()
		defer func() { _ = bus.Close() }()
		conn := messaging.NewConn(t.Context(), bus, slog.New(slog.DiscardHandler))
		n := &nested{cfg: &Config{Zone: "z"}, conn: conn}
		n.epoch.Store(&api.Epoch{Generation: 1, Revision: 7})
		replies := []*wire.NestedResponse{{Code: api.CodeUnavailable}, {Status: http.StatusTeapot}}
		_, err = conn.Subscribe(messaging.OnRequest(conn, wire.SubjectLeader("z", "query"), func(q *wire.Query, to string) {
			if q.Kind == wire.KindNestedAgain && q.Arg == "1.7" {
				conn.Send(to, replies[0])
				replies = replies[1:]
			}
		}))
		if err != nil {
			t.Fatal(err)
		}
		a, err := n.send(t.Context(), &wire.NestedRequest{ID: "r"})
		if err != nil || a.Status != http.StatusTeapot {
			t.Errorf("got %+v, %v", a, err)
		}
	})
}
