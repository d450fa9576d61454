package kafkabroker

import (
	"context"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"go.uber.org/goleak"

	"github.com/rubato-faas/rubato/internal/broker"
	"github.com/rubato-faas/rubato/internal/broker/brokertest"
	"github.com/rubato-faas/rubato/internal/testkit/logtest"
	"github.com/rubato-faas/rubato/internal/testkit/polltest"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

var driver = Driver{refreshInterval: 20 * time.Millisecond}

// cluster is a kfake cluster, and a subscription to the topic "t".
type cluster struct {
	*kfake.Cluster
	t   *testing.T
	sub *broker.Subscription
}

// newCluster has one broker unless opts say otherwise. Without partitions, it has no topic.
func newCluster(t *testing.T, partitions int32, opts ...kfake.Opt) *cluster {
	t.Helper()
	opts = append([]kfake.Opt{kfake.NumBrokers(1)}, opts...)
	if partitions > 0 {
		opts = append(opts, kfake.SeedTopics(partitions, "t"))
	}
	fake, err := kfake.NewCluster(opts...)
	must(t, err)
	t.Cleanup(fake.Close)
	e := broker.Endpoint{Addresses: fake.ListenAddrs()[:1], Dial: dialLoopback}
	return &cluster{fake, t, brokertest.Subscription(e, "s", "t")}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// dialLoopback ignores the host, so that brokers can advertise any name.
func dialLoopback(ctx context.Context, network, address string) (net.Conn, error) {
	_, port, _ := net.SplitHostPort(address)
	return new(net.Dialer).DialContext(ctx, network, "127.0.0.1:"+port)
}

// advertise gives the brokers these host names.
func advertise(hosts ...string) kfake.Opt {
	return kfake.ListenFn(func(network, address string) (net.Listener, error) {
		l, err := net.Listen(network, address)
		host := hosts[0]
		hosts = hosts[1:]
		return namedListener{l, host}, err
	})
}

type namedListener struct {
	net.Listener
	host string
}

func (l namedListener) Addr() net.Addr {
	return &net.UnixAddr{Name: strings.Replace(l.Listener.Addr().String(), "127.0.0.1", l.host, 1)}
}

func (c *cluster) open() broker.Consumer {
	c.t.Helper()
	s := *c.sub
	return brokertest.Open(c.t, driver, &s)
}

// zone returns the cluster as another zone sees it.
func (c *cluster) zone(name string) *cluster {
	s := *c.sub
	s.ClientID = s.Group + "_" + name
	return &cluster{c.Cluster, c.t, &s}
}

func (c *cluster) producer(opts ...kgo.Opt) *kgo.Client {
	c.t.Helper()
	client, err := newClient(context.Background(), c.sub, append([]kgo.Opt{
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.DefaultProduceTopic("t"), kgo.ProducerLinger(0),
		kgo.ProducerBatchCompression(kgo.NoCompression()),
	}, opts...)...)
	must(c.t, err)
	c.t.Cleanup(client.Close)
	return client
}

// publish uses a new client, which knows the topics as they are now.
func (c *cluster) publish(topic string, partition int32, values ...string) {
	c.t.Helper()
	client := c.producer()
	defer client.Close()
	for _, v := range values {
		r := &kgo.Record{Topic: topic, Partition: partition, Value: []byte(v)}
		must(c.t, client.ProduceSync(c.t.Context(), r).FirstErr())
	}
}

// committed returns the group's offset for a partition of "t", or -1.
func (c *cluster) committed(partition int32) int64 {
	if commit, ok := c.GroupInfo(c.sub.Group).Commits["t"][partition]; ok {
		return commit.Offset
	}
	return -1
}

// awaitLog makes later consumers log. The function that it returns waits for a line with the text.
func (c *cluster) awaitLog() func(text string) {
	var lines logtest.Lines
	c.sub.Log, lines = logtest.New()
	return func(text string) {
		c.t.Helper()
		polltest.Until(c.t, "the log has "+text, func() bool { return len(lines) > 0 && strings.Contains(<-lines, text) })
	}
}

func awaitState(t *testing.T, c broker.Consumer, want broker.State) {
	t.Helper()
	polltest.Until(t, "the state is as expected", func() bool { return c.State() == want })
}

func awaitError(t *testing.T, c broker.Consumer, text string) {
	t.Helper()
	polltest.Until(t, "the state has the error "+text, func() bool {
		err := c.State().Err
		return err != nil && strings.Contains(err.Error(), text)
	})
}
