package kafkabroker

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/rubato-faas/rubato/internal/broker"
)

// consumer has three goroutines besides the client's: pump fills the queue that Fetch empties, monitor keeps State
// current, and commitDue commits what no call of Commit would.
type consumer struct {
	driver Driver
	sub    *broker.Subscription
	client *kgo.Client
	// metadata is stored with each offset.
	metadata string
	// ctx is done when the consumer has failed or is closed. Its cause is what Fetch returns.
	ctx    context.Context
	stop   context.CancelCauseFunc
	tasks  sync.WaitGroup
	closed sync.Once
	// opened is set when Open returns.
	opened atomic.Bool

	filled, drained, groupChanged, refreshNow signal
	// committing is a lock that keeps commits in order. It is taken after revoking, and before mu.
	committing chan struct{}
	// revoking keeps calls of Subscription.Revoke apart.
	revoking sync.Mutex

	mu    sync.Mutex
	owned map[partitionID]*partition
	// starts has Open's offsets for partitions without a committed one. Any other such partition starts at 0.
	starts offsets
	epoch  uint32
	queue  []broker.Message
	// groupErr is nil while owned is the consumer's assignment. brokerErr is from the latest refresh, and fetchErr from a
	// fetch that failed as a whole.
	groupErr, brokerErr, fetchErr error
}

// partition is one assignment of a partition to this consumer. Each offset is that of the next record.
type partition struct {
	id broker.Partition
	// received follows the last record, and queued the last that was a message, not a transaction marker.
	received, queued int64
	// read is received, or the start of the log if that is higher.
	read int64
	// handled is the caller's position. committed is Kafka's, or -1.
	handled, committed int64
	// end is the last stable offset, or -1.
	end int64
	// err is why it cannot be fetched.
	err error
	// leaders has the first offset that was received of each of the last maxLeaders leader epochs.
	leaders []kgo.EpochOffset
}

const maxLeaders = 16

func (p *partition) noteLeader(r *kgo.Record) {
	if n := len(p.leaders); n == 0 || p.leaders[n-1].Epoch != r.LeaderEpoch {
		p.leaders = append(p.leaders[max(n+1-maxLeaders, 0):], kgo.EpochOffset{Epoch: r.LeaderEpoch, Offset: r.Offset})
	}
}

// leaderEpoch returns that of the record before an offset, or -1. It is committed with the offset. The next consumer
// then notices if a new leader has truncated the log, and has given the same offsets to other records.
func (p *partition) leaderEpoch(next int64) int32 {
	for _, first := range slices.Backward(p.leaders) {
		if first.Offset < next && next <= p.received {
			return first.Epoch
		}
	}
	return -1
}

// position passes the markers and aborted records that follow the last message, once that is handled.
func (p *partition) position() int64 {
	if p.handled >= p.queued {
		return max(p.handled, p.read)
	}
	return p.handled
}

// signal wakes one goroutine, now or when it waits next.
type signal chan struct{}

func (s signal) send() {
	select {
	case s <- struct{}{}:
	default:
	}
}

func newConsumer(d Driver, s *broker.Subscription, l layout, starts offsets) (*consumer, error) {
	c := &consumer{
		driver: d, sub: s, owned: map[partitionID]*partition{}, starts: maps.Clone(starts),
		filled: make(signal, 1), drained: make(signal, 1), groupChanged: make(signal, 1), refreshNow: make(signal, 1),
		committing: make(chan struct{}, 1), groupErr: errJoining, brokerErr: l.missingErr(unavailable),
		metadata: commitMetadata(s.Topics),
	}
	c.ctx, c.stop = context.WithCancelCause(context.Background())
	opts := append(c.groupOptions(), fetchOptions(l.brokers)...)
	opts = append(opts, kgo.ConsumeTopics(s.Topics...), kgo.MetadataMinAge(d.refreshInterval),
		kgo.RetryBackoffFn(func(failures int) time.Duration { return d.refreshInterval / 16 << min(failures, 5) }))
	var err error
	if c.client, err = newClient(c.ctx, s, opts...); err != nil {
		c.stop(err)
		return nil, err
	}
	c.tasks.Go(c.pump)
	c.tasks.Go(c.commitDue)
	c.tasks.Go(func() { c.monitor(l.topics) })
	return c, nil
}

// State counts the offsets of markers and aborted records as messages until they are read.
func (c *consumer) State() broker.State {
	c.mu.Lock()
	defer c.mu.Unlock()
	s := broker.State{
		Err: cmp.Or(context.Cause(c.ctx), c.brokerErr, c.groupErr, c.fetchErr), Unfetched: int64(len(c.queue)),
	}
	known := c.groupErr == nil && c.ctx.Err() == nil
	for _, id := range sortedIDs(c.owned) {
		p := c.owned[id]
		s.Err = cmp.Or(s.Err, p.err)
		s.Unfetched += max(p.end-p.read, 0)
		known = known && p.end >= 0
	}
	if !known {
		s.Unfetched = -1
	}
	return s
}

// Close does not leave the group: the zone keeps its partitions for sessionTimeout.
func (c *consumer) Close() {
	c.closed.Do(func() {
		c.stop(errClosed)
		c.tasks.Wait()
		c.client.CloseAllowingRebalance()
	})
}
