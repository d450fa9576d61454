package e2e

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"github.com/rubato-faas/rubato/client"
	"github.com/rubato-faas/rubato/internal/testkit/etcdtest"
	"github.com/rubato-faas/rubato/internal/testkit/polltest"
	"github.com/rubato-faas/rubato/zonesched/admin"
)

// A zone keeps working without etcd. Calls succeed at both gateways in two cases: etcd is down for longer than the
// lease and restarts with its data, and etcd loses the zone's schedulers because it cannot reach them.
func TestZoneGoesOnWithoutEtcd(t *testing.T) {
	t.Parallel() // this test mostly waits
	s := newSystem(t)
	etcd := etcdtest.StartRestartable(t)
	s.etcd = etcd.URL
	s.globals(1)
	a := s.zone("edge", "edge", "edge-s1")
	ca := connect(t, "default", a)
	s.node("edge", "edge-n1", 4)
	nodesUp(t, ca, 1)
	b := s.zone("edge", "edge", "edge-s2")
	cb := connect(t, "default", b)
	nodesUp(t, cb, 1)
	deployNoop(t, a)
	gateways := map[string]*client.Client{"leader": ca, "standby": cb}
	ctx, cancel := context.WithCancel(context.Background())
	var wg sync.WaitGroup
	defer func() { cancel(); wg.Wait() }()
	var done atomic.Int64
	for name, c := range gateways {
		polltest.NoError(t, "known at the "+name, func() error {
			_, err := c.Invoke(context.Background(), client.Invocation{Function: "noop"})
			return err
		})
		wg.Go(func() {
			tick := time.NewTicker(5 * time.Millisecond)
			defer tick.Stop()
			for ctx.Err() == nil {
				<-tick.C
				if _, err := c.Invoke(context.Background(), client.Invocation{Function: "noop"}); err != nil {
					t.Errorf("call at the %s: %v", name, err)
					return
				}
				done.Add(1)
			}
		})
	}
	view := func() (v admin.ZoneView) {
		t.Helper()
		if err := ca.Look(context.Background(), "zone", &v); err != nil {
			t.Fatal(err)
		}
		return v
	}
	before := view()

	etcd.Stop()
	more := func(what string, d time.Duration) { // check that calls succeed for this long
		t.Helper()
		began, n := time.Now(), done.Load()
		polltest.NoError(t, what, func() error {
			if time.Since(began) < d || done.Load() < n+100 {
				return fmt.Errorf("%d calls in %v", done.Load()-n, time.Since(began))
			}
			return nil
		})
	}
	more("serving without etcd", 3*time.Second) // the lease is 2 s
	etcd.Start()
	more("serving with etcd again", time.Second)
	if v := view(); v.Leader != before.Leader {
		t.Fatalf("%s led before, %s after", before.Leader, v.Leader)
	}

	etcd.Cut()
	forgotten(t, etcd.Direct)
	etcd.Heal()
	polltest.NoError(t, "leading under a new epoch", func() error {
		if v := view(); v.Leader == before.Leader && v.Epoch == before.Epoch {
			return errors.New("the epoch is the old one")
		}
		return nil
	})
	more("serving under a new epoch", time.Second)
	if v := view(); v.Leader != before.Leader || v.Epoch.Compare(before.Epoch) <= 0 {
		t.Fatalf("%s led under %v before, %s under %v after", before.Leader, before.Epoch, v.Leader, v.Epoch)
	}
	t.Logf("%d calls", done.Load())
}

// forgotten waits until etcd has no candidate any more.
func forgotten(t *testing.T, url string) {
	t.Helper()
	c, err := clientv3.New(clientv3.Config{Endpoints: []string{url}, DialTimeout: 5 * time.Second, Logger: zap.NewNop()})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = c.Close() }()
	polltest.NoError(t, "forgotten by etcd", func() error {
		r, err := c.Get(context.Background(), "/rubato/leaders/", clientv3.WithPrefix())
		if err == nil && len(r.Kvs) > 0 {
			err = fmt.Errorf("%d keys", len(r.Kvs))
		}
		return err
	})
}
