package kafkabroker

import (
	"bytes"
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/rubato-faas/rubato/internal/broker"
)

func (c *consumer) Fetch(ctx context.Context) ([]broker.Message, error) {
	for c.ctx.Err() == nil {
		if messages := c.take(); len(messages) > 0 {
			return messages, nil
		}
		select {
		case <-c.filled:
		case <-c.ctx.Done():
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
	return nil, context.Cause(c.ctx)
}

// take removes up to broker.FetchBytes from the queue.
func (c *consumer) take() []broker.Message {
	c.mu.Lock()
	defer c.mu.Unlock()
	n := 0
	for size := 0; n < len(c.queue); n++ {
		if size += sizeOf(&c.queue[n]); size > broker.FetchBytes && n > 0 {
			break
		}
	}
	taken := c.queue[:n:n]
	if c.queue = c.queue[n:]; len(c.queue) == 0 {
		c.queue = nil
		c.drained.send()
	}
	return taken
}

func sizeOf(m *broker.Message) int {
	size := recordOverhead + len(m.Key) + len(m.Value)
	for _, h := range m.Headers {
		size += len(h.Key) + len(h.Value)
	}
	return size
}

// pump polls the client whenever the queue is empty. Heartbeats do not depend on it.
func (c *consumer) pump() {
	for c.ctx.Err() == nil {
		c.mu.Lock()
		empty := len(c.queue) == 0
		c.mu.Unlock()
		if !empty {
			select {
			case <-c.drained:
			case <-c.ctx.Done():
			}
			continue
		}
		c.client.PollFetches(c.ctx).EachPartition(c.receive)
		c.client.AllowRebalance()
		c.filled.send()
	}
}

func (c *consumer) receive(f kgo.FetchTopicPartition) {
	id := partitionID{f.Topic, f.Partition}
	if len(f.Records) > 0 {
		c.rewind(id, f.Records[0].Offset)
		c.enqueue(id, &f.FetchPartition)
	}
	if f.Err != nil && c.ctx.Err() == nil {
		c.noteFetchError(id, f.Err)
	}
}

// rewind begins a new Epoch if the client has gone back to first: offsets must rise within one.
func (c *consumer) rewind(id partitionID, first int64) {
	c.mu.Lock()
	p := c.owned[id]
	if p == nil || first >= p.received {
		c.mu.Unlock()
		return
	}
	c.sub.ReportLoss("Kafka has lost records of topic %q, partition %d; continuing at offset %d instead of %d",
		id.topic, id.index, first, p.received)
	c.mu.Unlock()
	c.lose([]partitionID{id})
	c.mu.Lock()
	defer c.mu.Unlock()
	c.assignLocked(id, first)
}

func (c *consumer) enqueue(id partitionID, f *kgo.FetchPartition) {
	c.mu.Lock()
	defer c.mu.Unlock()
	p := c.owned[id]
	if p == nil {
		return
	}
	c.skipDeletedLocked(p, min(f.LogStartOffset, f.Records[0].Offset))
	for _, r := range f.Records {
		p.received = r.Offset + 1
		p.noteLeader(r)
		if !r.Attrs.IsControl() {
			p.queued = p.received
			c.queue = append(c.queue, newMessage(p.id, r))
		}
	}
	p.read = max(p.read, p.received)
	p.end, p.err, c.fetchErr = max(p.end, f.LastStableOffset), nil, nil
}

// skipDeletedLocked follows the client, which continues at the oldest record if the next one has been deleted.
func (c *consumer) skipDeletedLocked(p *partition, logStart int64) {
	if logStart > p.read {
		c.sub.ReportCertainLoss("Kafka has deleted unread records of topic %q, partition %d, offsets %d to %d: raise its "+
			"retention", p.id.Topic, p.id.Index, p.read, logStart-1)
		p.read = logStart
	}
}

// newMessage copies the record, so that a waiting message does not keep its whole batch in memory. Nil stays nil.
func newMessage(p broker.Partition, r *kgo.Record) broker.Message {
	kept := min(len(r.Value), broker.MaxValueBytes)
	m := broker.Message{
		Partition: p, Offset: r.Offset, Topic: r.Topic, Key: bytes.Clone(r.Key), Value: bytes.Clone(r.Value[:kept]),
		Time: r.Timestamp, AppendTime: r.Attrs.TimestampType() == 1, CutBytes: int64(len(r.Value) - kept),
	}
	for _, h := range r.Headers {
		m.Headers = append(m.Headers, broker.Header{Key: h.Key, Value: bytes.Clone(h.Value)})
	}
	return m
}

func (c *consumer) noteFetchError(id partitionID, err error) {
	if _, group := errors.AsType[*kgo.ErrGroupSession](err); group || isUnknownTopic(err) {
		return // OnGroupManageError and refresh report these
	}
	if _, ok := errors.AsType[*kgo.ErrDataLoss](err); ok {
		c.sub.ReportLoss("Kafka has lost records: %v", err)
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	switch p := c.owned[id]; {
	case id.topic == "":
		c.fetchErr = explain(c.sub, err)
	case p != nil:
		p.err = fmt.Errorf("topic %q, partition %d: %w", id.topic, id.index, explain(c.sub, err))
	default:
		c.stop(explain(c.sub, err)) // the client could not get the committed offset, and does not try again
	}
}
