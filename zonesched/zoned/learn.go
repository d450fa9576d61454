package zoned

import (
	"encoding/hex"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/learner"
	"github.com/rubato-faas/rubato/membership"
	"github.com/rubato-faas/rubato/messaging"
	"github.com/rubato-faas/rubato/zonesched"
	"github.com/rubato-faas/rubato/zonesched/hour"
)

// learning runs the zone's learner on a goroutine of its own, so that it never delays a decision.
// The leader and its standbys learn from the sample stream only, each for itself. Each new forest reaches the core as an
// event.
type learning struct {
	d      *Daemon
	in     chan learnMail
	forest atomic.Pointer[learner.Forest]
	stats  atomic.Pointer[learner.Stats]
	since  time.Time

	// Owned by run.
	l         *learner.Learner
	hour      *hour.Functions
	jobs      []*learner.Job // given to the background last
	built     chan struct{}  // closed when jobs are finished
	building  atomic.Int64   // nanoseconds spent on growing trees
	epoch     api.Epoch
	published uint64
	parts     shelf         // of the shared model that was fetched last
	adopting  atomic.Uint64 // latest version of the shared model that was adopted, or is being fetched
	at        atomic.Uint64 // number of the next record of the sample stream; see Batch in api/wire
}

type learnMail struct {
	batch *wire.Batch
	do    func()
}

// Limits of the learner's mailbox, and of what it fetches.
const (
	learnMailbox   = 1024
	exportTrees    = 2
	modelObjectMax = 8 << 20
	modelOpTimeout = 10 * time.Second
	// Growing trees may take buildShare of a core, checked every paceEvery. maxRegrow is the slowest pace,
	// in rows between trees.
	buildShare = .05
	paceEvery  = 10 * time.Second
	maxRegrow  = 4096
)

func (c *Config) learner() learner.Config {
	l := learner.DefaultConfig()
	l.Zone, l.Seed = c.Zone, c.ModelSeed
	return l
}

func newLearning(d *Daemon) (*learning, error) {
	l, err := learner.New(d.cfg.learner())
	if err != nil {
		return nil, fmt.Errorf("zoned learner: %w", err)
	}
	return &learning{
		d: d, in: make(chan learnMail, learnMailbox), l: l,
		since: time.Now().UTC().Truncate(time.Second), hour: hour.New(), parts: shelf{by: map[string]part{}},
	}, nil
}

func (g *learning) put(m learnMail) bool {
	select {
	case g.in <- m:
		return true
	case <-g.d.ctx.Done():
		return false
	}
}

// ask runs f with the learner and waits for it. If it returns false, f may still run: do not read what f writes.
func (g *learning) ask(f func(*learner.Learner)) bool { return g.do(func() { f(g.l) }) }

// do is ask for the other parts that run owns.
func (g *learning) do(f func()) bool {
	ran := make(chan struct{})
	if !g.put(learnMail{do: func() { f(); close(ran) }}) {
		return false
	}
	select {
	case <-ran:
		return true
	case <-g.d.ctx.Done():
		return false
	}
}

func (g *learning) onBatch(m *messaging.Msg) {
	b, ok := decode[wire.Batch](g.d, m)
	if !ok || b.Zone != g.d.cfg.Zone || len(b.Records) > 2*wire.MaxBatch {
		return
	}
	// A batch with a higher epoch tells a leader that it was replaced. If etcd has told this scheduler nothing yet,
	// the batch tells that there is a leader.
	if r := g.d.role.Load(); (r.Mine || r.Nobody()) && b.Epoch.Compare(r.Epoch) > 0 {
		g.d.deps.Elector.Heard(membership.Leadership{Epoch: b.Epoch})
	}
	g.put(learnMail{batch: b})
}

func (g *learning) run() {
	for {
		select {
		case m := <-g.in:
			if m.do != nil {
				m.do()
			} else {
				g.learn(m.batch)
			}
			if len(g.in) == 0 {
				g.publish()
			}
		case <-g.d.ctx.Done():
			return
		}
	}
}

// publish gives the core a new forest, if something was learned since the last one.
func (g *learning) publish() {
	if g.l.Seq() == g.published {
		return
	}
	g.published = g.l.Seq()
	f := g.l.Snapshot()
	g.forest.Store(f)
	s := g.l.Stats()
	g.stats.Store(&s)
	g.d.post(zonesched.Event{Kind: zonesched.EvModel, Predictor: f})
}

// learn learns a batch. Nobody misses one that was lost: a model does not need every sample.
func (g *learning) learn(b *wire.Batch) {
	if b.Epoch.Compare(g.epoch) < 0 {
		return // of a leader that was replaced
	}
	g.epoch = b.Epoch
	now := time.Now()
	for i := range b.Records {
		if s := b.Records[i].Sample; s != nil {
			g.hour.Add(now, s)
		}
	}
	for _, s := range thinned(b.Records, g.l.Seq()) {
		g.learnSample(s)
	}
	g.at.Store(b.First + uint64(len(b.Records)))
}

// learnSample learns one sample, and starts to grow the trees that are due next. They grow in the background,
// since that takes milliseconds, and samples and queries would wait.
func (g *learning) learnSample(s *api.Sample) {
	g.await()
	g.l.Learn(s)
	g.grow()
}

// await waits until the jobs that the next record needs are finished.
func (g *learning) await() {
	if g.l.JobsDue() && slices.Equal(g.l.Jobs(), g.jobs) {
		<-g.built
	}
}

// grow starts the learner's new jobs in the background, if there are any.
func (g *learning) grow() {
	if slices.Equal(g.l.Jobs(), g.jobs) {
		return
	}
	jobs, built := slices.Clone(g.l.Jobs()), make(chan struct{})
	g.jobs, g.built = jobs, built
	g.d.task(func() {
		began := time.Now()
		for _, j := range jobs {
			j.Build()
		}
		close(built)
		if len(jobs) == 1 { // early trees do not count: they take little time, and must not become slower
			g.building.Add(int64(time.Since(began)))
		}
	})
}

// pace keeps the growing of trees below a share of a core.
func (g *learning) pace() {
	for last, spent := time.Now(), g.building.Load(); pause(g.d.ctx, paceEvery); {
		now, sum := time.Now(), g.building.Load()
		share := float64(sum-spent) / float64(now.Sub(last))
		last, spent = now, sum
		g.ask(func(l *learner.Learner) {
			if was := l.Regrow(); paced(was, share) != was {
				l.SetRegrow(paced(was, share))
			}
		})
	}
}

// paced returns the new number of rows between trees, when growing them takes this share of a core.
// It doubles above buildShare. It halves, down to the default, below a quarter of buildShare.
func paced(rows int, share float64) int {
	switch least := learner.DefaultConfig().Regrow; {
	case share > buildShare:
		return min(2*rows, maxRegrow)
	case share < buildShare/4 && rows > least:
		return max(rows/2, least)
	}
	return rows
}

// ModelView is what `rubato model` shows for a zone.
type ModelView struct {
	Zone   string         `json:"zone"`
	Name   string         `json:"scheduler"`
	Digest string         `json:"digest"`
	Stats  learner.Stats  `json:"stats"`
	Trees  map[string]int `json:"trees"` // trees in use, by zone of origin
}

func (g *learning) view() ModelView {
	empty := ModelView{Zone: g.d.cfg.Zone, Name: g.d.cfg.Name, Trees: map[string]int{}}
	v := empty
	v.Trees = map[string]int{}
	if !g.ask(func(l *learner.Learner) {
		sum := l.Digest()
		v.Digest, v.Stats = hex.EncodeToString(sum[:]), l.Stats()
		for _, t := range l.Snapshot().Trees() {
			v.Trees[t.Zone]++
		}
	}) {
		return empty
	}
	return v
}
