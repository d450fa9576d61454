// Package predictor runs a zone's learner in a dedicated goroutine, so that training never delays a decision. The
// leader and its standbys each train on the zone's sample stream. The package also stores checkpoints, sends trees to
// the coordinator, and adopts the shared model. zoned calls it; Trainer is safe for concurrent use.
package predictor

import (
	"encoding/hex"
	"fmt"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/base/tasks"
	"github.com/rubato-faas/rubato/internal/objectstore"
	"github.com/rubato-faas/rubato/learner"
	"github.com/rubato-faas/rubato/messaging"
	"github.com/rubato-faas/rubato/zonesched/activity"
	"github.com/rubato-faas/rubato/zonesched/admin"
)

// Config of a Trainer. zoned.Config describes Seed (PredictorSeed) and OfferInterval.
type Config struct {
	Zone, Scheduler string
	Seed            uint64
	OfferInterval   time.Duration
	// AdoptInterval is the least time between two versions of the shared model. 0 adopts each one.
	AdoptInterval time.Duration
}

func (c Config) learner() learner.Config {
	l := learner.DefaultConfig()
	l.Zone, l.Seed = c.Zone, c.Seed
	return l
}

// Deps are what a Trainer uses of its scheduler.
type Deps struct {
	Tasks  *tasks.Group
	Conn   *messaging.Conn
	Log    *slog.Logger
	Shared objectstore.Store // parts of the shared model, by digest
	Site   objectstore.Store // the zone's checkpoint
	Leads  func() bool
	// Publish receives each new forest, in order. It may block.
	Publish func(*learner.Forest)
}

const (
	mailboxSize = 1024
	// Building trees may take buildShare of a core, checked at throttleInterval. maxRegrow is the lowest rate, in rows
	// between trees.
	buildShare       = 0.05
	throttleInterval = 10 * time.Second
	maxRegrow        = 4096
)

// Trainer owns a zone's learner.
type Trainer struct {
	cfg     Config
	deps    Deps
	mailbox chan func()
	started time.Time
	blobs   blobs
	parts   partCache

	forest    atomic.Pointer[learner.Forest]
	stats     atomic.Pointer[learner.Stats]
	buildTime atomic.Int64 // nanoseconds spent on building trees
	adoptedAt atomic.Pointer[time.Time]
	adopting  atomic.Uint64 // latest version of the shared model that was adopted, or is being fetched
	position  atomic.Uint64

	// Owned by run.
	learner   *learner.Learner
	hour      *activity.Executions
	jobs      []*learner.Job // the last ones started
	built     chan struct{}  // closed when they are finished
	epoch     api.Epoch
	published uint64
}

// New returns an untrained Trainer.
func New(cfg Config, deps Deps) (*Trainer, error) {
	l, err := learner.New(cfg.learner())
	if err != nil {
		return nil, fmt.Errorf("zoned learner: %w", err)
	}
	t := &Trainer{
		cfg: cfg, deps: deps, mailbox: make(chan func(), mailboxSize), started: time.Now().UTC().Truncate(time.Second),
		blobs: blobs{deps.Shared}, learner: l, hour: activity.NewExecutions(),
	}
	t.stats.Store(&learner.Stats{})
	return t, nil
}

// Start starts the trainer's goroutines.
func (t *Trainer) Start() {
	t.deps.Tasks.Go(t.run)
	t.deps.Tasks.Go(t.throttleBuilds)
	t.deps.Tasks.Go(func() { t.persist(t.deps.Tasks.Ctx) })
}

// Learn queues a batch of the sample stream. It never waits, and drops the batch if the mailbox is full: the learner
// does not need every sample.
func (t *Trainer) Learn(b *wire.Batch) {
	select {
	case t.mailbox <- func() { t.learn(b) }:
	default:
	}
}

// Position returns the number of the next record of the sample stream; see wire.Batch.
func (t *Trainer) Position() uint64 { return t.position.Load() }

// Forest returns the forest in use, or nil before the first one.
func (t *Trainer) Forest() *learner.Forest { return t.forest.Load() }

// Stats returns the learner's statistics as of the last published forest. It does not block.
func (t *Trainer) Stats() learner.Stats { return *t.stats.Load() }

// View returns the predictor's current state, which is empty once the scheduler has stopped.
func (t *Trainer) View() admin.ModelView {
	v := admin.ModelView{Zone: t.cfg.Zone, Name: t.cfg.Scheduler, Trees: map[string]int{}}
	var digest [32]byte
	var stats learner.Stats
	var forest *learner.Forest
	if t.do(func(l *learner.Learner) { digest, stats, forest = l.Digest(), l.Stats(), l.Snapshot() }) {
		v.Digest, v.Stats = hex.EncodeToString(digest[:]), stats
		for _, tree := range forest.Trees() {
			v.Trees[tree.Zone]++
		}
	}
	return v
}

// Hour returns the latencies of the function "tenant/name" in the last hour.
func (t *Trainer) Hour(function string) (admin.HourView, error) {
	var minutes []activity.ExecMinute
	if !t.do(func(*learner.Learner) { minutes = t.hour.Of(time.Now(), function) }) {
		return admin.HourView{}, fmt.Errorf("%w: the scheduler has stopped", api.ErrUnavailable)
	}
	return admin.HourView{Zone: t.cfg.Zone, Since: t.started, Minutes: minutes}, nil
}

// do runs f in the trainer's goroutine and waits for it. If it returns false, f may still run: do not read what f
// writes.
func (t *Trainer) do(f func(*learner.Learner)) bool {
	ctx, done := t.deps.Tasks.Ctx, make(chan struct{})
	return tasks.Send(ctx, t.mailbox, func() { f(t.learner); close(done) }) && tasks.Await(ctx, done)
}

func (t *Trainer) run() {
	for {
		select {
		case f := <-t.mailbox:
			f()
			if len(t.mailbox) == 0 {
				t.publish()
			}
		case <-t.deps.Tasks.Ctx.Done():
			return
		}
	}
}

// publish publishes a new forest, if something was learned since the last one.
func (t *Trainer) publish() {
	if t.learner.Seq() == t.published {
		return
	}
	t.published = t.learner.Seq()
	forest, stats := t.learner.Snapshot(), t.learner.Stats()
	t.forest.Store(forest)
	t.stats.Store(&stats)
	t.deps.Publish(forest)
}

func (t *Trainer) learn(b *wire.Batch) {
	if b.Epoch.Compare(t.epoch) < 0 {
		return // from a leader that was replaced
	}
	t.epoch = b.Epoch
	now := time.Now()
	for i := range b.Records {
		if s := b.Records[i].Sample; s != nil {
			t.hour.Add(now, s)
		}
	}
	for _, s := range downsample(b.Records, t.learner.Stats().Usable) {
		if t.learner.JobsDue() && slices.Equal(t.learner.Jobs(), t.jobs) {
			<-t.built // this sample needs their trees
		}
		t.learner.Learn(s)
		t.build()
	}
	t.position.Store(b.First + uint64(len(b.Records)))
}

// build starts the learner's new jobs, if there are any. They run in the background, since a tree takes milliseconds,
// and samples and queries would wait.
func (t *Trainer) build() {
	if slices.Equal(t.learner.Jobs(), t.jobs) {
		return
	}
	jobs, built := slices.Clone(t.learner.Jobs()), make(chan struct{})
	t.jobs, t.built = jobs, built
	t.deps.Tasks.Go(func() {
		started := time.Now()
		for _, j := range jobs {
			j.Build()
		}
		close(built)
		if len(jobs) == 1 { // early trees do not count: they take little time, and must not become slower
			t.buildTime.Add(int64(time.Since(started)))
		}
	})
}

// throttleBuilds keeps the CPU time for building trees below buildShare.
func (t *Trainer) throttleBuilds() {
	for last, spent := time.Now(), t.buildTime.Load(); tasks.Sleep(t.deps.Tasks.Ctx, throttleInterval); {
		now, total := time.Now(), t.buildTime.Load()
		share := float64(total-spent) / float64(now.Sub(last))
		last, spent = now, total
		t.do(func(l *learner.Learner) {
			if rows := throttledRegrow(l.Regrow(), share); rows != l.Regrow() {
				l.SetRegrow(rows)
			}
		})
	}
}

// throttledRegrow returns the new number of rows between trees, when building them takes this share of a core.
// It doubles above buildShare. It halves, down to the default, below a quarter of buildShare.
func throttledRegrow(rows int, share float64) int {
	switch least := learner.DefaultConfig().Regrow; {
	case share > buildShare:
		return min(2*rows, maxRegrow)
	case share < buildShare/4 && rows > least:
		return max(rows/2, least)
	}
	return rows
}
