package session

import (
	"cmp"
	"strings"
	"time"

	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/base/timerheap"
	"github.com/rubato-faas/rubato/messaging"
	"github.com/rubato-faas/rubato/zonesched"
	"github.com/rubato-faas/rubato/zonesched/async"
	"github.com/rubato-faas/rubato/zonesched/callers"
)

// Callers is the shell of package callers. Call its exported methods on the loop.
type Callers struct {
	// Core is for reading. Events go through Step.
	Core *callers.Callers

	env *env
	// timers are separate from those of the zone's core, since a caller can have the ID of a call.
	timers timerheap.Heap
	async  *asyncRunner
	intake intake
	// admitTask is admitSome. A method value would be allocated for each use.
	admitTask func()
}

func newCallers(e *env) *Callers {
	c := &Callers{env: e, Core: callers.New()}
	c.intake.byID = map[string]*waiter{}
	c.intake.byTenant = map[string]*tenantLine{}
	c.admitTask = c.admitSome
	c.async = newAsyncRunner(e, c)
	return c
}

// UntilTimer returns the time until FireTimers has something to do.
func (c *Callers) UntilTimer(now time.Time) time.Duration {
	return min(c.timers.Until(now), c.async.core.Until(now))
}

// FireTimers handles the timers that have expired.
func (c *Callers) FireTimers(now time.Time) {
	for t := range c.timers.Expired(now) {
		c.Step(&callers.Event{Kind: callers.EvWake, ID: t.ID})
	}
	if c.async.core.Until(now) == 0 {
		c.async.step(&async.Event{Kind: async.EvTick})
	}
}

// Step gives package callers an event, and carries out its actions.
func (c *Callers) Step(ev *callers.Event) {
	if ev.Kind == callers.EvLeave {
		c.Admit(ev.ID)
	}
	var buf [4]callers.Action
	actions := c.Core.Step(time.Now(), ev, buf[:0])
	for i := range actions {
		switch a := &actions[i]; a.Kind {
		case callers.ActBegin:
			ar := a.Arrival
			c.env.Loop.Step(&zonesched.Event{
				Kind: zonesched.EvArrive, Call: ar.Call, GrantID: ar.Grant, GrantEpoch: ar.GrantEpoch, Epoch: ar.Sender,
				Resumed: ar.Resumed, Remote: ar.Remote, FirstLeader: ar.FirstLeader, HeldFor: ar.Held,
			})
		case callers.ActRespond:
			a.Respond(a.Response)
		case callers.ActCancel:
			c.env.Loop.Step(&zonesched.Event{Kind: zonesched.EvCancel, ID: a.ID, Reason: errLeft.Error(), Left: true})
		case callers.ActJoin:
			c.env.Loop.Step(&zonesched.Event{Kind: zonesched.EvJoin, ID: a.ID})
		case callers.ActWake:
			if a.At.IsZero() {
				c.timers.Remove(a.ID)
			} else {
				c.timers.Set(a.ID, 0, a.At)
			}
		case callers.ActReplicate:
			k := &wire.Kept{Call: a.Keyed, Response: a.Response}
			c.env.Send(wire.SubjectLeader(c.env.Zone, "kept"), k)
			if a.To != "" {
				c.env.Send(wire.SubjectForwardKept(a.To), k)
			}
		}
	}
	switch ev.Kind {
	case callers.EvDepose: // the core rejects them now, so that none lasts into a later term
		for ar := c.intake.next(time.Now()); ar != nil; ar = c.intake.next(time.Now()) {
			c.arrive(ar)
		}
	case callers.EvStop:
		c.rejectIntake()
	}
}

// post is Step from any goroutine.
func (c *Callers) post(ev callers.Event) { c.env.Loop.Do(func() { c.Step(&ev) }) }

// arrive takes a call that has reached this scheduler. Call it on the loop.
func (c *Callers) arrive(ar *callers.Arrival) {
	ar.Closing = c.env.Lifecycle.Closing()
	c.Step(&callers.Event{Kind: callers.EvArrive, Arrival: ar})
}

// invokeRoute serves calls from the zone's other gateways or, if forwarded, from other zones.
func (c *Callers) invokeRoute(subject string, forwarded, resumed bool) messaging.Route {
	e := c.env
	return messaging.OnRequest(e.Conn, subject, func(req *wire.Invoke, replyTo string) {
		if forwarded {
			req.Call.Forwarded = cmp.Or(req.Call.Forwarded, "unknown") // no grant has this zone, so the core rejects it
			e.sendReceipt(&wire.Ping{From: req.Call.Forwarded, ID: req.Call.ID})
		} else {
			req.Call.Forwarded = ""
		}
		ar := &callers.Arrival{
			Call: &req.Call, Leader: req.Leader, Grant: req.GrantID, GrantEpoch: req.GrantEpoch, Sender: req.Sender,
			Resumed: resumed || req.Resumed, FirstLeader: req.FirstLeader, Remote: true,
			Respond: func(a *wire.Response) { e.Send(replyTo, a) },
		}
		accept := func() {
			e.identify(e.Tasks.Ctx, &req.Call)
			// This goroutine must not do the loop's work: further calls would wait in its subscription, unseen.
			if rejection := c.offer(ar, e.Loop.Do); rejection != nil {
				e.Conn.Send(replyTo, rejection)
			}
		}
		if req.Call.IdemKey != "" && req.Call.PayRef != "" && !forwarded {
			e.Tasks.Go(accept) // this can wait for a store, and must not delay the next calls
		} else {
			accept()
		}
	})
}

func (c *Callers) onCancel(m *wire.Cancel) {
	if m.Left {
		c.post(callers.Event{Kind: callers.EvLeave, ID: m.ID})
	} else {
		c.env.Loop.Do(func() { c.cancel(m.ID, byCaller) })
	}
}

// onForwardCancel handles a call that another zone has given up. If it has joined a call here, that one continues.
func (c *Callers) onForwardCancel(m *wire.Cancel) {
	c.env.Loop.Do(func() {
		c.Admit(m.ID)
		if m.From == "" || c.Core.CameFrom(m.ID, strings.Fields(m.From)) {
			c.env.Loop.Step(&zonesched.Event{Kind: zonesched.EvCancel, ID: m.ID, Reason: byCaller, Left: m.Left})
		}
	})
}

// cancel cancels a call of this leader. Call it on the loop.
func (c *Callers) cancel(id, reason string) {
	c.Admit(id)
	c.async.step(&async.Event{Kind: async.EvCancel, Op: async.Op{ID: id}, Reason: reason})
	c.cancelRun(id, reason)
}

// cancelRun cancels what the zone runs for a caller.
func (c *Callers) cancelRun(id, reason string) {
	c.env.Loop.Step(&zonesched.Event{Kind: zonesched.EvCancel, ID: c.Core.CallOf(id), Reason: reason})
}
