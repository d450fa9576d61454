package zoned

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/time/rate"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/api/zoneview"
	"github.com/rubato-faas/rubato/internal/base/ops"
	"github.com/rubato-faas/rubato/internal/base/tasks"
	"github.com/rubato-faas/rubato/internal/base/timerheap"
	"github.com/rubato-faas/rubato/zonesched"
	"github.com/rubato-faas/rubato/zonesched/breaker"
	"github.com/rubato-faas/rubato/zonesched/callers"
	"github.com/rubato-faas/rubato/zonesched/zoned/session"
)

// mailboxSize bounds the loop's backlog. If it is full, senders wait: the loop takes microseconds per message.
const mailboxSize = 8192

var errStopped = fmt.Errorf("%w: the scheduler has stopped", api.ErrUnavailable)

// message is one task for the loop: a function, or else an event for the core.
type message struct {
	ev zonesched.Event
	do func()
}

// Stats are the core's counters and load.
type Stats struct {
	zoneview.Counters
	zoneview.Load
	Used    zoneview.Usage
	Waiting breaker.WaitingView
	Forest  breaker.ForestView
	// Results says how long the results of calls with an idempotency key are kept.
	Results      callers.Retention
	Demand       *zonesched.Demand // nil on a standby
	Backlog      int               // unfinished asynchronous calls, if KnowsBacklog
	KnowsBacklog bool
	failing      *map[string]int // see Daemon.FailingNodes
}

// scheduler feeds the core and executes its actions. It implements session.Loop and catalogcache.Listener.
type scheduler struct {
	*env
	sessions       *session.Manager
	purger         *purger
	batches        BatchHandler
	controls       func(function string) api.Controls
	copying        func() int // see api.Digest
	catalogRemarks func() []wire.Remark
	revision       func() uint64 // see api.ZoneHealth
	// failingSince has the time of the first announcement of each function in wire.Announce.Failing.
	failingSince map[string]time.Time
	mailbox      *tasks.Mailbox[message]
	stats        atomic.Pointer[Stats]
	drained      atomic.Bool // see api.Digest
	triggers     *triggers
	rejections   rate.Sometimes // limits the log messages about old nodes
	isolation    isolation
	trial        trialStore
	// historyFlushes asks persistHistories to store the histories now, and to reply.
	historyFlushes chan chan<- error

	// Owned by the loop.
	core      *zonesched.Zone
	view      *zonesched.Inspector // of core
	actions   []zonesched.Action
	timers    timerheap.Heap
	outbox    outbox
	busy      busyMeter
	digestSeq uint64
	settings  settings
	shares    shares
	history   history
	deny      denyList
	secrets   sealedSecrets
}

func newScheduler(e *env, handle func(*message)) (*scheduler, error) {
	core, err := zonesched.New(e.cfg.Sched)
	s := &scheduler{env: e, core: core, outbox: newOutbox(e, core)}
	s.mailbox = tasks.NewMailbox(e.tasks.Ctx, mailboxSize, handle)
	s.view = core.Inspect()
	s.busy.sampledAt = time.Now()
	s.settings.pending = map[string]*pendingSetting{}
	s.secrets.byID = map[string]api.Resource{}
	s.deny.sentAt, s.rejections.Interval = time.Now(), time.Minute
	s.trial.changed = make(chan struct{}, 1)
	s.historyFlushes = make(chan chan<- error)
	s.stats.Store(&Stats{})
	return s, err
}

// post queues an event for the core.
func (s *scheduler) post(ev zonesched.Event) { s.mailbox.Send(message{ev: ev}) }

func (s *scheduler) Do(f func()) bool { return s.mailbox.Send(message{do: f}) }

func (s *scheduler) Run(f func()) bool { return s.mailbox.Run(message{do: f}) }

func (s *scheduler) Wait(ctx context.Context, f func()) error {
	done := make(chan struct{})
	if !s.Do(func() { f(); close(done) }) {
		return errStopped
	}
	select {
	case <-done:
		return nil
	case <-s.tasks.Ctx.Done():
		return errStopped
	case <-ctx.Done():
		return fmt.Errorf("%w: %w", api.ErrDeadline, api.Hide(ctx.Err(), "the scheduler is busy; try again later"))
	}
}

// read returns the result of f, which runs on the loop.
func read[T any](ctx context.Context, s *scheduler, f func() T) (result T, err error) {
	var v T
	if err := s.Wait(ctx, func() { v = f() }); err != nil {
		return result, err // and not v, which the loop may still write
	}
	return v, nil
}

func (s *scheduler) Step(ev *zonesched.Event) {
	now := time.Now()
	s.actions = s.core.Step(now, ev, s.actions[:0])
	if s.deps.Tap != nil {
		s.deps.Tap(now, ev, s.actions)
	}
	for i := range s.actions {
		s.execute(now, &s.actions[i])
	}
	clear(s.actions)
}

func (s *scheduler) Ack(node, id string) { s.outbox.ack(node, id) }

func (s *scheduler) KnowsRunning(now time.Time) bool { return s.view.KnowsRunning(now) }

func (s *scheduler) FunctionsChanged(functions, published []api.Function, deleted []string) {
	ev := zonesched.Event{
		Kind: zonesched.EvFunctions, Functions: s.inZone(functions), Published: s.inZone(published), Deleted: deleted,
		MaxRunning: map[string]int{}, Restarts: map[string]uint64{}, Marks: map[string]api.Controls{},
	}
	for i := range functions {
		id := functions[i].ID()
		controls := s.controls(id)
		ev.Restarts[id] = controls.Restarts
		ev.Marks[id] = controls
		if controls.MaxRunning != nil {
			ev.MaxRunning[id] = *controls.MaxRunning
		}
	}
	s.post(ev)
	for i := range functions {
		s.triggers.tenantChanged(functions[i].Tenant)
	}
	for _, id := range deleted {
		tenant, _, _ := strings.Cut(id, "/")
		s.triggers.tenantChanged(tenant)
	}
}

// inZone resolves the patterns of zones.
func (s *scheduler) inZone(functions []api.Function) (local []api.Function) {
	for i := range functions {
		local = append(local, functions[i].InZone(s.cfg.Zone))
	}
	return local
}

func (s *scheduler) leads() bool { return !s.core.Epoch().IsZero() }

// lead starts to schedule under epoch. nextSample is the number of the term's first sample.
func (s *scheduler) lead(epoch api.Epoch, nextSample uint64) {
	s.outbox.samples, s.outbox.firstSample = nil, nextSample
	s.sessions.Callers.Step(&callers.Event{Kind: callers.EvLead, Epoch: epoch})
	// A scheduler that has seen no earlier leader cannot know that there was none: its lease may have expired.
	s.Step(&zonesched.Event{Kind: zonesched.EvLead, Epoch: epoch, Resumed: true})
	s.Step(&zonesched.Event{Kind: zonesched.EvConfirmed})
	s.applyShares()
}

func (s *scheduler) stepDown() {
	s.history = s.history.with(s.core)
	s.sessions.Forwarder.Abandon()
	s.Step(&zonesched.Event{Kind: zonesched.EvDepose})
	s.sessions.Callers.Step(&callers.Event{Kind: callers.EvDepose})
	s.outbox.samples = nil
	clear(s.settings.pending)
	s.trial.loaded = false
	s.trial.unsaved.Store(nil)
	s.stats.Store(&Stats{}) // the next leader reports the zone's
	s.applySettings()
}

func (s *scheduler) fireTimers(now time.Time) {
	for t := range s.timers.Expired(now) {
		s.Step(&zonesched.Event{Kind: zonesched.EvWake, ID: t.ID, Gen: t.Gen})
	}
}

func (s *scheduler) tick() {
	s.Step(&zonesched.Event{Kind: zonesched.EvTick})
	s.sender.offload.Store(s.busy.sample(time.Now()) >= offloadShare)
	s.noteTrial()
	s.confirmLeadership(time.Now())
	s.broadcastDenyList(time.Now())
	if c := s.view; s.leads() {
		results := s.sessions.Callers.Core.Retention(time.Now())
		q := s.sessions.Callers.Queue()
		s.stats.Store(&Stats{c.Counters(), s.load(), c.Usage(), c.WaitingBreaker(), c.ForestBreaker(), results,
			c.MeasureDemand(time.Now(), q.Due), q.Len(), q.Scanned(), new(c.FailingNodes())})
	}
}

// sendDigest reports the leader's load to the coordinator.
func (s *scheduler) sendDigest() {
	if !s.leads() {
		return
	}
	c, load := s.view, s.load()
	s.digestSeq++
	d := api.Digest{
		Zone: s.cfg.Zone, Tier: s.cfg.Sched.Tier, Region: s.cfg.Region, Site: s.cfg.Sched.Site,
		SiteRole: s.cfg.Sched.SiteRole,
		Epoch:    s.core.Epoch(), Seq: s.digestSeq,
		Slots: load.Slots, Busy: load.Busy, Queued: load.Queued, Delayed: load.Delayed, Kinds: c.Kinds(api.MaxNodeKinds),
		Policy: c.PolicyName(), Mode: c.Mode().String(), Guarded: c.WaitingBreaker().Stopped,
		Distrusted: c.ForestBreaker().Lost, Link: s.deps.LinkLoad(), Copying: s.copying(),
		Trial: c.TrialRuns(), Regions: s.regions.byDistance(), Drained: s.drained.Load(), Release: release(),
		Health: s.zoneHealth(), Leader: s.cfg.Name, Outages: c.Outages(time.Now()), Working: s.working(),
	}
	for _, f := range c.FunctionLoads(time.Now(), api.MaxDigestClasses) {
		d.Classes = append(d.Classes, api.ClassLoad{Class: f.Function, RatePerS: f.RatePerS, MeanMs: f.MeanMs})
	}
	c.RequestShares(time.Now(), &d)
	c.DescribeLinks(time.Now(), &d)
	s.conn.Send(wire.SubjectDigest, &d)
}

// release returns api.Digest.Release.
var release = sync.OnceValue(func() string { return ops.CurrentBuild().Short() })

// load counts the paced asynchronous calls as queued, since alerts and the plan for overflow must see a backlog.
func (s *scheduler) load() zoneview.Load {
	load := s.view.Load()
	load.Queued += s.sessions.Callers.Queue().Paced()
	return load
}
