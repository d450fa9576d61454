package kafkabroker

import (
	"bytes"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/rubato-faas/rubato/internal/broker"
	"github.com/rubato-faas/rubato/internal/broker/brokertest"
	"github.com/rubato-faas/rubato/internal/testkit/polltest"
)

func TestTombstonesAndEmptyValues(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 1)
	consumer, at := c.open(), time.Now().Truncate(time.Millisecond)
	headers := []kgo.RecordHeader{{Key: "h", Value: []byte{255}}, {Key: "h"}}
	must(t, c.producer().ProduceSync(t.Context(),
		&kgo.Record{Key: []byte("k"), Timestamp: at, Headers: headers},
		&kgo.Record{Value: []byte{}, Timestamp: at}).FirstErr())
	p := broker.Partition{Topic: "t", Epoch: 1}
	want := []broker.Message{
		{Partition: p, Topic: "t", Key: []byte("k"), Headers: []broker.Header{{Key: "h", Value: []byte{255}}, {Key: "h"}}},
		{Partition: p, Topic: "t", Offset: 1, Value: []byte{}},
	}
	for i, m := range brokertest.Expect(t, consumer, "", "") {
		if want[i].Time = m.Time; !m.Time.Equal(at) || !reflect.DeepEqual(m, want[i]) {
			t.Errorf("got %#v, want %#v at %v", m, want[i], at)
		}
	}
}

func TestOversizedValueIsCut(t *testing.T) {
	m := newMessage(broker.Partition{}, &kgo.Record{Value: make([]byte, broker.MaxValueBytes+3)})
	if len(m.Value) != broker.MaxValueBytes || m.CutBytes != 3 {
		t.Errorf("kept %d bytes and cut %d", len(m.Value), m.CutBytes)
	}
}

func TestTransactionsLeaveNoLag(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 1)
	consumer, producer := c.open(), c.producer(kgo.TransactionalID("x"))
	transact := func(value string, end kgo.TransactionEndTry) {
		must(t, producer.BeginTransaction())
		must(t, producer.ProduceSync(t.Context(), kgo.StringRecord(value)).FirstErr())
		must(t, producer.EndTransaction(t.Context(), end))
	}
	transact("aborted", kgo.TryAbort)
	transact("a", kgo.TryCommit)
	m := brokertest.Expect(t, consumer, "a")[0]
	transact("aborted", kgo.TryAbort)
	awaitState(t, consumer, broker.State{})
	must(t, consumer.Commit(t.Context(), nil))
	if got := c.committed(0); got > m.Offset {
		t.Fatalf("offset %d is committed before the message at %d is handled", got, m.Offset)
	}
	brokertest.CommitAfter(t, consumer, &m)
	transact("aborted", kgo.TryAbort)
	polltest.Until(t, "the last marker is committed", func() bool { return c.committed(0) == 8 })
	awaitState(t, consumer, broker.State{})
}

func TestLaterTopicsAndPartitionsStartAtTheirBeginning(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 0)
	consumer := c.open()
	awaitError(t, consumer, `unavailable: topic "t" does not exist`)
	must(t, c.CreateTopic("t", 1, nil))
	c.publish("t", 0, "first", "second")
	old := brokertest.Expect(t, consumer, "first", "second")[1]
	brokertest.CommitAfter(t, consumer, &old)

	grow := kmsg.NewPtrCreatePartitionsRequest()
	grow.Topics = []kmsg.CreatePartitionsRequestTopic{{Topic: "t", Count: 2}}
	_, err := grow.RequestWith(t.Context(), c.producer())
	must(t, err)
	c.publish("t", 1, "grown")
	brokertest.Expect(t, consumer, "grown")

	must(t, c.DeleteTopic("t"))
	must(t, c.CreateTopic("t", 1, nil))
	c.publish("t", 0, "x", "y", "z")
	m := brokertest.Expect(t, consumer, "x", "y", "z")[0]
	if m.Partition.Epoch <= old.Partition.Epoch {
		t.Errorf("%v returned as %v, want a higher epoch", old.Partition, m.Partition)
	}
	awaitState(t, consumer, broker.State{})
	polltest.Until(t, "the start is committed", func() bool { return c.committed(0) == 0 })
}

func TestTopicThatAppearsBetweenConsumers(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 1)
	c.sub.Topics = []string{"t", "later"}
	c.open().Close()
	for _, topic := range []string{"later", "added"} {
		must(t, c.CreateTopic(topic, 1, nil))
		c.publish(topic, 0, topic)
	}
	c.sub.Topics = []string{"t", "later", "added"}
	consumer := c.open()
	brokertest.Expect(t, consumer, "later")
	c.publish("added", 0, "new")
	brokertest.Expect(t, consumer, "new")
}

func TestOffsetBelowTheOldestRecord(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 2)
	logged := c.awaitLog()
	c.open().Close()
	c.publish("t", 0, "deleted", "kept")
	c.publish("t", 1, "deleted")
	must(t, c.DeleteRecords("t", 0, 1))
	must(t, c.DeleteRecords("t", 1, 1))
	consumer := c.open()
	brokertest.Expect(t, consumer, "kept")
	logged("deleted unread records")
	logged("deleted unread records")
	awaitState(t, consumer, broker.State{})
}

func TestOffsetBeyondTheEnd(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 1)
	logged := c.awaitLog()
	c.publish("t", 0, "a", "b")
	consumer := c.open()
	must(t, consumer.Commit(t.Context(), []broker.Position{{Partition: broker.Partition{Topic: "t", Epoch: 1}, Next: 9}}))
	consumer.Close()
	consumer = c.open()
	brokertest.CommitAfter(t, consumer, &brokertest.Expect(t, consumer, "a", "b")[0])
	logged("lost records")
	if got := c.committed(0); got != 1 {
		t.Errorf("the offset is %d, want 1", got)
	}
}

func TestFetchLimitsFollowCompressionAndBrokers(t *testing.T) {
	t.Parallel()
	const brokers, batches, size = maxFetches + 2, 8, 64 << 10
	c := newCluster(t, brokers, kfake.NumBrokers(brokers))
	producer := c.producer(kgo.ProducerBatchCompression(kgo.SnappyCompression()), kgo.ProducerBatchMaxBytes(size+1024))
	var records []*kgo.Record
	value := bytes.Repeat([]byte("x"), size)
	for p := range int32(brokers) {
		must(t, c.MoveTopicPartition("t", p, p))
		for range batches {
			records = append(records, &kgo.Record{Partition: p, Value: value})
		}
	}
	must(t, producer.ProduceSync(t.Context(), records...).FirstErr())
	c.ControlKey(kmsg.Fetch.Int16(), func(r kmsg.Request) (kmsg.Response, error, bool) {
		const ratio = 16 // Snappy achieves about 21
		if limit := r.(*kmsg.FetchRequest).MaxBytes; limit*ratio*maxFetches > broker.FetchBytes/2 {
			t.Errorf("a fetch asks for %d compressed bytes", limit)
		}
		return nil, nil, false
	})
	c.sub.Earliest = true
	consumer := c.open()
	awaitState(t, consumer, broker.State{Unfetched: brokers * batches})
	brokertest.Expect(t, consumer, slices.Repeat([]string{string(value)}, brokers*batches)...)
}

func TestCommitsHaveTheLeaderEpochOfTheLastHandledRecord(t *testing.T) {
	p := partition{received: 14}
	for i, epoch := range []int32{3, 3, 5, 5} {
		p.noteLeader(&kgo.Record{Offset: int64(10 + i), LeaderEpoch: epoch})
	}
	for next, want := range map[int64]int32{10: -1, 12: 3, 13: 5, 14: 5, 20: -1} {
		if got := p.leaderEpoch(next); got != want {
			t.Errorf("offset %d: epoch %d, want %d", next, got, want)
		}
	}
}
