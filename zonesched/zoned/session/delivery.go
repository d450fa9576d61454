package session

import (
	"context"
	"errors"
	"net"
	"sync"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/base/handover"
	"github.com/rubato-faas/rubato/internal/base/tasks"
	"github.com/rubato-faas/rubato/messaging"
	"github.com/rubato-faas/rubato/zonesched/callers"
	"github.com/rubato-faas/rubato/zonesched/delivery"
)

const (
	// replyGrace is the time that the reply to a call may take to arrive.
	replyGrace = time.Second
	// probeTimeout limits a probe. Until a broken link is noticed, messages are lost on it.
	probeTimeout = time.Second
	// lateReplyTimeout limits the wait for a reply that has reached this process, and not yet its call.
	lateReplyTimeout = 100 * time.Millisecond
)

// errMoved ends the wait for a call that the next leader resumes.
var errMoved = errors.New("the zone's next leader resumes the call")

// target is the leader of a zone, as calls reach it.
type target struct {
	delivery.Config
	leader *Leader
	// prober is nil except for this zone and its siblings. A joined site's relay passes only single probes.
	prober *prober
	// subjects: for new calls, for those of an earlier leader, and if the caller has left
	invoke, resume, cancel string
	http                   string      // subject for all calls with api.Invocation.HTTP
	template               wire.Invoke // what each message has besides the call
}

func (e *env) ownZone() *target {
	subject := func(kind string) string { return wire.SubjectLeader(e.Zone, kind) }
	return &target{
		Config: e.deliveryConfig(e.Zone, false), leader: e.Leader, prober: &prober{env: e, zone: e.Zone},
		invoke: subject("invoke"), resume: subject("resume"), cancel: subject("cancel"), http: subject("http"),
	}
}

func (e *env) otherZone(zone string, leader *Leader) *target {
	return &target{
		Config: e.deliveryConfig(zone, true), leader: leader,
		invoke: wire.SubjectForward(zone), resume: wire.SubjectForwardResume(zone), cancel: wire.SubjectForwardCancel(zone),
		http: wire.SubjectForwardHTTP(zone),
	}
}

func (e *env) deliveryConfig(zone string, forwarded bool) delivery.Config {
	return delivery.Config{
		Zone: zone, Forwarded: forwarded, ProbeInterval: e.AskAfter, Grace: e.DispatchGrace + replyGrace,
	}
}

// deliverer is the shell of package delivery.
type deliverer struct {
	*env
	local *Callers // where calls go if this scheduler leads
	bus   busWatch
}

// deliver takes a call to a zone's leader, and on to the next one if need be. It returns nil if ctx is canceled with
// errMoved.
func (c *deliverer) deliver(ctx context.Context, to *target, inv *api.Invocation, resumed bool) *wire.Response {
	core := delivery.New(&to.Config, inv, resumed)
	current := &attempt{}
	defer func() { current.stop() }()
	var timer *time.Timer
	var expired <-chan time.Time
	for ev := (delivery.Event{}); ; {
		var buf [4]delivery.Action
		leader := to.leader.Load()
		ev.Leader, ev.Disconnects = leader.LeaderView, c.Cuts()
		now := time.Now()
		if core.Abandons(now, &ev) {
			ev = c.awaitLateReply(ctx, to, current)
			ev.Leader, ev.Disconnects, now = leader.LeaderView, c.Cuts(), time.Now()
		}
		// If this scheduler knows a function that the leader does not, the leader's catalog lags.
		if a := ev.Response; a != nil && a.Rejected && a.Code == api.CodeNotFound {
			_, ev.CatalogStale = c.Catalog.Function(inv.FunctionID())
		}
		ev.Stalled = c.bus.stalled(now)
		actions := core.Step(now, &ev, buf[:0])
		for i := range actions {
			switch a := &actions[i]; a.Kind {
			case delivery.ActSend:
				current.stop()
				if !leader.Mine && handOver(ctx, a) {
					return &wire.Response{ID: inv.ID, Code: api.CodeUnavailable, Message: errMoved.Error(), Moved: true}
				}
				current = c.start(ctx, to, leader, a)
			case delivery.ActProbe:
				current.do(func(ctx context.Context) delivery.Event { return c.probe(ctx, to, inv.ID, a.Attempt) })
			case delivery.ActCancel:
				current.stop() // so that this message comes after the call
				if leader.Mine {
					c.local.post(callers.Event{Kind: callers.EvLeave, ID: inv.ID})
				} else {
					left := !errors.Is(context.Cause(ctx), errCanceled)
					c.Conn.Send(to.cancel, &wire.Cancel{ID: inv.ID, Left: left})
				}
			case delivery.ActWake:
				if timer == nil {
					timer = time.NewTimer(time.Until(a.At))
					expired = timer.C
					defer timer.Stop()
				}
				timer.Reset(time.Until(a.At))
			case delivery.ActEnd:
				return a.Response
			}
		}
		select {
		case ev = <-current.events:
		case <-leader.Changed:
			ev = delivery.Event{}
		case <-expired:
			ev = delivery.Event{}
		case <-ctx.Done():
			if errors.Is(context.Cause(ctx), errMoved) {
				return nil
			}
			ev = delivery.Event{Kind: delivery.EvLeave}
		case <-c.Tasks.Ctx.Done():
			select {
			case ev = <-current.events: // the loop responds to everybody before it exits
			default:
				ev = delivery.Event{Kind: delivery.EvStop}
			}
		}
	}
}

// handOver moves a nested call to the leader that it is about to be sent to. It returns false for other calls.
func handOver(ctx context.Context, a *delivery.Action) bool {
	inv := a.Call
	return handover.FromContext(ctx).Move(handover.Call{
		Resumed: a.Resumed, ID: inv.ID, BudgetMs: inv.BudgetMs, WaitedMs: inv.WaitedMs, MayHaveEnded: inv.MayHaveEnded,
	})
}

// takeOver continues a nested call where handOver has left it. It returns other calls unchanged.
func takeOver(ctx context.Context, inv *api.Invocation) (_ *api.Invocation, resumed bool) {
	c := handover.FromContext(ctx).Earlier()
	if c == nil {
		return inv, false
	}
	inv = new(*inv)
	inv.BudgetMs, inv.WaitedMs, inv.MayHaveEnded = c.BudgetMs, c.WaitedMs, c.MayHaveEnded
	return inv, c.Resumed
}

// attempt is one attempt to get a call's response from one leader.
type attempt struct {
	events  chan delivery.Event
	ctx     context.Context // nil if this scheduler leads
	cancel  context.CancelFunc
	running sync.WaitGroup
	reply   delivery.Event // to the call, if it has come; read it after stop
}

// stop abandons the attempt. Nobody reads its events any more.
func (t *attempt) stop() {
	if t.ctx != nil {
		t.cancel()
		t.running.Wait()
	}
}

// do runs f in the background, and passes on its event.
func (t *attempt) do(f func(context.Context) delivery.Event) {
	t.running.Go(func() { tasks.Send(t.ctx, t.events, f(t.ctx)) })
}

// awaitLateReply stops the attempt at a leader that was replaced. It returns that leader's reply, or else EvTick.
//
// The reply arrives before the next leader's hello, but takes another path through this process, so the hello can
// overtake it. Replies keep their order, so a round trip flushes that path.
func (c *deliverer) awaitLateReply(ctx context.Context, to *target, t *attempt) delivery.Event {
	ctx, cancel := context.WithTimeout(ctx, lateReplyTimeout)
	defer cancel()
	c.Admin.RoundTrip(ctx, to.Zone)
	t.stop()
	return t.reply
}

// start sends a call to a leader.
func (c *deliverer) start(ctx context.Context, to *target, leader *LeaderState, a *delivery.Action) *attempt {
	t, n := &attempt{events: make(chan delivery.Event, 1)}, a.Attempt
	if leader.Mine {
		respond := func(a *wire.Response) { t.events <- delivery.Event{Kind: delivery.EvResponse, Attempt: n, Response: a} }
		c.identify(ctx, a.Call)
		ar := &callers.Arrival{Call: a.Call, Resumed: a.Resumed, Respond: respond}
		if rejection := c.local.offer(ar, c.Loop.Run); rejection != nil {
			respond(rejection)
		}
		return t
	}
	// Only the delivery stops an attempt. If the caller's context did, the delivery could take that error for a response,
	// and would not cancel the call. The deadline is never reached: without one, the bus would apply its request_timeout.
	t.ctx, t.cancel = context.WithDeadline(context.WithoutCancel(ctx), a.At.Add(time.Minute))
	m, subject := to.template, to.invoke
	m.Call = *a.Call
	if !to.Forwarded {
		m.Leader = leader.Epoch
	}
	if a.Resumed {
		m.FirstLeader = a.FirstLeader
		if to.Forwarded && !a.FirstLeader.IsZero() { // only the leader of its grant could accept the first copy
			m.FirstLeader = m.GrantEpoch
		}
		subject, m.GrantEpoch = to.resume, api.Epoch{}
	}
	if m.Call.HTTP != nil {
		subject, m.Resumed = to.http, a.Resumed
	}
	t.do(func(ctx context.Context) delivery.Event {
		ev := c.request(ctx, subject, &m)
		ev.Attempt = n
		if ev.Kind == delivery.EvResponse {
			t.reply = ev
		}
		return ev
	})
	return t
}

// request sends a call over the bus and waits for the reply. It returns EvTick if there will be none.
func (c *deliverer) request(ctx context.Context, subject string, m *wire.Invoke) delivery.Event {
	a := &wire.Response{}
	b, err := wire.Encode(m)
	sent := err == nil
	if sent {
		b, err = c.Conn.Bus().Request(ctx, subject, b)
	}
	switch {
	case errors.Is(err, messaging.ErrNoResponders):
		return delivery.Event{Kind: delivery.EvNoResponders}
	case errors.Is(err, context.Canceled):
		return delivery.Event{}
	case sent && (errors.Is(err, api.ErrOverloaded) || errors.As(err, new(*net.OpError))):
		return delivery.Event{} // the connection is broken, so the probes will find that the call was lost
	case err == nil:
		err = wire.Decode(b, a)
	}
	if err != nil {
		a = &wire.Response{ID: m.Call.ID, Code: api.CodeUnavailable, Message: err.Error(), Rejected: !sent, RetryMs: 100}
	}
	return delivery.Event{Kind: delivery.EvResponse, Response: a}
}

// probe asks a zone's leader whether it still has a call.
func (c *deliverer) probe(ctx context.Context, to *target, id string, attempt int) delivery.Event {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	var known bool
	var err error
	if to.prober != nil {
		known, err = to.prober.hasCall(ctx, id)
	} else {
		known, err = c.Admin.HasCall(ctx, to.Zone, id)
	}
	switch {
	case err == nil:
		return delivery.Event{Kind: delivery.EvProbed, Attempt: attempt, Known: known}
	case errors.Is(err, messaging.ErrNoResponders):
		return delivery.Event{Kind: delivery.EvProbeFailed, Attempt: attempt}
	}
	return delivery.Event{} // the request or its reply was lost
}
