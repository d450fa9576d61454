package jsstore_test

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/base/freeport"
	"github.com/rubato-faas/rubato/internal/objectstore"
	"github.com/rubato-faas/rubato/internal/objectstore/jsstore"
	"github.com/rubato-faas/rubato/internal/objectstore/storetest"
	"github.com/rubato-faas/rubato/internal/testkit/natstest"
	"github.com/rubato-faas/rubato/internal/testkit/polltest"
	"github.com/rubato-faas/rubato/internal/testkit/soaktest"
)

// threeServers is a NATS cluster of three, with a client at each, and a bucket with three replicas.
func threeServers(t *testing.T) ([]*server.Server, []jetstream.JetStream) {
	t.Helper()
	var routes []*url.URL
	for range 3 {
		addr, err := freeport.Address()
		if err != nil {
			t.Fatal(err)
		}
		routes = append(routes, &url.URL{Scheme: "nats", Host: addr})
	}
	var servers []*server.Server
	var clients []jetstream.JetStream
	for i, r := range routes {
		srv := natstest.Start(t, func(o *server.Options) {
			o.ServerName, o.Routes = fmt.Sprint("s", i), routes
			o.Cluster.Name, o.Cluster.Host = "three", r.Hostname()
			if _, err := fmt.Sscan(r.Port(), &o.Cluster.Port); err != nil {
				t.Fatal(err)
			}
		})
		js := dial(t, srv.ClientURL())
		servers, clients = append(servers, srv), append(clients, js)
	}
	polltest.Until(t, "a leader of JetStream that knows all three", func() bool {
		for _, s := range servers {
			if s.JetStreamIsLeader() && len(s.JetStreamClusterPeers()) == len(servers) {
				return true
			}
		}
		return false
	})
	polltest.Until(t, "the bucket", func() bool { // a new stream loses requests, and the default timeout is long
		cfg := jsstore.DefaultConfig()
		cfg.Replicas, cfg.OpTimeout = 3, 2*time.Second
		s, err := jsstore.New(t.Context(), clients[0], cfg)
		return err == nil && s.Lacks() == ""
	})
	return servers, clients
}

// While the bucket has no leader, artifacts can still be read, so that functions start.
func TestArtifactsWithoutALeader(t *testing.T) {
	t.Parallel()
	servers, clients := threeServers(t)
	s := open(t, clients[0], func(c *jsstore.Config) { c.Replicas = 3 })
	key, want := objectstore.ArtifactKey("t", "abc"), storetest.Bytes(1, 1000)
	if _, err := s.Put(t.Context(), key, bytes.NewReader(want)); err != nil {
		t.Fatal(err)
	}
	const direct = "$JS.API.DIRECT.GET.OBJ_rubato"
	polltest.Until(t, "three replicas that answer", func() bool {
		return !slices.ContainsFunc(servers, func(s *server.Server) bool {
			z, err := s.Subsz(&server.SubszOptions{Subscriptions: true, Test: direct})
			return err != nil || !slices.ContainsFunc(z.Subs, func(d server.SubDetail) bool { return d.Subject == direct })
		})
	})
	left := slices.IndexFunc(servers, func(s *server.Server) bool {
		return !s.JetStreamIsStreamLeader(server.DEFAULT_GLOBAL_ACCOUNT, "OBJ_rubato")
	})
	polltest.Until(t, "the chunk and the record at the follower", func() bool { // Put waits only for a majority
		stored, err := servers[left].Jsz(nil)
		return err == nil && stored.Messages >= 2
	})
	s = open(t, clients[left], func(c *jsstore.Config) { c.Replicas, c.OpTimeout = 3, 2*time.Second })
	for _, srv := range slices.Delete(servers, left, left+1) { // one of three can elect nobody
		srv.Shutdown()
		srv.WaitForShutdown()
	}
	r, _, err := s.Get(t.Context(), key)
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	if got, err := io.ReadAll(r); err != nil || !bytes.Equal(got, want) {
		t.Errorf("read %d bytes, %v; want the %d that were put", len(got), err, len(want))
	}
}

// Whatever server each client is at: what was put by one is there for another at once, and what was deleted is gone.
func TestReplicasThatLagBehindAreNotBelieved(t *testing.T) {
	t.Parallel()
	var stores []*jsstore.Store
	_, clients := threeServers(t)
	for _, js := range clients {
		stores = append(stores, open(t, js, func(c *jsstore.Config) { c.Replicas = 3 }))
	}
	rounds := soaktest.Pick(24, 200) // TestReadsIgnoreAStaleReplica does not depend on chance
	missing, undead, listed := 0, 0, 0
	for i := range rounds {
		key, data := fmt.Sprint("k", i), storetest.Bytes(uint64(i), 1000)
		writer, other := stores[i%3], stores[(i+1+i/3%2)%3]
		if _, err := writer.Put(t.Context(), key, bytes.NewReader(data)); err != nil {
			t.Fatal(err)
		}
		r, _, err := other.Get(t.Context(), key)
		if err == nil {
			var got []byte
			if got, err = io.ReadAll(r); err == nil && !bytes.Equal(got, data) {
				t.Errorf("%s: other bytes were read than were put", key)
			}
			r.Close()
		}
		if errors.Is(err, api.ErrNotFound) {
			missing++
		} else if err != nil {
			t.Fatal(err)
		}
		if page, _, err := other.Page(t.Context(), "k", "", 10); err != nil {
			t.Fatal(err)
		} else if len(page) != 1 || page[0].Key != key {
			listed++
		}
		if err := other.Delete(t.Context(), key); err != nil {
			t.Fatal(err)
		}
		if _, err := writer.Stat(t.Context(), key); err == nil {
			undead++
		} else if !errors.Is(err, api.ErrNotFound) {
			t.Fatal(err)
		}
	}
	if missing+undead+listed > 0 {
		t.Errorf("of %d objects %d were missing after they were put and %d still there after they were deleted; "+
			"%d lists were wrong", rounds, missing, undead, listed)
	}
}

// All direct gets go to a replica that is stale: it has no objects, or it has missed a deletion, as a mirror does.
func TestReadsIgnoreAStaleReplica(t *testing.T) {
	t.Parallel()
	for name, stale := range map[string]jetstream.StreamConfig{
		"without the object": {}, "without the deletion": {Mirror: &jetstream.StreamSource{Name: "OBJ_rubato"}},
	} {
		t.Run(name, func(t *testing.T) {
			js := dial(t, natstest.Start(t).ClientURL())
			s := between(t, js.Conn(), func(m *nats.Msg) func(*nats.Msg) bool {
				m.Subject = strings.Replace(m.Subject, "DIRECT.GET.OBJ_rubato", "DIRECT.GET.stale", 1)
				return func(*nats.Msg) bool { return true }
			})
			stale.Name, stale.AllowDirect = "stale", true
			replica, err := js.CreateStream(t.Context(), stale)
			if err != nil {
				t.Fatal(err)
			}
			if _, err := s.Put(t.Context(), "k", strings.NewReader("v")); err != nil {
				t.Fatal(err)
			}
			polltest.Until(t, "the chunk and the record in the mirror", func() bool {
				info, err := replica.Info(t.Context())
				return stale.Mirror == nil || err == nil && info.State.Msgs >= 2
			})
			r, _, err := s.Get(t.Context(), "k")
			if err != nil {
				t.Fatal(err)
			}
			defer r.Close()
			if got, err := io.ReadAll(r); err != nil || string(got) != "v" {
				t.Errorf("read %q, %v", got, err)
			}
			page(t, s, "", 10, "k false")
			if err := s.Delete(t.Context(), "k"); err != nil {
				t.Fatal(err)
			}
			if _, err := s.Stat(t.Context(), "k"); !errors.Is(err, api.ErrNotFound) {
				t.Errorf("after the deletion: %v", err)
			}
			page(t, s, "", 10, " false")
		})
	}
}
