package sourced

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/base/tasks"
	"github.com/rubato-faas/rubato/internal/broker"
	"github.com/rubato-faas/rubato/internal/source"
	"github.com/rubato-faas/rubato/internal/source/batch"
)

const (
	// drainTimeout limits the wait for running calls before a consumer closes. The messages of longer ones repeat.
	drainTimeout = 2 * time.Second
	// commitTimeout limits a commit. The core retries it.
	commitTimeout = 10 * time.Second
	// kafkaCommitInterval stays below the rate at which Azure Event Hubs throttles commits.
	kafkaCommitInterval = time.Second
)

// consumer connects one broker.Consumer to one core. Whoever has an event steps the core, under a mutex.
type consumer struct {
	runner *runner
	source api.Resource
	sub    *subscription
	format *batch.Format
	broker broker.Consumer // nil until open has succeeded
	failed chan error      // gets the error of a fetch

	ctx     context.Context // ends with the term, or by close
	cancel  context.CancelFunc
	actions sync.WaitGroup // all except calls

	// forwarded means that the last call has run in another zone.
	forwarded atomic.Bool
	// busy means that Manager.busy counts this consumer. Only its runner uses it.
	busy bool

	mu     sync.Mutex
	core   *source.Core
	timer  *time.Timer
	buffer []source.Action
}

func newConsumer(term context.Context, r *runner, d *definition, s *subscription) *consumer {
	c := &consumer{
		runner: r, source: d.Resource, sub: s, failed: make(chan error, 1),
		format: batch.NewFormat(s.kind, d.Source, r.zone, s.Addresses),
	}
	c.ctx, c.cancel = context.WithCancel(term)
	c.core = source.New(c.config())
	c.timer = time.AfterFunc(time.Hour, func() { c.post(source.Event{Kind: source.EvTimer}) })
	c.post(source.Event{Kind: source.EvPause}) // the runner resumes it
	return c
}

func (c *consumer) config() source.Config {
	s := c.source.Source
	cfg := source.Config{BatchSize: s.Batch(), BatchBytes: c.format.MaxBytes(), BufferBytes: c.runner.bufferBytes()}
	cfg.RetryFor, _ = s.RetryDuration() // the catalog has validated it
	if s.BatchSize == 0 {
		cfg.BatchBytes = c.format.InlineBytes()
	}
	if c.sub.kind == broker.Kafka {
		cfg.CommitInterval = kafkaCommitInterval
	}
	return cfg
}

// resize gives the core its part of the zone's memory and slots.
func (c *consumer) resize() {
	running := c.status().Running
	c.setBusy(false)
	others := int(c.runner.busy.Load())
	c.setBusy(running > 0)
	maxCalls := source.Lanes
	if !c.forwarded.Load() {
		maxCalls = c.runner.deps.Zone.Slots(c.ctx).MaxCalls(running, others)
	}
	c.post(source.Event{Kind: source.EvResize, BufferBytes: c.runner.bufferBytes(), MaxCalls: maxCalls})
}

func (c *consumer) setBusy(busy bool) {
	switch {
	case busy && !c.busy:
		c.runner.busy.Add(1)
	case !busy && c.busy:
		c.runner.busy.Add(-1)
	}
	c.busy = busy
}

func (c *consumer) open(ctx context.Context) error {
	s := c.sub.Subscription
	s.Revoke = c.revoke
	s.OnLoss = c.runner.lost
	s.Leads = func() bool { return c.ctx.Err() == nil && c.sub.Leads() }
	if !s.Leads() { // Open would evict the successor's consumer
		return fmt.Errorf("%w: this scheduler no longer leads its zone", api.ErrUnavailable)
	}
	opened, err := c.sub.driver.Open(ctx, &s)
	if err != nil {
		return err
	}
	c.broker = opened
	c.actions.Go(c.releaseLanes)
	return nil
}

// post steps the core, and starts its actions. It returns false after the consumer's end.
func (c *consumer) post(ev source.Event) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.ctx.Err() != nil {
		return false
	}
	now := time.Now()
	c.buffer = c.core.Step(now, &ev, c.buffer[:0])
	for _, a := range c.buffer {
		switch a.Kind {
		case source.ActFetch:
			c.actions.Go(c.fetch)
		case source.ActCall:
			c.runner.deps.Tasks.Go(func() { c.call(a.Batch) })
		case source.ActStore:
			c.actions.Go(func() { c.store(a.Letter) })
		case source.ActCommit:
			c.actions.Go(func() { c.commit(a.Positions) })
		}
	}
	clear(c.buffer)
	c.timer.Reset(c.core.Until(now, time.Hour))
	return true
}

func (c *consumer) fetch() {
	messages, err := c.broker.Fetch(c.ctx)
	if err != nil {
		c.failed <- err // there is no further fetch
		return
	}
	records := make([]source.Record, len(messages))
	for i := range messages {
		records[i] = c.format.Record(&messages[i])
	}
	c.post(source.Event{Kind: source.EvFetched, Records: records, Behind: c.broker.State().Unfetched > 0})
}

func (c *consumer) commit(positions []broker.Position) {
	ctx, cancel := context.WithTimeout(c.ctx, commitTimeout)
	defer cancel()
	c.post(source.Event{Kind: source.EvCommitted, Err: c.broker.Commit(ctx, positions)})
}

// revoke is broker.Subscription.Revoke.
func (c *consumer) revoke(ctx context.Context, partitions []broker.Partition) (positions []broker.Position) {
	if c.post(source.Event{Kind: source.EvRevoke, Partitions: partitions}) {
		c.await(ctx, func() (settled bool) {
			positions, settled = c.core.Positions(partitions)
			return settled
		})
	}
	return positions
}

// drain waits until the running calls are committed. With catchUp, lanes that are behind the others may make further
// calls, see source.EvDrain.
func (c *consumer) drain(catchUp bool) {
	ctx, cancel := context.WithTimeout(c.ctx, drainTimeout)
	defer cancel()
	if catchUp {
		c.post(source.Event{Kind: source.EvDrain})
	} else {
		c.post(source.Event{Kind: source.EvPause})
	}
	c.await(ctx, c.core.Idle)
}

// await polls done, which may read the core.
func (c *consumer) await(ctx context.Context, done func() bool) {
	for {
		c.mu.Lock()
		ok := done()
		c.mu.Unlock()
		if ok || c.ctx.Err() != nil || !tasks.Sleep(ctx, pollInterval) {
			return
		}
	}
}

func (c *consumer) close() {
	c.mu.Lock()
	c.cancel()
	c.timer.Stop()
	c.mu.Unlock()
	c.actions.Wait()
	c.setBusy(false)
	if c.broker != nil {
		c.broker.Close()
	}
}

func (c *consumer) status() source.Status {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.core.Status()
}
