// Package async owns each asynchronous call of a zone, from its acceptance to its final record. It decides when a call
// is given to the zone, whether it runs again, and what follows it. Where it runs is decided in zonesched.
//
// A call stays in the queue on disk until it is finished. The leader keeps only an index of it in memory, so a call
// that waits causes no I/O. See DESIGN.md.
//
// Queue is a plain state machine: no goroutine, no clock, no I/O. It is not safe for concurrent use. Its shells are
// zonesched/zoned/session, which stores through zonesched/asyncq, and the failover simulation.
package async

import (
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/base/timerheap"
)

// tickInterval is how soon changed settings of a function take effect.
const tickInterval = 100 * time.Millisecond

// Config of a Queue.
type Config struct {
	// MaxRunning limits the calls in progress, from loading to removal. Further ones wait.
	MaxRunning int
	// Auto lets more than MaxRunning calls run, as far as a Zone that is a Sizer has capacity.
	Auto bool
	// Keep is the retention of records and backoffs.
	Keep time.Duration
	// ReportTimeout limits a new leader's wait for Zone.KnowsRunning. After it, an inherited call may run twice.
	ReportTimeout time.Duration
	// GiveUp is the least time for which a call is repeated if its attempts are lost.
	GiveUp time.Duration
}

// Zone is what a Queue reads of its scheduler. Its methods do no I/O.
type Zone interface {
	// Settings returns the current settings of "tenant/name", or the zero value.
	Settings(function string) Settings
	// KnowsRunning reports whether all nodes and other zones have told this leader which calls they have.
	KnowsRunning(now time.Time) bool
}

// Sizer is a Zone that knows its capacity.
type Sizer interface {
	// AsyncCapacity returns how many asynchronous calls the zone should have at most now.
	AsyncCapacity() int
}

// Settings are those of a function.
type Settings struct {
	api.Controls
	AtMostOnce, Web bool
	MakesCalls      bool // its newest version may call other functions
	Tenant          TenantSettings
}

// TenantSettings are those of a function's api.Account, or the zero value.
type TenantSettings struct {
	State      api.TenantState
	SinceMs    int64
	MaxRunning int
}

// blocked reports whether calls must wait. They do not age meanwhile.
func (t *TenantSettings) blocked() bool { return t.State != "" && t.State != api.TenantActive }

// Queue has the asynchronous calls of one scheduler, in all its terms.
type Queue struct {
	cfg  Config
	zone Zone

	serving bool
	started time.Time
	scanned bool
	// inherited calls wait here until the zone knows what runs, since an earlier leader may have started them.
	inherited []*call
	informed  bool
	suspects  []*call // inherited calls that may have started, see resumeStarted

	calls  map[string]*call // by ID; the queue on disk limits them
	gen    uint64           // of the last Op
	timers timerheap.Heap   // by call ID
	tickAt time.Time
	slots
	cancellations
	groups
	out []Action // of the current step
}

// New returns the Queue of a scheduler that does not lead.
func New(cfg Config, zone Zone) *Queue {
	return &Queue{
		cfg: cfg, zone: zone, calls: map[string]*call{}, slots: newSlots(), byFilter: map[api.QueueFilter]*Cancellation{},
		byGroup: map[api.QueueFilter]*group{},
	}
}

// Step handles one event, and appends what to do to out.
func (q *Queue) Step(now time.Time, ev *Event, out []Action) []Action {
	q.out = out
	switch c := q.calls[ev.Op.ID]; {
	case ev.Kind == EvTick:
		q.tick(now)
	case ev.Kind == EvStart:
		q.stop()
		q.serving, q.started, q.scanned, q.informed = true, now, false, false
	case ev.Kind == EvStop:
		q.stop()
	case ev.Kind == EvQueued:
		q.add(now, ev)
	case ev.Kind == EvScanned:
		q.scanned = true
		q.refreshAll()
	case ev.Kind == EvPurged:
		q.purged(ev.Tenant)
	case ev.Kind == EvCancelAll:
		q.cancelAll(ev.Cancellation)
	case c == nil:
	case ev.Kind == EvCancel:
		q.cancel(c, ev.Reason)
	case ev.Op.Gen != c.gen: // the action was abandoned
	case ev.Kind == EvLoaded:
		q.loaded(now, c, ev)
	case ev.Kind == EvDelivered:
		q.pace(c.fn)
	case ev.Kind == EvResponse:
		q.responded(now, c, ev.Response, ev.CatalogStale)
	case ev.Kind == EvSaved:
		q.saved(now, c, ev)
	case ev.Kind == EvFinished:
		q.finished(now, c, ev.Err)
	}
	if q.serving {
		q.inherit(now)
		q.releaseFinals(now)
		if ev.Kind != EvResponse { // ActCancel must not follow it
			q.sweepCanceled(now)
		}
		q.removeCanceled()
		q.schedule(now, ev.Kind == EvTick)
	}
	for _, m := range ev.Messages { // only calls in progress keep their payloads
		if c := q.calls[m.Call.ID]; c != nil && c.slot == noSlot && c.msg == m {
			c.msg = nil
		}
	}
	out, q.out = q.out, nil
	return out
}

// Until returns the time until the Queue needs EvTick.
func (q *Queue) Until(now time.Time) time.Duration {
	if len(q.functions) == 0 {
		return time.Hour
	}
	return min(q.timers.Until(now), max(q.tickAt.Sub(now), 0))
}

// Len returns the number of known calls.
func (q *Queue) Len() int { return len(q.calls) }

// Idle reports whether no call is in progress.
func (q *Queue) Idle() bool { return q.running+q.checking == 0 }

// Waiting returns how many calls of "tenant/name" wait for their turn.
func (q *Queue) Waiting(function string) int {
	if f := q.byName[function]; f != nil {
		return len(f.lanes[0].waiting) + len(f.lanes[1].waiting) + len(f.lanes[2].waiting)
	}
	return 0
}

// FunctionOf returns the function of a call that waits for its turn, or "".
func (q *Queue) FunctionOf(id string) string {
	if c := q.calls[id]; c != nil && c.state == waiting {
		return c.fn.name
	}
	return ""
}

// BacklogMs returns the time since the acceptance of a call, or 0 if it is unknown.
func (q *Queue) BacklogMs(now time.Time, id string) float64 {
	if c := q.calls[id]; c != nil {
		return c.backlogMs(now)
	}
	return 0
}

func (q *Queue) tick(now time.Time) {
	if !now.Before(q.tickAt) {
		q.tickAt = now.Add(tickInterval)
		q.refreshAll()
		q.resumeStarted(now)
		q.expireCancellations(now)
		for _, f := range q.functions {
			f.watch(now)
		}
	}
	for t := range q.timers.Expired(now) { // last, since pace must not ask for attempts that the zone has yet to get
		q.wake(now, q.calls[t.ID])
	}
}

// stop forgets the calls that the zone has not got. The next leader finds them on disk.
func (q *Queue) stop() {
	q.serving, q.inherited, q.suspects, q.checks = false, nil, nil, nil
	q.sweeps, q.removals = nil, nil
	for _, c := range q.calls { // the order does not matter
		if c.state < running {
			q.forget(c)
		}
	}
	q.releasable = nil
	for _, f := range q.functions {
		for i := range f.lanes {
			f.lanes[i].unchecked, f.lanes[i].checked = nil, 0
		}
	}
}

// add indexes the messages that are new.
func (q *Queue) add(now time.Time, ev *Event) {
	for _, m := range ev.Messages {
		outOfOrder := ev.Preview && q.zone.Settings(m.Call.FunctionID()).MaxRunning != nil
		if !q.serving || q.calls[m.Call.ID] != nil || outOfOrder {
			continue
		}
		c := &call{
			id: m.Call.ID, seq: m.Seq, fn: q.function(m.Call), accepted: m.Accepted, inherited: ev.Inherited,
			budget: time.Duration(m.Call.BudgetMs) * time.Millisecond, bytes: m.Bytes,
		}
		c.lane = c.fn.laneOf(m.Call.Priority)
		q.calls[c.id] = c
		c.fn.add(c)
		q.join(c, m.Call)
		if ev.Inherited {
			q.inherited = append(q.inherited, c)
		} else {
			q.requeue(now, c)
			c.msg = m
		}
	}
}
