package mqttbroker

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"reflect"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/eclipse/paho.golang/packets"
	"go.uber.org/goleak"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/broker"
	"github.com/rubato-faas/rubato/internal/broker/brokertest"
	"github.com/rubato-faas/rubato/internal/broker/spool"
	"github.com/rubato-faas/rubato/internal/testkit/mqtttest"
	"github.com/rubato-faas/rubato/internal/testkit/natstest"
	"github.com/rubato-faas/rubato/internal/testkit/polltest"
	"github.com/rubato-faas/rubato/internal/testkit/soaktest"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func newDriver(t *testing.T, sourceBytes int64) *Driver {
	cfg := spool.Config{Zone: "edge", Replicas: 1, MaxBytes: 1 << 30, MaxSourceBytes: sourceBytes}
	return New(spool.New(natstest.JetStream(t), cfg, func() error { return nil }, slog.New(slog.DiscardHandler)))
}

func setUp(t *testing.T, cfg mqtttest.Config, topics ...string) (*mqtttest.Broker, *Driver, *broker.Subscription) {
	t.Parallel()
	b := mqtttest.Start(t, cfg)
	e := broker.Endpoint{Addresses: []string{b.Address}, TLS: b.TLS, User: cfg.User, Password: cfg.Password}
	return b, newDriver(t, 1<<30), brokertest.Subscription(e, "readings", topics...)
}

// open also waits for the subscription, which Open does only for a limited time.
func open(t *testing.T, d *Driver, s *broker.Subscription) broker.Consumer {
	t.Helper()
	c := brokertest.Open(t, d, s)
	polltest.NoError(t, "it has subscribed", func() error { return c.State().Err })
	return c
}

// drain expects and commits values.
func drain(t *testing.T, c broker.Consumer, values ...string) []broker.Message {
	t.Helper()
	all := brokertest.Expect(t, c, values...)
	brokertest.CommitAfter(t, c, &all[len(all)-1])
	return all
}

// warnings counts the log entries that contain a text.
type warnings struct {
	text string
	atomic.Int32
}

func (w *warnings) Write(entry []byte) (int, error) {
	if strings.Contains(string(entry), w.text) {
		w.Add(1)
	}
	return len(entry), nil
}

func watchLog(s *broker.Subscription, text string) *warnings {
	w := &warnings{text: text}
	s.Log = slog.New(slog.NewTextHandler(w, nil))
	return w
}

func TestConformance(t *testing.T) {
	t.Parallel()
	b, d := mqtttest.Start(t, mqtttest.Config{User: "u", Password: "secret"}), newDriver(t, 1<<30)
	brokertest.Run(t, func(_ *testing.T, name string) brokertest.Fixture {
		return brokertest.Fixture{
			Driver: d, Endpoint: broker.Endpoint{Addresses: []string{b.Address}, User: "u", Password: "secret"},
			Topic: name, Publish: func(values ...string) { b.Publish(name, values...) },
		}
	})
}

func TestBrokerRestart(t *testing.T) {
	for _, persistent := range []bool{false, true} {
		t.Run(fmt.Sprint("persistent=", persistent), func(t *testing.T) {
			b, d, s := setUp(t, mqtttest.Config{Persistent: persistent}, "t")
			var deposed atomic.Bool
			s.Leads = func() bool { return !deposed.Load() }
			lost := watchLog(s, "lost the source's session")
			c := open(t, d, s)
			b.Publish("t", "a")
			brokertest.Expect(t, c, "a")
			b.Publish("other", "") // the broker has read the acknowledgement
			c.Close()
			b.Stop()

			c = brokertest.Open(t, d, s)
			if err := c.State().Err; !errors.Is(err, api.ErrUnavailable) {
				t.Errorf("without a broker, the error is %v", err)
			}
			drain(t, c, "a")
			deposed.Store(true)
			polltest.Until(t, "it stops connecting", func() bool { return errors.Is(c.State().Err, errNotLeading) })
			b.Start()
			b.Publish("t", "b")
			deposed.Store(false)
			polltest.NoError(t, "it has reconnected", func() error { return c.State().Err })
			b.Publish("t", "c")
			if persistent {
				drain(t, c, "b", "c")
			} else {
				drain(t, c, "c")
			}
			if warned := lost.Load() > 0; warned == persistent {
				t.Errorf("warning about a lost session: %v", warned)
			}
		})
	}
}

func TestWithoutBroker(t *testing.T) {
	b, d, s := setUp(t, mqtttest.Config{}, "t")
	c := open(t, d, s)
	b.Publish("t", "a")
	brokertest.Expect(t, c, "a")
	c.Close()
	b.Kill()
	if err := d.Delete(t.Context(), s); !errors.Is(err, api.ErrUnavailable) {
		t.Errorf("delete: %v", err)
	}
	if _, err := d.Open(t.Context(), s); !errors.Is(err, api.ErrUnavailable) {
		t.Errorf("open a source that has not subscribed: %v", err)
	}
	b.Start()
	c = open(t, d, s)
	b.Publish("t", "b")
	drain(t, c, "b")
}

func TestRetained(t *testing.T) {
	b, d, s := setUp(t, mqtttest.Config{}, "a")
	b.PublishMessages(mqtttest.Message{Topic: "a", Value: "old a", Retain: true},
		mqtttest.Message{Topic: "b", Value: "old b", Retain: true})
	c := open(t, d, s)
	b.PublishMessages(mqtttest.Message{Topic: "a", Value: "new a", Retain: true})
	if drain(t, c, "new a")[0].Retained {
		t.Error("a message after the subscription counts as retained")
	}
	c.Close()
	s.Earliest, s.Topics = true, []string{"a", "b"}
	c = open(t, d, s)
	if !drain(t, c, "old b")[0].Retained {
		t.Error("the message is not marked as retained")
	}
	c.Close()
	c = open(t, d, s)
	b.Publish("b", "new b")
	drain(t, c, "new b") // the retained one was acknowledged, and is not requested again
}

func TestTopicsChange(t *testing.T) {
	b, d, s := setUp(t, mqtttest.Config{}, "kept/1", "removed")
	open(t, d, s).Close()
	b.Publish("kept/1", "a")
	s.Topics = []string{"kept/#", "kept/+", "added"}
	c := open(t, d, s)
	b.Publish("removed", "x")
	b.Publish("kept/1", "b")
	b.Publish("added", "c")
	drain(t, c, "a", "b", "c")
}

func TestPayloadsAndHeaders(t *testing.T) {
	b, d, s := setUp(t, mqtttest.Config{}, "t/#")
	dropped := watchLog(s, "dropping the properties")
	c := open(t, d, s)
	large := strings.Repeat("0123456789abcde\xff", soaktest.Pick(3<<20, broker.MaxValueBytes)/16) // above max_payload
	wide := packets.User{Key: "k", Value: strings.Repeat("v", 60_000)}
	b.PublishMessages(
		mqtttest.Message{Topic: "t/ü", Value: "\xff\x00", Properties: packets.Properties{
			ContentType: "image/png", ResponseTopic: "reply", CorrelationData: []byte{0xfe},
			User: []packets.User{{Key: "k", Value: "1"}, {Key: "k", Value: "2"}},
		}},
		mqtttest.Message{Topic: "t", Value: large},
		mqtttest.Message{Topic: "t", Properties: packets.Properties{User: []packets.User{wide, wide, wide, wide, wide}}},
	)
	got := brokertest.Expect(t, c, "\xff\x00", large, "")
	want := []broker.Header{
		{Key: "content-type", Value: []byte("image/png")}, {Key: "response-topic", Value: []byte("reply")},
		{Key: "correlation-data-base64", Value: []byte("/g==")},
		{Key: "k", Value: []byte("1")}, {Key: "k", Value: []byte("2")},
	}
	if got[0].Topic != "t/ü" || !reflect.DeepEqual(got[0].Headers, want) {
		t.Errorf("topic %q with headers %q, want %q", got[0].Topic, got[0].Headers, want)
	}
	if got[2].Value == nil || got[2].Headers != nil || dropped.Load() != 1 {
		t.Errorf("the message with large properties is %.20v, with %d warnings", got[2], dropped.Load())
	}
}

// countedConn counts the bytes that are read.
type countedConn struct {
	net.Conn
	read *atomic.Int64
}

func (c countedConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	c.read.Add(int64(n))
	return n, err
}

func TestFullSpool(t *testing.T) {
	for _, qos0 := range []bool{false, true} {
		t.Run(fmt.Sprint("qos0=", qos0), func(t *testing.T) {
			b, _, s := setUp(t, mqtttest.Config{}, "t")
			d, dial := newDriver(t, 1), s.Dial
			var read atomic.Int64
			s.Dial = func(ctx context.Context, network, address string) (net.Conn, error) {
				conn, err := dial(ctx, network, address)
				return countedConn{conn, &read}, err
			}
			c := open(t, d, s)
			messages := make([]mqtttest.Message, 48)
			for i := range messages {
				messages[i] = mqtttest.Message{Topic: "t", Value: fmt.Sprintf("%-*d", broker.FetchBytes/16, i), QoS0: qos0}
			}
			b.PublishMessages(messages...)
			polltest.Until(t, "the spool is full", func() bool {
				return c.State().SpoolFull && read.Load() > broker.FetchBytes
			})
			if st := c.State(); st.Err != nil || read.Load() > 2*broker.FetchBytes {
				t.Errorf("it has read %d bytes, and has the state %+v", read.Load(), st)
			}
			if !qos0 { // what is not stored is not acknowledged
				c.Close()
				c = open(t, d, s)
			}
			for next := 0; next < len(messages); {
				all, err := c.Fetch(t.Context())
				if err != nil {
					t.Fatal(err)
				}
				for _, m := range all {
					if string(m.Value) == messages[next].Value {
						next++
					} else if qos0 || next == 0 { // closing can discard acknowledgements in transit
						t.Fatalf("got message %.3s, want %d", m.Value, next)
					}
				}
				brokertest.CommitAfter(t, c, &all[len(all)-1])
			}
			polltest.Until(t, "the spool is empty", func() bool { return c.State() == broker.State{} })
		})
	}
}

// scripted starts a server that sends a reply to each packet of one client.
func scripted(t *testing.T, replies ...string) string {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = ln.Close() })
	serve := func(conn net.Conn) {
		defer func() { _ = conn.Close() }()
		for i := 0; ; i++ {
			if _, err := packets.ReadPacket(conn); err != nil {
				return
			} else if i < len(replies) {
				_, _ = conn.Write([]byte(replies[i]))
			}
		}
	}
	go func() {
		for {
			conn, err := ln.Accept()
			if err != nil {
				return
			}
			serve(conn)
		}
	}()
	return ln.Addr().String()
}

func TestCheck(t *testing.T) {
	ca := natstest.NewCA(t)
	cert, key := ca.Issue()
	secure, d, good := setUp(t, mqtttest.Config{
		User: "u", Password: "secret", CAFile: ca.File, CertFile: cert, KeyFile: key,
	}, "a/+/#", "$share/g/b")
	plain := mqtttest.Start(t, mqtttest.Config{Extra: "max_qos 0"})
	good.Addresses = []string{scripted(t, "\x20\x03\x00\x88\x00"), secure.Address} // the first is unavailable
	if err := d.Check(t.Context(), good); err != nil {
		t.Fatal(err)
	}
	at := func(address string) func(*broker.Subscription) {
		return func(s *broker.Subscription) { s.Addresses, s.TLS = []string{address}, nil }
	}
	for _, c := range []struct {
		want   string
		change func(*broker.Subscription)
	}{
		{"user or password", func(s *broker.Subscription) { s.Password = "secret2" }},
		{"whole level", func(s *broker.Subscription) { s.Topics = []string{"a/b+"} }},
		{"the last", func(s *broker.Subscription) { s.Topics = []string{"#/a"} }},
		{"GROUP", func(s *broker.Subscription) { s.Topics = []string{"$share/a"} }},
		{"certificate", func(s *broker.Subscription) { s.TLS = s.TLS.Clone(); s.TLS.ServerName = "other" }},
		{"TLS", func(s *broker.Subscription) { s.Addresses = []string{plain.Address} }},
		{"TLS", at(secure.Address)},
		{"only QoS 0", at(plain.Address)},
		{"only MQTT 3", at(scripted(t, "\x20\x02\x00\x01"))},
		{"does not speak MQTT", at(scripted(t, "HTTP/1.1 400 Bad Request\r\n"))},
		{`filter "b": not authorized`, at(scripted(t, "\x20\x03\x00\x00\x00", "\x90\x05\x00\x01\x00\x01\x87"))},
	} {
		s := *good
		s.Addresses = []string{secure.Address}
		c.change(&s)
		err := d.Check(t.Context(), &s)
		if text := fmt.Sprint(err); !errors.Is(err, api.ErrInvalid) || !strings.Contains(text, c.want) ||
			strings.Contains(text, "secret") {
			t.Errorf("got %v, want api.ErrInvalid with %q", err, c.want)
		}
	}
}

func TestWidest(t *testing.T) {
	for filters, want := range map[string]string{
		"a/b a/+ a":          "a/+ a",
		"a a/# a/+/c":        "a/#",
		"a/+ +/b a/+/#":      "+/b a/+/#",
		"# +/# $SYS/a":       "# $SYS/a",
		"$SYS/# $SYS/a":      "$SYS/#",
		"# $share/g/# a/b/c": "# $share/g/#",
		"a/+ a/# /+ +/+/+":   "a/# /+ +/+/+",
	} {
		if got := strings.Join(widest(strings.Fields(filters)), " "); got != want {
			t.Errorf("%s: got %s, want %s", filters, got, want)
		}
	}
}

func TestSharedSessionIsRejectedAndKept(t *testing.T) {
	b, d, s := setUp(t, mqtttest.Config{User: "u", Password: "secret", Extra: "use_username_as_clientid true"}, "t")
	if err := d.Check(t.Context(), s); err != nil {
		t.Fatalf("first source at %s: %v", b.Address, err)
	}
	lost := watchLog(s, "lost the source's session")
	open(t, d, s).Close()
	if err := d.Check(t.Context(), brokertest.Subscription(s.Endpoint, "other", "u")); !errors.Is(err,
		errSharedSession) {
		t.Errorf("second source: %v", err)
	}
	s.Stored = true
	if err := d.Check(t.Context(), s); err != nil {
		t.Errorf("change of the first source: %v", err)
	}
	open(t, d, s)
	if lost.Load() > 0 {
		t.Error("a check has discarded the session")
	}
}

func TestMoreFiltersThanARequestTakes(t *testing.T) {
	b, d, s := setUp(t, mqtttest.Config{}, strings.Split("abcdefghijklmnopqrst", "")...)
	if err := d.Check(t.Context(), s); err != nil {
		t.Fatal(err)
	}
	c := open(t, d, s)
	b.Publish("t", "last filter")
	drain(t, c, "last filter")
	b.Publish("other", "") // the broker has read the acknowledgement
	c.Close()
	s.Topics = s.Topics[:1]
	c = open(t, d, s)
	b.Publish("t", "removed")
	b.Publish("a", "kept")
	drain(t, c, "kept")
}
