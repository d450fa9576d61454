package natsbroker

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
	"go.uber.org/goleak"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/broker"
	"github.com/rubato-faas/rubato/internal/broker/brokertest"
	"github.com/rubato-faas/rubato/internal/testkit/natstest"
	"github.com/rubato-faas/rubato/internal/testkit/polltest"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

const user, password = "app", "s3cret"

var (
	// driver polls at the usual interval. With a shorter one, a busy server's delay would count as a lost message.
	driver     = Driver{}
	retentions = []jetstream.RetentionPolicy{jetstream.LimitsPolicy, jetstream.InterestPolicy, jetstream.WorkQueuePolicy}
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// fixture is a server with a stream, which has the subjects "s.>".
type fixture struct {
	t      testing.TB
	server *server.Server
	js     jetstream.JetStream
	stream jetstream.Stream
	// sub has the topic "s.a".
	sub *broker.Subscription
}

func setUp(t testing.TB, cfg jetstream.StreamConfig, options ...func(*server.Options)) *fixture {
	t.Helper()
	f := &fixture{t: t}
	f.start(options...)
	cfg.Name, cfg.Subjects = "s", []string{"s.>"}
	f.stream = must(f.js.CreateStream(t.Context(), cfg))
	return f
}

func (f *fixture) start(options ...func(*server.Options)) {
	f.server = natstest.Start(f.t, func(o *server.Options) {
		o.Users, o.AuthTimeout = []*server.User{{Username: user, Password: password}}, polltest.Timeout.Seconds()
		for _, change := range options {
			change(o)
		}
	})
	address := f.server.Addr().String()
	nc := must(nats.Connect(address, nats.UserInfo(user, password), nats.NoReconnect(), nats.Timeout(polltest.Timeout)))
	f.t.Cleanup(nc.Close)
	f.js = must(jetstream.New(nc, jetstream.WithDefaultTimeout(polltest.Timeout)))
	f.sub = brokertest.Subscription(broker.Endpoint{Addresses: []string{address}, User: user, Password: password},
		"orders", "s.a")
}

func (f *fixture) publishTo(subject string, values ...string) {
	for _, v := range values {
		must(f.js.Publish(f.t.Context(), subject, []byte(v)))
	}
}

func (f *fixture) publish(values ...string) { f.publishTo("s.a", values...) }

func (f *fixture) consumers() (names []string) {
	for name := range f.stream.ConsumerNames(f.t.Context()).Name() {
		names = append(names, name)
	}
	return names
}

// durable returns the stream's only consumer.
func (f *fixture) durable() jetstream.Consumer {
	f.t.Helper()
	names := f.consumers()
	if len(names) != 1 {
		f.t.Fatalf("consumers %q, want one", names)
	}
	return must(f.stream.Consumer(f.t.Context(), names[0]))
}

// failure fetches until that fails, and returns the values before.
func failure(t *testing.T, c broker.Consumer) (values []string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), polltest.Timeout)
	defer cancel()
	for {
		messages, err := c.Fetch(ctx)
		if errors.Is(err, api.ErrUnavailable) && c.State().Failed {
			return values
		}
		if err != nil {
			t.Fatalf("fetch: %v, and state %+v; want api.ErrUnavailable", err, c.State())
		}
		for _, m := range messages {
			values = append(values, string(m.Value))
		}
	}
}

func numbers(n int) (values []string) {
	for i := range n {
		values = append(values, strconv.Itoa(i))
	}
	return values
}

func forRetentions(t *testing.T, test func(*testing.T, jetstream.RetentionPolicy)) {
	t.Parallel()
	for _, r := range retentions {
		t.Run(r.String(), func(t *testing.T) {
			t.Parallel()
			test(t, r)
		})
	}
}

func TestContract(t *testing.T) {
	t.Parallel()
	brokertest.Run(t, func(t *testing.T, _ string) brokertest.Fixture {
		f := setUp(t, jetstream.StreamConfig{})
		return brokertest.Fixture{Driver: driver, Endpoint: f.sub.Endpoint, Topic: "s.a", Publish: f.publish}
	})
}

func TestReplacedConsumerCanNeitherFetchNorCommit(t *testing.T) {
	forRetentions(t, func(t *testing.T, r jetstream.RetentionPolicy) {
		f := setUp(t, jetstream.StreamConfig{Retention: r})
		old := brokertest.Open(t, driver, f.sub)
		f.publish("a", "b", "c")
		first := brokertest.Expect(t, old, "a", "b", "c")
		brokertest.CommitAfter(t, old, &first[0])
		successor := brokertest.Open(t, driver, f.sub)
		f.publish("d")
		if stolen := failure(t, old); len(stolen) > 0 {
			t.Errorf("the replaced consumer has fetched %q", stolen)
		}
		if err := old.Commit(t.Context(), []broker.Position{{Next: first[2].Offset + 1}}); err == nil {
			t.Error("the replaced consumer has committed")
		}
		brokertest.CommitAfter(t, successor, &brokertest.Expect(t, successor, "b", "c", "d")[1])
		if info := f.durable().CachedInfo(); !strings.HasPrefix(info.Name, f.sub.ClientID) ||
			info.Config.InactiveThreshold != expiry {
			t.Errorf("consumer %s expires after %v", info.Name, info.Config.InactiveThreshold)
		}
		want := uint64(1)
		if r == jetstream.LimitsPolicy {
			want = 4
		}
		polltest.Until(t, "the stream has only what it must keep", func() bool {
			return must(f.stream.Info(t.Context())).State.Msgs == want
		})
	})
}

// brokenConn loses the connection at a read, so the server has handled the request before.
type brokenConn struct {
	net.Conn
	reads atomic.Int32
}

func (c *brokenConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if c.reads.Add(-1) < 0 {
		return 0, io.EOF
	}
	return n, err
}

func TestInterruptedOpenLosesNothing(t *testing.T) {
	forRetentions(t, func(t *testing.T, r jetstream.RetentionPolicy) {
		f := setUp(t, jetstream.StreamConfig{Retention: r, MaxConsumers: 2, Storage: jetstream.MemoryStorage})
		c := brokertest.Open(t, driver, f.sub)
		f.publish("a", "b", "c")
		brokertest.CommitAfter(t, c, &brokertest.Expect(t, c, "a", "b", "c")[0])
		for reads, opened := int32(0), false; !opened; reads++ {
			broken := *f.sub
			broken.Dial = func(ctx context.Context, network, address string) (net.Conn, error) {
				c := &brokenConn{Conn: must(f.sub.Dial(ctx, network, address))}
				c.reads.Store(reads)
				return c, nil
			}
			for range 2 { // the second attempt finds what the first has left
				if c, err := driver.Open(t.Context(), &broken); err == nil {
					opened = true
					c.Close()
				} else if !errors.Is(err, api.ErrUnavailable) {
					t.Fatalf("after %d reads: %v, want api.ErrUnavailable", reads, err)
				}
			}
			c := brokertest.Open(t, driver, f.sub)
			brokertest.Expect(t, c, "b", "c")
			c.Close()
			f.durable()
		}
	})
}

func TestRestartOfTheServer(t *testing.T) {
	forRetentions(t, func(t *testing.T, r jetstream.RetentionPolicy) {
		dir := t.TempDir()
		store := func(o *server.Options) { o.StoreDir = dir }
		f := setUp(t, jetstream.StreamConfig{Retention: r}, store)
		c := brokertest.Open(t, driver, f.sub)
		f.publish("a", "b", "c")
		brokertest.CommitAfter(t, c, &brokertest.Expect(t, c, "a", "b", "c")[0])
		f.server.Shutdown()
		f.server.WaitForShutdown()
		failure(t, c)
		f.start(store)
		f.publish("d")
		brokertest.Expect(t, brokertest.Open(t, driver, f.sub), "b", "c", "d")
	})
}

func TestTopicsChange(t *testing.T) {
	forRetentions(t, func(t *testing.T, r jetstream.RetentionPolicy) {
		f := setUp(t, jetstream.StreamConfig{Retention: r})
		f.sub.Topics = []string{"s.a", "s.b"}
		c := brokertest.Open(t, driver, f.sub)
		f.publishTo("s.b", "removed")
		f.publish("kept")
		brokertest.Expect(t, c, "removed", "kept")
		changed := *f.sub
		changed.Topics = []string{"s.c.*", "s.a"}
		c = brokertest.Open(t, driver, &changed)
		f.publishTo("s.b", "ignored")
		f.publishTo("s.c.1", "added")
		brokertest.Expect(t, c, "kept", "added")
	})
}

func TestStartsAgainAfterDeletions(t *testing.T) {
	t.Parallel()
	f := setUp(t, jetstream.StreamConfig{})
	f.sub.Earliest = true
	f.publish("a", "b")
	c := brokertest.Open(t, driver, f.sub)
	brokertest.CommitAfter(t, c, &brokertest.Expect(t, c, "a", "b")[1])
	var losses []string
	f.sub.Subscribed, f.sub.OnLoss = time.Now(), func(text string, _ bool) { losses = append(losses, text) }
	if err := f.stream.DeleteConsumer(t.Context(), f.consumers()[0]); err != nil {
		t.Fatal(err)
	}
	failure(t, c)
	c = brokertest.Open(t, driver, f.sub)
	brokertest.CommitAfter(t, c, &brokertest.Expect(t, c, "a", "b")[1])

	if err := f.js.DeleteStream(t.Context(), "s"); err != nil {
		t.Fatal(err)
	}
	failure(t, c)
	if err := driver.Delete(t.Context(), f.sub); err != nil {
		t.Errorf("delete without a stream: %v", err)
	}
	must(f.js.CreateStream(t.Context(), f.stream.CachedInfo().Config))
	f.publish("c")
	f.sub.Earliest = false
	brokertest.Expect(t, brokertest.Open(t, driver, f.sub), "c")
	if len(losses) != 2 || !strings.Contains(losses[0], "consumer") || !strings.Contains(losses[1], "created again") {
		t.Errorf("losses: %q", losses)
	}
}

func TestUncommittedMessagesDoNotStall(t *testing.T) {
	t.Parallel()
	f := setUp(t, jetstream.StreamConfig{Storage: jetstream.MemoryStorage},
		func(o *server.Options) { o.JetStreamLimits.MaxRequestBatch = 100 })
	c := brokertest.Open(t, driver, f.sub)
	values := numbers(2 * server.JsDefaultMaxAckPending)
	for _, v := range values {
		must(f.js.PublishAsync("s.a", []byte(v)))
	}
	brokertest.Expect(t, c, values...)
	brokertest.Expect(t, brokertest.Open(t, driver, f.sub), values...)
}

func TestRemovedMessageCommitsNoOther(t *testing.T) {
	t.Parallel()
	f := setUp(t, jetstream.StreamConfig{})
	c := brokertest.Open(t, driver, f.sub)
	f.publish("a", "b", "c")
	if err := f.stream.DeleteMsg(t.Context(), uint64(brokertest.Expect(t, c, "a", "b", "c")[1].Offset)); err != nil {
		t.Fatal(err)
	}
	polltest.Until(t, "the consumer knows", func() bool { return f.durable().CachedInfo().NumAckPending < 3 })
	brokertest.Expect(t, brokertest.Open(t, driver, f.sub), "a", "c")
}

func TestRedeliveriesAreDiscarded(t *testing.T) {
	t.Parallel()
	f := setUp(t, jetstream.StreamConfig{})
	c := brokertest.Open(t, Driver{keepAliveInterval: time.Millisecond}, f.sub)
	acks := must(f.js.Conn().SubscribeSync("$JS.ACK.>"))
	f.publish("a")
	brokertest.Expect(t, c, "a")
	keepAlive := must(acks.NextMsg(polltest.Timeout))
	if string(keepAlive.Data) != "+WPI" {
		t.Fatalf("the consumer has sent %q, want a sign of activity", keepAlive.Data)
	}
	must(f.js.Conn().Request(keepAlive.Subject, []byte("-NAK"), polltest.Timeout))
	f.publish("b")
	brokertest.CommitAfter(t, c, &brokertest.Expect(t, c, "b")[0])
	if info := f.durable().CachedInfo(); info.Delivered.Consumer != 3 || info.NumAckPending != 0 {
		t.Errorf("%d deliveries, %d pending; want 3 and 0", info.Delivered.Consumer, info.NumAckPending)
	}
}

func TestLostMessageIsNotSkipped(t *testing.T) {
	t.Parallel()
	for name, later := range map[string][]string{"last": nil, "gap": {"later"}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := setUp(t, jetstream.StreamConfig{})
			c := brokertest.Open(t, Driver{pollInterval: 100 * time.Millisecond}, f.sub)
			// Another client's request takes a message, when the consumer's two have had their turns.
			waiting := func(n int) {
				polltest.Until(t, "the requests wait", func() bool { return f.durable().CachedInfo().NumWaiting == n })
			}
			waiting(2)
			other := must(f.js.Conn().SubscribeSync("other"))
			if err := f.js.Conn().PublishRequest(pullPrefix+"s."+f.consumers()[0], "other", nil); err != nil {
				t.Fatal(err)
			}
			waiting(3)
			values := append([]string{"a", "b", "lost"}, later...)
			f.publish(values...)
			if lost := must(other.NextMsg(polltest.Timeout)); string(lost.Data) != "lost" {
				t.Fatalf("the other client has taken %q", lost.Data)
			}
			if got := failure(t, c); slices.Contains(got, "later") {
				t.Errorf("fetched %q", got)
			}
			brokertest.Expect(t, brokertest.Open(t, driver, f.sub), values...)
		})
	}
}

func TestLossDetector(t *testing.T) {
	type info = jetstream.ConsumerInfo
	type seq = jetstream.SequenceInfo
	for name, tc := range map[string]struct {
		poll func(i uint64) (progress, info)
		want error
	}{
		"idle":        {func(uint64) (progress, info) { return progress{pulling: true}, info{NumWaiting: 2} }, nil},
		"buffer full": {func(uint64) (progress, info) { return progress{}, info{NumPending: 9} }, nil},
		"busy": {func(i uint64) (progress, info) {
			return progress{received: i, committed: i + 1, pulling: true},
				info{Delivered: seq{Consumer: i + 5}, AckFloor: seq{Stream: i}, NumAckPending: 5}
		}, nil},
		"lost request": {func(uint64) (progress, info) { return progress{pulling: true}, info{} }, errLostMessage},
		"lost acknowledgement": {func(i uint64) (progress, info) {
			return progress{received: i, committed: 5 + i}, info{AckFloor: seq{Stream: 3}, NumAckPending: 1}
		}, errLostAck},
	} {
		var detector lossDetector
		var err error
		for i := range uint64(2 * maxSuspectPolls) {
			p, info := tc.poll(i)
			if err = detector.observe(p, &info); err != nil && i < maxSuspectPolls-1 {
				t.Errorf("%s: %v already at poll %d", name, err, i)
			}
		}
		if !errors.Is(err, tc.want) {
			t.Errorf("%s: %v, want %v", name, err, tc.want)
		}
	}
}

func TestLargeMessages(t *testing.T) {
	t.Parallel()
	f := setUp(t, jetstream.StreamConfig{Storage: jetstream.MemoryStorage},
		func(o *server.Options) { o.MaxPayload = 2 * broker.FetchBytes })
	large := strings.Repeat("x", broker.FetchBytes+1)
	c := brokertest.Open(t, driver, f.sub)
	f.publish("a", large, large[:pullBytes], "b")
	polltest.Until(t, "the lag is known", func() bool { return c.State().Unfetched == 4 })
	if n := f.durable().CachedInfo().Delivered.Consumer; n > 1 {
		t.Errorf("%d messages were read ahead, want at most 1", n)
	}
	brokertest.Expect(t, c, "a")
	brokertest.Expect(t, c, large)
	brokertest.Expect(t, c, large[:pullBytes], "b")

	m := message(&nats.Msg{Data: make([]byte, broker.MaxValueBytes+3)}, &nats.MsgMetadata{})
	if len(m.Value) != broker.MaxValueBytes || m.CutBytes != 3 {
		t.Errorf("%d bytes and %d cut off", len(m.Value), m.CutBytes)
	}
}

// An empty message with the headers of a status is neither a status nor a tombstone.
func TestEmptyMessageWithHeaders(t *testing.T) {
	t.Parallel()
	f := setUp(t, jetstream.StreamConfig{})
	c := brokertest.Open(t, driver, f.sub)
	must(f.js.PublishMsg(t.Context(), &nats.Msg{Subject: "s.a", Header: nats.Header{"Status": {"408"}, "A": {"2", "1"}}}))
	got := brokertest.Expect(t, c, "")[0]
	want := broker.Message{Offset: 1, Topic: "s.a", Value: []byte{}, Time: got.Time, Headers: []broker.Header{
		{Key: "A", Value: []byte("2")}, {Key: "A", Value: []byte("1")}, {Key: "Status", Value: []byte("408")},
	}}
	if !reflect.DeepEqual(got, want) || !got.Time.Equal(must(f.stream.GetMsg(t.Context(), 1)).Time) {
		t.Errorf("got %+v, want %+v with the stream's time", got, want)
	}
}

func TestAddedTopicStartsAtTheEnd(t *testing.T) {
	t.Parallel()
	for _, topics := range [][]string{{"s.a", "s.b"}, {"s.*"}} {
		f := setUp(t, jetstream.StreamConfig{})
		brokertest.Open(t, driver, f.sub).Close()
		f.publish("waiting")
		f.publishTo("s.b", "old")
		f.sub.Topics = topics
		brokertest.Open(t, driver, f.sub).Close()
		f.publishTo("s.b", "new")
		c := brokertest.Open(t, driver, f.sub)
		brokertest.CommitAfter(t, c, &brokertest.Expect(t, c, "waiting", "new")[1])
		f.publish("next")
		brokertest.Expect(t, brokertest.Open(t, driver, f.sub), "next")
	}
}

func TestMessagesThatLimitsDropAreReported(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ topic, publishTo, want string }{
		{"s.>", "s.a", "true: the source has lost"},
		{"s.a", "s.a", "false: the source may have lost"},
		{"s.a", "s.other", "false: the source may have lost"}, // nobody knows the subjects of removed messages
	} {
		f, reported := setUp(t, jetstream.StreamConfig{MaxMsgs: 3}), ""
		f.sub.Topics = []string{c.topic}
		f.sub.OnLoss = func(text string, certain bool) { reported += fmt.Sprintf("%t: %s", certain, text) }
		brokertest.Open(t, driver, f.sub).Close()
		f.publishTo(c.publishTo, numbers(10)...)
		brokertest.Open(t, driver, f.sub).Close()
		if !strings.Contains(reported, c.want) || !strings.Contains(reported, "1 to 7") {
			t.Errorf("%+v: %q", c, reported)
		}
	}
}
