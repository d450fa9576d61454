package e2e

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/client"
	"github.com/rubato-faas/rubato/coordinator/catalog"
	"github.com/rubato-faas/rubato/internal/daemons"
	"github.com/rubato-faas/rubato/internal/objectstore"
	"github.com/rubato-faas/rubato/internal/objectstore/jsstore"
	"github.com/rubato-faas/rubato/internal/testkit/polltest"
	"github.com/rubato-faas/rubato/learner"
)

// announced is a pool that a coordinator has told the zones to use.
type announced struct {
	digest    string
	version   uint64
	committed bool // already in a replica's log when the message arrived
}

// mergers is a cluster in this process. Its coordinator is killed during a merge.
type mergers struct {
	t *testing.T
	*daemons.Cluster
	store *jsstore.Store
	armed atomic.Bool

	mu     sync.Mutex
	victim string
	orphan string       // digest of the manifest that the killed replica stored, but did not commit
	before catalog.Pool // the last pool that it committed; followers may apply it only after the election
	pools  []announced
}

// newMergers runs two zones and three coordinators with real NATS and etcd, and with raft on disk and TCP.
func newMergers(t *testing.T) *mergers {
	t.Helper()
	dir, err := os.MkdirTemp("", "rubato-e2e-merge-*")
	if err != nil {
		t.Fatal(err)
	}
	m := &mergers{t: t}
	o := daemons.DefaultOptions(dir, slog.New(slog.DiscardHandler))
	o.Nodes, o.Schedulers, o.Zone.Gateway.Auth, o.Zone.Zone.OfferInterval = 1, 1, "off", 300*time.Millisecond
	o.Global.MergeInterval = 500 * time.Millisecond
	o.Hooks.Merging = m.merging
	if m.Cluster, err = daemons.Up(context.Background(), o); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := errors.Join(m.Down(), os.RemoveAll(dir)); err != nil {
			t.Error(err)
		}
	})
	nc, err := nats.Connect(m.Servers.NATSURL)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(nc.Close)
	js, err := jetstream.New(nc)
	if err != nil {
		t.Fatal(err)
	}
	models := o.Zone.Store.Models
	models.OpTimeout = time.Minute // the machine is busy
	if m.store, err = jsstore.New(context.Background(), js, models); err != nil {
		t.Fatal(err)
	}
	if _, err := nc.Subscribe(wire.SubjectAnnounce, func(msg *nats.Msg) { m.heard(msg.Data) }); err != nil {
		t.Fatal(err)
	}
	if err := nc.Flush(); err != nil {
		t.Fatal(err)
	}
	return m
}

// merging is called before a replica commits a merge. The first time, it kills that replica. It returns only when
// another replica leads: then the killed one's log is closed, so it cannot commit anything.
func (m *mergers) merging(replica, digest string) {
	if !m.armed.Swap(false) {
		return
	}
	before := m.pool()
	m.mu.Lock()
	m.victim, m.orphan, m.before = replica, digest, before
	m.mu.Unlock()
	for _, g := range m.Globals {
		if g.Daemon.ID() == replica {
			g.Daemon.Kill()
		}
	}
	tick := time.NewTicker(10 * time.Millisecond)
	defer tick.Stop()
	for deadline := time.Now().Add(time.Minute); m.leader() == "" && time.Now().Before(deadline); {
		<-tick.C
	}
}

// leader returns the coordinator's leader, but never the killed replica.
func (m *mergers) leader() string {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, g := range m.Globals {
		if g.Daemon.ID() != m.victim && g.Daemon.Leads() {
			return g.Daemon.ID()
		}
	}
	return ""
}

// pool returns the newest committed pool.
func (m *mergers) pool() catalog.Pool {
	m.mu.Lock()
	defer m.mu.Unlock()
	p := m.before
	for _, g := range m.Globals {
		if g.Daemon.ID() == m.victim {
			continue
		}
		if err := g.Daemon.Log().ReadStale(func(c *catalog.Catalog) {
			if q := c.Pool(); q != nil && q.Version > p.Version {
				p = *q
			}
		}); err != nil {
			m.t.Error(err)
		}
	}
	return p
}

// heard records which pools are announced, and whether they were committed at that time.
func (m *mergers) heard(data []byte) {
	var a wire.Announce
	if err := wire.Decode(data, &a); err != nil {
		m.t.Error(err)
		return
	}
	p := announced{a.PoolDigest, a.PoolVersion, m.pool().Version >= a.PoolVersion}
	m.mu.Lock()
	defer m.mu.Unlock()
	if p.version > 0 && (len(m.pools) == 0 || m.pools[len(m.pools)-1].digest != p.digest) {
		m.pools = append(m.pools, p)
	}
}

// adoptedBy returns the version that a zone uses.
func (m *mergers) adoptedBy(zone string) (version uint64) {
	for _, z := range m.Zones {
		if z.Daemon.Zone() == zone {
			version = z.Daemon.Predictor.View().Stats.Version
		}
	}
	return version
}

// object reads an object of the model, and checks its content against its digest.
func (m *mergers) object(digest string) []byte {
	m.t.Helper()
	r, _, err := m.store.Get(context.Background(), objectstore.PredictorKey(digest))
	if err != nil {
		m.t.Fatalf("object %s: %v", digest, err)
	}
	defer r.Close()
	b, err := io.ReadAll(r)
	if err != nil {
		m.t.Fatal(err)
	}
	if sum := sha256.Sum256(b); hex.EncodeToString(sum[:]) != digest {
		m.t.Fatalf("object %s has other content", digest)
	}
	return b
}

// history returns the digest of every committed version. Each manifest has the digest of the previous one.
func (m *mergers) history() map[uint64]string {
	m.t.Helper()
	out := map[uint64]string{}
	first := learner.Manifest{}
	for digest := m.pool().Digest; digest != first.Digest(); {
		man, err := learner.DecodeManifest(m.object(digest))
		if err != nil {
			m.t.Fatal(err)
		}
		out[man.Version] = digest
		if man.Version == 1 {
			break
		}
		digest = man.Parent
	}
	return out
}

// load makes calls in every zone until the test ends.
func (m *mergers) load() {
	m.t.Helper()
	ctx, cancel := context.WithCancel(context.Background())
	var wg sync.WaitGroup
	m.t.Cleanup(func() { cancel(); wg.Wait() })
	call := client.Invocation{Function: "matmul", Payload: []byte(`{"n":8}`)}
	for i, zone := range []string{"edge", "core"} {
		addr := strings.TrimPrefix(m.GatewayURL(zone), "http://")
		c := connect(m.t, "default", addr)
		if i == 0 {
			// Do not use a WASM module: with the race detector, compiling it in this process takes half a minute.
			rubato(m.t, addr, "deploy", "matmul", example(m.t, "matmul"), "--memory", "128")
		}
		polltest.NoError(m.t, "known in "+zone, func() error {
			_, err := c.Invoke(context.Background(), call)
			return err
		})
		wg.Go(func() {
			tick := time.NewTicker(10 * time.Millisecond)
			defer tick.Stop()
			for ctx.Err() == nil {
				<-tick.C
				if _, err := c.Invoke(context.Background(), call); err != nil {
					m.t.Errorf("call in %s: %v", zone, err)
					return
				}
			}
		})
	}
}

// The coordinator's leader is killed when it has stored the next pool, but not committed it. The next leader continues
// to merge. Zones hear only of committed pools.
func TestLeaderKilledInTheMiddleOfAMerge(t *testing.T) {
	t.Parallel() // this test mostly waits
	m := newMergers(t)
	m.load()
	both := func(above uint64) func() error {
		return func() error {
			if e, c := m.adoptedBy("edge"), m.adoptedBy("core"); min(e, c) <= above {
				return fmt.Errorf("edge adopted %d, core %d; want more than %d (pool %d)", e, c, above, m.pool().Version)
			}
			return nil
		}
	}
	polltest.NoError(t, "a pool in use in both zones", both(0))
	m.armed.Store(true)
	polltest.NoError(t, "killed in the middle of a merge", func() error {
		m.mu.Lock()
		defer m.mu.Unlock()
		if m.victim == "" {
			return errors.New("there was no merge yet")
		}
		return nil
	})
	m.object(m.orphan) // check that it was stored
	if m.before.Digest == m.orphan {
		t.Fatalf("pool %d of the killed merge is committed", m.before.Version)
	}
	polltest.NoError(t, "the next pool in use in both zones", both(m.before.Version))
	// The slower zone may have missed two merges.
	polltest.NoError(t, "a pool with trees of both zones in use", func() error {
		p := m.pool()
		man, err := learner.DecodeManifest(m.object(p.Digest))
		if err != nil {
			return err
		}
		of := map[string]int{}
		for _, e := range man.Entries {
			of[e.Zone]++
		}
		if len(of) < 2 {
			return fmt.Errorf("pool %d holds trees of %v", p.Version, of)
		}
		return both(p.Version - 1)()
	})
	if l := m.leader(); l == "" || l == m.victim {
		t.Fatalf("leader %q after %s was killed", l, m.victim)
	}

	m.mu.Lock()
	pools := append([]announced(nil), m.pools...)
	m.mu.Unlock()
	history := m.history()
	zones := map[string]int{}
	for _, a := range pools {
		if !a.committed || history[a.version] != a.digest {
			t.Errorf(
				"%s was announced as version %d (committed by then: %v); committed is %q", a.digest, a.version, a.committed,
				history[a.version],
			)
		}
		man, err := learner.DecodeManifest(m.object(a.digest))
		if err != nil {
			t.Fatal(err)
		}
		for _, e := range man.Entries {
			if e.IsAverages() {
				_, err = learner.DecodeAverages(m.object(e.Digest))
			} else {
				_, err = learner.DecodeTree(m.object(e.Digest))
				zones[e.Zone]++
			}
			if err != nil {
				t.Errorf("entry %s: %v", e.Digest, err)
			}
		}
	}
	if zones["edge"] == 0 || zones["core"] == 0 {
		t.Errorf("the pools hold trees of %v", zones)
	}
	t.Logf(
		"%d of %d committed pools announced; %s was killed at version %d", len(pools), len(history), m.victim,
		m.before.Version,
	)
}
