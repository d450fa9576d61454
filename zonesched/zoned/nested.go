package zoned

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"strings"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/base/handover"
	"github.com/rubato-faas/rubato/internal/base/tasks"
	"github.com/rubato-faas/rubato/messaging"
)

// NestedHandler serves the request of a function that calls another one. Canceling ctx abandons the call.
type NestedHandler func(ctx context.Context, m *wire.NestedRequest) *wire.NestedResponse

// HandleNested sets the handler for the requests that arrive while this scheduler leads. Call it before Run.
func (d *Daemon) HandleNested(h NestedHandler) { d.queries.nested = h }

// kindMovedNested is the kind of a wire.Query with which an earlier leader hands over a wire.NestedRequest. Its Arg is
// a movedNested in JSON.
const kindMovedNested = "moved-nested"

type movedNested struct {
	handover.Call
	ReplyTo string `json:"reply_to"` // where the node waits for the response
}

// nestedAttemptTimeout limits the wait for the reply to a probe or a handover.
const nestedAttemptTimeout = wire.NestedTimeout / 4

func (q *queries) acceptsNested(m *wire.NestedRequest) bool {
	return m != nil && q.nested != nil && api.CheckName("node", m.Node) == nil
}

// serveNested responds to a request, or hands it over to the next leader. earlier is as in handover.NewContext.
func (q *queries) serveNested(m *wire.NestedRequest, replyTo string, earlier *handover.Call) {
	if !q.acceptsNested(m) {
		q.conn.Send(replyTo,
			&wire.NestedResponse{Code: api.CodeInvalid, Message: "the zone's leader does not accept this request"})
		return
	}
	epoch := q.leader.Load().Epoch
	isNew := q.nestedSeen.begin(m, epoch)
	if !isNew { // the node has asked again, and gets the response to that copy
		return
	}
	q.nestedActive.Add(1)
	defer q.nestedActive.Add(-1)
	ctx, cancel := context.WithCancel(handover.NewContext(q.tasks.Ctx, earlier, func(c handover.Call) bool {
		return q.moveNested(m, &movedNested{c, replyTo})
	}))
	defer cancel()
	q.tasks.Go(func() {
		defer cancel()
		q.probeNested(ctx, m)
	})
	a := q.nested(ctx, m)
	if handover.FromContext(ctx).Moved() {
		q.nestedSeen.end(m, epoch, nil)
		return
	}
	if q.tasks.Ctx.Err() != nil {
		a = &wire.NestedResponse{
			Code: api.CodeUnavailable, Message: "the scheduler stopped: the call may or may not have run",
		}
	}
	q.nestedSeen.end(m, epoch, a)
	q.conn.Send(replyTo, a)
}

// serveNestedAgain handles a node's second question. It serves the request only if the first copy was for this leader,
// and has certainly not arrived.
func (q *queries) serveNestedAgain(req *wire.Query, replyTo string) {
	reply := &wire.NestedResponse{Code: api.CodeUnavailable, Message: "the leader has no response to this request"}
	if q.acceptsNested(req.Nested) {
		kept, neverArrived := q.nestedSeen.find(req.Nested)
		l := q.leader.Load()
		if neverArrived && l.Mine && req.Arg == l.Epoch.String() {
			q.serveNested(req.Nested, replyTo, nil)
			return
		}
		reply = cmp.Or(kept, reply)
	}
	q.conn.Send(replyTo, reply)
}

// moveNested hands a request over to the leader. Without a reply, it counts as moved: two schedulers that both served
// it could run its call twice.
func (q *queries) moveNested(m *wire.NestedRequest, state *movedNested) (moved bool) {
	arg, err := json.Marshal(state)
	if err != nil {
		return false
	}
	ctx, cancel := context.WithTimeout(q.tasks.Ctx, nestedAttemptTimeout)
	defer cancel()
	var reply wire.QueryReply
	err = q.conn.Request(ctx, wire.SubjectLeader(q.cfg.Zone, "query"),
		&wire.Query{Kind: kindMovedNested, Arg: string(arg), Nested: m}, &reply)
	return reply.Code == api.CodeOK && !errors.Is(err, messaging.ErrNoResponders)
}

// serveMovedNested replies to moveNested, and then serves the request.
func (q *queries) serveMovedNested(req *wire.Query, replyTo string) {
	var state movedNested
	err := json.Unmarshal([]byte(req.Arg), &state)
	if err != nil || strings.ContainsAny(state.ReplyTo, " \t\r\n") || !q.acceptsNested(req.Nested) || !q.life.Serving() {
		q.conn.Send(replyTo, &wire.QueryReply{Code: api.CodeUnavailable, Message: "the leader does not take this request"})
		return
	}
	q.conn.Send(replyTo, &wire.QueryReply{})
	q.serveNested(req.Nested, state.ReplyTo, &state.Call)
}

// probeNested returns when ctx is done, the function no longer waits, or its node is silent.
func (q *queries) probeNested(ctx context.Context, m *wire.NestedRequest) {
	subject := wire.SubjectNode(q.cfg.Zone, m.Node, "nested")
	for replied := time.Now(); time.Since(replied) < wire.NestedTimeout && tasks.Sleep(ctx, wire.NestedProbeInterval); {
		var reply wire.Reply
		attempt, cancel := context.WithTimeout(ctx, nestedAttemptTimeout)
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
