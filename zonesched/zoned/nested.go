package zoned

import (
	"context"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/base/tasks"
)

// NestedHandler serves the request of a function that calls another one. Canceling ctx cancels the call.
type NestedHandler func(ctx context.Context, m *wire.NestedRequest) *wire.NestedResponse

// HandleNested sets the handler for the requests that arrive while this scheduler leads. Call it before Run.
func (d *Daemon) HandleNested(h NestedHandler) { d.queries.nested = h }

// serveNested serves a request to its end, also if this scheduler ceases to lead meanwhile.
func (q *queries) serveNested(m *wire.NestedRequest) *wire.NestedResponse {
	if m == nil || q.nested == nil || api.CheckName("node", m.Node) != nil {
		return &wire.NestedResponse{Code: api.CodeInvalid, Message: "the zone's leader does not accept this request"}
	}
	ctx, cancel := context.WithCancel(q.tasks.Ctx)
	defer cancel()
	q.tasks.Go(func() {
		defer cancel()
		q.probeNested(ctx, m)
	})
	return q.nested(ctx, m)
}

// probeNested returns when ctx is done, the function no longer waits, or its node is silent.
func (q *queries) probeNested(ctx context.Context, m *wire.NestedRequest) {
	subject := wire.SubjectNode(q.cfg.Zone, m.Node, "nested")
	for replied := time.Now(); time.Since(replied) < wire.NestedTimeout && tasks.Sleep(ctx, wire.NestedProbeInterval); {
		var reply wire.Reply
		attempt, cancel := context.WithTimeout(ctx, wire.NestedTimeout/4)
		err := q.conn.Request(attempt, subject, &wire.NestedProbe{ID: m.ID}, &reply)
		cancel()
		if reply.Code != api.CodeOK {
			return
		}
		if err == nil {
			replied = time.Now()
		}
	}
}
