package servers

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/base/tasks"
	"github.com/rubato-faas/rubato/internal/testkit/polltest"
)

// A site with three NATS servers has three links. Its load is that of all of them, and not that of another site.
func TestMeterCountsAllLinksOfASite(t *testing.T) {
	t.Parallel()
	cfg := Loopback(t.TempDir())
	cfg.Domain, cfg.Ports.Leaf = api.HubName, freePort(t)
	hub := start(t, cfg)
	hub.serve(t, "at.hub")
	addr := []string{address("127.0.0.1", cfg.Ports.Leaf)}
	cfg = Loopback(t.TempDir())
	cfg.Domain, cfg.Hub.Addresses = "other", addr
	other := start(t, cfg)

	peers := map[string]string{"a": "127.0.0.1", "b": "127.0.0.2", "c": "127.0.0.3"}
	ports, clients := Ports{NATS: freePort(t), NATSPeers: freePort(t)}, map[string]*nats.Conn{}
	for name, at := range peers {
		s := &Servers{NATS: &NATS{}, watcher: tasks.NewGroup(), failure: newFailure(t.TempDir(), silent)}
		s.accounts = &accounts{}
		must(t, s.startNATS(Config{
			Dir: t.TempDir(), Listen: at, Name: name, Peers: peers, Ports: ports, Domain: "shop", Hub: Hub{Addresses: addr},
		}))
		t.Cleanup(s.Stop)
		nc, err := nats.Connect("", nats.InProcessServer(s.NATS))
		must(t, err)
		t.Cleanup(nc.Close)
		clients[name] = nc
	}
	ask := func(nc *nats.Conn) error {
		_, err := nc.Request("at.hub", nil, time.Second)
		return err
	}
	polltest.NoError(t, "the links are up", func() error {
		return errors.Join(ask(clients["a"]), ask(clients["b"]), ask(clients["c"]), ask(other.nc))
	})

	meter := func(nc *nats.Conn, site string) *Meter {
		m, err := NewMeter(nc, site)
		must(t, err)
		m.interval = 500 * time.Millisecond
		if l := m.Load(); l != nil {
			t.Errorf("load before it was measured: %+v", l)
		}
		return m
	}
	ours, theirs := meter(clients["a"], "shop"), meter(other.nc, "other")
	for _, from := range []string{"a", "b", "c"} {
		polltest.NoError(t, "the load is measured", func() error {
			must(t, clients[from].Publish("at.hub", make([]byte, 100_000)))
			l, quiet := ours.Load(), theirs.Load()
			if l == nil || quiet == nil {
				return errors.New("no load")
			}
			if l.OutBytesPerS < 100_000 || l.InBytesPerS > l.OutBytesPerS/10 || quiet.OutBytesPerS > l.OutBytesPerS/10 {
				return fmt.Errorf("load of the links after messages from %s: %+v; of another site: %+v", from, l, quiet)
			}
			return nil
		})
		polltest.NoError(t, "the links are idle", func() error {
			if l := ours.Load(); l.OutBytesPerS > 50_000 {
				return fmt.Errorf("load of the idle links: %+v", l)
			}
			return nil
		})
	}
}
