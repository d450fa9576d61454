package failover

import (
	"slices"
	"strings"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/base/callid"
	"github.com/rubato-faas/rubato/internal/nodeagent"
	"github.com/rubato-faas/rubato/zonesched"
	"github.com/rubato-faas/rubato/zonesched/async"
	"github.com/rubato-faas/rubato/zonesched/callers"
)

// queued is an asynchronous call on disk. The disk is reachable unless a scheduler is cut off from the bus.
type queued struct {
	async.Message
	call    *call
	record  async.Record
	backoff async.Backoff
	removed bool
}

// serial is a function with a concurrency limit of 1, and only asynchronous calls.
const serial = "serial"

var asyncConfig = async.Config{
	MaxRunning: 48, Auto: true, Keep: time.Hour, ReportTimeout: 5 * time.Second, GiveUp: time.Hour,
}

// Settings implements async.Zone.
func (s *scheduler) Settings(function string) (settings async.Settings) {
	settings.Async = api.AsyncPolicy{Retries: 1, RetryDelayMs: 300}
	settings.Async.MaxAgeMs = maxAges[strings.TrimPrefix(function, "t/")].Milliseconds()
	if function == "t/"+serial {
		settings.MaxRunning = new(s.zone.serialLimit())
	}
	return settings
}

// KnowsRunning implements async.Zone.
func (s *scheduler) KnowsRunning(now time.Time) bool { return s.core.Inspect().KnowsRunning(now) }

// Inherited implements async.Inheritor.
func (s *scheduler) Inherited(id string) bool {
	return s.bug != waitsForTurn && s.core.Inspect().Inherited(id)
}

// accept queues a call. Some fail their first attempt, and some are canceled.
func (w *world) accept(c *call) {
	z := c.zone
	c.queued = &queued{call: c,
		Seq: uint64(len(z.queue) + 1), Accepted: w.now,
		Call: &api.Invocation{ID: c.name, Tenant: "t", Function: c.fn, Async: true}}
	w.describeJob(c.queued.Call)
	z.queue = append(z.queue, c.queued)
	switch w.rng.IntN(10) {
	case 0:
		retry := &call{name: callid.Derive(c.name, "retry1"), async: true, zone: z, fn: c.fn, began: w.now}
		c.fails, w.named[retry.name] = true, retry
	case 1:
		w.after(w.between(0, time.Second), func() { w.cancel(c) })
	}
}

// cancel does what a gateway does. Its message to the leader may be lost.
func (w *world) cancel(c *call) {
	if !w.createRecord(c.queued, &wire.Response{ID: c.name, Code: api.CodeCanceled}) {
		return
	}
	w.mark(c.queued)
	c.queued.removed = true
	for _, s := range c.zone.schedulers {
		if s.serves && s.partition == 0 && w.rng.IntN(4) > 0 {
			s.in(s.latency(), func() { s.stepQueue(&async.Event{Kind: async.EvCancel, Op: async.Op{ID: c.name}}) })
		}
	}
}

func (w *world) createRecord(q *queued, a *wire.Response) (created bool) {
	if q.record.Response != nil {
		return false
	}
	q.record, q.call.response = async.Record{Response: a, Written: w.now}, a
	w.note(q.call.name, "its record is %q %s", a.Code, a.Message)
	switch maxAge := maxAges[q.call.fn]; {
	case a.Code == api.CodeCanceled || a.Code == api.CodePrecondition:
	case a.Code != api.CodeOK && maxAge > 0 && w.now.Sub(q.Accepted) > maxAge-time.Second: // also too late for a retry
		if w.flawless && a.Code == api.CodeDeadline && len(q.call.runs) > 0 && !q.call.fails {
			w.violated(q.call.name, "the call has expired, although it has run")
		}
	case len(q.call.runs) == 0:
		w.violated(q.call.name, "the call has a record, but has not run")
	case a.Code != api.CodeOK:
		w.violated(q.call.name, "the call has failed, although it had a retry left")
	}
	return true
}

// checkOrder is called when a call runs. With a limit of 1, all older calls of its zone must have run.
func (w *world) checkOrder(c *call) {
	if c.fn != serial || c.queued == nil {
		return
	}
	for _, older := range c.zone.queue[:c.queued.Seq-1] {
		if o := older.call; o.fn == serial && len(o.runs) == 0 && o.response == nil {
			w.violated(c.name, "the call overtakes %s under a limit of 1", o.name)
		}
	}
}

// unfinished returns a call that is still in a queue, or nil.
func (w *world) unfinished() *call {
	if i := slices.IndexFunc(w.calls, func(c *call) bool { return c.queued != nil && !c.queued.removed }); i >= 0 {
		return w.calls[i]
	}
	return nil
}

func (s *scheduler) startQueue() {
	s.fetching, s.scanned, s.listed = true, false, 0
	s.stepQueue(&async.Event{Kind: async.EvStart})
}

func (s *scheduler) stopQueue() {
	s.fetching = false
	s.stepQueue(&async.Event{Kind: async.EvStop})
}

// readQueue lists the calls that are new since the last time.
func (s *scheduler) readQueue() {
	if s.async.Until(s.now) == 0 {
		s.stepQueue(&async.Event{Kind: async.EvTick})
	}
	if !s.fetching || s.partition != 0 {
		return
	}
	ev := &async.Event{Kind: async.EvQueued, Inherited: !s.scanned}
	for _, q := range s.zone.queue[s.listed:] {
		if m := q.Message; !q.removed {
			if s.bug == newestFirst {
				m.Seq = -m.Seq
			}
			ev.Messages = append(ev.Messages, &m)
		}
	}
	s.listed = len(s.zone.queue)
	if s.stepQueue(ev); !s.scanned {
		s.scanned = true
		s.stepQueue(&async.Event{Kind: async.EvScanned})
	}
}

// stepQueue gives package async an event.
func (s *scheduler) stepQueue(ev *async.Event) {
	actions := s.async.Step(s.now, ev, nil)
	defer func() {
		for _, a := range actions {
			if a.Kind == async.ActRun {
				s.stepQueue(&async.Event{Kind: async.EvDelivered, Op: a.Op})
			}
		}
	}()
	for _, a := range actions {
		s.note(a.Op.ID, "%s: %v", s.name, &a)
		switch a.Kind {
		case async.ActLoad, async.ActSave, async.ActFinish:
			s.in(s.latency(), func() {
				done := s.store(&a)
				s.in(s.latency()+s.between(0, 5*time.Millisecond), func() { s.stepQueue(done) })
			})
		case async.ActRun:
			if s.bug == ignoresAge {
				a.Attempt.StartWithinMs = 0
			}
			s.arrive(&callers.Arrival{Call: a.Attempt, Async: true, Respond: func(response *wire.Response) {
				s.stepQueue(&async.Event{Kind: async.EvResponse, Op: a.Op, Response: response})
			}})
		case async.ActCancel:
			s.step(&zonesched.Event{Kind: zonesched.EvCancel, ID: a.Attempt.ID})
		case async.ActSettle:
			s.stepCallers(&callers.Event{Kind: callers.EvSettled, ID: a.Attempt.ID})
			if a.Response == nil {
				continue
			}
			if n := s.zone.node(callers.NodeToAck(a.Response, s.zone.name)); n != nil {
				ack := &nodeagent.Event{Kind: nodeagent.EvAck, Epoch: s.core.Epoch(), IDs: []string{a.Attempt.ID}}
				s.send(&n.process, "ack", func() { n.step(ack) })
			}
		}
	}
}

// store carries out an action on the disk. Sometimes that succeeds, but the reply is lost.
func (s *scheduler) store(a *async.Action) *async.Event {
	q := s.named[a.Op.ID].queued
	ev := &async.Event{Op: a.Op, Kind: map[async.ActionKind]async.EventKind{
		async.ActLoad: async.EvLoaded, async.ActSave: async.EvSaved, async.ActFinish: async.EvFinished,
	}[a.Kind]}
	if a.Kind == async.ActFinish && s.cutAtFinish > 0 {
		s.cutFor(s.cutAtFinish, -1)
		s.cutAtFinish = 0
	}
	if s.partition != 0 || s.rng.IntN(100) == 0 {
		ev.Err = api.ErrUnavailable
	}
	if s.partition == 0 {
		s.storeGroup(q, a, ev)
	}
	switch {
	case s.partition != 0:
	case a.Kind == async.ActLoad && !q.removed:
		if ev.Message = &q.Message; s.bug != noRecordLookup {
			ev.Record = q.record
		}
		if a.WithBackoff {
			ev.Backoff = q.backoff
		}
	case a.Kind == async.ActSave && a.Backoff.Retries > 0:
		q.backoff = a.Backoff
	case a.Kind == async.ActSave:
		s.createRecord(q, a.Response)
		ev.Record = q.record
	case a.Kind == async.ActFinish:
		if q.removed = true; a.Response != q.record.Response {
			s.violated(a.Op.ID, "the call leaves its queue with a result that is not its final record")
		}
	}
	return ev
}
