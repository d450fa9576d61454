package etcdreg_test

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/server/v3/embed"
	"go.uber.org/zap"
	"google.golang.org/grpc"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/membership"
	"github.com/rubato-faas/rubato/internal/membership/etcdreg"
	"github.com/rubato-faas/rubato/internal/membership/membershiptest"
	"github.com/rubato-faas/rubato/internal/testkit/etcdtest"
	"github.com/rubato-faas/rubato/internal/testkit/logtest"
	"github.com/rubato-faas/rubato/internal/testkit/polltest"
)

func dial(t *testing.T, url string, options ...grpc.DialOption) *clientv3.Client {
	t.Helper()
	c, err := clientv3.New(clientv3.Config{
		Endpoints: []string{url}, DialTimeout: 5 * time.Second, Logger: zap.NewNop(),
		DialOptions: append(etcdreg.DialOptions(), options...),
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Close() })
	return c
}

func config(zone, candidate string) etcdreg.Config {
	cfg := etcdreg.DefaultConfig()
	cfg.Zone, cfg.Candidate, cfg.TTL, cfg.Generation = zone, candidate, membershiptest.Lease, 7
	cfg.Log = slog.New(slog.DiscardHandler)
	return cfg
}

func harness(client *clientv3.Client) membershiptest.Harness {
	return membershiptest.Harness{
		Elector: func(t *testing.T, zone, candidate string) membership.Elector {
			r, err := etcdreg.New(client, config(zone, candidate))
			if err != nil {
				t.Fatal(err)
			}
			return r
		},
		// Revoking the lease is what etcd does when it runs out, without the wait.
		Lose: func(t *testing.T, zone, candidate string) {
			resp, err := client.Get(context.Background(), "/rubato/leaders/"+zone+"/", clientv3.WithPrefix())
			if err != nil {
				t.Fatal(err)
			}
			for _, kv := range resp.Kvs {
				if string(kv.Value) == candidate {
					if _, err := client.Revoke(context.Background(), clientv3.LeaseID(kv.Lease)); err != nil {
						t.Fatal(err)
					}
				}
			}
		},
		Timeout: 20 * time.Second,
	}
}

func TestConformance(t *testing.T) {
	membershiptest.Run(t, harness(dial(t, etcdtest.Start(t))))
}

// An etcd with its default election timeout gives a lease of one second two: whoever asked for one must hear so.
func TestLongerLeaseIsTold(t *testing.T) {
	client := dial(t, etcdtest.Start(t, func(c *embed.Config) { c.TickMs, c.ElectionMs = 100, 1000 }))
	log, lines := logtest.New()
	cfg := config("z", "s1")
	cfg.TTL = time.Second
	cfg.Log = log
	r, err := etcdreg.New(client, cfg)
	if err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithTimeout(t.Context(), 20*time.Second)
	defer stop()
	ended := make(chan error, 1)
	go func() { ended <- r.Run(ctx, func(membership.Leadership) {}) }()
	select {
	case line := <-lines:
		if !strings.Contains(line, "level=WARN") || !strings.Contains(line, "etcd.ttl=1s lease=2s") {
			t.Error(line)
		}
	case <-ctx.Done():
		t.Error("nothing was said")
	}
	stop()
	if err := <-ended; err != nil {
		t.Error(err)
	}
}

// settle waits for d without an event to wait for: that nothing happens is what is tested.
func settle(d time.Duration) {
	timer := time.NewTimer(d)
	defer timer.Stop()
	<-timer.C
}

// TestSilentEtcd: a leader goes on while etcd is gone, beyond its lease, and under the same epoch when etcd is back
// with its data: etcd gives every lease its whole time again. Run returns without etcd.
func TestSilentEtcd(t *testing.T) {
	t.Parallel() // it mostly waits
	etcd := etcdtest.StartRestartable(t)
	h := harness(dial(t, etcd.URL))
	a := h.Start(t, "z", "a")
	first := a.Until("leadership", func(l membership.Leadership) bool { return l.Mine })
	if first.Epoch.Generation != 7 {
		t.Fatalf("epoch %v", first.Epoch)
	}
	etcd.Stop()
	settle(membershiptest.Lease + time.Second)
	etcd.Start()
	b := h.Start(t, "z", "b")
	b.Until("the leader", func(l membership.Leadership) bool {
		return l == membership.Leadership{Leader: "a", Epoch: first.Epoch}
	})
	if l := a.Last(); l != first {
		t.Fatalf("was %+v, is %+v", first, l)
	}
	etcd.Stop()
	a.Stop()
	b.Stop()
}

// A leader that sees a higher epoch in a message steps down without etcd. Requests to etcd time out with the lease, so
// one that waited for them would take longer than Until allows.
func TestObserveDoesNotWaitForEtcd(t *testing.T) {
	t.Parallel()
	etcd := etcdtest.StartRestartable(t)
	client := dial(t, etcd.URL)
	h := harness(client)
	h.Elector = func(t *testing.T, zone, candidate string) membership.Elector {
		cfg := config(zone, candidate)
		cfg.TTL = time.Minute
		r, err := etcdreg.New(client, cfg)
		if err != nil {
			t.Fatal(err)
		}
		return r
	}
	a := h.Start(t, "z", "a")
	first := a.Until("leadership", func(l membership.Leadership) bool { return l.Mine })
	etcd.Stop()
	a.Elector.Observe(membership.Leadership{
		Leader: "c", Epoch: api.Epoch{Generation: 7, Revision: first.Epoch.Revision + 100},
	})
	a.Until("the end of leadership", func(l membership.Leadership) bool { return l.Leader == "c" && !l.Mine })
}

// TestForgottenWhileAway: etcd comes back without the leader's key. It takes a new one and leads under a new epoch.
func TestForgottenWhileAway(t *testing.T) {
	t.Parallel() // it mostly waits
	etcd := etcdtest.StartRestartable(t)
	a := harness(dial(t, etcd.URL)).Start(t, "z", "a")
	first := a.Until("leadership", func(l membership.Leadership) bool { return l.Mine })
	client := dial(t, etcd.Direct)
	etcd.Cut()
	polltest.Until(t, "the lease has expired", func() bool {
		resp, err := client.Get(context.Background(), "/rubato/leaders/", clientv3.WithPrefix())
		if err != nil {
			t.Fatal(err)
		}
		return len(resp.Kvs) == 0
	})
	if l := a.Last(); l != first {
		t.Fatalf("while cut off it was told %+v", l)
	}
	etcd.Heal()
	second := a.Until("a new epoch", func(l membership.Leadership) bool { return l.Epoch != first.Epoch })
	if !second.Mine || second.Epoch.Compare(first.Epoch) <= 0 {
		t.Fatalf("was %+v, is %+v", first, second)
	}
}

// TestKeptAlive: leadership outlives the lease's time.
func TestKeptAlive(t *testing.T) {
	t.Parallel() // it mostly waits
	client := dial(t, etcdtest.Start(t))
	a := harness(client).Start(t, "z", "a")
	first := a.Until("leadership", func(l membership.Leadership) bool { return l.Mine })
	settle(membershiptest.Lease + time.Second)
	if l := a.Last(); l != first {
		t.Fatalf("was %+v, is %+v", first, l)
	}
	a.Stop()
	resp, err := client.Get(context.Background(), "/rubato/leaders/", clientv3.WithPrefix())
	if err != nil || len(resp.Kvs) != 0 {
		t.Fatalf("keys left after resigning: %v %v", resp, err)
	}
	leases, err := client.Leases(context.Background())
	if err != nil || len(leases.Leases) != 0 {
		t.Fatalf("leases left after resigning: %v %v", leases, err)
	}
}

// TestDeposeWithoutEtcd: the caller learns that nobody was deposed, within its own time.
func TestDeposeWithoutEtcd(t *testing.T) {
	etcd := etcdtest.StartRestartable(t)
	b := harness(dial(t, etcd.URL)).Start(t, "z", "b")
	first := b.Until("leadership", func(l membership.Leadership) bool { return l.Mine })
	etcd.Stop()
	ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
	defer cancel()
	if deposed, err := b.Elector.Depose(ctx, first); deposed || err == nil {
		t.Fatalf("without etcd: %v, %v", deposed, err)
	}
}

func TestConfigValidate(t *testing.T) {
	for name, spoil := range map[string]func(*etcdreg.Config){
		"zone": func(c *etcdreg.Config) { c.Zone = "" }, "candidate": func(c *etcdreg.Config) { c.Candidate = "a/b" },
		"prefix": func(c *etcdreg.Config) { c.Prefix = "/x/" }, "short": func(c *etcdreg.Config) { c.TTL = 0 },
		"fraction": func(c *etcdreg.Config) { c.TTL = 1500 * time.Millisecond },
	} {
		cfg := config("z", "a")
		spoil(&cfg)
		if _, err := etcdreg.New(nil, cfg); !errors.Is(err, api.ErrInvalid) {
			t.Errorf("%s: %v", name, err)
		}
	}
}
