package kafkabroker

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/broker"
)

// topicTag stands for a topic in the metadata of commits, which Kafka limits to 4 KiB.
func topicTag(topic string) string { return api.SHA256([]byte(topic))[:8] }

// commitMetadata names all topics of the subscription. So a later consumer can tell a topic that was added to the
// source from one that was created while nobody consumed.
func commitMetadata(topics []string) string {
	tags := make([]string, len(topics))
	for i, t := range topics {
		tags[i] = topicTag(t)
	}
	return strings.Join(tags, " ")
}

// splitUncommitted returns the partitions without a committed offset, by where they start. Only topics that are new to
// the group can start at their end.
func splitUncommitted(
	all []partitionID, commits map[partitionID]string, earliest bool,
) (atOldest, atEnd []partitionID) {
	known := map[string]bool{}
	for id, metadata := range commits {
		known[topicTag(id.topic)] = true
		for tag := range strings.FieldsSeq(metadata) {
			known[tag] = true
		}
	}
	for _, id := range all {
		if _, ok := commits[id]; ok {
			continue
		}
		if earliest || known[topicTag(id.topic)] {
			atOldest = append(atOldest, id)
		} else {
			atEnd = append(atEnd, id)
		}
	}
	return atOldest, atEnd
}

// planStart returns the first offsets of the partitions that have no committed one. It waits while Kafka elects a
// coordinator or a leader.
func (d Driver) planStart(ctx context.Context, p *probe, s *broker.Subscription) (layout, offsets, error) {
	for {
		l, starts, err := findStarts(ctx, p, s)
		if !kerr.IsRetriable(err) {
			return l, starts, err
		}
		select {
		case <-ctx.Done():
			return layout{}, nil, err
		case <-time.After(d.refreshInterval / 4):
		}
	}
}

func findStarts(ctx context.Context, p *probe, s *broker.Subscription) (layout, offsets, error) {
	l, err := describeTopics(ctx, p.client, s.Topics)
	if err := cmp.Or(err, l.deniedErr()); err != nil {
		return l, nil, err
	}
	commits, err := fetchCommits(ctx, p.client, s.Group)
	if err != nil {
		return l, nil, err
	}
	atOldest, atEnd := splitUncommitted(l.partitions(), commits, s.Earliest)
	if len(atEnd) > 0 && !s.Subscribed.IsZero() {
		s.ReportLoss("Kafka no longer has the source's offsets; continuing at the end of topic %q", atEnd[0].topic)
	}
	starts, err := listOffsets(ctx, p.client, atEnd, newest)
	if err != nil {
		return l, nil, err
	}
	more, err := listOffsets(ctx, p.client, atOldest, oldest)
	maps.Copy(starts, more)
	return l, starts, err
}

// start waits until the consumer has joined, and each partition of starts has an offset. Kafka accepts commits for a
// group with members only from a member, and each member commits only for its own partitions.
func (c *consumer) start(ctx context.Context, p *probe, l layout, starts offsets) error {
	if len(l.topics) == 0 {
		return nil // the client joins when there is a topic
	}
	if err := c.awaitAssignment(ctx); err != nil {
		return err
	}
	// A static member inherits its assignment without a rebalance. That leaves partitions without an owner if topics were
	// added, or if the predecessor stopped between giving up a partition and rejoining.
	if all := l.partitions(); !c.ownsAll(all) {
		orphans, err := hasOrphans(ctx, p.client, c.sub.Group, all)
		if orphans || err != nil {
			c.client.ForceRebalance()
		}
	}
	for waiting := sortedIDs(starts); len(waiting) > 0; {
		if err := c.Commit(ctx, nil); errors.Is(err, api.ErrInvalid) {
			return err
		}
		commits, err := fetchCommits(ctx, p.client, c.sub.Group)
		if err != nil && !kerr.IsRetriable(err) {
			return err
		}
		waiting = slices.DeleteFunc(waiting, func(id partitionID) bool { _, ok := commits[id]; return ok })
		if len(waiting) == 0 {
			break
		}
		select {
		case <-ctx.Done():
			return unavailable("waiting for the start offset of topic %q to be committed", waiting[0].topic)
		case <-c.ctx.Done():
			return context.Cause(c.ctx)
		case <-time.After(c.driver.refreshInterval / 4):
		}
	}
	return nil
}

func (c *consumer) awaitAssignment(ctx context.Context) error {
	for {
		c.mu.Lock()
		err := c.groupErr
		c.mu.Unlock()
		if err == nil || errors.Is(err, api.ErrInvalid) {
			return err
		}
		select {
		case <-c.groupChanged:
		case <-ctx.Done():
			return err
		case <-c.ctx.Done():
			return context.Cause(c.ctx)
		}
	}
}

func (c *consumer) ownsAll(ids []partitionID) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return !slices.ContainsFunc(ids, func(id partitionID) bool { return c.owned[id] == nil })
}
