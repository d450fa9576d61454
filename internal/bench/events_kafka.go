package bench

import (
	"context"
	"errors"
	"strconv"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// kafkaPartitions is the number of partitions of a topic.
const kafkaPartitions = 8

// kafkaClient is the eventBroker for Kafka. The plain consumer's group has the name of its topic.
type kafkaClient struct {
	address  string
	producer *kgo.Client
}

func connectKafka(ctx context.Context, address string) (*kafkaClient, error) {
	// Lingering would count as latency. Padding compresses far better than real data.
	producer, err := kgo.NewClient(kgo.SeedBrokers(address), kgo.ProducerLinger(0),
		kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.RecordDeliveryTimeout(stallTimeout))
	if err != nil {
		return nil, err
	}
	if err := producer.Ping(ctx); err != nil {
		producer.Close()
		return nil, err
	}
	return &kafkaClient{address: address, producer: producer}, nil
}

func (c *kafkaClient) close() { c.producer.Close() }

func (c *kafkaClient) create(ctx context.Context, topic string) (string, error) {
	t := kmsg.NewCreateTopicsRequestTopic()
	t.Topic, t.NumPartitions, t.ReplicationFactor = topic, kafkaPartitions, -1 // the broker's default
	req := kmsg.NewPtrCreateTopicsRequest()
	req.Topics = append(req.Topics, t)
	resp, err := req.RequestWith(ctx, c.producer)
	if err != nil {
		return "", err
	}
	for _, t := range resp.Topics {
		err = errors.Join(err, kerr.ErrorForCode(t.ErrorCode))
	}
	return topic, err
}

func (c *kafkaClient) remove(ctx context.Context, topic string) error {
	c.producer.PurgeTopicsFromProducing(topic)
	groups := kmsg.NewPtrDeleteGroupsRequest()
	groups.Groups = []string{topic}
	_, _ = groups.RequestWith(ctx, c.producer) // only a plain consumer has made one, and it expires anyway
	req := kmsg.NewPtrDeleteTopicsRequest()
	req.TopicNames, req.Topics = []string{topic}, []kmsg.DeleteTopicsRequestTopic{{Topic: &topic}} // by version
	resp, err := req.RequestWith(ctx, c.producer)
	if err != nil {
		return err
	}
	for _, t := range resp.Topics {
		err = errors.Join(err, kerr.ErrorForCode(t.ErrorCode))
	}
	return err
}

func (c *kafkaClient) publish(ctx context.Context, topic string, firstID, n int) error {
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	var pending sync.WaitGroup
	done := func(_ *kgo.Record, err error) {
		if err != nil {
			fail(err)
		}
		pending.Done()
	}
	for id := firstID; id < firstID+n && ctx.Err() == nil; id++ {
		pending.Add(1)
		key := strconv.AppendInt(nil, int64(id%eventKeys), 10)
		c.producer.Produce(ctx, &kgo.Record{Topic: topic, Key: key, Value: messageBody(id)}, done)
	}
	pending.Wait()
	return context.Cause(ctx)
}

// consume is a member of a group. The library commits the records of earlier polls in the background.
func (c *kafkaClient) consume(ctx context.Context, topic string, l *ledger, fetching func()) error {
	var assigned sync.Once
	consumer, err := kgo.NewClient(kgo.SeedBrokers(c.address), kgo.ConsumerGroup(topic), kgo.ConsumeTopics(topic),
		kgo.AutoCommitInterval(commitInterval),
		kgo.OnPartitionsAssigned(func(context.Context, *kgo.Client, map[string][]int32) { assigned.Do(fetching) }))
	if err != nil {
		return err
	}
	defer consumer.Close()
	var ids []int
	for {
		fetches := consumer.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			return err
		}
		ids = ids[:0]
		fetches.EachRecord(func(r *kgo.Record) { ids = append(ids, messageID(r.Value)) })
		l.record(time.Now(), ids...)
	}
}
