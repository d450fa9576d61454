package raftlog

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/coordinator/catalog"
	"github.com/rubato-faas/rubato/internal/testkit/logtest"
	"github.com/rubato-faas/rubato/internal/testkit/polltest"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// cluster is replicas "a", "b", "c" in one process, over TCP and with disks.
type cluster struct {
	t     *testing.T
	ctx   context.Context
	ids   []string
	dir   string
	peers map[string]string
	tls   *tls.Config
	keep  uint64
	log   *slog.Logger
	logs  map[string]*Log
	told  map[string]chan bool
}

func newCluster(t *testing.T, mod func(*cluster)) *cluster {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	c := &cluster{
		t: t, ctx: ctx, dir: t.TempDir(), peers: map[string]string{}, keep: 10240, log: slog.New(slog.DiscardHandler),
		logs: map[string]*Log{}, told: map[string]chan bool{}, ids: []string{"a", "b", "c"},
	}
	if mod != nil {
		mod(c)
	}
	listeners := map[string]net.Listener{}
	for _, id := range c.ids {
		listeners[id] = listen(t)
		c.peers[id] = listeners[id].Addr().String()
	}
	for _, id := range c.ids {
		c.open(id, listeners[id])
	}
	t.Cleanup(func() {
		for _, l := range c.logs {
			if err := l.Close(ctx); err != nil {
				t.Error(err)
			}
		}
		cancel()
	})
	return c
}

// alone leaves one replica, which cannot lose its leadership on a busy machine.
func alone(c *cluster) { c.ids = c.ids[:1] }

func (c *cluster) open(id string, l net.Listener) {
	c.t.Helper()
	cfg := DefaultConfig()
	cfg.ID, cfg.Bind, cfg.Peers, cfg.Dir, cfg.TLS, cfg.KeepEntries = id, c.peers[id], c.peers, filepath.Join(c.dir, id), c.tls, c.keep
	told := make(chan bool, 64)
	log, err := Open(cfg, Deps{Log: c.log, Listener: l, LeaderChanged: func(_ string, mine bool) { told <- mine }})
	if err != nil {
		c.t.Fatal(err)
	}
	c.logs[id], c.told[id] = log, told
}

func (c *cluster) kill(id string) {
	c.t.Helper()
	if err := c.logs[id].Close(c.ctx); err != nil {
		c.t.Fatal(err)
	}
	delete(c.logs, id)
}

func (c *cluster) leader() (id string) {
	c.t.Helper()
	polltest.Until(c.t, "a leader", func() bool {
		for k, l := range c.logs {
			if _, mine := l.Leader(); mine {
				id = k
				return true
			}
		}
		return false
	})
	return id
}

// put commits through whoever leads, as a client would.
func (c *cluster) put(key, value string) {
	c.t.Helper()
	cmd := catalog.Command{Kind: catalog.PutPolicy, Policy: map[string]string{key: value}}
	polltest.Until(c.t, "commit "+key, func() bool {
		r, err := c.logs[c.leader()].Apply(c.ctx, cmd)
		if err != nil && !errors.Is(err, api.ErrUnavailable) {
			c.t.Fatal(err)
		}
		return err == nil && r.Code == api.CodeOK
	})
}

func (c *cluster) chain(id string) (index uint64, hash catalog.Hash, policy map[string]string) {
	c.t.Helper()
	if err := c.logs[id].ReadStale(
		func(s *catalog.Catalog) { index, hash = s.Chain(); policy = s.Policy() },
	); err != nil {
		c.t.Fatal(err)
	}
	return index, hash, policy
}

// agree waits until all replicas have applied the same commands, as their chains say. One may be ahead at first: of
// a command that was sent again after a leader's end the second copy may still be under way.
func (c *cluster) agree(key, value string) {
	c.t.Helper()
	for id := range c.logs {
		polltest.Until(c.t, id+" has "+key, func() bool { _, _, p := c.chain(id); return p[key] == value })
	}
	polltest.Until(c.t, "equal chains", func() bool {
		hashes, indexes := map[catalog.Hash]bool{}, map[uint64]bool{}
		for id := range c.logs {
			index, hash, _ := c.chain(id)
			hashes[hash], indexes[index] = true, true
		}
		if len(indexes) == 1 && len(hashes) != 1 {
			c.t.Fatalf("chains differ at %v", indexes)
		}
		return len(hashes) == 1
	})
}

func TestCommitLeaderLossAndRestart(t *testing.T) {
	t.Parallel()
	c := newCluster(t, nil)
	c.put("k", "1")
	c.agree("k", "1")
	var first string
	// The leader can change on a busy machine.
	polltest.Until(t, "followers reject requests and name the leader", func() bool {
		first = c.leader()
		for id, l := range c.logs {
			if id == first {
				continue
			}
			_, applyErr := l.Apply(c.ctx, catalog.Command{Kind: catalog.PutTenant, Tenant: "t"})
			read := false
			for _, err := range []error{applyErr, l.Read(c.ctx, func(*catalog.Catalog) { read = true })} {
				not, ok := errors.AsType[*NotLeaderError](err)
				if !ok || not.Leader != first || !errors.Is(err, api.ErrUnavailable) || read {
					return false
				}
			}
		}
		return true
	})
	if _, err := c.logs[first].Apply(c.ctx, catalog.Command{}); !errors.Is(err, api.ErrInvalid) {
		t.Fatalf("nonsense: %v", err)
	}

	c.kill(first)
	c.put("k", "2")
	polltest.Until(t, "a read", func() bool {
		return c.logs[c.leader()].Read(c.ctx, func(s *catalog.Catalog) {
			if s.Policy()["k"] != "2" {
				t.Errorf("read %v after the commit of 2", s.Policy())
			}
		}) == nil
	})
	c.open(first, nil)
	c.put("k", "3")
	c.agree("k", "3")
}

func TestRestartFromDiskAlone(t *testing.T) {
	t.Parallel()
	c := newCluster(t, nil)
	for i := range 20 {
		c.put("k", fmt.Sprint(i))
	}
	c.agree("k", "19")
	id := c.leader()
	index, hash, _ := c.chain(id)
	for k := range c.peers {
		c.kill(k)
	}
	for k := range c.peers {
		c.open(k, nil)
	}
	polltest.Until(t, "the same index", func() bool { i, _, _ := c.chain(id); return i >= index })
	if i, h, _ := c.chain(id); i != index || h != hash {
		t.Fatalf("chain at %d is %x, was %x at %d", i, h[:4], hash[:4], index)
	}
	c.put("k", "after")
	c.agree("k", "after")
}

// A majority that comes back without its disks does not begin anew beside the one that has the log: it gets it from
// there.
func TestEmptyMajorityWaitsForTheLog(t *testing.T) {
	t.Parallel()
	c := newCluster(t, nil)
	c.put("k", "kept")
	c.agree("k", "kept")
	for id := range c.peers {
		c.kill(id)
	}
	var says logtest.Lines
	c.log, says = logtest.New()
	for _, id := range []string{"b", "c"} {
		if err := os.RemoveAll(filepath.Join(c.dir, id)); err != nil {
			t.Fatal(err)
		}
		c.open(id, nil)
	}
	for said := map[string]bool{}; len(said) < 2; { // each says so after a time in which two would have elected one
		select {
		case line := <-says:
			for _, id := range []string{"b", "c"} {
				if strings.Contains(line, "waiting for a leader") && strings.Contains(line, "replica="+id) &&
					strings.Contains(line, "not=[a]") {
					said[id] = true
				}
			}
		case <-c.ctx.Done():
			t.Fatalf("only %v wait for a", said)
		}
	}
	if id, _ := c.logs["b"].Leader(); id != "" {
		t.Errorf("%s leads without the log", id)
	}
	c.open("a", nil)
	c.agree("k", "kept")
	c.put("k", "after")
	c.agree("k", "after")
}

// TestSnapshot: a replica that restarts from a snapshot, and one that was away while the log was cut and must be
// sent one, both end up the same as the others. Over TLS.
func TestSnapshot(t *testing.T) {
	t.Parallel()
	c := newCluster(t, func(c *cluster) { c.tls, c.keep = selfSigned(c.t), 0 })
	c.put("k", "0")
	c.agree("k", "0")
	away := "a"
	if c.leader() == away {
		away = "b"
	}
	c.kill(away)
	for i := range 10 {
		c.put("k", fmt.Sprint(i))
	}
	for _, l := range c.logs {
		polltest.Until(t, "caught up", func() bool {
			ok := false
			if err := l.ReadStale(func(s *catalog.Catalog) { ok = s.Policy()["k"] == "9" }); err != nil {
				t.Fatal(err)
			}
			return ok
		})
		if err := l.raft.Snapshot().Error(); err != nil {
			t.Fatal(err)
		}
	}
	restart := c.leader()
	c.kill(restart)
	c.open(restart, nil)
	c.open(away, nil)
	c.put("k", "end")
	c.agree("k", "end")
}

func TestLeadershipIsTold(t *testing.T) {
	t.Parallel()
	c := newCluster(t, nil)
	old := c.leader()
	for mine := range c.told[old] {
		if mine {
			break
		}
	}
	c.put("k", "1")
	select {
	case <-c.logs[old].Applied():
	case <-c.ctx.Done():
		t.Fatal("no signal of the change")
	}
	// A slow disk makes raft give up a transfer, and even then it may come about.
	polltest.Until(t, "handed over", func() bool {
		_, mine := c.logs[old].Leader()
		return !mine || c.logs[old].TransferLeadership(c.ctx) == nil
	})
	for mine := range c.told[old] {
		if !mine {
			break
		}
	}
	polltest.Until(t, "another leader", func() bool { id := c.leader(); return id != old })
	c.put("k", "2")
	c.agree("k", "2")
}

func TestUnreadableEntryStopsTheReplica(t *testing.T) {
	t.Parallel()
	c := newCluster(t, alone)
	c.put("k", "1")
	l := c.logs[c.leader()]
	if err := l.raft.Apply([]byte{0xff, 1, 2}, time.Second).Error(); err != nil {
		t.Fatal(err)
	}
	if _, err := l.Apply(c.ctx, catalog.Command{
		Kind: catalog.PutTenant, Tenant: "t",
	}); !errors.Is(err, api.ErrUnavailable) {
		t.Fatalf("went on past an entry that it cannot read: %v", err)
	}
	if err := l.ReadStale(func(*catalog.Catalog) {}); !errors.Is(err, api.ErrUnavailable) {
		t.Fatalf("read: %v", err)
	}
	if err := l.raft.Snapshot().Error(); !strings.Contains(fmt.Sprint(err), "cannot go on") {
		t.Fatal("made a snapshot of a state that skipped an entry")
	}
}

func TestBounds(t *testing.T) {
	t.Parallel()
	c := newCluster(t, alone)
	l := c.logs[c.leader()]
	for range MaxInFlight {
		l.slots <- struct{}{}
	}
	if err := l.Read(c.ctx, func(*catalog.Catalog) {}); !errors.Is(err, api.ErrOverloaded) {
		t.Fatalf("above the limit: %v", err)
	}
	for range MaxInFlight {
		<-l.slots
	}
	done, cancel := context.WithCancel(context.Background())
	cancel()
	if err := l.Close(done); err != nil && !errors.Is(err, api.ErrDeadline) {
		t.Fatal(err)
	}
	if err := l.Close(c.ctx); err != nil {
		t.Fatal(err)
	}
	if _, err := l.Apply(c.ctx, catalog.Command{
		Kind: catalog.PutTenant, Tenant: "t",
	}); !errors.Is(err, api.ErrUnavailable) {
		t.Fatalf("after Close: %v", err)
	}
}

func TestConfigValidate(t *testing.T) {
	good := DefaultConfig()
	good.ID, good.Peers, good.Dir = "a", map[string]string{"a": "127.0.0.1:1"}, "d"
	if err := good.Validate(); err != nil {
		t.Fatal(err)
	}
	for name, spoil := range map[string]func(*Config){
		"id": func(c *Config) { c.ID = "B!" }, "peers": func(c *Config) { c.Peers = nil }, "dir": func(c *Config) { c.Dir = "" },
		"address": func(c *Config) { c.Peers = map[string]string{"a": "nowhere"} },
		"lease":   func(c *Config) { c.Lease = time.Minute }, "heartbeat": func(c *Config) { c.Heartbeat = 0 },
		"snapshots": func(c *Config) { c.SnapshotThreshold = 0 },
		"election":  func(c *Config) { c.Heartbeat, c.Election = 600*time.Millisecond, 500*time.Millisecond },
	} {
		bad := good
		spoil(&bad)
		if err := bad.Validate(); !errors.Is(err, api.ErrInvalid) {
			t.Errorf("%s: %v", name, err)
		}
		if _, err := Open(bad, Deps{}); err == nil {
			t.Errorf("%s: opened", name)
		}
	}
}

// Such a configuration was valid while the default heartbeat was 300 ms.
func TestShortElectionAloneIsValid(t *testing.T) {
	cfg := DefaultConfig()
	cfg.ID, cfg.Bind, cfg.Dir = "a", "127.0.0.1:0", t.TempDir()
	cfg.Peers = map[string]string{"a": "127.0.0.1:1"}
	cfg.Election = 400 * time.Millisecond
	l, err := Open(cfg, Deps{Log: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	if err := l.Close(t.Context()); err != nil {
		t.Error(err)
	}
}
