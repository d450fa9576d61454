package zoned

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/messaging"
	"github.com/rubato-faas/rubato/zonesched/callers"
	"github.com/rubato-faas/rubato/zonesched/courier"
)

// recipient is the leader of a zone, as calls reach it.
type recipient struct {
	courier.Config
	leader                 *currentRole
	invoke, resume, cancel string      // subjects: for calls, for those of an earlier leader, and if nobody waits any more
	message                wire.Invoke // what each message has besides the call
}

// ownLeader is the leader of this zone.
func (d *Daemon) ownLeader() *recipient {
	subject := func(kind string) string { return wire.SubjectLeader(d.cfg.Zone, kind) }
	return &recipient{
		Config: d.courier(d.cfg.Zone, false), leader: &d.role, invoke: subject("invoke"), resume: subject("resume"),
		cancel: subject("cancel"),
	}
}

// leaderOf is the leader of another zone.
func (d *Daemon) leaderOf(zone string) *recipient {
	return &recipient{
		Config: d.courier(zone, true), leader: d.peers.find(zone), invoke: wire.SubjectForward(zone),
		resume: wire.SubjectForwardResume(zone), cancel: wire.SubjectForwardCancel(zone),
	}
}

func (d *Daemon) courier(zone string, forwarded bool) courier.Config {
	return courier.Config{
		Zone: zone, Forwarded: forwarded, AskAfter: d.cfg.AskAfter, Grace: d.cfg.Sched.DispatchGrace + answerGrace,
	}
}

// answerGrace is the time that the answer to a call may take to arrive.
const answerGrace = time.Second

// errMoved ends the wait for calls that the next leader resumes.
var errMoved = errors.New("the zone's next leader resumes the call")

// carry takes a call to a zone's leader, and on to the next one if need be: package courier decides about it. If ctx
// ends with errMoved, there is no answer.
func (d *Daemon) carry(ctx context.Context, to *recipient, inv *api.Invocation, resumed bool) *wire.Answer {
	c := courier.New(&to.Config, inv, resumed)
	t := &try{}
	defer func() { t.drop() }()
	var wake *time.Timer
	var due <-chan time.Time
	for ev := (courier.Event{}); ; {
		var buf [4]courier.Action
		r := to.leader.Load()
		ev.Seat, ev.Cuts = r.Seat, d.cuts()
		acts := c.Step(time.Now(), &ev, buf[:0])
		for i := range acts {
			switch a := &acts[i]; a.Kind {
			case courier.ActSend:
				t.drop()
				t = d.try(ctx, to, r, a)
			case courier.ActAsk:
				t.do(func(ctx context.Context) courier.Event { return d.ask(ctx, to.Zone, inv.ID, a.Try) })
			case courier.ActCancel:
				t.drop() // so this message comes after the call
				if r.Mine {
					d.call(func() { d.tend(&callers.Event{Kind: callers.EvLeave, ID: inv.ID}) })
				} else {
					d.send(to.cancel, &wire.Cancel{ID: inv.ID, Left: !to.Forwarded})
				}
			case courier.ActWake:
				if wake == nil {
					wake = time.NewTimer(time.Until(a.At))
					due = wake.C
					defer wake.Stop()
				}
				wake.Reset(time.Until(a.At))
			case courier.ActEnd:
				return a.Answer
			}
		}
		select {
		case ev = <-t.got:
			// If this scheduler knows a function that the leader does not, the leader is a little behind.
			if a := ev.Answer; a != nil && a.Refused && a.Code == api.CodeNotFound {
				_, ev.Behind = d.Function(inv.FunctionID())
			}
		case <-r.changed:
			ev = courier.Event{}
		case <-due:
			ev = courier.Event{}
		case <-ctx.Done():
			if errors.Is(context.Cause(ctx), errMoved) {
				return nil
			}
			ev = courier.Event{Kind: courier.EvLeave}
		case <-d.ctx.Done():
			select {
			case ev = <-t.got: // the loop answers everybody before it ends
			default:
				ev = courier.Event{Kind: courier.EvStop}
			}
		}
	}
}

// cuts counts how often the bus was away.
func (d *Daemon) cuts() uint64 {
	if d.deps.Cuts == nil {
		return 0
	}
	return d.deps.Cuts()
}

// try is one try to have a call answered by one leader.
type try struct {
	got  chan courier.Event
	ctx  context.Context // nil if this scheduler leads
	end  context.CancelFunc
	work sync.WaitGroup
}

// drop ends a try. Nobody reads its events any more.
func (t *try) drop() {
	if t.ctx != nil {
		t.end()
		t.work.Wait()
	}
}

// do runs f, and passes on its event.
func (t *try) do(f func(context.Context) courier.Event) {
	t.work.Go(func() {
		select {
		case t.got <- f(t.ctx):
		case <-t.ctx.Done():
		}
	})
}

// try sends a call to the leader of a role.
func (d *Daemon) try(ctx context.Context, to *recipient, r *role, a *courier.Action) *try {
	t, n := &try{got: make(chan courier.Event, 1)}, a.Try
	if r.Mine {
		tell := func(a *wire.Answer) { t.got <- courier.Event{Kind: courier.EvAnswer, Try: n, Answer: a} }
		d.identify(ctx, a.Call)
		ar := &callers.Arrival{Call: a.Call, Resumed: a.Resumed, Tell: tell}
		if !d.call(func() { d.arrive(ar) }) {
			tell(callers.Refusal(a.Call.ID, api.CodeUnavailable, "the scheduler has stopped", 500))
		}
		return t
	}
	// Only the courier ends a try. If the caller's context did, the courier could take that error for an answer, and
	// would not cancel the call. The deadline is never reached: without one, the bus would apply its request_timeout.
	t.ctx, t.end = context.WithDeadline(context.WithoutCancel(ctx), a.At.Add(time.Minute))
	m, subject := to.message, to.invoke
	m.Call = *a.Call
	if !to.Forwarded {
		m.Leader = r.Epoch
	}
	if a.Resumed {
		subject, m.GrantEpoch = to.resume, api.Epoch{}
	}
	t.do(func(ctx context.Context) courier.Event {
		ev := d.sendCall(ctx, subject, &m)
		ev.Try = n
		return ev
	})
	return t
}

// sendCall sends a call to a leader and waits for its answer.
func (d *Daemon) sendCall(ctx context.Context, subject string, m *wire.Invoke) courier.Event {
	ans := &wire.Answer{}
	b, err := wire.Encode(m)
	sent := err == nil
	if sent {
		b, err = d.deps.Bus.Request(ctx, subject, b)
	}
	if errors.Is(err, messaging.ErrNoResponders) {
		return courier.Event{Kind: courier.EvNobody}
	}
	if err == nil {
		err = wire.Decode(b, ans)
	}
	if err != nil {
		ans = &wire.Answer{ID: m.Call.ID, Code: api.CodeUnavailable, Message: err.Error(), Refused: !sent, RetryMs: 100}
	}
	return courier.Event{Kind: courier.EvAnswer, Answer: ans}
}

// askWithin limits the wait for a leader's answer to ask. Until a cut link is noticed, questions get lost on it.
const askWithin = time.Second

// ask asks a zone's leader whether it has a call.
func (d *Daemon) ask(ctx context.Context, zone, id string, try int) courier.Event {
	ctx, cancel := context.WithTimeout(ctx, askWithin)
	defer cancel()
	known, err := d.QueryZone(ctx, zone, "known", id)
	switch {
	case err == nil:
		return courier.Event{Kind: courier.EvKnown, Try: try, Known: string(known) != "false"}
	case errors.Is(err, messaging.ErrNoResponders):
		return courier.Event{Kind: courier.EvSilent, Try: try}
	}
	return courier.Event{} // the question or its answer was lost
}
