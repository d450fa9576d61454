package session

import (
	"context"
	"fmt"
	"math"
	"strings"
	"sync/atomic"
	"time"

	"golang.org/x/time/rate"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/base/stall"
	"github.com/rubato-faas/rubato/zonesched/async"
	"github.com/rubato-faas/rubato/zonesched/callers"
)

// storeTimeout limits one action of the queue. Copying a large payload or result restarts it.
const storeTimeout = 5 * time.Second

// minWrites is how many writes may be in progress at least. With max_running auto, thousands of calls can complete at
// once, and their writes would time out behind each other.
const minWrites = 512

// InvokeAsync writes a call to disk. The leader runs it at least once, and writes exactly one final record.
func (m *Manager) InvokeAsync(ctx context.Context, inv *api.Invocation) error {
	e := m.env
	if e.Async == nil {
		return fmt.Errorf("%w: asynchronous calls are not configured in zone %s", api.ErrInvalid, e.Zone)
	}
	if err := e.Catalog.Ready(); err != nil {
		return err
	}
	inv, err := e.Async.Prepare(e.Catalog, inv)
	if err != nil {
		return err
	}
	return e.Async.Accept(ctx, inv)
}

// Result returns the result of an asynchronous call, if it has completed.
func (m *Manager) Result(ctx context.Context, tenant, id string) (a *wire.Response, pending bool, err error) {
	if m.env.Async == nil {
		return nil, false, fmt.Errorf("%w: asynchronous calls are not configured in zone %s", api.ErrNotFound, m.env.Zone)
	}
	return m.env.Async.Result(ctx, tenant, id)
}

// ServeQueue runs asynchronous calls in the background during a leader's term. After stopFetching, it starts no more
// calls, and those in progress continue. Call it on the loop.
func (m *Manager) ServeQueue(term context.Context) (stopFetching func()) {
	fetching, stopFetching := context.WithCancel(term)
	e, r := m.env, m.Callers.async
	if e.Async == nil {
		return stopFetching
	}
	r.fetching = fetching
	r.step(&async.Event{Kind: async.EvStart})
	e.Tasks.Go(func() { e.Async.Sweep(fetching) })
	e.Tasks.Go(func() {
		e.Async.Read(fetching, func(ev *async.Event) int {
			var known atomic.Int64
			_ = e.Loop.Wait(fetching, func() { // after an error, Read returns
				if fetching.Err() == nil {
					r.step(ev)
					known.Store(int64(r.core.Len()))
				}
			})
			return int(known.Load())
		})
	})
	return stopFetching
}

// asyncRunner is the shell of package async. Call its methods on the loop.
type asyncRunner struct {
	*env
	core      *async.Queue
	callers   *Callers
	forwarder *Forwarder
	fetching  context.Context // nil while the core is stopped
	warning   rate.Sometimes
	writes    chan struct{} // semaphore
}

var (
	_ async.Inheritor = (*asyncRunner)(nil)
	_ async.Pacer     = (*asyncRunner)(nil)
	_ async.Sizer     = (*asyncRunner)(nil)
)

func newAsyncRunner(e *env, c *Callers) *asyncRunner {
	r := &asyncRunner{env: e, callers: c, warning: rate.Sometimes{Interval: 10 * time.Second}}
	var cfg async.Config
	if e.Async != nil {
		cfg = e.Async.CoreConfig(e.AsyncGiveUp)
	}
	r.core = async.New(cfg, r)
	r.writes = make(chan struct{}, max(2*cfg.MaxRunning, minWrites))
	return r
}

// Settings implements async.Zone.
func (r *asyncRunner) Settings(function string) async.Settings {
	f, _ := r.Catalog.Function(function)
	s := async.Settings{Controls: r.Catalog.Published(function).Controls, AtMostOnce: f.AtMostOnce, Web: f.Web != nil}
	s.MakesCalls = len(f.Calls) > 0
	tenant, _, _ := strings.Cut(function, "/")
	if a := r.Catalog.Account(tenant); a != nil {
		s.Tenant = async.TenantSettings{State: a.State, SinceMs: a.SinceMs, MaxRunning: a.Limits.MaxRunning}
	}
	return s
}

// KnowsRunning implements async.Zone.
func (r *asyncRunner) KnowsRunning(now time.Time) bool { return r.Loop.KnowsRunning(now) }

// Inherited implements async.Inheritor.
func (r *asyncRunner) Inherited(id string) bool {
	return r.Deps.Inherited != nil && r.Deps.Inherited(id)
}

// AsyncCapacity implements async.Sizer.
func (r *asyncRunner) AsyncCapacity() int {
	if r.Deps.AsyncCapacity == nil {
		return 0
	}
	return r.Deps.AsyncCapacity()
}

// AsyncWindow implements async.Pacer.
func (r *asyncRunner) AsyncWindow(attempts []string, runMs float64, allAside int) (waiting []string, window int) {
	if r.Deps.AsyncWindow == nil {
		return nil, math.MaxInt16
	}
	return r.Deps.AsyncWindow(attempts, runMs, allAside)
}

// step gives the core an event, and carries out its actions.
func (r *asyncRunner) step(ev *async.Event) {
	if r.fetching != nil && r.fetching.Err() != nil {
		r.fetching = nil
		r.step(&async.Event{Kind: async.EvStop})
	}
	actions := r.core.Step(time.Now(), ev, nil)
	for i := range actions {
		switch a := &actions[i]; a.Kind {
		case async.ActLoad, async.ActSave, async.ActFinish:
			r.Tasks.Go(func() { r.store(a) })
		case async.ActRun:
			r.run(a)
		case async.ActCancel:
			r.callers.cancelRun(a.Attempt.ID, a.Reason)
		case async.ActSettle:
			r.callers.Step(&callers.Event{Kind: callers.EvSettled, ID: a.Attempt.ID})
			if a.Response != nil {
				if node := callers.NodeToAck(a.Response, r.Zone); node != "" {
					r.Loop.Ack(node, a.Response.ID)
				}
			}
		}
	}
	for i := range actions {
		if a := &actions[i]; a.Kind == async.ActRun {
			r.step(&async.Event{Kind: async.EvDelivered, Op: a.Op})
		}
	}
}

func (r *asyncRunner) run(a *async.Action) {
	complete := func(response *wire.Response) {
		stale := response.Rejected && response.Code == api.CodeNotFound && !r.Catalog.Covers(a.Message.Accepted)
		r.step(&async.Event{Kind: async.EvResponse, Op: a.Op, Response: response, CatalogStale: stale})
	}
	respond := func(response *wire.Response) {
		if !r.isRemote(response) {
			complete(response)
			return
		}
		r.Tasks.Go(func() { // the final record must not refer to a result that this site lacks
			local := r.forwarder.copyResult(r.Tasks.Ctx, response, a.Attempt, time.Now())
			r.Loop.Do(func() { complete(local) })
		})
	}
	r.callers.arrive(&callers.Arrival{Call: a.Attempt, Async: true, Held: a.Held, Respond: respond})
}

// store carries out an action in the queue, off the loop. A write continues during a shutdown.
func (r *asyncRunner) store(a *async.Action) {
	parent := r.Tasks.Ctx
	if a.Kind != async.ActLoad {
		parent = context.WithoutCancel(parent)
		r.writes <- struct{}{}
		defer func() { <-r.writes }()
	}
	ctx, cancel := stall.WithTimeout(parent, storeTimeout)
	defer cancel()
	var ev *async.Event
	switch a.Kind {
	case async.ActSave:
		ev = r.Async.Save(ctx, a)
	case async.ActFinish:
		if r.Catalog.Account(a.Message.Call.Tenant).Gone() { // neither a destination nor a dead letter
			a.FollowUp = &async.FollowUp{}
		}
		ev = r.Async.Finish(ctx, a, r.Catalog, r.Results)
	default:
		if ev = r.Async.Load(ctx, a); ev.Message != nil {
			r.identify(ctx, ev.Message.Call)
		}
	}
	if ev.Err != nil && parent.Err() == nil {
		r.warning.Do(func() {
			r.Log.Warn("the asynchronous queue has failed a step; retrying", "step", a.String(), "err", ev.Err)
		})
	}
	r.Loop.Do(func() { r.step(ev) })
}

// Purged tells the core of asynchronous calls that a tenant's calls were removed from the queue.
func (c *Callers) Purged(tenant string) {
	c.async.step(&async.Event{Kind: async.EvPurged, Tenant: tenant})
}

// CancelAll passes a stored cancellation to the core of asynchronous calls.
func (c *Callers) CancelAll(x *async.Cancellation) {
	c.async.step(&async.Event{Kind: async.EvCancelAll, Cancellation: x})
}

// Queue returns the core of asynchronous calls, for reading.
func (c *Callers) Queue() *async.Queue { return c.async.core }
