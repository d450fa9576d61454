package kafkabroker

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/rubato-faas/rubato/internal/broker"
)

// lostTimeout is how long Revoke may take for partitions whose positions cannot be committed anyway.
const lostTimeout = time.Second

var _ kgo.HookGroupManageError = (*consumer)(nil)

func (c *consumer) groupOptions() []kgo.Opt {
	return []kgo.Opt{
		kgo.ConsumerGroup(c.sub.Group), kgo.InstanceID(c.sub.ClientID), kgo.DisableAutoCommit(),
		kgo.Balancers(joinHook{kgo.CooperativeStickyBalancer(), c.beforeJoin}),
		kgo.SessionTimeout(sessionTimeout), kgo.RebalanceTimeout(rebalanceTimeout),
		kgo.HeartbeatInterval(c.driver.refreshInterval),
		kgo.OnPartitionsAssigned(c.onAssigned), kgo.AdjustFetchOffsetsFn(c.onOffsets),
		kgo.OnPartitionsRevoked(c.onRevoked), kgo.OnPartitionsLost(c.onLost), kgo.WithHooks(c),
		// Otherwise records that were polled before a rebalance could get the Epoch that follows it.
		kgo.BlockRebalanceOnPoll(),
	}
}

// joinHook calls a function before each JoinGroup request. The client has no hook for that, and rejoins by itself.
type joinHook struct {
	kgo.GroupBalancer
	before func()
}

func (h joinHook) JoinGroupMetadata(topics []string, assigned map[string][]int32, generation int32) []byte {
	h.before()
	return h.GroupBalancer.JoinGroupMetadata(topics, assigned, generation)
}

// beforeJoin cancels the request of a former leader, which could evict its successor. Open's own join is exempt.
func (c *consumer) beforeJoin() {
	if c.opened.Load() && !c.sub.Leads() {
		c.stop(errReplaced)
	}
}

// OnGroupManageError is called when joining or a heartbeat has failed. The client then joins again, which cannot
// succeed for a fenced member.
func (c *consumer) OnGroupManageError(err error) {
	if errors.Is(err, kerr.FencedInstanceID) {
		c.stop(errReplaced)
	}
	c.setGroupErr(explain(c.sub, err))
}

func (c *consumer) setGroupErr(err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.groupErr = err
	c.groupChanged.send()
}

// onAssigned leaves added partitions to onOffsets, which follows it.
func (c *consumer) onAssigned(_ context.Context, _ *kgo.Client, added map[string][]int32) {
	if len(flatten(added)) == 0 {
		c.setGroupErr(nil)
	}
}

// onOffsets gets the committed offsets of added partitions, before they are fetched.
func (c *consumer) onOffsets(
	_ context.Context, added map[string]map[int32]kgo.Offset,
) (map[string]map[int32]kgo.Offset, error) {
	c.mu.Lock()
	for topic, partitions := range added {
		for index, offset := range partitions {
			id, committed := partitionID{topic, index}, offset.EpochOffset().Offset
			if committed >= 0 {
				c.assignLocked(id, committed).committed = committed
			} else {
				partitions[index] = kgo.NewOffset().At(c.assignLocked(id, c.starts[id]).read)
			}
		}
	}
	c.mu.Unlock()
	c.setGroupErr(nil)
	c.refreshNow.send()
	return added, nil
}

func (c *consumer) assignLocked(id partitionID, start int64) *partition {
	c.epoch++
	p := &partition{
		id:       broker.Partition{Topic: id.topic, Index: id.index, Epoch: c.epoch},
		received: start, read: start, queued: start, handled: start, committed: -1, end: -1,
	}
	c.owned[id] = p
	return p
}

func (c *consumer) onRevoked(_ context.Context, _ *kgo.Client, revoked map[string][]int32) {
	c.revoking.Lock()
	defer c.revoking.Unlock()
	partitions := c.withhold(flatten(revoked))
	if len(partitions) == 0 {
		return
	}
	positions := c.revoke(partitions, c.driver.revokeTimeout)
	ctx, cancel := context.WithTimeout(c.ctx, requestTimeout)
	defer cancel()
	if err := c.Commit(ctx, positions); err != nil && c.ctx.Err() == nil {
		c.sub.Log.Warn("cannot commit before partitions move; some messages will repeat", "err", err)
	}
	c.forget(partitions)
}

func (c *consumer) onLost(_ context.Context, _ *kgo.Client, lost map[string][]int32) {
	c.setGroupErr(errJoining)
	c.lose(flatten(lost))
}

// lose gives up partitions without a commit.
func (c *consumer) lose(ids []partitionID) {
	c.revoking.Lock()
	defer c.revoking.Unlock()
	if partitions := c.withhold(ids); len(partitions) > 0 {
		c.forget(partitions)
		c.revoke(partitions, lostTimeout)
	}
}

func (c *consumer) revoke(partitions []broker.Partition, timeout time.Duration) []broker.Position {
	if c.ctx.Err() != nil {
		return nil // the caller may be waiting in Close
	}
	ctx, cancel := context.WithTimeout(c.ctx, timeout)
	defer cancel()
	return c.sub.Revoke(ctx, slices.Clone(partitions))
}

// withhold returns those of the partitions that the consumer owns, and removes their messages from the queue.
func (c *consumer) withhold(ids []partitionID) (partitions []broker.Partition) {
	c.mu.Lock()
	defer c.mu.Unlock()
	gone := map[broker.Partition]bool{}
	for _, id := range ids {
		if p := c.owned[id]; p != nil {
			partitions, gone[p.id] = append(partitions, p.id), true
		}
	}
	c.queue = slices.DeleteFunc(c.queue, func(m broker.Message) bool { return gone[m.Partition] })
	c.drained.send()
	return partitions
}

func (c *consumer) forget(partitions []broker.Partition) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, p := range partitions {
		if c.currentLocked(p) != nil {
			delete(c.owned, partitionID{p.Topic, p.Index})
		}
	}
}

// currentLocked returns nil for a partition of an earlier Epoch.
func (c *consumer) currentLocked(id broker.Partition) *partition {
	if p := c.owned[partitionID{id.Topic, id.Index}]; p != nil && p.id == id {
		return p
	}
	return nil
}

func flatten(partitions map[string][]int32) (ids []partitionID) {
	for topic, indexes := range partitions {
		for _, i := range indexes {
			ids = append(ids, partitionID{topic, i})
		}
	}
	slices.SortFunc(ids, partitionID.compare)
	return ids
}
