package kafkabroker

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/broker"
	"github.com/rubato-faas/rubato/internal/broker/brokertest"
)

const user, password = "the-user", "the-password"

func (c *cluster) login(mechanism string) *cluster {
	c.sub.User, c.sub.Password, c.sub.Mechanism = user, password, mechanism
	return c
}

func TestConformance(t *testing.T) {
	t.Parallel()
	for name, versions := range map[string]*kversion.Versions{"newest": kversion.Stable(), "2.4": kversion.V2_4_0()} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			brokertest.Run(t, func(t *testing.T, _ string) brokertest.Fixture {
				c := newCluster(t, 1, kfake.NumBrokers(3), kfake.MaxVersions(versions), kfake.EnableSASL(),
					kfake.Superuser("PLAIN", user, password)).login("plain")
				return brokertest.Fixture{
					Driver: driver, Endpoint: c.sub.Endpoint, Topic: "t",
					Publish: func(values ...string) { c.publish("t", 0, values...) },
				}
			})
		})
	}
}

// certificate is valid for 127.0.0.1 and *.example.com.
func certificate() (server, client *tls.Config) {
	s := httptest.NewTLSServer(nil)
	defer s.Close()
	roots := x509.NewCertPool()
	roots.AddCert(s.Certificate())
	return &tls.Config{Certificates: s.TLS.Certificates}, &tls.Config{RootCAs: roots}
}

func TestSCRAMOverTLSToAdvertisedNames(t *testing.T) {
	t.Parallel()
	for _, mechanism := range []string{"scram-sha-256", "scram-sha-512"} {
		var names sync.Map
		server, client := certificate()
		server.GetConfigForClient = func(h *tls.ClientHelloInfo) (*tls.Config, error) {
			names.Store(h.ServerName, true)
			return nil, nil
		}
		c := newCluster(t, 1, kfake.NumBrokers(2), advertise("a.example.com", "b.example.com"), kfake.TLS(server),
			kfake.EnableSASL(), kfake.Superuser(strings.ToUpper(mechanism), user, password)).login(mechanism)
		c.sub.TLS = client
		must(t, c.MoveTopicPartition("t", 0, 1))
		consumer := c.open()
		c.publish("t", 0, "a")
		brokertest.Expect(t, consumer, "a")
		consumer.Close()
		for _, name := range []string{"a.example.com", "b.example.com"} {
			if _, ok := names.Load(name); !ok {
				t.Errorf("no handshake had the server name %s", name)
			}
		}
	}
}

func TestCheckSaysWhatToDo(t *testing.T) {
	t.Parallel()
	server, client := certificate()
	mutual := server.Clone()
	mutual.ClientAuth = tls.RequireAnyClientCert
	sasl := []kfake.Opt{kfake.EnableSASL(), kfake.Superuser("PLAIN", user, password)}
	acls := func(topic, group kmsg.ACLOperation) []kfake.Opt {
		const literal = kmsg.ACLResourcePatternTypeLiteral
		return []kfake.Opt{kfake.EnableSASL(), kfake.EnableACLs(), kfake.User("PLAIN", user, password,
			kfake.ACL{Resource: kmsg.ACLResourceTypeTopic, Name: "t", Pattern: literal, Operation: topic, Allow: true},
			kfake.ACL{Resource: kmsg.ACLResourceTypeGroup, Name: "*", Pattern: literal, Operation: group, Allow: true})}
	}
	const read, describe = kmsg.ACLOperationRead, kmsg.ACLOperationDescribe
	login := func(c *cluster) { c.login("plain") }
	// Only the bootstrap address is reachable.
	firewall := func(err error) func(*cluster) {
		return func(c *cluster) {
			c.sub.Addresses = []string{strings.Replace(c.sub.Addresses[0], "kafka.internal", "127.0.0.1", 1)}
			c.sub.Dial = func(ctx context.Context, network, address string) (net.Conn, error) {
				if address != c.sub.Addresses[0] {
					return nil, err
				}
				return dialLoopback(ctx, network, address)
			}
		}
	}
	for name, test := range map[string]struct {
		opts   []kfake.Opt
		change func(*cluster)
		kind   error
		text   string
	}{
		"least permissions": {acls(read, read), login, nil, ""},
		"wrong password": {
			sasl, func(c *cluster) { c.login("plain").sub.Password += "x" }, api.ErrInvalid, "check the user, the password",
		},
		"rejected login": {sasl, func(c *cluster) {
			c.login("plain").ControlKey(kmsg.SASLAuthenticate.Int16(), func(r kmsg.Request) (kmsg.Response, error, bool) {
				c.KeepControl()
				resp := r.ResponseKind().(*kmsg.SASLAuthenticateResponse)
				resp.ErrorCode, resp.ErrorMessage = kerr.SaslAuthenticationFailed.Code, new("no user "+user)
				return resp, nil, true
			})
		}, api.ErrInvalid, "check the user, the password"},
		"no credentials": {sasl, func(*cluster) {}, api.ErrInvalid, "if it requires SASL"},
		"missing topic": {
			[]kfake.Opt{kfake.AllowAutoTopicCreation()}, func(c *cluster) { c.sub.Topics = []string{"t", "u"} },
			api.ErrInvalid, `topic "u" does not exist`,
		},
		"hidden topic": {
			acls(read, read), func(c *cluster) { c.login("plain").sub.Topics = []string{"u"} },
			api.ErrInvalid, `topic "u" is denied`,
		},
		"unreadable topic": {acls(describe, read), login, api.ErrInvalid, `topic "t" is denied`},
		"denied group":     {acls(read, kmsg.ACLOperationCreate), login, api.ErrInvalid, `group "rubato_acme_s" is denied`},
		"plain to TLS":     {[]kfake.Opt{kfake.TLS(server)}, func(*cluster) {}, api.ErrInvalid, "turn TLS on"},
		"TLS to plain": {
			// Kafka closes the connection at an oversized request.
			[]kfake.Opt{kfake.ListenFn(listenAndHangUp)}, func(c *cluster) { c.sub.TLS = client },
			api.ErrInvalid, "turn TLS off",
		},
		"unknown CA": {
			[]kfake.Opt{kfake.TLS(server)}, func(c *cluster) { c.sub.TLS = &tls.Config{RootCAs: x509.NewCertPool()} },
			api.ErrInvalid, "CA certificate",
		},
		"no client certificate": {
			[]kfake.Opt{kfake.TLS(mutual)}, func(c *cluster) { c.sub.TLS = client }, api.ErrInvalid, "client certificate",
		},
		"unreachable advertised address": {
			[]kfake.Opt{advertise("kafka.internal")}, firewall(context.DeadlineExceeded),
			api.ErrUnavailable, "advertised.listeners",
		},
		"forbidden advertised address": {
			[]kfake.Opt{advertise("kafka.internal")}, firewall(api.ErrDenied), api.ErrInvalid, "kafka.internal",
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := newCluster(t, 1, test.opts...)
			test.change(c)
			err := driver.Check(t.Context(), c.sub)
			if !errors.Is(err, test.kind) || err != nil && !strings.Contains(err.Error(), test.text) {
				t.Fatalf("got %v, want %v with %q", err, test.kind, test.text)
			}
			if err != nil && (strings.Contains(err.Error(), user) || strings.Contains(err.Error(), password)) {
				t.Errorf("%q has credentials", err)
			}
			if c.GroupInfo(c.sub.Group) != nil || c.TopicInfo("u") != nil {
				t.Error("the check has created a group or a topic")
			}
		})
	}
}

type hangUpListener struct{ net.Listener }

func listenAndHangUp(network, address string) (net.Listener, error) {
	l, err := net.Listen(network, address)
	return hangUpListener{l}, err
}

func (l hangUpListener) Accept() (net.Conn, error) {
	for {
		conn, err := l.Listener.Accept()
		if err != nil {
			return nil, err
		}
		_ = conn.Close()
	}
}

func TestCheckOfASilentAddress(t *testing.T) {
	t.Parallel()
	s := brokertest.Subscription(broker.Endpoint{Addresses: []string{"kafka.internal:9092"}}, "s", "t")
	s.Dial = func(ctx context.Context, _, _ string) (net.Conn, error) {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	ctx, cancel := context.WithTimeout(t.Context(), replyTime+50*time.Millisecond)
	defer cancel()
	if err := driver.Check(ctx, s); !errors.Is(err, api.ErrUnavailable) || !strings.Contains(err.Error(), "repl") {
		t.Errorf("got %v, want that there is no reply", err)
	}
}

func TestTheLastZoneDeletesTheGroup(t *testing.T) {
	t.Parallel()
	edge := newCluster(t, 2)
	core := edge.zone("core")
	first, second := edge.open(), core.open()
	first.Close()
	must(t, driver.Delete(t.Context(), edge.sub))
	if g := edge.GroupInfo(edge.sub.Group); len(g.Members) != 1 || *g.Members[0].InstanceID != core.sub.ClientID {
		t.Fatalf("the members are %+v, want only the other zone", g.Members)
	}
	second.Close()
	must(t, driver.Delete(t.Context(), core.sub))
	if g := edge.GroupInfo(edge.sub.Group); g != nil {
		t.Errorf("the group still exists: %+v", g)
	}
}
