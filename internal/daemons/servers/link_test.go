package servers

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/base/freeport"
	"github.com/rubato-faas/rubato/internal/base/relay"
	"github.com/rubato-faas/rubato/internal/testkit/polltest"
	"github.com/rubato-faas/rubato/internal/testkit/soaktest"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// side is the server of a hub or a site, and a client of it.
type side struct {
	cfg Config
	*Servers
	nc   *nats.Conn
	js   jetstream.JetStream
	stop func()
}

func start(t *testing.T, cfg Config) *side {
	t.Helper()
	s := &side{cfg: cfg}
	var err error
	s.Servers, err = Start(t.Context(), cfg, silent)
	must(t, err)
	s.stop = sync.OnceFunc(func() {
		s.nc.Close()
		s.Stop()
	})
	t.Cleanup(s.stop)
	s.nc, err = nats.Connect(s.NATSURL, nats.MaxReconnects(-1))
	must(t, err)
	s.js, err = jetstream.New(s.nc)
	must(t, err)
	return s
}

// at returns the streams of another domain, as this side reaches them.
func (s *side) at(t *testing.T, domain string) jetstream.JetStream {
	t.Helper()
	js, err := jetstream.NewWithDomain(s.nc, domain)
	must(t, err)
	return js
}

func (s *side) ask(subject string) error {
	_, err := s.nc.Request(subject, nil, 500*time.Millisecond)
	return err
}

func (s *side) serve(t *testing.T, subject string) {
	t.Helper()
	_, err := s.nc.Subscribe(subject, func(m *nats.Msg) { _ = m.Respond(nil) })
	must(t, err)
	must(t, s.nc.Flush())
}

// has checks the messages of a stream. What the other side listens to arrives a moment after the link is there.
func has(t *testing.T, js jetstream.JetStream, stream string, want uint64) {
	t.Helper()
	var s jetstream.Stream
	polltest.NoError(t, "the stream is visible", func() (err error) {
		s, err = js.Stream(t.Context(), stream)
		return err
	})
	if got := s.CachedInfo().State.Msgs; got != want {
		t.Errorf("%s has %d messages, not %d", stream, got, want)
	}
}

func put(t *testing.T, js jetstream.JetStream, subject string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	if _, err := js.Publish(ctx, subject, []byte("x"), jetstream.WithRetryAttempts(20)); err != nil {
		t.Fatalf("%s: %v", subject, err)
	}
}

// A site reaches its hub and is reached from there. Without the link both go on, and the site even starts again.
func TestSiteGoesOnWithoutItsHub(t *testing.T) {
	t.Parallel()
	port := freePort(t)
	cfg := Loopback(t.TempDir())
	cfg.Domain, cfg.Ports.Leaf = "hub", port
	ln, err := freeport.Listen()
	must(t, err)
	link := relay.New(ln, address("127.0.0.1", port))
	t.Cleanup(link.Close)
	hub := start(t, cfg)
	cfg = Loopback(t.TempDir())
	cfg.Domain, cfg.Hub.Addresses = "edge", []string{link.Addr()}
	site := start(t, cfg)
	cfg = Loopback(t.TempDir()) // another site, whose machine has the same name
	cfg.Domain, cfg.Hub.Addresses = "other", []string{address("127.0.0.1", port)}
	other := start(t, cfg)

	hub.serve(t, "at.hub")
	site.serve(t, "at.site")
	other.serve(t, "at.other")
	polltest.NoError(t, "the links are up", func() error {
		return errors.Join(site.ask("at.hub"), hub.ask("at.site"), site.ask("at.other"), other.ask("at.site"))
	})
	for _, s := range []*side{hub, site} {
		_, err := s.js.CreateStream(t.Context(), jetstream.StreamConfig{
			Name: "of_" + s.cfg.Domain, Subjects: []string{"of." + s.cfg.Domain + ".>"},
		})
		must(t, err)
	}
	for _, s := range []*side{hub, site} {
		put(t, s.js, "of.hub.1")
		put(t, s.js, "of.edge.1")
	}
	has(t, site.at(t, "hub"), "of_hub", 2)
	has(t, hub.at(t, "edge"), "of_edge", 2)
	if _, err := site.js.Stream(t.Context(), "of_hub"); !errors.Is(err, jetstream.ErrStreamNotFound) {
		t.Errorf("the site has the hub's stream: %v", err)
	}
	link.Cut(true)
	since := time.Now()
	alone := func() error {
		if err := site.ask("at.hub"); !errors.Is(err, nats.ErrNoResponders) {
			return fmt.Errorf("a request to the hub without a link: %v", err)
		}
		return nil
	}
	polltest.NoError(t, "the site notices the cut", alone)
	t.Logf("the site noticed after %v", time.Since(since))
	must(t, errors.Join(site.ask("at.site"), other.ask("at.hub"), hub.ask("at.other")))
	put(t, site.js, "of.edge.3")

	site.stop()
	site = start(t, site.cfg)
	site.serve(t, "at.site")
	must(t, alone())
	must(t, site.ask("at.site"))
	put(t, site.js, "of.edge.4")
	polltest.NoError(t, "the hub notices the cut", func() error {
		if err := hub.ask("at.site"); !errors.Is(err, nats.ErrNoResponders) {
			return fmt.Errorf("a request to the site without a link: %v", err)
		}
		return nil
	})
	t.Logf("the hub noticed after %v", time.Since(since))
	put(t, hub.js, "of.hub.3")

	link.Cut(false)
	since = time.Now()
	polltest.NoError(t, "the link works in both directions", func() error {
		return errors.Join(site.ask("at.hub"), hub.ask("at.site"))
	})
	t.Logf("connected again after %v", time.Since(since))
	has(t, site.at(t, "hub"), "of_hub", 3)
	has(t, hub.at(t, "edge"), "of_edge", 4)
}

// Servers that had no domain keep their streams, and where their consumers are, when they get one.
func TestDomainIsAddedToStoredData(t *testing.T) {
	t.Parallel()
	cfg := Loopback(t.TempDir())
	before := start(t, cfg)
	s, err := before.js.CreateStream(t.Context(), jetstream.StreamConfig{Name: "queue", Subjects: []string{"queue.>"}})
	must(t, err)
	c, err := s.CreateConsumer(t.Context(), jetstream.ConsumerConfig{Durable: "reader"})
	must(t, err)
	bucket, err := before.js.CreateObjectStore(t.Context(), jetstream.ObjectStoreConfig{Bucket: "objects"})
	must(t, err)
	_, err = bucket.PutString(t.Context(), "key", "text")
	must(t, err)
	put(t, before.js, "queue.1")
	put(t, before.js, "queue.2")
	m, err := c.Next()
	must(t, err)
	must(t, m.DoubleAck(t.Context()))
	before.stop()

	cfg.Domain, cfg.Ports.Leaf = "hub", freePort(t)
	after := start(t, cfg)
	for _, js := range []jetstream.JetStream{after.js, after.at(t, "hub")} {
		bucket, err := js.ObjectStore(t.Context(), "objects")
		must(t, err)
		if text, err := bucket.GetString(t.Context(), "key"); text != "text" {
			t.Errorf("the object is %q: %v", text, err)
		}
	}
	c, err = after.js.Consumer(t.Context(), "queue", "reader")
	must(t, err)
	m, err = c.Next()
	must(t, err)
	if m.Subject() != "queue.2" {
		t.Errorf("the consumer goes on at %s", m.Subject())
	}
	must(t, m.DoubleAck(t.Context()))
}

// Three servers that had no domain get one in a rolling restart. Their streams stay and can be used all the time.
func TestDomainIsAddedInARollingRestart(t *testing.T) {
	soaktest.Only(t, "TestDomainIsAddedToStoredData does it with one server; three wait for elections most of the time")
	t.Parallel()
	ports := Ports{NATS: freePort(t), NATSPeers: freePort(t), Etcd: freePort(t), EtcdPeers: freePort(t)}
	leaf, peers := freePort(t), map[string]string{"a": "127.0.0.1", "b": "127.0.0.2", "c": "127.0.0.3"}
	all, urls, dir := map[string]*Servers{}, []string{}, t.TempDir()
	var mu sync.Mutex
	run := func(name, domain string, leaf int) {
		cfg := Config{
			Dir: filepath.Join(dir, name), Listen: peers[name], Name: name, Peers: peers, Ports: ports, Domain: domain,
		}
		cfg.Ports.Leaf = leaf
		s, err := Start(t.Context(), cfg, silent)
		mu.Lock()
		defer mu.Unlock()
		if all[name] = s; err != nil {
			t.Error(err)
		}
	}
	together := func(do func(name string)) {
		var doing sync.WaitGroup
		for name := range peers {
			doing.Go(func() { do(name) })
		}
		doing.Wait()
	}
	for _, addr := range peers {
		urls = append(urls, "nats://"+address(addr, ports.NATS))
	}
	together(func(name string) { run(name, "", 0) })
	t.Cleanup(func() { together(func(name string) { all[name].Stop() }) })
	if t.Failed() {
		return
	}
	nc, err := nats.Connect(strings.Join(urls, ","), nats.MaxReconnects(-1), nats.ReconnectWait(20*time.Millisecond))
	must(t, err)
	defer nc.Close()
	js, err := jetstream.New(nc)
	must(t, err)
	try := func(what func(context.Context) error) { // again, if the leader of something has just changed
		polltest.NoError(t, "JetStream replies", func() error {
			ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
			defer cancel()
			return what(ctx)
		})
	}
	try(func(ctx context.Context) error {
		_, err := js.CreateOrUpdateStream(ctx, jetstream.StreamConfig{Name: "queue", Subjects: []string{"queue.>"}, Replicas: 3})
		return err
	})
	send := func(id string) {
		try(func(ctx context.Context) error {
			_, err := js.Publish(ctx, "queue.x", nil, jetstream.WithMsgID(id))
			return err
		})
	}
	send("before")
	for _, name := range []string{"a", "b", "c"} {
		all[name].Stop()
		send("without " + name)
		run(name, api.HubName, leaf)
		send("with " + name)
		try(func(ctx context.Context) error {
			s, err := js.Stream(ctx, "queue")
			if err != nil {
				return err
			}
			for _, r := range s.CachedInfo().Cluster.Replicas {
				if !r.Current {
					return fmt.Errorf("%s is behind", r.Name)
				}
			}
			return nil
		})
	}
	hub, err := jetstream.NewWithDomain(nc, api.HubName)
	must(t, err)
	has(t, hub, "queue", 7)
}

func TestWrongLinksSayWhatIsWrong(t *testing.T) {
	hub := Hub{Addresses: []string{"hub:1"}}
	for _, c := range []struct {
		cfg  Config
		part string
	}{
		{Config{Domain: "a.b"}, `domain "a.b"`},
		{Config{Ports: Ports{Leaf: 1}}, "no domain"},
		{Config{Hub: hub}, "no domain"},
		{Config{Domain: "edge", Hub: hub}, "no credentials for the hub"},
		{Config{Domain: "edge", Hub: Hub{Addresses: []string{"hub"}}}, `hub "hub": want HOST:PORT`},
	} {
		o := &server.Options{TrustedOperators: []*jwt.OperatorClaims{{}}}
		if err := addLink(o, c.cfg); !errors.Is(err, api.ErrInvalid) || !strings.Contains(err.Error(), c.part) {
			t.Errorf("%v; want %q", err, c.part)
		}
	}
}

func freePort(t *testing.T) int {
	t.Helper()
	port, err := freeport.Port()
	must(t, err)
	return port
}
