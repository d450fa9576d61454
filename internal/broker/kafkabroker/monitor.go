package kafkabroker

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"
)

// monitor refreshes State, and follows changes of the topics. seen has each topic as it was when it last existed.
func (c *consumer) monitor(seen map[string]topicInfo) {
	seen = maps.Clone(seen)
	c.every(c.refreshNow, func(ctx context.Context) {
		err := explain(c.sub, c.refresh(ctx, seen))
		c.mu.Lock()
		defer c.mu.Unlock()
		c.brokerErr = err
	})
}

// commitDue commits the positions that have moved without a call of Commit. It has its own goroutine, because commits
// wait for rebalances.
func (c *consumer) commitDue() {
	c.every(nil, func(ctx context.Context) {
		_ = c.Commit(ctx, nil) // what has failed stays due
	})
}

// every calls do once per refreshInterval, and when it is signaled, until the consumer stops.
func (c *consumer) every(now signal, do func(context.Context)) {
	ticker := time.NewTicker(c.driver.refreshInterval)
	defer ticker.Stop()
	for {
		select {
		case <-ticker.C:
		case <-now:
		case <-c.ctx.Done():
			return
		}
		ctx, cancel := context.WithTimeout(c.ctx, requestTimeout)
		do(ctx)
		cancel()
	}
}

func (c *consumer) refresh(ctx context.Context, seen map[string]topicInfo) error {
	l, err := describeTopics(ctx, c.client, c.sub.Topics)
	for _, name := range c.sub.Topics {
		now, exists := l.topics[name]
		before := seen[name]
		if !exists || now == before {
			continue
		}
		seen[name] = now
		if noID := [16]byte{}; now.id != before.id && now.id != noID && before.id != noID {
			c.restartTopic(name)
		}
		c.client.ForceMetadataRefresh()
	}
	return cmp.Or(err, l.deniedErr(), c.refreshOffsets(ctx, l), l.missingErr(unavailable))
}

// restartTopic reads a topic that was deleted and created again. The client does not do that by itself.
func (c *consumer) restartTopic(name string) {
	c.sub.ReportLoss("topic %q was deleted and created again; reading it from its beginning", name)
	other := func(id partitionID) bool { return id.topic != name }
	c.mu.Lock()
	maps.DeleteFunc(c.starts, func(id partitionID, _ int64) bool { return !other(id) })
	ids := slices.DeleteFunc(sortedIDs(c.owned), other)
	c.mu.Unlock()
	c.lose(ids)
	c.client.PurgeTopicsFromConsuming(name)
	c.client.AddConsumeTopics(name)
}

// refreshOffsets gets the end of each partition. If a partition lags although the queue is empty, it gets its start
// too: the missing records may have been deleted.
func (c *consumer) refreshOffsets(ctx context.Context, l layout) error {
	c.mu.Lock()
	owned := maps.Clone(c.owned)
	var existing, lagging []partitionID
	for _, id := range sortedIDs(owned) {
		if id.index >= l.topics[id.topic].partitions {
			continue
		}
		existing = append(existing, id)
		if p := owned[id]; p.end > p.read && len(c.queue) == 0 {
			lagging = append(lagging, id)
		}
	}
	c.mu.Unlock()
	ends, endErr := listOffsets(ctx, c.client, existing, newest)
	starts, startErr := listOffsets(ctx, c.client, lagging, oldest)
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, id := range sortedIDs(owned) {
		p := owned[id]
		end, ok := ends[id]
		if !ok {
			p.end = -1
			continue
		}
		p.end = end
		c.skipDeletedLocked(p, starts[id])
		if p.read >= end {
			p.err = nil
		}
	}
	return cmp.Or(endErr, startErr)
}
