// Package ticker fires the schedules of a zone while this scheduler leads. It is the shell of package schedule: it
// queues calls, looks up their results, and stores the states of all schedules in the object store of its site. It
// decides nothing. zoned calls it. Ticker is safe for concurrent use.
package ticker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/time/rate"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/base/cron"
	"github.com/rubato-faas/rubato/internal/base/tasks"
	"github.com/rubato-faas/rubato/internal/objectstore"
	"github.com/rubato-faas/rubato/zonesched/followup"
	"github.com/rubato-faas/rubato/zonesched/schedule"
)

const (
	// maxRequests limits concurrent actions on the queue. Further ones wait.
	maxRequests = 32
	// actionTimeout limits one action, and flushTimeout the write at the end of a term.
	actionTimeout = 15 * time.Second
	flushTimeout  = 2 * time.Second
	// clockInterval is the longest time without reading the wall clock, since timers do not notice when it is set.
	clockInterval = time.Second
	// maxPause is the time without a step after which the states are read again: another leader may have fired ticks.
	maxPause = time.Minute
	// loadInterval is the time between attempts to read the states. No tick fires until that succeeds.
	loadInterval = 500 * time.Millisecond
	// runTimeout is how long a manual run may wait for its turn. Its query has a few seconds.
	runTimeout = 2 * time.Second
	// maxParsed limits the parsed expressions that are kept.
	maxParsed = 4096
)

// Queue has the zone's asynchronous calls.
type Queue interface {
	// InvokeAsync stores a call. A call that it gets twice runs once.
	InvokeAsync(ctx context.Context, inv *api.Invocation) error
	// Result returns api.ErrNotFound for a call that is neither pending nor has a record.
	Result(ctx context.Context, tenant, id string) (a *wire.Response, pending bool, err error)
}

// Deps are what a Ticker uses of its scheduler.
type Deps struct {
	Log     *slog.Logger
	Queue   Queue
	Objects objectstore.Store // of this site
	// Schedules returns those of all zones. Changed has a value after they may have changed.
	Schedules func() []api.Resource
	Changed   <-chan struct{}
	// Changes returns the tenants whose schedules may have changed since its last call, and all their schedules. If it is
	// nil, each change reads Schedules.
	Changes func() (tenants []string, schedules []api.Resource)
	// Target returns the version that will run a call, if there is one.
	Target func(*api.Invocation) (api.Function, bool)
	// Expect gets each call schedule.Lead before its tick. It may block.
	Expect func(*api.Invocation)
}

// Ticker fires the schedules of one zone.
type Ticker struct {
	zone     string
	deps     Deps
	running  chan struct{} // semaphore of Run
	requests chan struct{} // semaphore; see maxRequests
	manual   chan manualRun
	purges   chan string // tenants, see Purge
	ticks    [schedule.Outcomes]atomic.Uint64
	warnings rate.Sometimes
	parsed   map[[2]string]schedule.Definition // by expression and time zone; owned by Run
	snapshot snapshot                          // owned by Run, which has one write at a time

	mu   sync.Mutex
	core *schedule.Core // nil unless Run has read the states
}

// manualRun is a call of RunNow.
type manualRun struct {
	request *schedule.Request
	reply   chan schedule.Action // has capacity for it
}

// New returns a Ticker that does not run yet.
func New(zone string, deps Deps) *Ticker {
	return &Ticker{
		zone: zone, deps: deps, running: make(chan struct{}, 1), requests: make(chan struct{}, maxRequests),
		warnings: rate.Sometimes{Interval: time.Minute}, manual: make(chan manualRun), purges: make(chan string),
		parsed: map[[2]string]schedule.Definition{},
	}
}

// Run fires schedules until ctx is done, and then stores what is unsaved. It first waits for an earlier Run.
func (t *Ticker) Run(ctx context.Context) {
	if !tasks.Send(ctx, t.running, struct{}{}) {
		return
	}
	defer func() { <-t.running }()
	var own map[string]schedule.State // from before a pause
	for ctx.Err() == nil {
		stored, err := t.load(ctx)
		if err != nil {
			t.warn(ctx, "cannot read the last ticks of schedules, so none fires; retrying", err)
			tasks.Sleep(ctx, loadInterval)
			continue
		}
		t.snapshot = snapshot{}
		core := schedule.New(wallClock(), latest(stored, own))
		paused := t.loop(ctx, core)
		t.mu.Lock()
		t.core = nil
		t.mu.Unlock()
		states, unsaved := core.Unsaved()
		own = states
		if unsaved && !paused {
			flush, cancel := context.WithTimeout(context.WithoutCancel(ctx), flushTimeout)
			if err := t.saveSnapshot(flush, states); err != nil {
				t.deps.Log.Warn("cannot store the last ticks of schedules", "err", err)
			}
			cancel()
		}
	}
}

// latest returns the state of each schedule that has got further. What looks like a pause may be a step of the clock:
// then no other leader has run, and the queue's records of the unsaved ticks may have expired with the step.
func latest(stored, own map[string]schedule.State) map[string]schedule.State {
	all := map[string]schedule.State{}
	maps.Copy(all, own)
	for key, s := range stored {
		if s.ThroughMs >= all[key].ThroughMs {
			all[key] = s
		}
	}
	return all
}

func wallClock() time.Time { return time.Now().Round(0) }

// loop steps the core until ctx is done, or until it finds that the process was paused.
func (t *Ticker) loop(ctx context.Context, core *schedule.Core) (paused bool) {
	ctx, cancel := context.WithCancel(ctx)
	var actions sync.WaitGroup
	timer, outcomes := time.NewTimer(clockInterval), make(chan schedule.Event)
	replies := map[*schedule.Request]chan schedule.Action{}
	defer func() { timer.Stop(); cancel(); actions.Wait() }()
	for ev, last := t.definitions(), wallClock(); ; {
		now := wallClock()
		if paused = now.Sub(last) > maxPause; paused || ctx.Err() != nil {
			return paused
		}
		t.mu.Lock()
		out := core.Step(now, &ev, nil)
		t.core, last = core, now
		t.mu.Unlock()
		for _, a := range out {
			switch a.Kind {
			case schedule.ActCount:
				t.count(&a)
			case schedule.ActExpect:
				t.deps.Expect(a.Call)
			case schedule.ActReply:
				replies[a.Request] <- a
				delete(replies, a.Request)
			default:
				actions.Go(func() { tasks.Send(ctx, outcomes, t.execute(ctx, &a)) })
			}
		}
		timer.Reset(min(core.Until(wallClock()), clockInterval))
		select {
		case ev = <-outcomes:
		case m := <-t.manual:
			replies[m.request] = m.reply
			ev = schedule.Event{Kind: schedule.EvRun, Request: m.request}
		case tenant := <-t.purges:
			ev = schedule.Event{Kind: schedule.EvPurge, Tenant: tenant}
		case <-t.deps.Changed:
			ev = t.changes()
		case <-timer.C:
			ev = schedule.Event{Kind: schedule.EvWake}
		case <-ctx.Done():
		}
	}
}

// definitions reads all of the zone's schedules from the catalog.
func (t *Ticker) definitions() schedule.Event {
	return schedule.Event{Kind: schedule.EvDefinitions, Definitions: t.parse(t.deps.Schedules())}
}

// changes reads those of the tenants that have changed something.
func (t *Ticker) changes() schedule.Event {
	if t.deps.Changes == nil {
		return t.definitions()
	}
	tenants, schedules := t.deps.Changes()
	return schedule.Event{Kind: schedule.EvTenantDefinitions, Tenants: tenants, Definitions: t.parse(schedules)}
}

// parse returns the schedules that belong to the zone. It parses only new expressions.
func (t *Ticker) parse(schedules []api.Resource) (all []schedule.Definition) {
	if len(t.parsed) > maxParsed {
		clear(t.parsed)
	}
	for _, r := range schedules {
		if !api.MatchZone(r.Schedule.Zone, t.zone) {
			continue
		}
		key := [2]string{r.Schedule.Cron, r.Schedule.TimeZone}
		d, known := t.parsed[key]
		if !known {
			d.Expr, d.Invalid = cron.Parse(key[0], key[1])
			t.parsed[key] = d
		}
		d.Tenant, d.Name, d.Schedule = r.Tenant, r.Name, *r.Schedule
		d.Here = t.zone
		all = append(all, d)
	}
	return all
}

func (t *Ticker) execute(ctx context.Context, a *schedule.Action) schedule.Event {
	ev := schedule.Event{Kind: schedule.EvDone, Action: a}
	if a.Kind != schedule.ActSave {
		if !tasks.Send(ctx, t.requests, struct{}{}) {
			ev.Err = ctx.Err()
			return ev
		}
		defer func() { <-t.requests }()
	}
	limited, cancel := context.WithTimeout(ctx, actionTimeout)
	defer cancel()
	switch a.Kind {
	case schedule.ActFire:
		ev.Err = t.fire(limited, a)
		t.warn(ctx, "cannot queue the tick of a schedule", ev.Err, "tenant", a.Tenant, "schedule", a.Name)
	case schedule.ActLookUp:
		ev.Found, ev.Result, ev.Err = t.lookUp(limited, a)
	default:
		ev.Err = t.save(limited, a.States)
		t.warn(ctx, "cannot store the last ticks of schedules; retrying", ev.Err)
	}
	return ev
}

func (t *Ticker) fire(ctx context.Context, a *schedule.Action) (err error) {
	call := a.Call
	if call.FromURL {
		f, _ := t.deps.Target(call) // the queue rejects a call without one
		if call, err = a.CallFor(&f); err != nil {
			return err
		}
	}
	return t.deps.Queue.InvokeAsync(ctx, call)
}

func (t *Ticker) lookUp(ctx context.Context, a *schedule.Action) (found int64, _ *wire.Response, _ error) {
	for _, tick := range a.Ticks {
		result, _, err := t.deps.Queue.Result(ctx, a.Tenant, a.CallID(tick))
		if result != nil { // prefer the function's own words
			result.Message = cmp.Or(followup.ErrorMessage(result), result.Message)
		}
		if !errors.Is(err, api.ErrNotFound) {
			return tick, result, err
		}
	}
	return 0, nil, nil
}

func (t *Ticker) warn(ctx context.Context, message string, err error, args ...any) {
	if err != nil && ctx.Err() == nil {
		t.warnings.Do(func() { t.deps.Log.Warn(message, append(args, "err", err)...) })
	}
}

func (t *Ticker) count(a *schedule.Action) {
	t.ticks[a.Outcome].Add(a.Count)
	if a.Outcome == schedule.Missed {
		t.deps.Log.Warn("a schedule has missed ticks; only the latest runs",
			"tenant", a.Tenant, "schedule", a.Name, "missed", a.Count)
	}
}

// Statuses returns a tenant's schedules in this zone, by name.
func (t *Ticker) Statuses(tenant string) (map[string]schedule.Status, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.core == nil {
		return nil, t.errNotRunning()
	}
	return t.core.Statuses(tenant), nil
}

// Status returns a schedule with its recent ticks, or the zero value if this zone does not have it.
func (t *Ticker) Status(tenant, name string) (schedule.Status, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.core == nil {
		return schedule.Status{}, t.errNotRunning()
	}
	return t.core.Status(tenant, name), nil
}

func (t *Ticker) errNotRunning() error {
	return fmt.Errorf("%w: the leader of zone %s is starting or stopping, or cannot read its object store",
		api.ErrUnavailable, t.zone)
}

// RunNow queues a call of a schedule outside of its ticks, also if it is paused.
func (t *Ticker) RunNow(ctx context.Context, tenant, name string) (schedule.Run, error) {
	m := manualRun{&schedule.Request{Tenant: tenant, Name: name, Timeout: runTimeout}, make(chan schedule.Action, 1)}
	accept, cancel := context.WithTimeout(ctx, clockInterval)
	defer cancel()
	if !tasks.Send(accept, t.manual, m) {
		return schedule.Run{}, t.errNotRunning()
	}
	select {
	case a := <-m.reply:
		return a.Run, a.Err
	case <-ctx.Done():
		return schedule.Run{}, fmt.Errorf("%w: the queue of asynchronous calls has not confirmed the run, "+
			"so it may or may not start", api.ErrUnavailable)
	}
}

// Stats returns how many schedules this scheduler fires now, and its ticks since it started, by outcome.
func (t *Ticker) Stats() (schedules int, ticks map[string]uint64) {
	ticks = map[string]uint64{}
	for o := range schedule.Outcomes {
		ticks[o.String()] = t.ticks[o].Load()
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.core != nil {
		schedules = t.core.Len()
	}
	return schedules, ticks
}
