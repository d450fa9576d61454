// Package zoned is the shell of a zone's scheduler. It runs the cores zonesched and callers on one goroutine, brings
// them events (calls, messages of nodes, models, the catalogue, time), and carries out their actions. Each call of its
// gateway has a courier of its own. zoned decides nothing about calls.
//
// It also takes part in the zone's election. Only the leader schedules. Standbys receive the same heartbeats and
// samples, so that a failover starts with current data. Run owns all goroutines and returns when they have ended.
package zoned

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/singleflight"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/learner"
	"github.com/rubato-faas/rubato/membership"
	"github.com/rubato-faas/rubato/messaging"
	"github.com/rubato-faas/rubato/objectstore"
	"github.com/rubato-faas/rubato/zonesched"
	"github.com/rubato-faas/rubato/zonesched/asyncq"
	"github.com/rubato-faas/rubato/zonesched/breaker"
	"github.com/rubato-faas/rubato/zonesched/callers"
	"github.com/rubato-faas/rubato/zonesched/courier"
)

// Config of one zone scheduler.
type Config struct {
	Zone   string `koanf:"zone" doc:"name of the zone"`
	Tier   string `koanf:"tier" doc:"edge or core"`
	Region string `koanf:"region" doc:"region of the zone"`
	// Name distinguishes this scheduler from its standbys.
	Name string `koanf:"name" doc:"name of this scheduler, unique in its zone"`
	// Dir keeps the copy of the catalogue, so that the zone can restart without the coordinator.
	Dir   string           `koanf:"dir" doc:"folder for the copy of the catalogue"`
	Sched zonesched.Config `koanf:"scheduler"`
	// SampleFlush is the longest time that a sample waits until its batch is published.
	SampleFlush time.Duration `koanf:"sample_flush" doc:"longest time that a sample waits to be published"`
	// ModelEvery is the interval at which the leader offers trees to the coordinator.
	ModelEvery time.Duration `koanf:"model_every" doc:"interval at which new trees are offered to the coordinator"`
	// ModelSeed decides the model's random draws, and where functions are in its tables. Somebody who knows it can
	// choose function names that push other tenants' functions out of these tables. A scheduler with another seed than its
	// zone's stored model starts untrained.
	ModelSeed uint64 `koanf:"model_seed" doc:"secret number, equal on all schedulers; set it if tenants may be hostile"`
	// DigestEvery is the interval of digests to the coordinator.
	DigestEvery time.Duration `koanf:"digest_every" doc:"interval of load digests to the coordinator"`
	// CatalogEvery is the interval at which the catalogue is fetched without an announcement.
	CatalogEvery time.Duration `koanf:"catalog_every" doc:"interval at which the catalogue is fetched"`
	// DrainTimeout limits the wait for running calls when the scheduler stops.
	DrainTimeout time.Duration `koanf:"drain_timeout" doc:"longest wait for running calls when stopping"`
	// HandOver has no effect.
	HandOver time.Duration `koanf:"hand_over" doc:"has no effect (0-1m)"`
	// AsyncGiveUp is the least time for which an asynchronous call is retried if its nodes return no result. After
	// that it ends as unavailable.
	AsyncGiveUp time.Duration `koanf:"async_give_up" doc:"least time to retry asynchronous calls without a result"`
	// AskAfter is the interval at which a scheduler asks a leader, of this zone or another, whether it still has a call
	// that was sent to it (default 2s). A call that died with its leader ends after twice that time. Smaller values
	// cost more messages, since each long call is asked for by itself.
	AskAfter time.Duration `koanf:"ask_after" doc:"interval at which a leader is asked whether it still has a call"`
	// LeaderTimeout is how long the leader may be silent before a standby replaces it (default 1s). Smaller values
	// replace leaders that are only slow. A leader whose process has ended is replaced at once.
	LeaderTimeout time.Duration `koanf:"leader_timeout" doc:"time without an answer after which a leader is replaced"`
}

// DefaultConfig sets everything except names and the folder.
func DefaultConfig() Config {
	return Config{
		Tier: "core", Region: "local", Sched: zonesched.DefaultConfig(), SampleFlush: 50 * time.Millisecond,
		ModelEvery: 30 * time.Second, ModelSeed: learner.DefaultConfig().Seed,
		DigestEvery: time.Second, CatalogEvery: 5 * time.Second,
		DrainTimeout: 20 * time.Second, HandOver: 10 * time.Second,
		AsyncGiveUp: 15 * time.Minute, AskAfter: 2 * time.Second, LeaderTimeout: time.Second,
	}
}

// Validate reports all faults.
func (c Config) Validate() error {
	_, tierErr := api.ParseTier(c.Tier)
	errs := []error{
		api.CheckName("zone", c.Zone), api.CheckName("name", c.Name), api.CheckName("region", c.Region),
		tierErr, c.Sched.Validate(),
	}
	if c.Dir == "" {
		errs = append(errs, fmt.Errorf("%w: dir: want a folder for the scheduler's state", api.ErrInvalid))
	}
	for name, d := range map[string]time.Duration{
		"sample_flush": c.SampleFlush, "model_every": c.ModelEvery, "digest_every": c.DigestEvery,
		"catalog_every": c.CatalogEvery, "async_give_up": c.AsyncGiveUp, "ask_after": c.AskAfter,
	} {
		if d < time.Millisecond {
			errs = append(errs, fmt.Errorf("%w: %s %v: want at least 1ms", api.ErrInvalid, name, d))
		}
	}
	if c.LeaderTimeout < 200*time.Millisecond {
		errs = append(errs, fmt.Errorf("%w: leader_timeout %v: want at least 200ms", api.ErrInvalid, c.LeaderTimeout))
	}
	if c.HandOver < 0 || c.HandOver > time.Minute {
		errs = append(errs, fmt.Errorf("%w: hand_over %v: want 0-1m", api.ErrInvalid, c.HandOver))
	}
	if c.DrainTimeout < 0 {
		errs = append(errs, fmt.Errorf("%w: drain_timeout %v: want at least 0", api.ErrInvalid, c.DrainTimeout))
	}
	return errors.Join(errs...)
}

// Deps are the services that a scheduler uses.
type Deps struct {
	Bus   messaging.Bus
	Store objectstore.Store // parts of models
	// Objects has the objects of this site: the zone's model, and what Fetch has copied.
	Objects objectstore.Store
	// Fetch copies an artifact to the site of this scheduler, if it has a link to the hub between. Otherwise it is nil.
	Fetch func(ctx context.Context, key string) error
	// Linked fails with api.ErrCutOff while this site does not reach the hub. It is nil at the hub.
	Linked func(ctx context.Context) error
	// LinkLoad returns what crosses the link to the hub, or nil if that is not known. It is called on the loop, and may be
	// nil itself.
	LinkLoad func() *api.LinkLoad
	Elector  membership.Elector
	// Lease is the life of a leader's lease in Elector. A slow leader that was replaced gets up to this time to answer
	// when it leads again.
	Lease time.Duration
	// Connected reports whether Bus is connected. Nil means always.
	Connected func() bool
	// Cuts counts how often Bus has lost its connection, and perhaps answers. Nil means that it never does.
	Cuts func() uint64
	// Results holds the payloads of synchronous calls that travel by reference. It tells whether two calls with one
	// idempotency key have the same payload. If it is nil, only the lengths are compared.
	Results objectstore.Store
	// ObjectsAt and ResultsAt open the stores of other sites.
	ObjectsAt, ResultsAt objectstore.Opener
	// Async keeps asynchronous calls. If it is nil, they are refused.
	Async *asyncq.Queue
	Log   *slog.Logger
	// Tap, if set, receives every step of the core, on the core's goroutine. It serves to record and replay.
	Tap func(now time.Time, ev *zonesched.Event, acts []zonesched.Action)
}

const (
	mailboxSize = 8192
	flushEvery  = 20 * time.Millisecond // interval of acknowledgements to nodes
)

// mail is one task for the loop: an event for the core, or a function that uses the daemon's state.
type mail struct {
	ev zonesched.Event
	do func()
}

// Daemon runs one scheduler.
type Daemon struct {
	cfg       Config
	deps      Deps
	mail      chan mail
	ctx       context.Context // ends when everything must stop
	stop      context.CancelFunc
	tasks     sync.WaitGroup
	tasksMu   sync.Mutex
	tasksOver bool // Run waits for the tasks; guarded by tasksMu

	role     currentRole
	toLeader *recipient
	learn    *learning
	copying  singleflight.Group // data of other sites
	catalog  *catalogCopy
	known    sync.Map // for gateways: "tenant/name" -> *api.Function, which is never modified
	// published has the published versions and aliases of known functions: "tenant/name" -> *api.Published.
	published sync.Map
	ready     atomic.Bool
	// leaving: HandOver was called. draining: no new calls are accepted, and accepted ones go on.
	leaving, draining atomic.Bool
	electing          context.Context // ends with the part in elections
	resign            context.CancelFunc
	promising         sync.Mutex   // guards the change of leaving and promised
	promised          atomic.Int64 // when this scheduler has promised to lead, in Unix ns
	invoking          atomic.Int64 // calls of this scheduler's gateway, and asynchronous ones without a record
	hello             atomic.Pointer[membership.Leadership]
	greeting          chan struct{}        // signals a new hello
	lost              atomic.Pointer[role] // the role whose leader has failed, while etcd has named no other
	replaced          replaced
	peers             peers
	tries             tries // of asynchronous calls that may have run, but returned nothing
	figures           atomic.Pointer[Figures]
	refusals          refusals
	logging           logTurns
	pulls             chan struct{} // see onPull

	// Owned by the loop.
	core    *zonesched.Zone
	acts    []zonesched.Action
	wakes   wakes
	callers *callers.Callers
	// deadlines are the timers of callers. They are separate from the core's, since a caller can have the ID of a call.
	deadlines wakes
	// forwards are the calls that another zone works on. Calling the entry ends the wait for the answer.
	forwards map[string]context.CancelCauseFunc
	// looked holds asynchronous calls whose record is being looked up, at most asyncq.Config.MaxRunning.
	// The value is true if the call was canceled meanwhile.
	looked    map[*asyncq.Item]bool
	acks      map[string][]string
	ackers    []string // keys of acks, in order of first use
	batch     []wire.Record
	batchFrom uint64 // number of batch[0] in the sample stream
	since     time.Time
	workedAt  time.Time
	led       []LeaderView
	forSubs   []messaging.Subscription
	leadEnd   context.CancelFunc
	// takeNoMore stops fetching asynchronous calls. Those that run go on.
	takeNoMore context.CancelFunc
	digest     uint64
	shares     shares
	// Settings of the operator. committed is what the catalogue had at revision settled.
	// ahead, by key, has those that are used already, but are not yet in the catalogue.
	committed settings
	settled   uint64
	ahead     map[string]*setting
}

// New prepares a scheduler; Run starts it.
func New(cfg Config, deps Deps) (*Daemon, error) {
	if err := cfg.Validate(); err != nil {
		return nil, fmt.Errorf("zoned config: %w", err)
	}
	d := &Daemon{
		cfg: cfg, deps: deps, mail: make(chan mail, mailboxSize), greeting: make(chan struct{}, 1),
		logging: newLogTurns(), pulls: make(chan struct{}, maxPulls),
		callers: callers.New(), forwards: map[string]context.CancelCauseFunc{},
		looked: map[*asyncq.Item]bool{}, acks: map[string][]string{},
	}
	if unused := cfg.Sched.Unused(); len(unused) > 0 {
		deps.Log.Warn("some scheduler settings have no effect with this configuration", "settings", unused)
	}
	d.cfg.Sched.Zone, d.cfg.Sched.Region = cfg.Zone, cfg.Region
	d.cfg.Sched.Tier, _ = api.ParseTier(cfg.Tier)
	d.role.Store(newRole(&courier.Seat{}))
	d.toLeader = d.ownLeader()
	d.ctx, d.stop = context.WithCancel(context.Background())
	d.electing, d.resign = context.WithCancel(d.ctx)
	var err error
	if d.core, err = zonesched.New(d.cfg.Sched); err != nil {
		return nil, err
	}
	if d.learn, err = newLearning(d); err != nil {
		return nil, err
	}
	d.catalog = newCatalogCopy(d)
	return d, nil
}

// Run serves until ctx ends. Then it finishes its calls (DrainTimeout), or leaves them to the next leader, and returns.
func (d *Daemon) Run(ctx context.Context) error {
	defer d.awaitTasks()
	defer d.stop()
	if err := d.catalog.load(); err != nil {
		return err
	}
	subs, err := d.subscribe()
	if err != nil {
		return err
	}
	defer stopAll(subs, d.deps.Log)
	d.task(func() {
		d.elect()
		d.follow()
	})
	d.task(d.learn.run)
	d.task(d.learn.pace)
	d.task(d.learn.preserve)
	d.task(d.catalog.run)
	d.task(d.catalog.saveRegularly)
	d.task(d.catalog.tidy)
	d.task(d.catalog.lend)
	d.task(d.watchLeader)
	d.task(d.fetchAnswers)
	d.loop(ctx)
	return nil
}

// takes reports whether this scheduler's gateway accepts calls.
func (d *Daemon) takes() bool { return d.ready.Load() && !d.draining.Load() }

// Kill stops the scheduler at once, as a crash would, without draining or telling anybody. It is for chaos tests.
func (d *Daemon) Kill() { d.stop() }

// task runs f on a goroutine that Run waits for. A message can still arrive while Run waits: its task is not counted,
// and ends at once, as the daemon's context has ended.
func (d *Daemon) task(f func()) {
	d.tasksMu.Lock()
	defer d.tasksMu.Unlock()
	if d.tasksOver {
		go f()
		return
	}
	d.tasks.Go(f)
}

func (d *Daemon) awaitTasks() {
	d.tasksMu.Lock()
	d.tasksOver = true
	d.tasksMu.Unlock()
	d.tasks.Wait()
}

// Ready returns the reason why the scheduler cannot serve calls now, or nil.
func (d *Daemon) Ready() error {
	if err := d.Catalogued(); err != nil {
		return err
	}
	if !d.takes() || d.leaving.Load() {
		return fmt.Errorf("%w: not serving (starting or stopping)", api.ErrUnavailable)
	}
	if r := d.role.Load(); r.Nobody() || r == d.lost.Load() {
		return fmt.Errorf("%w: zone %s has no leader", api.ErrUnavailable, d.cfg.Zone)
	}
	return nil
}

// Leader returns the zone's leader, and whether it is this scheduler.
func (d *Daemon) Leader() (name string, epoch api.Epoch, mine bool) {
	r := d.role.Load()
	return r.Leader, r.Epoch, r.Mine
}

// Zone returns the zone's name.
func (d *Daemon) Zone() string { return d.cfg.Zone }

// Model returns the learner's state: its position in the sample stream, digest and statistics.
func (d *Daemon) Model() ModelView { return d.learn.view() }

// Forest returns the model in use, or nil before the first one.
func (d *Daemon) Forest() *learner.Forest { return d.learn.forest.Load() }

// Figures are the core's counters and load, as of the last tick.
type Figures struct {
	zonesched.Counters
	zonesched.Load
	Used    zonesched.Used
	Waiting breaker.WaitingView
	Forest  breaker.ForestView
}

// Figures returns the leader's figures. They are zero on a standby, and before the first tick.
func (d *Daemon) Figures() Figures {
	if f := d.figures.Load(); f != nil {
		return *f
	}
	return Figures{}
}

// ModelStats returns the learner's statistics as of the last published forest.
func (d *Daemon) ModelStats() learner.Stats {
	if s := d.learn.stats.Load(); s != nil {
		return *s
	}
	return learner.Stats{}
}

func stopAll(subs []messaging.Subscription, log *slog.Logger) {
	for _, s := range subs {
		if err := s.Stop(); err != nil && !errors.Is(err, messaging.ErrClosed) {
			log.Debug("stop subscription", "err", err)
		}
	}
}
