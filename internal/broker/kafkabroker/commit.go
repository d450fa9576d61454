package kafkabroker

import (
	"cmp"
	"context"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/rubato-faas/rubato/internal/broker"
)

// Commit also stores what else is due: start offsets, positions behind markers, and those of a failed Commit. It is
// safe for concurrent use.
func (c *consumer) Commit(ctx context.Context, positions []broker.Position) error {
	c.mu.Lock()
	for _, at := range positions {
		if p := c.currentLocked(at.Partition); p != nil {
			p.handled = max(p.handled, at.Next)
		}
	}
	c.mu.Unlock()
	select {
	case c.committing <- struct{}{}:
		defer func() { <-c.committing }()
	case <-ctx.Done():
		return explain(c.sub, ctx.Err())
	}
	if c.ctx.Err() != nil {
		return context.Cause(c.ctx)
	}
	return explain(c.sub, c.store(ctx, c.due()))
}

func (c *consumer) due() map[partitionID]broker.Position {
	c.mu.Lock()
	defer c.mu.Unlock()
	due := map[partitionID]broker.Position{}
	for id, p := range c.owned {
		if next := p.position(); next > p.committed {
			due[id] = broker.Position{Partition: p.id, Next: next}
		}
	}
	return due
}

func (c *consumer) store(ctx context.Context, due map[partitionID]broker.Position) (err error) {
	byTopic := map[string]map[int32]kgo.EpochOffset{}
	for id, at := range due {
		if byTopic[id.topic] == nil {
			byTopic[id.topic] = map[int32]kgo.EpochOffset{}
		}
		byTopic[id.topic][id.index] = kgo.EpochOffset{Epoch: -1, Offset: at.Next}
	}
	ctx = kgo.PreCommitFnContext(ctx, func(req *kmsg.OffsetCommitRequest) error { return c.prepare(req, due) })
	c.client.CommitOffsetsSync(ctx, byTopic,
		func(_ *kgo.Client, _ *kmsg.OffsetCommitRequest, resp *kmsg.OffsetCommitResponse, failed error) {
			if err = failed; err == nil {
				err = c.noteCommitted(resp, due)
			}
		})
	return err
}

// prepare runs after the request has waited for a rebalance. Kafka does not check who owns a partition, so a late
// commit would overwrite that of the new owner.
func (c *consumer) prepare(req *kmsg.OffsetCommitRequest, due map[partitionID]broker.Position) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, t := range req.Topics {
		for i := range t.Partitions {
			p := &t.Partitions[i]
			owned := c.currentLocked(due[partitionID{t.Topic, p.Partition}].Partition)
			if owned == nil {
				return errMoved
			}
			p.Metadata = &c.metadata
			p.LeaderEpoch = owned.leaderEpoch(p.Offset)
		}
	}
	return nil
}

// noteCommitted returns the first error, but none for a deleted topic: State reports that.
func (c *consumer) noteCommitted(resp *kmsg.OffsetCommitResponse, due map[partitionID]broker.Position) (first error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, t := range resp.Topics {
		for _, r := range t.Partitions {
			at, err := due[partitionID{t.Topic, r.Partition}], kerr.ErrorForCode(r.ErrorCode)
			if p := c.currentLocked(at.Partition); p != nil && err == nil {
				p.committed = at.Next
			}
			if !isUnknownTopic(err) {
				first = cmp.Or(first, err)
			}
		}
	}
	return first
}
