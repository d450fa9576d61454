package failover

import (
	"fmt"
	"slices"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/zonesched"
	"github.com/rubato-faas/rubato/zonesched/callers"
	"github.com/rubato-faas/rubato/zonesched/delivery"
)

// transit is a call on its way to the leader of a zone, from a gateway or from another zone. Package delivery decides.
type transit struct {
	delivery.Delivery
	s       *scheduler
	id      string
	to      *zone
	grant   *zonesched.Action // nil for a call of a gateway
	respond func(*wire.Response)
	lost    func() // the gateway was killed
	wake    int    // number of the last ActWake
}

const probeInterval = 2 * time.Second

// deliver sends a call to the leader of a zone.
func (s *scheduler) deliver(t *transit, inv *api.Invocation, resumed bool) {
	t.s, t.id = s, inv.ID
	t.Delivery = delivery.New(&delivery.Config{
		Zone: t.to.name, Forwarded: t.grant != nil, ProbeInterval: probeInterval, Grace: 10 * time.Second,
	}, inv, resumed)
	s.transits = append(s.transits, t)
	t.step(delivery.Event{})
}

func (t *transit) step(ev delivery.Event) {
	s := t.s
	if !slices.Contains(s.transits, t) { // it has ended, or the process
		return
	}
	view := s.views[t.to]
	ev.Leader, ev.Disconnects = view, uint64(s.disconnects+s.missedPings)
	ev.Stalled = s.partition < 0 && s.now.Sub(s.moved) >= time.Second
	for _, a := range t.Step(s.now, &ev, nil) {
		response := func(kind delivery.EventKind) func() {
			return func() { t.step(delivery.Event{Kind: kind, Attempt: a.Attempt}) }
		}
		switch a.Kind {
		case delivery.ActSend:
			t.send(view, &a)
		case delivery.ActProbe:
			s.toLeader(t.to, "query", func(l *scheduler) {
				known := l.callers.Knows(t.id)
				l.send(&s.process, "reply", func() {
					t.step(delivery.Event{Kind: delivery.EvProbed, Attempt: a.Attempt, Known: known})
				})
			}, response(delivery.EvProbeFailed))
		case delivery.ActCancel:
			s.toLeader(t.to, "cancel", func(l *scheduler) {
				l.step(&zonesched.Event{Kind: zonesched.EvCancel, ID: t.id, Reason: "canceled"})
			}, func() {})
		case delivery.ActWake:
			t.wake++
			wake := t.wake
			s.in(max(a.At.Sub(s.now), 0), func() {
				if t.wake == wake {
					t.step(delivery.Event{})
				}
			})
		case delivery.ActEnd:
			s.transits = slices.DeleteFunc(s.transits, func(o *transit) bool { return o == t })
			t.respond(a.Response)
		}
	}
}

// send takes a call to who leads, or to who seems to.
func (t *transit) send(view *delivery.LeaderView, a *delivery.Action) {
	s, inv, try := t.s, *a.Call, a.Attempt
	if inv.IdemKey != "" && inv.Forwarded == "" {
		inv.Keyed = api.NewKeyed(&inv)
	}
	got := func(a *wire.Response) { t.step(delivery.Event{Kind: delivery.EvResponse, Attempt: try, Response: a}) }
	ar := callers.Arrival{Call: &inv, Resumed: a.Resumed}
	if view.Mine {
		ar.Respond = func(a *wire.Response) { s.in(0, func() { got(a) }) }
		s.arrive(&ar)
		return
	}
	kind := "invoke"
	ar.Remote, ar.FirstLeader = true, a.FirstLeader
	if t.grant == nil {
		ar.Leader = view.Epoch
	} else {
		kind, ar.Grant, ar.Sender = "forward", t.grant.GrantID, s.core.Epoch()
		if !a.Resumed {
			ar.GrantEpoch = t.grant.Epoch
		}
		if !a.FirstLeader.IsZero() {
			ar.FirstLeader = t.grant.Epoch
		}
	}
	s.toLeader(t.to, kind, func(l *scheduler) {
		there, call := ar, inv
		there.Call = &call
		there.Respond = func(a *wire.Response) { l.send(&s.process, "reply", func() { got(a) }) }
		if l.bug == oldGrant && l.callers.Epoch().Compare(there.GrantEpoch) > 0 {
			call.Forwarded, there.GrantEpoch = "", api.Epoch{} // so the core asks for no grant
		}
		l.arrive(&there)
	}, func() { t.step(delivery.Event{Kind: delivery.EvNoResponders, Attempt: try}) })
}

func (s *scheduler) arrive(ar *callers.Arrival) {
	s.note(ar.Call.ID, "%s gets the call, resumed %v, leads %v", s.name, ar.Resumed, s.leads())
	ar.Closing = s.draining && !s.standsBy()
	s.stepCallers(&callers.Event{Kind: callers.EvArrive, Arrival: ar})
}

func (s *scheduler) kill() {
	for _, t := range s.transits {
		if t.lost != nil {
			s.after(s.latency(), t.lost)
		}
	}
	s.process.kill()
	s.transits = nil
}

// call is what a caller wants done. One with a key is repeated until it succeeds.
type call struct {
	name  string // also its idempotency key, if it has one
	keyed bool
	async bool
	zone  *zone
	fn    string
	tries int
	began time.Time
	runs  []*run
	// delayed: a leader that was disconnected has sent it. It may have tried several nodes, which then get it together.
	delayed    bool
	response   *wire.Response // the last one
	queued     *queued        // nil unless it is the first attempt of an asynchronous call
	batch      *sentBatch     // nil unless it is a call of the source
	dispatched bool           // see checkAge
	fails      bool           // in the function
	once       bool           // no fault permits a second run
	// The rest is zero for ordinary calls.
	levels   int           // of the nested calls that it has yet to make
	takes    time.Duration // its run time
	gateway  *scheduler    // of its first attempt
	patience time.Duration // until its caller notices that the gateway has failed
}

func (w *world) callOf(id string) *call { return w.named[nameOf(id)] }

func (w *world) call(c *call) {
	var up []*scheduler
	for _, s := range c.zone.schedulers {
		if s.up && !s.paused && !s.draining && !s.views[s.zone].Epoch.IsZero() {
			up = append(up, s)
		}
	}
	again := func() { w.after(50*time.Millisecond, func() { w.call(c) }) }
	if len(up) == 0 {
		again()
		return
	}
	c.tries++
	if c.async {
		w.accept(c)
		return
	}
	s := up[w.rng.IntN(len(up))]
	if c.gateway != nil && c.tries == 1 {
		s = c.gateway
	}
	t := &transit{to: c.zone}
	inv := &api.Invocation{ID: fmt.Sprintf("%s%s.%d", datePrefix(w.now), c.name, c.tries), Tenant: "t", Function: c.fn}
	if c.keyed {
		inv.IdemKey = c.name
	}
	t.lost = func() {
		if c.keyed {
			w.after(c.patience, again)
		} else {
			c.response = &wire.Response{Message: "the gateway was killed"}
		}
	}
	t.respond = func(a *wire.Response) {
		s.note(inv.ID, "%s responds to the caller with %s %s, rejected %v", s.name, a.Code, a.Message, a.Rejected)
		switch ran := len(c.runs); {
		case c.response != nil:
			w.violated(inv.ID, "the caller gets two responses")
		case a.Code == api.CodeExists && !a.Rejected && ran == 0:
			w.violated(inv.ID, "the call's result is gone, but it has not run")
		case a.Code == api.CodeExists && !a.Rejected && !w.flawless && !c.once:
		case c.keyed && a.Code != api.CodeOK:
			again()
			return
		case w.flawless && a.Code != api.CodeOK && !a.Rejected && !w.mayFail():
			w.violated(inv.ID, "the call fails, although its gateway and all nodes are healthy: %s", a.Message)
		case a.Rejected && ran > 0:
			w.violated(inv.ID, "the call is rejected, but has run")
		case a.Code == api.CodeOK && ran == 0:
			w.violated(inv.ID, "the call succeeds, but has not run")
		}
		c.response = a
	}
	s.deliver(t, inv, false)
}

// ran checks a new execution against earlier ones of the same call.
func (w *world) ran(m *wire.Run, r *run) {
	c := w.callOf(m.Call.ID)
	w.checkOrder(c)
	w.checkJoin(c)
	if c.batch != nil {
		w.checkBatch(c.batch, r)
	}
	for _, e := range c.runs {
		retryable := c.keyed || c.async
		excused := unnoticed(m, e, c) || wasForwardedLate(e, r, c)
		if retryable {
			excused = !c.once && (c.delayed || mayRepeat(m, e, r, c.began) || bothZonesFailed(e, r, c.began))
		}
		if excused && !w.flawless {
			continue
		}
		w.violated(m.Call.ID, "the call runs twice: on %s at %.4f, and on %s", e.on.name, e.began.Sub(start).Seconds(),
			r.on.name)
	}
	c.runs = append(c.runs, r)
}

// unnoticed reports whether the leader that has sent m cannot know that e has run a call without a key. The node of e
// had a fault, or e was in another zone whose leader failed, and the leader that has sent m has started since. So it
// has never had a message from that node or zone.
func unnoticed(m *wire.Run, e *run, c *call) bool {
	return slices.ContainsFunc(slices.Concat(c.zone.schedulers, e.on.zone.schedulers), func(s *scheduler) bool {
		return s.core.Epoch() == m.Epoch && s.upAt.After(e.began) &&
			(e.on.failedSince(e.began) || e.on.zone != c.zone && !e.on.zone.ledSince(e.began))
	})
}

// wasForwardedLate reports whether e or r may come from a leader of the call's zone that did not know of its successor.
// The other zone rejects such calls, unless its own leader has changed since that successor has asked it.
func wasForwardedLate(e, r *run, c *call) bool {
	other := e.on.zone
	if other == c.zone {
		other = r.on.zone
	}
	return e.on.zone != r.on.zone && slices.ContainsFunc(c.zone.schedulers, func(s *scheduler) bool {
		hasLedSince := func(l *scheduler) bool { return l.ledAt.After(s.etcdLostAt) }
		return !s.etcdLostAt.IsZero() && s.cutSince(c.began) && slices.ContainsFunc(other.schedulers, hasLedSince)
	})
}

// bothZonesFailed reports whether e and r are in two zones whose leaders have both had a fault. One may then not reply
// to the other in time, and a call that may be retried does not wait for that.
func bothZonesFailed(e, r *run, since time.Time) bool {
	hasFailed := func(z *zone) bool {
		return !slices.ContainsFunc(z.schedulers, func(s *scheduler) bool {
			return s.leads() && s.ledAt.Before(since) && !s.failedSince(since)
		})
	}
	return e.on.zone != r.on.zone && hasFailed(e.on.zone) && hasFailed(r.on.zone)
}

// ledSince reports whether one leader has led the zone all the time since then.
func (z *zone) ledSince(then time.Time) bool {
	return slices.ContainsFunc(z.schedulers, func(s *scheduler) bool { return s.leads() && s.ledAt.Before(then) })
}

// mayRepeat reports whether a call with a key, which has run as e, may run again as r: a node had a fault, or the
// leader cannot know of it. It may not know all nodes yet.
func mayRepeat(m *wire.Run, e, r *run, since time.Time) bool {
	if e.on.failedSince(since) || r.on.failedSince(since) ||
		e.on.rejoins(e.began) || r.on.rejoins(r.began) {
		return true
	}
	for _, s := range r.on.zone.schedulers {
		if s.core.Epoch() == m.Epoch || s.callers.Epoch() == m.Epoch {
			before := s.ledAt.Add(-time.Second)
			return s.failedSince(before) || e.reported && !s.remembers(&m.Call)
		}
	}
	return e.reported
}

// remembers reports whether the next call like this one gets its response. An asynchronous call without a key is
// remembered by its node until it has its record. Another zone does not know when that is, and forgets it.
func (s *scheduler) remembers(c *api.Invocation) bool {
	if c.Keyed == nil {
		return c.Forwarded == ""
	}
	return slices.ContainsFunc(s.callers.Remembered(s.now), func(r wire.Kept) bool { return r.Call.Key == c.Keyed.Key })
}
