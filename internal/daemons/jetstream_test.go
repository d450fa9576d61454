package daemons

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/url"
	"reflect"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/base/freeport"
	"github.com/rubato-faas/rubato/internal/objectstore/jsstore"
	"github.com/rubato-faas/rubato/internal/testkit/etcdtest"
	"github.com/rubato-faas/rubato/internal/testkit/natstest"
	"github.com/rubato-faas/rubato/messaging/natsbus"
)

// threeServers are a cluster of NATS servers that has just begun: nobody leads yet.
func threeServers(t *testing.T) (urls []string) {
	var routes []*url.URL
	for range 3 {
		addr, err := freeport.Address()
		if err != nil {
			t.Fatal(err)
		}
		routes = append(routes, &url.URL{Scheme: "nats", Host: addr})
	}
	for i, own := range routes {
		s := natstest.Start(t, func(o *server.Options) {
			o.ServerName, o.Routes = fmt.Sprint("n", i), routes
			o.Cluster = server.ClusterOpts{Name: "c", Host: own.Hostname()}
			_, err := fmt.Sscan(own.Port(), &o.Cluster.Port)
			if err != nil {
				t.Fatal(err)
			}
		})
		urls = append(urls, s.ClientURL())
	}
	return urls
}

// The first scheduler may start with its NATS servers, before any of them leads: it waits, and does not give up.
func TestFirstStartOnThreeServers(t *testing.T) {
	t.Parallel()
	cfg := DefaultZoneConfig()
	cfg.NATS.URLs = threeServers(t)
	cfg.Store.Objects.Replicas, cfg.Store.Results.Replicas, cfg.Store.Models.Replicas, cfg.Async.Replicas = 3, 3, 3, 3
	cfg.Etcd.Endpoints, cfg.HTTP.Listen, cfg.Gateway.Auth = []string{etcdtest.Start(t)}, "127.0.0.1:0", "off"
	cfg.Zone.Zone, cfg.Zone.Name, cfg.Zone.Dir = "z", "s1", t.TempDir()
	z, err := NewZone(t.Context(), cfg, slog.New(slog.NewTextHandler(t.Output(), nil)), Hooks{})
	if err != nil {
		t.Fatal(err)
	}
	defer z.close()
	defer func() { _ = z.ln.Close() }()
	for _, s := range []*jsstore.Store{z.conn.objects, z.conn.results, z.conn.models} {
		if lacks := s.Lacks(); lacks != "" {
			t.Error(lacks)
		}
	}
}

// noUpdates fails every change of a stream, like a start that is interrupted after its first request.
type noUpdates struct{ jetstream.JetStream }

func (noUpdates) UpdateStream(context.Context, jetstream.StreamConfig) (jetstream.Stream, error) {
	return nil, nats.ErrConnectionClosed
}

func TestResultsBucketIsCreatedInOneStep(t *testing.T) {
	t.Parallel()
	s, err := jsstore.New(t.Context(), noUpdates{natstest.JetStream(t)}, DefaultStores().Results)
	if err != nil {
		t.Fatal(err)
	}
	if lacks := s.Lacks(); lacks != "" {
		t.Error(lacks)
	}
}

func TestStartRepairsOnlyTheDiscardPolicy(t *testing.T) {
	t.Parallel()
	bus, stores := natsbus.DefaultConfig(), DefaultStores()
	srv := natstest.Start(t)
	bus.InProcess = srv
	nc, err := nats.Connect("", nats.InProcessServer(srv))
	if err != nil {
		t.Fatal(err)
	}
	defer nc.Close()
	js, err := jetstream.New(nc, jetstream.WithDefaultTimeout(natstest.StartTimeout))
	if err != nil {
		t.Fatal(err)
	}
	// An earlier release was interrupted, and an operator has raised the limits since.
	if _, err := js.CreateObjectStore(t.Context(), jetstream.ObjectStoreConfig{
		Bucket: stores.Results.Bucket, MaxBytes: 2 * stores.Results.MaxBytes, TTL: 2 * stores.Results.TTL,
	}); err != nil {
		t.Fatal(err)
	}
	settings := func() jetstream.StreamConfig {
		s, err := js.Stream(t.Context(), "OBJ_"+stores.Results.Bucket)
		if err != nil {
			t.Fatal(err)
		}
		return s.CachedInfo().Config
	}
	want := settings()
	stores.Results.Replicas = 3 // a single server would reject it
	for _, stores.NoRepair = range []bool{true, false} {
		c, err := connect(t.Context(), bus, stores, quiet)
		if err != nil {
			t.Fatal(err)
		}
		if !stores.NoRepair {
			want.Discard = jetstream.DiscardOld
		}
		if got := settings(); !reflect.DeepEqual(got, want) {
			t.Errorf("NoRepair %v: got %+v, want %+v", stores.NoRepair, got, want)
		}
		if lacks := c.results.Lacks(); strings.Contains(lacks, "--discard") != stores.NoRepair {
			t.Errorf("NoRepair %v: the log says %q", stores.NoRepair, lacks)
		}
		if c.js.Conn() == c.bus.Conn() {
			t.Error("objects and calls share a connection")
		}
		if err := c.Close(); err != nil {
			t.Error(err)
		}
	}
}

// What JetStream refuses is no matter of time.
func TestRefusalsAreNotRepeated(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		err   error
		tries int
	}{
		{&jetstream.APIError{ErrorCode: 10052, Description: "invalid stream configuration"}, 1},
		{&jetstream.APIError{ErrorCode: noStorage}, 2}, // see storageRetries
		{&jetstream.APIError{ErrorCode: notAvailable}, 2},
		{context.DeadlineExceeded, 2},
		{nil, 1},
	} {
		tries := 0
		err := openWithRetry(t.Context(), quiet, "it", func(context.Context) error {
			if tries++; tries > 1 {
				return nil
			}
			return c.err
		})
		if tries != c.tries || (err == nil) != (c.err == nil || c.tries > 1) {
			t.Errorf("%v: %d tries, %v", c.err, tries, err)
		}
	}
}

func TestServersThatAreTooOldAreRefused(t *testing.T) {
	for version, good := range map[string]bool{
		"2.9.25": false, "1.4.1": false, "2.10.0": true, "2.10.0-beta.1": true, "2.15.2": true, "3.0.0": true, "": true,
	} {
		if err := checkVersion(version); (err == nil) != good ||
			err != nil && !strings.Contains(err.Error(), "2.10.0 or later") {
			t.Errorf("%q: %v", version, err)
		}
	}
}

// timedOut returns a connection on which silentAfter writes to a stream have just timed out. put writes once more.
// After resume, the stream stores messages again.
func timedOut(t *testing.T) (c *connection, put func(timeout time.Duration) error, resume func()) {
	nc, err := nats.Connect("", nats.InProcessServer(natstest.Start(t)))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(nc.Close)
	js, err := jetstream.New(nc, jetstream.WithDefaultTimeout(natstest.StartTimeout))
	if err != nil {
		t.Fatal(err)
	}
	c = &connection{js: newStores(js), bus: &natsbus.Bus{}, bulk: &natsbus.Bus{}}
	put = func(timeout time.Duration) error {
		ctx, cancel := context.WithTimeout(t.Context(), timeout)
		defer cancel()
		_, err := c.js.PublishMsg(ctx, &nats.Msg{Subject: "rb.q.edge.0.t.id"})
		return err
	}
	listen := func(subject string) {
		cfg := jetstream.StreamConfig{Name: "rb_async_edge", Subjects: []string{subject}}
		if _, err := js.CreateOrUpdateStream(t.Context(), cfg); err != nil {
			t.Fatal(err)
		}
	}
	// As after a disk error: the stream exists, and writes get no reply.
	listen("elsewhere")
	if _, err := nc.SubscribeSync("rb.q.>"); err != nil {
		t.Fatal(err)
	}
	var all sync.WaitGroup
	for range silentAfter {
		all.Go(func() {
			if err := put(minAckWait + 100*time.Millisecond); !errors.Is(err, context.DeadlineExceeded) {
				t.Errorf("stored: %v", err)
			}
		})
	}
	all.Wait()
	return c, put, func() { listen("rb.q.edge.>") }
}

// A stream that has stopped to store, and does not say so, is found by what gets no answer, and is well again once
// it stores.
func TestStreamsThatStoreNothingAreTold(t *testing.T) {
	t.Parallel()
	c, put, resume := timedOut(t)
	if c.js.confirm(t.Context(), time.Hour); c.remark() != "" {
		t.Errorf("too early: %s", c.remark())
	}
	c.js.mu.Lock()
	s := c.js.silent["rb_async_edge"]
	s.since = s.since.Add(-closedAfter)
	c.js.silent["rb_async_edge"] = s
	c.js.mu.Unlock()
	if got := c.remarks(t.Context()); len(got) != 1 || !strings.Contains(got[0].Problem, "rb_async_edge") {
		t.Errorf("doctor gets %+v", got)
	}
	reg := prometheus.NewRegistry()
	register(reg, nil, c.collect)
	if got, err := reg.Gather(); err != nil || got[0].Metric[0].Gauge.GetValue() != 1 ||
		!strings.Contains(c.remark(), "rb_async_edge: was its disk full?") {
		t.Errorf("%v, %v, %q", got, err, c.remark())
	}
	if err := put(10 * time.Millisecond); !errors.Is(err, context.DeadlineExceeded) ||
		!errors.Is(err, api.ErrNoSpace) || !strings.Contains(text(err), "restart the NATS server") {
		t.Errorf("a caller hears %v", err)
	}
	resume()
	if err := put(natstest.StartTimeout); err != nil || c.remark() != "" {
		t.Errorf("%v, %q", err, c.remark())
	}
}

// A slow server stores a message after its sender has given up, or does not reply at all. Its disk is not full.
func TestTimeoutsOfASlowServerAreNotAFullDisk(t *testing.T) {
	t.Parallel()
	c, put, resume := timedOut(t)
	if err := put(10 * time.Millisecond); c.remark() != "" || strings.Contains(text(err), "disk") {
		t.Errorf("after timeouts alone: %q, %v", c.remark(), err)
	}
	suspect := c.js.silent["rb_async_edge"]
	expired, cancel := context.WithTimeout(t.Context(), 0)
	defer cancel()
	if c.js.confirm(expired, 0); c.remark() != "" {
		t.Errorf("without a reply: %q", c.remark())
	}
	if c.js.confirm(t.Context(), 0); c.remark() != "" {
		t.Errorf("when the server is reachable again: %q", c.remark())
	}
	c.js.silent["rb_async_edge"] = suspect
	resume()
	if _, err := c.js.Publish(t.Context(), "rb.q.edge.0.t.id", nil); err != nil { // stores does not watch Publish
		t.Fatal(err)
	}
	if c.js.confirm(t.Context(), 0); c.remark() != "" {
		t.Errorf("after a late write: %q", c.remark())
	}
}

// However many read and write at once, no more than maxChunks of their chunks are on their way: with all of them
// the server took the reader for a slow one, and cut it off.
func TestChunksOnTheirWayAreBounded(t *testing.T) {
	t.Parallel()
	nc, err := nats.Connect("", nats.InProcessServer(natstest.Start(t,
		func(o *server.Options) { o.MaxPending = maxChunks * 64 << 10 })))
	if err != nil {
		t.Fatal(err)
	}
	defer nc.Close()
	js, err := jetstream.New(nc)
	if err != nil {
		t.Fatal(err)
	}
	cfg := jsstore.DefaultConfig()
	cfg.InMemory, cfg.ChunkBytes, cfg.OpTimeout = true, 32<<10, 20*time.Second
	store, err := jsstore.New(t.Context(), newStores(js), cfg)
	if err != nil {
		t.Fatal(err)
	}
	want := bytes.Repeat([]byte("chunk"), cfg.ChunkBytes/2)
	var all sync.WaitGroup
	for i := range 8 * maxChunks {
		all.Go(func() {
			key := fmt.Sprint("k", i)
			if _, err := store.Put(t.Context(), key, bytes.NewReader(want)); err != nil {
				t.Error(err)
				return
			}
			r, _, err := store.Get(t.Context(), key)
			if err != nil {
				t.Error(err)
				return
			}
			defer r.Close()
			if got, err := io.ReadAll(r); err != nil || !bytes.Equal(got, want) {
				t.Errorf("%s: read %d bytes, %v", key, len(got), err)
			}
		})
	}
	all.Wait()
	if n := nc.Stats().Reconnects; n > 0 {
		t.Errorf("cut off %d times", n)
	}
}

func TestAPartitionIsNotAFullDisk(t *testing.T) {
	t.Parallel()
	type peers = []*jetstream.PeerInfo
	now := time.Now()
	up, away, unseen := &jetstream.PeerInfo{Active: time.Second}, &jetstream.PeerInfo{Active: closedAfter},
		&jetstream.PeerInfo{}
	for name, c := range map[string]struct {
		cluster jetstream.ClusterInfo
		want    bool
	}{
		"a quorum":     {jetstream.ClusterInfo{Leader: "a", Replicas: peers{up, away}}, true},
		"no quorum":    {jetstream.ClusterInfo{Leader: "a", Replicas: peers{away, unseen}}, false},
		"no leader":    {jetstream.ClusterInfo{Replicas: peers{up, up}}, false},
		"a new leader": {jetstream.ClusterInfo{Leader: "a", LeaderSince: &now, Replicas: peers{up, up}}, false},
	} {
		info := &jetstream.StreamInfo{TimeStamp: now, Config: jetstream.StreamConfig{Replicas: 3}, Cluster: &c.cluster}
		if got := stalled(info, closedAfter); got != c.want {
			t.Errorf("with %s: stalled is %v", name, got)
		}
	}
}
