package zoned

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/base/handover"
	"github.com/rubato-faas/rubato/internal/testkit/polltest"
	"github.com/rubato-faas/rubato/messaging"
	"github.com/rubato-faas/rubato/zonesched/takeover"
)

// serveNested plays the gateway of s, which needs a second for each request and response.
func (b *bed) serveNested(s *instance) {
	b.must(s.sched.Wait(b.ctx, func() {
		s.HandleNested(func(ctx context.Context, _ *wire.NestedRequest) *wire.NestedResponse {
			id := "from-" + s.cfg.Name
			if earlier := handover.FromContext(ctx).Earlier(); earlier != nil {
				id = earlier.ID
			}
			<-time.After(time.Second)
			a := s.Sessions.Invoke(ctx, invocation(id))
			<-time.After(time.Second)
			if ctx.Err() != nil {
				return &wire.NestedResponse{Code: api.CodeCanceled}
			}
			return &wire.NestedResponse{Code: a.Code, Message: a.Message, Body: wire.NestedBody{Data: a.Result}}
		})
	}))
}

func TestNestedCallsOutliveTheirLeader(t *testing.T) {
	for name, c := range map[string]struct {
		accepts    bool
		dispatches int // before the shutdown
	}{"running": {true, 1}, "still being read": {true, 0}, "the next leader rejects the handover": {false, 1}} {
		runInBubble(t, name, func(t *testing.T) {
			b := newBed(t)
			lead, follow := b.scheduler("a", nil), b.scheduler("b", nil)
			if b.serveNested(lead); c.accepts {
				b.serveNested(follow)
			}
			w := b.worker("n1", 2, lead, follow)
			w.holdAll()
			w.on(wire.SubjectNode("z", "n1", "nested"), func(m *messaging.Msg) { b.send(w.bus, m.Reply, &wire.Reply{}) })
			polltest.Until(t, "the standby knows all nodes", func() bool {
				return lead.election.askStandby(b.ctx) == takeover.Yes
			})
			var response wire.NestedResponse
			done := make(chan error)
			go func() {
				done <- follow.conn.Request(b.ctx, wire.SubjectLeader("z", "query"),
					&wire.Query{Kind: wire.KindNested, Nested: &wire.NestedRequest{ID: "r", Node: "n1"}}, &response)
			}()
			polltest.Until(t, "the leader has the call", func() bool {
				return lead.queries.nestedActive.Load() == 1 && len(w.ran()) == c.dispatches
			})
			lead.stop()
			polltest.Until(t, "the next leader resumes it", func() bool { return len(w.ran()) == c.dispatches+1 })
			if c.accepts {
				lead.wait()
			}
			w.finish("from-a")
			if err := <-done; err != nil || string(response.Body.Data) != "did from-a" || len(w.canceled()) > 0 {
				t.Errorf("%+v, %v; dispatched %v, canceled %v", response, err, w.ran(), w.canceled())
			}
		})
	}
}

func TestNestedRequestThatIsSentAgainRunsOnce(t *testing.T) {
	runInBubble(t, "lost messages", func(t *testing.T) {
		b := newBed(t)
		lead := b.scheduler("a", nil)
		var runs atomic.Int64
		b.must(lead.sched.Wait(b.ctx, func() {
			lead.HandleNested(func(context.Context, *wire.NestedRequest) *wire.NestedResponse {
				return &wire.NestedResponse{Status: 200 + int(runs.Add(1))}
			})
		}))
		b.worker("n1", 2, lead)
		_, epoch, _ := lead.Leader()
		ask := func(kind, id, leader string) (a wire.NestedResponse) {
			ctx, cancel := context.WithTimeout(b.ctx, time.Second)
			defer cancel()
			q := &wire.Query{Kind: kind, Arg: leader, Nested: &wire.NestedRequest{ID: id, Node: "n1"}}
			_ = lead.conn.Request(ctx, wire.SubjectLeader("z", "query"), q, &a) // a late first copy gets no reply
			return a
		}
		for i, c := range []struct {
			kind, id, leader string
			status           int
		}{
			{wire.KindNested, "response lost", "", 201},
			{wire.KindNestedAgain, "response lost", epoch.String(), 201},
			{wire.KindNestedAgain, "request lost", epoch.String(), 202},
			{wire.KindNested, "request lost", "", 0},
			{wire.KindNestedAgain, "sent to an earlier leader", "0.1", 0},
		} {
			if a := ask(c.kind, c.id, c.leader); a.Status != c.status {
				t.Errorf("step %d: got %+v, want the status %d", i, a, c.status)
			}
		}
		if runs.Load() != 2 {
			t.Errorf("two requests ran %d times", runs.Load())
		}
	})
}
