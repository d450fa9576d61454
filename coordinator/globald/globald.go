// Package globald is the shell of a coordinator replica. It opens the replicated log and runs the planner on one
// goroutine. While its replica leads, it answers the zones' requests and carries out the planner's actions:
// it commits the table of shares, merges the zones' trees, and commits the new manifest.
//
// No call waits for it, and no message of a single call comes here. Run owns all goroutines and returns when they
// have ended.
package globald

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/coordinator"
	"github.com/rubato-faas/rubato/coordinator/catalog"
	"github.com/rubato-faas/rubato/coordinator/raftlog"
	"github.com/rubato-faas/rubato/learner"
	"github.com/rubato-faas/rubato/messaging"
	"github.com/rubato-faas/rubato/objectstore"
	"github.com/rubato-faas/rubato/objectstore/tidy"
)

// Config of one coordinator replica.
type Config struct {
	Raft    raftlog.Config
	Planner coordinator.Config
	// PoolLimit is the number of trees that the shared model keeps.
	PoolLimit int
	// AnnounceEvery is the interval at which the leader repeats its announcement, for zones that missed it.
	AnnounceEvery time.Duration
	// SweepEvery is the interval at which the leader looks for trees and artifacts that nothing uses.
	SweepEvery time.Duration
	// KeepArtifacts is how long an unused artifact is kept. It gives time to notice that a catalogue was lost.
	KeepArtifacts time.Duration
	// KeepModels is the same for trees and manifests, since they may be on their way into a shared model.
	KeepModels time.Duration
}

// DefaultConfig sets everything except the replica's identity.
func DefaultConfig() Config {
	return Config{
		Raft: raftlog.DefaultConfig(), Planner: coordinator.DefaultConfig(),
		PoolLimit: 128, AnnounceEvery: 2 * time.Second,
		SweepEvery: time.Hour, KeepArtifacts: 24 * time.Hour, KeepModels: 30 * time.Minute,
	}
}

// Validate reports all faults.
func (c *Config) Validate() error {
	errs := []error{c.Raft.Validate(), c.Planner.Validate()}
	if c.PoolLimit < 1 || c.PoolLimit > learner.MaxPool {
		errs = append(errs, fmt.Errorf("%w: pool limit %d: want 1-%d", api.ErrInvalid, c.PoolLimit, learner.MaxPool))
	}
	if c.AnnounceEvery < 10*time.Millisecond {
		errs = append(errs, fmt.Errorf("%w: announce every %v: want at least 10ms", api.ErrInvalid, c.AnnounceEvery))
	}
	if c.SweepEvery <= 0 {
		errs = append(errs, fmt.Errorf("%w: sweep every %v: want more than 0", api.ErrInvalid, c.SweepEvery))
	}
	return errors.Join(errs...)
}

// Deps are the services that a coordinator uses.
type Deps struct {
	Bus       messaging.Bus
	Models    objectstore.Store // trees, scorecards and manifests
	Artifacts objectstore.Store // contains artifacts of functions, and other objects
	Raft      raftlog.Deps
	Log       *slog.Logger
	// Connected reports whether Bus is connected. Nil means always.
	Connected func() bool
	// Checkup returns what the replica says about itself. It may be nil.
	Checkup func() *wire.Checkup
	// Merging, if set, is called during a merge, when the new manifest is stored but not yet committed.
	// It is for chaos tests.
	Merging func(digest string)
}

// Limits.
const (
	mailboxSize    = 1024
	requestTimeout = 10 * time.Second
	mergeTimeout   = 20 * time.Second
)

// Daemon runs one replica.
type Daemon struct {
	cfg   Config
	deps  Deps
	log   *raftlog.Log
	core  *coordinator.Planner
	mail  chan func()
	ctx   context.Context
	stop  context.CancelFunc
	tasks sync.WaitGroup

	// Owned by the loop.
	leads    bool
	deaf     int // announcements in a row that were due while the bus was away
	leadSubs []messaging.Subscription
	known    map[string]bool // zones of the catalogue
	adding   map[string]bool
	acts     []coordinator.Action
	wake     *time.Timer
	seq      uint64
	merges   uint64
	swept    time.Time
	sweeping bool
	lost     lookout

	codeless atomic.Pointer[[]string] // functions without code, as the last look found them

	models, artifacts tidy.Shelf
	room              room
	secret            sync.Mutex // held during ensureSecret
}

// New opens the log; Run starts the replica.
func New(cfg Config, deps Deps) (*Daemon, error) {
	if err := cfg.Validate(); err != nil {
		return nil, fmt.Errorf("globald config: %w", err)
	}
	core, err := coordinator.New(cfg.Planner)
	if err != nil {
		return nil, err
	}
	d := &Daemon{
		cfg: cfg, deps: deps, core: core, mail: make(chan func(), mailboxSize), wake: time.NewTimer(time.Hour),
		known: map[string]bool{}, adding: map[string]bool{}, room: newRoom(),
	}
	d.models = tidy.Shelf{
		Store: deps.Models, Prefix: objectstore.ModelKey(""), Named: d.named(modelsNamed), Keep: cfg.KeepModels,
	}
	d.artifacts = tidy.Shelf{
		Store: deps.Artifacts, Prefix: "t/", Ours: objectstore.IsArtifact, Named: d.named(artifactsNamed),
		Keep: cfg.KeepArtifacts,
	}
	d.ctx, d.stop = context.WithCancel(context.Background())
	deps.Raft.Log, deps.Raft.CheckReaders = deps.Log, d.checkReaders
	deps.Raft.LeaderChanged = func(_ string, mine bool) { d.call(func() { d.lead(mine) }) }
	if d.log, err = raftlog.Open(cfg.Raft, deps.Raft); err != nil {
		d.stop()
		return nil, err
	}
	return d, nil
}

// Run serves until ctx ends. Then it transfers leadership and closes the log.
func (d *Daemon) Run(ctx context.Context) error {
	subs, err := d.open(map[string]messaging.Handler{
		wire.SubjectDigest: d.onDigest, wire.SubjectUpdate: d.onUpdate, wire.SubjectAnnounce: d.onAnnounce,
	})
	if err != nil {
		return errors.Join(err, d.close())
	}
	announce := time.NewTicker(d.cfg.AnnounceEvery)
	defer announce.Stop()
	for running := true; running; {
		select {
		case f := <-d.mail:
			f()
		case <-d.wake.C:
			d.step(&coordinator.Event{Kind: coordinator.Tick})
		case <-d.log.Applied():
			d.catalogChanged()
		case <-announce.C:
			d.announce()
			d.handOver()
			d.sweep()
			d.look()
		case <-ctx.Done():
			running = false
		case <-d.ctx.Done():
			running = false
		}
	}
	d.closeSubs(subs)
	d.closeSubs(d.leadSubs)
	err = d.close()
	d.tasks.Wait()
	return err
}

// Kill stops the replica at once, without transferring leadership. It is for chaos tests.
func (d *Daemon) Kill() { d.stop() }

// close transfers leadership, unless the replica was killed, and stops what still runs.
func (d *Daemon) close() error {
	ctx, cancel := context.WithTimeout(context.Background(), requestTimeout)
	defer cancel()
	if _, mine := d.log.Leader(); mine && d.ctx.Err() == nil {
		if err := d.log.TransferLeadership(ctx); err != nil {
			d.deps.Log.Debug("leadership not transferred", "err", err)
		}
	}
	d.stop()
	return d.log.Close(ctx)
}

// Leads reports whether this replica leads, as far as it knows.
func (d *Daemon) Leads() bool { _, mine := d.log.Leader(); return mine }

// ID returns the replica's name.
func (d *Daemon) ID() string { return d.cfg.Raft.ID }

// Log returns the replicated log, for tests and tools.
func (d *Daemon) Log() *raftlog.Log { return d.log }

// Ready returns the reason why the replica cannot serve. It returns nil if the replica leads or follows a leader.
func (d *Daemon) Ready() error {
	if !d.connected() {
		return fmt.Errorf("%w: the coordinator is not connected to the bus", api.ErrUnavailable)
	}
	if leader, _ := d.log.Leader(); leader == "" {
		return fmt.Errorf("%w: the coordinator has no leader", api.ErrUnavailable)
	}
	return nil
}

func (d *Daemon) connected() bool { return d.deps.Connected == nil || d.deps.Connected() }

// maxDeaf is how many announcements a leader may miss before it transfers leadership.
const maxDeaf = 3

// handOver transfers leadership if this replica has not reached the bus for a while. Raft does not need the bus,
// but without it no zone hears this leader.
func (d *Daemon) handOver() {
	if !d.leads || d.connected() {
		d.deaf = 0
		return
	}
	if d.deaf++; d.deaf < maxDeaf {
		return
	}
	d.deaf = 0
	d.task(func() {
		ctx, cancel := context.WithTimeout(d.ctx, requestTimeout)
		defer cancel()
		d.deps.Log.Warn("no connection to the bus: another replica should lead",
			"replica", d.cfg.Raft.ID, "err", d.log.TransferLeadership(ctx))
	})
}

func (d *Daemon) call(f func()) bool {
	select {
	case d.mail <- f:
		return true
	case <-d.ctx.Done():
		return false
	}
}

func (d *Daemon) task(f func()) {
	d.tasks.Add(1)
	go func() { defer d.tasks.Done(); f() }()
}

func (d *Daemon) open(routes map[string]messaging.Handler) ([]messaging.Subscription, error) {
	var subs []messaging.Subscription
	for subject, h := range routes {
		s, err := d.deps.Bus.Subscribe(subject, "", h)
		if err != nil {
			d.closeSubs(subs)
			return nil, fmt.Errorf("globald subscribe %s: %w", subject, err)
		}
		subs = append(subs, s)
	}
	return subs, nil
}

func (d *Daemon) closeSubs(subs []messaging.Subscription) {
	for _, s := range subs {
		if err := s.Stop(); err != nil && !errors.Is(err, messaging.ErrClosed) {
			d.deps.Log.Debug("stop subscription", "err", err)
		}
	}
}

// lead starts or stops answering the zones.
func (d *Daemon) lead(mine bool) {
	if mine == d.leads {
		return
	}
	d.leads = mine
	d.closeSubs(d.leadSubs)
	d.leadSubs = nil
	if mine {
		subs, err := d.open(map[string]messaging.Handler{
			wire.SubjectControl: d.onControl, wire.SubjectCatalog: d.onCatalog, wire.SubjectStatus: d.onStatus,
		})
		if err != nil {
			d.deps.Log.Error("coordinator leader cannot subscribe", "err", err)
		}
		d.leadSubs = subs
		d.upgradeSecret()
	}
	d.catalogChanged()
	d.step(&coordinator.Event{Kind: coordinator.LeaderChanged, Leading: mine})
}

func (d *Daemon) step(ev *coordinator.Event) {
	d.acts = d.core.Step(time.Now(), ev, d.acts[:0])
	for i := range d.acts {
		d.carryOut(d.acts[i])
	}
	clear(d.acts)
}

func (d *Daemon) carryOut(a coordinator.Action) {
	switch a.Kind {
	case coordinator.Wake:
		d.wake.Reset(a.After)
	case coordinator.ProposeShares:
		d.commit(catalog.Command{Kind: catalog.PutShares, Shares: a.Shares}, nil)
	case coordinator.ForgetZone:
		d.deps.Log.Info("silent zone removed from the catalogue", "zone", a.Zone, "for", coordinator.ForgetAfter)
		d.commit(catalog.Command{Kind: catalog.DeleteZone, Name: a.Zone}, nil)
	case coordinator.Merge:
		d.task(func() {
			err := d.merge(a.Updates)
			if err != nil && d.ctx.Err() == nil {
				d.deps.Log.Warn("cannot merge the zones' trees", "replica", d.cfg.Raft.ID, "err", err)
			}
			d.call(func() {
				if err == nil {
					d.merges++
				}
				d.step(&coordinator.Event{Kind: coordinator.MergeDone, MergeID: a.MergeID, OK: err == nil})
			})
		})
	}
}

// commit proposes a command without blocking the loop. The loop learns of success by the change of the catalogue.
// If then is given, it runs on the loop afterwards, also after a failure.
func (d *Daemon) commit(cmd catalog.Command, then func()) {
	d.task(func() {
		ctx, cancel := context.WithTimeout(d.ctx, requestTimeout)
		defer cancel()
		if r, err := d.log.Apply(ctx, cmd); err != nil || r.Code != api.CodeOK {
			d.deps.Log.Debug("not committed", "command", cmd.String(), "code", r.Code, "message", r.Message, "err", err)
		}
		if then != nil {
			d.call(then)
		}
	})
}

// catalogChanged tells the planner and the zones what the catalogue has now.
func (d *Daemon) catalogChanged() {
	var zones []string
	var shares []api.Share
	if err := d.log.ReadStale(func(c *catalog.Catalog) {
		for _, z := range c.Zones() {
			zones = append(zones, z.Name)
		}
		shares = c.Shares()
	}); err != nil {
		d.deps.Log.Error("cannot read the catalogue", "replica", d.cfg.Raft.ID, "err", err)
		return
	}
	clear(d.known)
	for _, z := range zones {
		d.known[z] = true
	}
	d.step(&coordinator.Event{Kind: coordinator.ZonesChanged, Zones: zones})
	d.step(&coordinator.Event{Kind: coordinator.SharesChanged, Shares: shares})
	d.announce()
	d.look()
}

// announce tells all zones the state of the catalogue. They fetch what they lack.
func (d *Daemon) announce() {
	if !d.leads {
		return
	}
	if a, err := d.announcement(); err == nil {
		d.send(wire.SubjectAnnounce, &a)
	}
}

func (d *Daemon) announcement() (wire.Announce, error) {
	d.seq++
	a := wire.Announce{CoordinatorSeq: d.seq}
	err := d.log.ReadStale(func(c *catalog.Catalog) {
		a.CatalogRev, a.Shares = c.Revision(), c.Shares()
		if p := c.Pool(); p != nil && p.Version == d.lost.whole {
			a.PoolVersion, a.PoolDigest = p.Version, p.Digest
		}
	})
	if len(a.Shares) > announcedShares && d.core.AllPullShares() {
		a.Shares, a.PullShares = nil, true
	}
	return a, err
}

// announcedShares is the largest table that all zones get, in rows. The table grows with the number of zones, so the
// bytes to all of them would grow with its square.
const announcedShares = 16

func (d *Daemon) send(subject string, v any) {
	b, err := wire.Encode(v)
	if err == nil {
		err = d.deps.Bus.Publish(subject, b)
	}
	if err != nil && d.ctx.Err() == nil {
		d.deps.Log.Warn("cannot send a message", "subject", subject, "err", err)
	}
}
