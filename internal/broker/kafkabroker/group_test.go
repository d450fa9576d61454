package kafkabroker

import (
	"context"
	"errors"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/rubato-faas/rubato/internal/broker"
	"github.com/rubato-faas/rubato/internal/broker/brokertest"
	"github.com/rubato-faas/rubato/internal/testkit/polltest"
)

// twoPartitions opens a consumer that has fetched "a" from both partitions. "b" follows in both.
func twoPartitions(d Driver, c *cluster) broker.Consumer {
	consumer := brokertest.Open(c.t, d, c.sub)
	c.publish("t", 0, "a")
	c.publish("t", 1, "a")
	brokertest.Expect(c.t, consumer, "a", "a")
	c.publish("t", 0, "b")
	c.publish("t", 1, "b")
	return consumer
}

func TestRebalanceCommitsWhatRevokeReturns(t *testing.T) {
	t.Parallel()
	edge := newCluster(t, 2)
	revoked := make(chan broker.Partition, 2)
	edge.sub.Revoke = func(_ context.Context, partitions []broker.Partition) []broker.Position {
		revoked <- partitions[0]
		return []broker.Position{{Partition: partitions[0], Next: 1}}
	}
	first := twoPartitions(driver, edge)
	core := edge.zone("core")
	second := core.open()
	m, old := brokertest.Expect(t, second, "b")[0], <-revoked
	if kept := brokertest.Expect(t, first, "b")[0]; m.Partition.Index != old.Index || kept.Partition.Index == old.Index {
		t.Fatalf("revoked %v; the zones got %v and %v", old, kept.Partition, m.Partition)
	}

	second.Close()
	must(t, driver.Delete(t.Context(), core.sub))
	if again := brokertest.Expect(t, first, "b")[0].Partition; again.Index != old.Index || again.Epoch <= old.Epoch {
		t.Errorf("%v returned as %v, want a higher epoch", old, again)
	}
	must(t, first.Commit(t.Context(), []broker.Position{{Partition: old, Next: 2}}))
	if got := edge.committed(old.Index); got != 1 {
		t.Errorf("a position of an earlier epoch has moved the offset to %d", got)
	}
}

func TestRevokeTimesOut(t *testing.T) {
	t.Parallel()
	edge := newCluster(t, 2)
	edge.sub.Revoke = func(ctx context.Context, _ []broker.Partition) []broker.Position {
		<-ctx.Done()
		return nil
	}
	impatient := driver
	impatient.revokeTimeout = 50 * time.Millisecond
	first := twoPartitions(impatient, edge)
	brokertest.Expect(t, edge.zone("core").open(), "a", "b")
	brokertest.Expect(t, first, "b")
}

// The predecessor has neither committed nor rejoined, so no zone owns the partition that it was giving up.
func TestCloseDuringRevoke(t *testing.T) {
	t.Parallel()
	edge := newCluster(t, 2)
	core, successor := edge.zone("core"), edge.zone("edge")
	revoking := make(chan struct{})
	edge.sub.Revoke = func(ctx context.Context, _ []broker.Partition) []broker.Position {
		close(revoking)
		<-ctx.Done()
		return nil
	}
	first := twoPartitions(driver, edge)
	second := core.open()
	<-revoking
	first.Close()
	brokertest.Expect(t, successor.open(), "a", "b")
	brokertest.Expect(t, second, "a", "b")
}

func TestLostPartitionsRepeat(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 1)
	revoked := make(chan broker.Partition, 1)
	c.sub.Revoke = func(_ context.Context, partitions []broker.Partition) []broker.Position {
		revoked <- partitions[0]
		return []broker.Position{{Partition: partitions[0], Next: 1}}
	}
	consumer := c.open()
	c.publish("t", 0, "a")
	old := brokertest.Expect(t, consumer, "a")[0].Partition
	c.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.Heartbeat}, Err: kerr.UnknownMemberID})
	if again := brokertest.Expect(t, consumer, "a")[0].Partition; again.Epoch <= old.Epoch || <-revoked != old {
		t.Errorf("%v returned as %v, want Revoke and a higher epoch", old, again)
	}
}

func TestSuccessorFencesItsPredecessor(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 1)
	old, successor := c.open(), c.open()
	if _, err := old.Fetch(t.Context()); !errors.Is(err, errReplaced) {
		t.Errorf("the predecessor's fetch: %v", err)
	}
	before := c.GroupInfo(c.sub.Group).Epoch
	successor.Close()
	if g := c.GroupInfo(c.sub.Group); g.State != "Stable" || g.Epoch != before || len(g.Members) != 1 {
		t.Errorf("Close has changed the group: %+v", g)
	}
}

func TestFormerLeaderDoesNotRejoin(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 1)
	c.sub.Leads = func() bool { return false }
	consumer := c.open()
	var joins atomic.Int32
	c.ControlKey(kmsg.JoinGroup.Int16(), func(kmsg.Request) (kmsg.Response, error, bool) {
		joins.Add(1)
		return nil, nil, false
	})
	must(t, driver.Delete(t.Context(), c.sub)) // as if its session had expired
	if _, err := consumer.Fetch(t.Context()); !errors.Is(err, errReplaced) {
		t.Errorf("fetch: %v", err)
	}
	consumer.Close()
	if c.GroupInfo(c.sub.Group) != nil || joins.Load() > 0 {
		t.Errorf("it has sent %d requests to join", joins.Load())
	}
}

func TestOpenCommitsStartOffsetsBesideAnotherZone(t *testing.T) {
	t.Parallel()
	edge := newCluster(t, 2)
	edge.open()
	must(t, edge.CreateTopic("added", 3, nil))
	edge.publish("added", 2, "old")
	core := edge.zone("core")
	core.sub.Topics = []string{"t", "added"}
	core.open().Close()
	if got := edge.GroupInfo(edge.sub.Group).Commits["added"]; len(got) != 3 || got[2].Offset != 1 {
		t.Errorf("the offsets are %+v, want the end of all 3 partitions", got)
	}
}

func TestBrokerRestart(t *testing.T) {
	t.Parallel()
	var address atomic.Pointer[string] // the old port may be taken by then
	dir := kfake.DataDir(t.TempDir())
	c := newCluster(t, 1, dir)
	address.Store(&c.ListenAddrs()[0])
	c.sub.Dial = func(ctx context.Context, network, _ string) (net.Conn, error) {
		if a := address.Load(); a != nil {
			return dialLoopback(ctx, network, *a)
		}
		return nil, &net.OpError{Op: "dial", Err: errors.New("connection refused")}
	}
	consumer := c.open()
	c.publish("t", 0, "a")
	brokertest.CommitAfter(t, consumer, &brokertest.Expect(t, consumer, "a")[0])

	address.Store(nil)
	c.Close()
	polltest.Until(t, "the state has an error", func() bool { return consumer.State().Err != nil })
	c = newCluster(t, 0, dir)
	address.Store(&c.ListenAddrs()[0])
	awaitState(t, consumer, broker.State{})
	c.publish("t", 0, "b")
	brokertest.Expect(t, consumer, "b")
}
