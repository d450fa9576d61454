// Package session follows each call from its caller to the zone's core and back: to the leader and on to the next one,
// through the queue of asynchronous calls, to other zones, and for the rest of a streamed response. It is the shell of
// the cores delivery, callers and async, and decides nothing about where calls run.
//
// zoned calls it. Methods marked "on the loop" must be called from a function that Loop runs; all others are safe
// for concurrent use.
package session

import (
	"context"
	"errors"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/base/handover"
	"github.com/rubato-faas/rubato/internal/base/tasks"
	"github.com/rubato-faas/rubato/internal/objectstore"
	"github.com/rubato-faas/rubato/messaging"
	"github.com/rubato-faas/rubato/zonesched"
	"github.com/rubato-faas/rubato/zonesched/admin"
	"github.com/rubato-faas/rubato/zonesched/asyncq"
	"github.com/rubato-faas/rubato/zonesched/callers"
	"github.com/rubato-faas/rubato/zonesched/zoned/catalogcache"
)

// Config has the settings of zoned.Config and zonesched.Config with the same names.
type Config struct {
	Zone, Site                                      string
	AskAfter, AsyncGiveUp, DispatchGrace, CopiesFor time.Duration
}

// Loop owns the zone's core. It runs functions one at a time, in the order of their arrival.
type Loop interface {
	// Do queues f. It returns false if the scheduler has stopped.
	Do(f func()) bool
	// Run is Do for work that the calls in progress limit. It never waits, and runs f at once if the loop is free.
	Run(f func()) bool
	// Wait queues f and waits for it. After an error, f may still run.
	Wait(ctx context.Context, f func()) error
	// Step gives the core an event. Call it on the loop.
	Step(ev *zonesched.Event)
	// Ack tells a node that it may forget a completed call. Call it on the loop.
	Ack(node, id string)
	// KnowsRunning is zonesched.Inspector.KnowsRunning. Call it on the loop.
	KnowsRunning(now time.Time) bool
}

// Lifecycle tells how far the scheduler has started or shut down.
type Lifecycle interface {
	// Serving reports whether the scheduler accepts calls from its own gateway.
	Serving() bool
	// Closing reports whether it must pass new calls on to the next leader.
	Closing() bool
}

// Deps are what a Manager uses of its scheduler. Those from Async on are as in zoned.Deps; Cuts is not nil,
// and also grows while the leader misses pings.
type Deps struct {
	Tasks     *tasks.Group
	Conn      *messaging.Conn
	Log       *slog.Logger
	Loop      Loop
	Lifecycle Lifecycle
	Leader    *Leader // of this zone
	Catalog   *catalogcache.Cache
	Admin     *admin.Client
	// Inherited is zonesched.Inspector.Inherited, and is called on the loop. It may be nil.
	Inherited func(id string) bool
	// AsyncCapacity is that of zonesched.Inspector, and is called on the loop. It may be nil.
	AsyncCapacity func() int
	// AsyncWindow is that of zonesched.Inspector, and is called on the loop. It may be nil.
	AsyncWindow func(attempts []string, runMs float64, allAside int) (waiting []string, window int)
	// Send is Conn.Send for responses and cached results, which must keep their order with the loop's other messages. It
	// may be nil.
	Send func(subject string, message any)

	Async                *asyncq.Queue
	Results              objectstore.Store
	ObjectsAt, ResultsAt objectstore.Opener
	Cuts                 func() uint64
}

// env is what all parts of a Manager share.
type env struct {
	Config
	Deps
}

// Manager has the calls of one scheduler.
type Manager struct {
	// Callers are those who wait for this scheduler as the leader.
	Callers *Callers
	// Forwarder carries out the core's actions that concern other zones.
	Forwarder *Forwarder

	env       *env
	deliverer *deliverer
	toLeader  *target
	relays    chan struct{} // semaphore; see relayPull
	active    atomic.Int64  // calls of this scheduler's gateway
}

// New returns a Manager without calls.
func New(cfg Config, deps Deps) *Manager {
	if deps.Send == nil {
		deps.Send = deps.Conn.Send
	}
	e := &env{cfg, deps}
	m := &Manager{env: e, Callers: newCallers(e), relays: make(chan struct{}, maxRelays)}
	m.deliverer = &deliverer{env: e, local: m.Callers}
	m.Forwarder = newForwarder(e, m.deliverer)
	m.Callers.async.forwarder = m.Forwarder
	m.toLeader = e.ownZone()
	return m
}

// Routes returns the subscriptions of every scheduler.
func (m *Manager) Routes() []messaging.Route {
	relay := func(subject string) messaging.Route {
		r := messaging.OnRequest(m.env.Conn, subject, m.relayPull)
		r.Group = "pull"
		return r
	}
	return []messaging.Route{
		{Pattern: wire.SubjectLeader(m.env.Zone, "kept"), Handler: m.Callers.onResult},
		{Pattern: wire.SubjectForwardKept(m.env.Zone), Handler: m.Callers.onResult},
		relay(wire.SubjectForwardPull(m.env.Zone)), relay(wire.SubjectForwardExchange(m.env.Zone)),
		messaging.On(m.env.Conn, wire.SubjectGrants(m.env.Zone), m.Forwarder.onGrant),
	}
}

// LeaderRoutes returns the further subscriptions of the leader.
func (m *Manager) LeaderRoutes() []messaging.Route {
	zone, c := m.env.Zone, m.Callers
	return []messaging.Route{
		c.invokeRoute(wire.SubjectLeader(zone, "http"), false, false),
		c.invokeRoute(wire.SubjectForwardHTTP(zone), true, false),
		c.invokeRoute(wire.SubjectLeader(zone, "invoke"), false, false),
		c.invokeRoute(wire.SubjectLeader(zone, "resume"), false, true),
		c.invokeRoute(wire.SubjectForward(zone), true, false),
		c.invokeRoute(wire.SubjectForwardResume(zone), true, true),
		messaging.On(m.env.Conn, wire.SubjectLeader(zone, "cancel"), c.onCancel),
		messaging.On(m.env.Conn, wire.SubjectForwardCancel(zone), c.onForwardCancel),
		messaging.On(m.env.Conn, wire.SubjectPings(zone), m.env.sendReceipt),
		messaging.On(m.env.Conn, wire.SubjectReceipts(zone), m.Forwarder.onReceipt),
		messaging.On(m.env.Conn, wire.SubjectLeader(zone, "streamed"), m.Forwarder.onStreamed),
	}
}

// Idle reports whether no caller waits for this scheduler. Call it on the loop.
func (m *Manager) Idle() bool {
	return m.Callers.Core.Len() == 0 && m.active.Load() == 0 && m.Callers.Queue().Idle()
}

// Invoke runs a call to completion: here if this scheduler leads, else at the leader. An error becomes a response with
// a code. If ctx is done first, the call is canceled, even if it runs already.
//
// If the leader fails or is replaced, the call resumes at the next one, which learns from its nodes whether the call
// has run.
func (m *Manager) Invoke(ctx context.Context, inv *api.Invocation) *wire.Response {
	if err := m.env.Catalog.Ready(); err != nil {
		return callers.Rejection(inv.ID, api.CodeOf(err), err.Error(), 500)
	}
	// A nested call that has arrived just before the end of the term still moves to the next leader.
	if !m.env.Lifecycle.Serving() && (handover.FromContext(ctx) == nil || m.env.Leader.Mine()) {
		return callers.Rejection(inv.ID, api.CodeUnavailable, "the scheduler is starting or stopping", 500)
	}
	m.active.Add(1)
	defer m.active.Add(-1)
	resolved, err := m.env.Catalog.Resolve(inv)
	if err != nil {
		return callers.Rejection(inv.ID, api.CodeOf(err), err.Error(), 0)
	}
	resolved, resumed := takeOver(ctx, resolved)
	began := time.Now()
	response := m.deliverer.deliver(ctx, m.toLeader, resolved, resumed)
	if response == nil || inv.IdemKey == "" { // only a cached response can lack its result
		return response
	}
	return m.Forwarder.copyResult(ctx, response, resolved, began)
}

// Reasons for a cancellation.
const (
	onRequest = "canceled on request"
	byCaller  = "canceled by its caller"
)

// Cancel cancels a call anywhere in the zone. An asynchronous call gets its final record first, so it does not run when
// the queue delivers it later, even if the leader misses this cancellation.
func (m *Manager) Cancel(ctx context.Context, tenant, id string) error {
	e := m.env
	if e.Async != nil {
		err := e.Async.Cancel(ctx, tenant, id, &wire.Response{ID: id, Code: api.CodeCanceled, Message: onRequest})
		if err != nil && !errors.Is(err, api.ErrNotFound) { // the queue does not know synchronous calls
			return err
		}
	}
	if e.Leader.Mine() {
		return e.Loop.Wait(ctx, func() { m.Callers.cancel(id, onRequest) })
	}
	e.Conn.Send(wire.SubjectLeader(e.Zone, "cancel"), &wire.Cancel{ID: id})
	return nil
}
