// Package sim runs the production cores (zonesched, nodeagent, learner and coordinator) in virtual time. It simulates
// the rest: several zones with many nodes, messages that take time and can be lost, nodes that crash and restart,
// and functions whose run times come from a given ground truth with noise. It makes no scheduling decisions of its own,
// and never uses a bus, a disk or a real clock. Scenario files, traces and comparisons are in sim/scenario.
//
// A run depends only on its Config: the same Config gives the same Hash at any GOMAXPROCS. Each zone is a shard with
// its own heap, clock and random sources. Shards run in parallel for a window as long as the shortest link between two
// zones. Within a window, no zone can affect another. After it, messages between shards are delivered, in order of
// shards and of sending.
//
// Durations are virtual time. A World is not safe for concurrent use. Run itself uses several goroutines.
package sim

import (
	"context"
	"fmt"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/coordinator"
	"github.com/rubato-faas/rubato/internal/switchback"
	"github.com/rubato-faas/rubato/learner"
	"github.com/rubato-faas/rubato/zonesched"
)

// Step is one recorded step of a zone's core.
type Step struct {
	At      time.Time
	Event   zonesched.Event
	Actions []string
}

// World has zones and their nodes. If there are several zones, it also has a coordinator.
type World struct {
	eventsBefore uint64 // the last window

	cfg      Config
	shards   []*shard // one per zone
	coord    *coord   // nil if there is one zone
	zoneAt   map[string]int32
	fnAt     map[fnName]int32
	specs    []api.Function
	sets     []objects
	keys     map[keySet]popularity
	paths    map[[2]int32]*path // by sending and receiving zone
	between  path               // of all other pairs
	shortest int64              // lowest latency of all links, in ns
	now      int64
}

// fnName is a map key for functions. It avoids building a string for each look-up.
type fnName struct{ tenant, name string }

// start is the beginning of virtual time.
var start = time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)

// New creates a world. All zones have a leader, and all nodes are up.
func New(cfg Config) (*World, error) {
	if err := cfg.Validate(); err != nil {
		return nil, fmt.Errorf("sim: %w", err)
	}
	w := &World{cfg: cfg, zoneAt: map[string]int32{}, fnAt: map[fnName]int32{}}
	specs := make([]api.Function, len(cfg.Functions))
	for i := range cfg.Functions {
		specs[i] = cfg.Functions[i].Spec
		name := fnName{specs[i].Tenant, specs[i].Name}
		if _, twice := w.fnAt[name]; twice {
			return nil, fmt.Errorf("sim: %w: two functions have the name %s", api.ErrInvalid, specs[i].ID())
		}
		w.fnAt[name] = int32(i)
	}
	w.specs = specs
	for i := range cfg.Objects {
		w.sets = append(w.sets, makeObjects(&cfg.Objects[i], mix(cfg.Seed+uint64(i)*0x9e3779b97f4a7c15)))
	}
	var err error
	if w.keys, err = keySets(cfg.Streams); err != nil {
		return nil, fmt.Errorf("sim: %w", err)
	}
	w.makeLinks()
	for i := range cfg.Zones {
		name := cfg.Zones[i].Core.Zone
		if _, twice := w.zoneAt[name]; twice {
			return nil, fmt.Errorf("sim: %w: two zones have the name %s", api.ErrInvalid, name)
		}
		w.zoneAt[name] = int32(i)
	}
	for i := range cfg.Zones {
		s, err := newShard(w, int32(i))
		if err != nil {
			return nil, fmt.Errorf("sim: zone %s: %w", cfg.Zones[i].Core.Zone, err)
		}
		w.shards = append(w.shards, s)
	}
	if len(cfg.Zones) > 1 {
		if w.coord, err = newCoord(w); err != nil {
			return nil, fmt.Errorf("sim: %w", err)
		}
	}
	return w, nil
}

func (w *World) makeLinks() {
	w.paths, w.shortest, w.between = map[[2]int32]*path{}, int64(w.cfg.Between), path{latency: int64(w.cfg.Between)}
	for _, l := range w.cfg.Links {
		up, down := l.paths()
		w.paths[[2]int32{int32(l.A), int32(l.B)}], w.paths[[2]int32{int32(l.B), int32(l.A)}] = &up, &down
		w.shortest = min(w.shortest, int64(l.Latency))
	}
}

// path returns the way from one zone to another, or to the coordinator (-1).
func (w *World) path(from, to int32) *path {
	if p, ok := w.paths[[2]int32{from, to}]; ok {
		return p
	}
	return &w.between
}

// Now returns the virtual time since the beginning.
func (w *World) Now() time.Duration { return time.Duration(w.now) }

// Run advances virtual time to until.
func (w *World) Run(until time.Duration) {
	end := int64(until)
	for {
		first, any := int64(0), false
		for _, h := range w.heaps() {
			if len(h.heap) > 0 && (!any || h.heap[0].at < first) {
				first, any = h.heap[0].at, true
			}
		}
		if !any || first > end {
			break
		}
		stop := end + 1
		if len(w.shards) > 1 {
			stop = min(stop, first+w.shortest)
		}
		w.window(stop)
		w.exchange()
	}
	w.now = max(w.now, end)
	for _, s := range w.shards {
		s.now = w.now
	}
}

// Drain advances virtual time, a second at a time, until no call is open or the time is limit.
func (w *World) Drain(ctx context.Context, limit time.Duration) error {
	for w.Open() > 0 && w.Now() < limit && ctx.Err() == nil {
		w.Run(w.Now() + time.Second)
	}
	return ctx.Err()
}

func (w *World) heaps() []*eventLoop {
	all := make([]*eventLoop, 0, len(w.shards)+1)
	for _, s := range w.shards {
		all = append(all, &s.eventLoop)
	}
	if w.coord != nil {
		all = append(all, &w.coord.eventLoop)
	}
	return all
}

// minParallelEvents is how many events the last window must have had for goroutines to be worth their start.
const minParallelEvents = 128

// window lets every shard execute its events before stop. It does not matter which goroutine does it, because shards
// share no data that changes.
func (w *World) window(stop int64) {
	workers := min(runtime.GOMAXPROCS(0), len(w.shards))
	events := w.Events()
	isSmall := events-w.eventsBefore < minParallelEvents
	w.eventsBefore = events
	if workers == 1 || isSmall {
		for _, s := range w.shards {
			s.runUntil(stop)
		}
	} else {
		var next atomic.Int64
		var wg sync.WaitGroup
		for range workers {
			wg.Go(func() {
				for i := int(next.Add(1)) - 1; i < len(w.shards); i = int(next.Add(1)) - 1 {
					w.shards[i].runUntil(stop)
				}
			})
		}
		wg.Wait()
	}
	if w.coord != nil {
		w.coord.runUntil(stop)
	}
}

// message is a message to another zone, or to the coordinator (-1).
type message struct {
	at   int64
	to   int32
	kind kind
	body any
}

// exchange delivers the messages between shards. If events have the same time, messages come after the receiver's own
// events, in order of senders and of sending. So the result does not depend on how virtual time is divided into
// windows.
func (w *World) exchange() {
	for from, h := range w.heaps() {
		for i := range h.outbox {
			l := &h.outbox[i]
			to := &w.shards[max(l.to, 0)].eventLoop
			if l.to < 0 {
				to = &w.coord.eventLoop
			}
			h.sent++
			to.heap.push(event{at: l.at, seq: 1<<63 | uint64(from)<<48 | h.sent, kind: l.kind, ref: to.payloads.put(l.body)})
			*l = message{}
		}
		h.outbox = h.outbox[:0]
	}
}

// eventLoop is the virtual time of a shard: its clock, its future events, its messages to others, and the running hash.
// All components of a shard use the same one.
type eventLoop struct {
	now      int64
	seq      uint64
	heap     heap
	stale    int // lower bound on the stale events in the heap
	payloads arena
	outbox   []message
	sent     uint64
	hash     uint64
	events   uint64
	inCore   time.Duration // real time, see Costs

	zone      string
	violation string // the first broken invariant
}

// at schedules an event.
func (c *eventLoop) at(t int64, e event) {
	c.seq++
	e.at, e.seq = max(t, c.now), c.seq
	c.heap.push(e)
}

// call schedules a function.
func (c *eventLoop) call(t int64, f func()) { c.at(t, event{kind: evDo, ref: c.payloads.put(f)}) }

// executed adds an event to the trace hash. It leaves out the index of a payload, because that depends on the order of
// storage. The content of payloads is added where they are used.
func (c *eventLoop) executed(e *event) {
	c.events++
	h := fold(c.hash, uint64(e.at))
	h = fold(h, uint64(e.kind)<<56|uint64(uint32(e.node))<<24^uint64(e.gen))
	ref := e.ref
	if e.kind.hasPayload() {
		ref = 0
	}
	c.hash = fold(h, e.aux^uint64(uint32(ref)))
}

func (c *eventLoop) clock() time.Time { return start.Add(time.Duration(c.now)) }

func (c *eventLoop) violate(format string, args ...any) {
	if c.violation == "" {
		c.violation = fmt.Sprintf("at %v in zone %s: ", time.Duration(c.now), c.zone) + fmt.Sprintf(format, args...)
	}
}

// Hash returns a hash of all events so far: times, kinds, ids, and the decisions of the zones.
func (w *World) Hash() uint64 {
	h := uint64(foldBasis)
	for _, c := range w.heaps() {
		h = fold(h, c.hash)
	}
	return h
}

// Events returns the number of executed events.
func (w *World) Events() uint64 {
	n := uint64(0)
	for _, c := range w.heaps() {
		n += c.events
	}
	return n
}

// Violation returns the first broken invariant, or "" if there is none.
func (w *World) Violation() string {
	for _, s := range w.shards {
		if s.violation != "" {
			return s.violation
		}
	}
	return ""
}

// Core returns a zone's scheduler. Callers must not change it.
func (w *World) Core(zone int) *zonesched.Zone { return w.shards[zone].core }

// Prewarms returns how many sandboxes all zones have started without a call, since the beginning.
func (w *World) Prewarms() (n uint64) {
	for _, s := range w.shards {
		n += s.earlierPrewarms + s.core.Inspect().Counters().Prewarmed
	}
	return n
}

// Learned returns the state of a zone's learner. It is zero if the zone does not learn.
func (w *World) Learned(zone int) learner.Stats {
	if l := w.shards[zone].predictor.learner; l != nil {
		return l.Stats()
	}
	return learner.Stats{}
}

// Steps returns the recorded steps of a zone's core. It needs Config.Record.
func (w *World) Steps(zone int) []Step { return w.shards[zone].steps }

// Responses returns how many responses each call of a zone got. It needs Config.Keep.
func (w *World) Responses(zone int) map[string]int { return w.shards[zone].calls.responses }

// Executions returns how many executions of each call started on a zone's nodes. It needs Config.Keep.
func (w *World) Executions(zone int) map[string]int { return w.shards[zone].fleet.execs }

// Result returns the last response to a call, or nil if there is none yet. It needs Config.Keep.
func (w *World) Result(zone int, id string) *wire.Response { return w.shards[zone].calls.results[id] }

// OnResponse calls f for every response of a zone. Zones run in parallel, so the functions of two zones must not share
// data.
func (w *World) OnResponse(zone int, f func(id string)) { w.shards[zone].onResponse = f }

// FunctionStats returns the stats of each function in all zones, in the order of Config.Functions.
func (w *World) FunctionStats() []Stats {
	out := make([]Stats, len(w.cfg.Functions))
	for fn := range out {
		out[fn] = Total(w.RouteStats(fn))
	}
	return out
}

// RouteStats returns the stats of a function in all zones: first of the calls without a route, then of each of
// its Routes.
func (w *World) RouteStats(fn int) []Stats {
	out := make([]Stats, 1+len(w.cfg.Functions[fn].Routes))
	for _, s := range w.shards {
		for i := range out {
			out[i].Add(&s.calls.stats[fn][i])
		}
	}
	return out
}

// Open returns the number of calls without a response.
func (w *World) Open() int {
	n := 0
	for _, s := range w.shards {
		n += s.calls.open
	}
	return n
}

// At calls f at a time since the beginning, as an event of a zone. f may change only this zone.
func (w *World) At(zone int, t time.Duration, f func()) { w.shards[zone].call(int64(t), f) }

// ZoneNow returns the zone's own time, for functions passed to At.
func (w *World) ZoneNow(zone int) time.Duration { return time.Duration(w.shards[zone].now) }

// Invoke gives a zone a call. Its id must differ from those of all open calls. It must have no Payload: the
// simulator uses that for the call's ground truth.
func (w *World) Invoke(zone int, inv *api.Invocation) { w.shards[zone].invoke(inv) }

// Cancel cancels a call, as its caller would.
func (w *World) Cancel(zone int, id string) {
	w.shards[zone].step(&zonesched.Event{Kind: zonesched.EvCancel, ID: id, Reason: "canceled by its caller"})
}

// SetPredictor gives a zone's core a predictor.
func (w *World) SetPredictor(zone int, p zonesched.Predictor) { w.shards[zone].install(p) }

// Command sets a zone's policy and mode, as an operator would.
func (w *World) Command(zone int, name string, m zonesched.Mode) {
	cfg := w.cfg.Zones[zone].Core.PolicyConfig
	w.shards[zone].step(&zonesched.Event{Kind: zonesched.EvPolicy, PolicyName: name, PolicyConfig: cfg, Mode: m})
}

// StartTrial starts a policy trial in a zone.
func (w *World) StartTrial(zone int, plan api.TrialPlan) (err error) {
	s, core := w.shards[zone], &w.cfg.Zones[zone].Core
	if plan, err = switchback.Complete(plan); err == nil {
		plan.Start = s.clock()
		s.step(&zonesched.Event{
			Kind: zonesched.EvPolicy, PolicyName: core.Policy, PolicyConfig: core.PolicyConfig, Trial: &plan,
		})
	}
	return err
}

// Trial returns the results of a zone's policy trial, or nil.
func (w *World) Trial(zone int) *api.Trial {
	return w.shards[zone].core.Inspect().Trial(w.shards[zone].clock())
}

// Nodes returns the number of nodes of a zone.
func (w *World) Nodes(zone int) int { return len(w.shards[zone].fleet.nodes) }

// Crash kills the process of a zone's node.
func (w *World) Crash(zone, node int) { w.shards[zone].fleet.crash(int32(node)) }

// Restart starts a new process on a node that is down.
func (w *World) Restart(zone, node int) { w.shards[zone].fleet.restart(int32(node)) }

// coord is the coordinator's core, as a separate shard. Every zone is one message away. It plans shares and merges
// trees.
type coord struct {
	eventLoop
	w       *World
	planner *coordinator.Planner
	gen     uint32
	pool    poolState
	tables  int // committed so far
	rows    int // of all these tables
}

func newCoord(w *World) (*coord, error) {
	cfg := coordinator.DefaultConfig()
	// All zones offer their trees at the same time, so there is one pool for each round of offers.
	cfg.MergeInterval = 2 * time.Second
	p, err := coordinator.New(cfg)
	if err != nil {
		return nil, err
	}
	c := &coord{
		w: w, planner: p, pool: poolState{trees: map[string]*learner.Tree{}, updates: map[offerKey]learner.Update{}},
	}
	names := make([]string, len(w.cfg.Zones))
	for i := range w.cfg.Zones {
		names[i] = w.cfg.Zones[i].Core.Zone
	}
	c.step(&coordinator.Event{Kind: coordinator.ZonesChanged, Zones: names})
	c.step(&coordinator.Event{Kind: coordinator.LeaderChanged, Leading: true})
	return c, nil
}

func (c *coord) runUntil(stop int64) {
	for len(c.heap) > 0 && c.heap[0].at < stop {
		e := c.heap.pop()
		c.now = e.at
		switch e.kind {
		case evDigest:
			c.executed(&e)
			d := c.payloads.take(e.ref).(*api.Digest)
			c.hash = fold(fold(c.hash, d.Seq), uint64(d.Busy)<<32|uint64(d.Queued))
			c.step(&coordinator.Event{Kind: coordinator.DigestArrived, Digest: *d})
		case evOffer:
			c.executed(&e)
			c.offer(c.payloads.take(e.ref).(*offered))
		case evPlan:
			if e.gen == c.gen {
				c.executed(&e)
				c.step(&coordinator.Event{Kind: coordinator.Tick})
			}
		}
	}
}

func (c *coord) step(ev *coordinator.Event) {
	began := c.w.cfg.readStopwatch(c.now)
	actions := c.planner.Step(c.clock(), ev, nil)
	c.inCore += c.w.cfg.readStopwatch(c.now) - began
	for _, a := range actions {
		switch a.Kind {
		case coordinator.ProposeShares: // the simulated log commits at once
			a.Shares = coordinator.SortedShares(a.Shares, a.Unstored)
			c.tables, c.rows = c.tables+1, c.rows+len(a.Shares)
			for i := range c.w.shards {
				c.outbox = append(c.outbox, message{
					at: c.now + int64(c.w.cfg.Between), to: int32(i), kind: evShares, body: a.Shares,
				})
			}
			for i := range a.Shares {
				c.hash = fold(foldString(foldString(c.hash, a.Shares[i].From), a.Shares[i].To), uint64(a.Shares[i].Permille))
			}
			c.step(&coordinator.Event{Kind: coordinator.SharesChanged, Shares: a.Shares})
		case coordinator.Merge:
			c.merge(a.MergeID, a.Updates)
		case coordinator.Wake:
			c.gen++
			c.at(c.now+max(int64(a.After), 1), event{kind: evPlan, gen: c.gen})
		}
	}
}
