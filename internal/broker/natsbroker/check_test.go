package natsbroker

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go/jetstream"
	"github.com/nats-io/nkeys"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/broker"
	"github.com/rubato-faas/rubato/internal/broker/brokertest"
	"github.com/rubato-faas/rubato/internal/testkit/natstest"
	"github.com/rubato-faas/rubato/internal/testkit/polltest"
)

func wantInvalid(t *testing.T, s *broker.Subscription, text string) {
	t.Helper()
	err := driver.Check(t.Context(), s)
	if !errors.Is(err, api.ErrInvalid) || !strings.Contains(err.Error(), text) || strings.Contains(err.Error(), password) {
		t.Errorf("topics %q: %v, want api.ErrInvalid with %q", s.Topics, err, text)
	}
}

func subscribe(s *server.Server, e broker.Endpoint) *broker.Subscription {
	e.Addresses = []string{s.Addr().String()}
	return brokertest.Subscription(e, "orders", "s.a")
}

func TestCheckTopics(t *testing.T) {
	t.Parallel()
	f := setUp(t, jetstream.StreamConfig{})
	for _, cfg := range []jetstream.StreamConfig{
		{Name: "single", MaxConsumers: 1},
		{Name: "brief", ConsumerLimits: jetstream.StreamConsumerLimits{InactiveThreshold: time.Minute}},
		{Name: "limited", ConsumerLimits: jetstream.StreamConsumerLimits{InactiveThreshold: minExpiry, MaxAckPending: 5}},
		{Name: "queue", Retention: jetstream.WorkQueuePolicy},
	} {
		cfg.Subjects, cfg.Storage = []string{cfg.Name + ".>"}, jetstream.MemoryStorage
		must(f.js.CreateStream(t.Context(), cfg))
	}
	must(f.js.CreateConsumer(t.Context(), "queue", jetstream.ConsumerConfig{Durable: "pull", FilterSubject: "queue.a.*"}))
	must(f.js.CreatePushConsumer(t.Context(), "queue",
		jetstream.ConsumerConfig{Durable: "push", FilterSubject: "queue.b", DeliverSubject: "out"}))
	for topics, text := range map[string]string{
		"s.a,t.a": `subject "t.a": create one with`, "s.a,queue.c": `streams "s" and "queue"`, "*.a": "each stream",
		"s.*.b,s.a.*": "overlap", "s.a.b,s.>": "overlap",
		"single.a": "raise it to 2", "brief.a": "inactive for 1m0s",
		"queue.*.x": `"pull" already reads`, "queue.b": `"push" already reads`,
		"s.*,s.a.>": "", "limited.a": "", "queue.a": "",
	} {
		f.sub.Topics = strings.Split(topics, ",")
		if text != "" {
			wantInvalid(t, f.sub, text)
		} else if err := driver.Check(t.Context(), f.sub); err != nil {
			t.Errorf("%s: %v", topics, err)
		}
	}
	if left := f.consumers(); len(left) > 0 {
		t.Errorf("consumers %q are left", left)
	}
}

func TestPermissions(t *testing.T) {
	t.Parallel()
	needed := []string{
		"$JS.API.STREAM.NAMES", "$JS.API.STREAM.INFO.s", "$JS.API.CONSUMER.NAMES.s", "$JS.API.CONSUMER.INFO.s.*",
		"$JS.API.CONSUMER.CREATE.s.>", "$JS.API.CONSUMER.DELETE.s.*", "$JS.API.CONSUMER.MSG.NEXT.s.*", "$JS.ACK.s.>",
		"_INBOX.>",
	}
	f := setUp(t, jetstream.StreamConfig{}, func(o *server.Options) {
		for _, denied := range append(needed, "nothing") { // each user is named after what it lacks
			o.Users = append(o.Users, &server.User{Username: denied, Password: password, Permissions: &server.Permissions{
				Publish:   &server.SubjectPermission{Allow: needed[:len(needed)-1], Deny: []string{denied}},
				Subscribe: &server.SubjectPermission{Allow: needed[len(needed)-1:], Deny: []string{denied}},
			}})
		}
	})
	for _, f.sub.User = range needed {
		wantInvalid(t, f.sub, `to "`+strings.TrimRight(f.sub.User, "*>"))
		if _, err := driver.Open(t.Context(), f.sub); !errors.Is(err, api.ErrInvalid) || len(f.consumers()) > 0 {
			t.Errorf("open without %s: %v, and consumers %q", f.sub.User, err, f.consumers())
		}
	}
	f.sub.User = "nothing"
	c := brokertest.Open(t, driver, f.sub)
	f.publish("a", "b")
	brokertest.CommitAfter(t, c, &brokertest.Expect(t, c, "a", "b")[0])
	brokertest.Expect(t, brokertest.Open(t, driver, f.sub), "b")
}

func TestTokenWithoutJetStream(t *testing.T) {
	t.Parallel()
	s := natstest.Start(t, func(o *server.Options) {
		o.JetStream, o.Authorization, o.AuthTimeout = false, password, polltest.Timeout.Seconds()
	})
	wantInvalid(t, subscribe(s, broker.Endpoint{Password: password}), "JetStream is off")
	wantInvalid(t, subscribe(s, broker.Endpoint{Password: password + "x"}), "rejects the password, token")
	wantInvalid(t, subscribe(s, broker.Endpoint{Password: password, TLS: &tls.Config{}}), "does not offer")
}

func TestCredentialsFile(t *testing.T) {
	t.Parallel()
	operator, account := must(nkeys.CreateOperator()), must(nkeys.CreateAccount())
	accountID, resolver := must(account.PublicKey()), &server.MemAccResolver{}
	if err := resolver.Store(accountID, must(jwt.NewAccountClaims(accountID).Encode(operator))); err != nil {
		t.Fatal(err)
	}
	s := natstest.Start(t, func(o *server.Options) {
		o.TrustedKeys, o.AccountResolver = []string{must(operator.PublicKey())}, resolver
		o.JetStream, o.AuthTimeout = false, polltest.Timeout.Seconds()
	})
	issue := func(by nkeys.KeyPair) []byte {
		key := must(nkeys.CreateUser())
		return must(jwt.FormatUserConfig(must(jwt.NewUserClaims(must(key.PublicKey())).Encode(by)), must(key.Seed())))
	}
	sub := subscribe(s, broker.Endpoint{CredentialsFile: filepath.Join(t.TempDir(), password)})
	wantInvalid(t, sub, "cannot be read")
	for text, content := range map[string][]byte{
		"JetStream is off": issue(account), "rejects": issue(must(nkeys.CreateAccount())), "no user's seed": []byte(password),
	} {
		if err := os.WriteFile(sub.CredentialsFile, content, 0o600); err != nil {
			t.Fatal(err)
		}
		wantInvalid(t, sub, text)
	}
}

func TestTLS(t *testing.T) {
	t.Parallel()
	ca := natstest.NewCA(t)
	secure := ca.TLS()
	f := setUp(t, jetstream.StreamConfig{}, secure, func(o *server.Options) { o.AllowNonTLS = true })
	// Only Dial knows the real port.
	address, dial := f.sub.Addresses[0], f.sub.Dial
	f.sub.Addresses = []string{"127.0.0.1:1"}
	f.sub.Dial = func(ctx context.Context, network, name string) (net.Conn, error) {
		if name != "127.0.0.1:1" {
			t.Errorf("dial %s", name)
		}
		return dial(ctx, network, address)
	}
	f.sub.TLS = &tls.Config{RootCAs: x509.NewCertPool()}
	wantInvalid(t, f.sub, "unknown authority")
	f.sub.TLS.RootCAs.AppendCertsFromPEM(must(os.ReadFile(ca.File)))
	if err := driver.Check(t.Context(), f.sub); err == nil {
		t.Error("connected without a certificate")
	}
	f.sub.TLS.Certificates = []tls.Certificate{must(tls.LoadX509KeyPair(ca.Issue()))}
	c := brokertest.Open(t, driver, f.sub)
	f.publish("a")
	brokertest.Expect(t, c, "a")
	f.sub.TLS.ServerName = "other.example"
	wantInvalid(t, f.sub, "other.example")
}

func TestAddressesThatFail(t *testing.T) {
	t.Parallel()
	f := setUp(t, jetstream.StreamConfig{})
	silent := must(net.Listen("tcp", "127.0.0.1:0"))
	t.Cleanup(func() { _ = silent.Close() })
	s := *f.sub
	s.Addresses = []string{silent.Addr().String()}
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Millisecond)
	defer cancel()
	if err := driver.Check(ctx, &s); !errors.Is(err, api.ErrUnavailable) {
		t.Errorf("silent server: %v, want api.ErrUnavailable", err)
	}

	s.Addresses = []string{"down:1", f.sub.Addresses[0], "down:1"}
	s.Dial = func(ctx context.Context, network, address string) (net.Conn, error) {
		if address == "down:1" {
			return nil, errors.New("down")
		}
		return f.sub.Dial(ctx, network, address)
	}
	if err := driver.Check(t.Context(), &s); err != nil {
		t.Error(err)
	}
	s.Password += "x"
	wantInvalid(t, &s, "rejects the password")
}
