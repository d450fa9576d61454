package fsck

import (
	"bytes"
	"context"
	"crypto/rand"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/rubato-faas/rubato/internal/base/freeport"
	"github.com/rubato-faas/rubato/internal/testkit/natstest"
	"github.com/rubato-faas/rubato/internal/testkit/polltest"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func findings(t *testing.T, root string) string {
	t.Helper()
	all, err := Check(t.Context(), root)
	must(t, err)
	if len(all) == 0 {
		t.Fatalf("%s has no streams", root)
	}
	var found []string
	for _, r := range all {
		found = append(found, r.Damage...)
	}
	return strings.Join(found, "; ")
}

// fixture has real servers with the stream "s", whose blocks take about ten messages.
type fixture struct {
	server *server.Server
	root   string // of that server
	js     jetstream.JetStream
	stream jetstream.Stream
}

func newFixture(t *testing.T, cfg jetstream.StreamConfig) *fixture {
	f := &fixture{}
	var routes []string
	for range cfg.Replicas {
		addr, err := freeport.Address()
		must(t, err)
		routes = append(routes, "nats://"+addr)
	}
	for i := range cfg.Replicas {
		f.server = natstest.Start(t, func(o *server.Options) {
			o.ServerName, o.SyncAlways = fmt.Sprint("n", i), true
			if cfg.Replicas > 1 {
				o.Routes = server.RoutesFromStr(strings.Join(routes, ","))
				o.Cluster.Name, o.Cluster.Host = "test", "127.0.0.1"
				_, err := fmt.Sscan(o.Routes[i].Port(), &o.Cluster.Port)
				must(t, err)
			}
		})
	}
	f.root = f.server.StoreDir()
	nc, err := nats.Connect(f.server.ClientURL())
	must(t, err)
	t.Cleanup(nc.Close)
	f.js, err = jetstream.New(nc, jetstream.WithDefaultTimeout(time.Minute))
	must(t, err)
	cfg.Name, cfg.Subjects, cfg.MaxBytes = "s", []string{"s.*"}, 127_000
	polltest.NoError(t, "the stream exists", func() error {
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		f.stream, err = f.js.CreateStream(ctx, cfg)
		return err
	})
	return f
}

func (f *fixture) publish(t *testing.T, subject string, n int) {
	t.Helper()
	for range n {
		_, err := f.js.Publish(t.Context(), subject, bytes.Repeat([]byte("x"), 3000), jetstream.WithMsgID(rand.Text()))
		must(t, err)
	}
}

// settle waits until the server has applied all operations.
func (f *fixture) settle(t *testing.T) {
	want, err := f.stream.Info(t.Context())
	must(t, err)
	polltest.Until(t, "the replica is current", func() bool {
		is, err := f.server.JszAccount(&server.JSzOptions{Account: "$G", Streams: true})
		return err == nil && len(is.Streams) == 1 && is.Streams[0].State.Msgs == want.State.Msgs &&
			is.Streams[0].State.LastSeq == want.State.LastSeq
	})
}

func (f *fixture) stop() {
	f.server.Shutdown()
	f.server.WaitForShutdown()
}

func clone(t *testing.T, root string) (dir string) {
	polltest.NoError(t, "no file disappears during the copy", func() error {
		dir = t.TempDir()
		return os.CopyFS(dir, os.DirFS(root))
	})
	return dir
}

func TestDamage(t *testing.T) {
	t.Parallel()
	const log, each, replicated, sealed = "*/_js_/S-*/", "", "replicated", "sealed"
	remove := func([]byte) []byte { return nil }
	keep := func(n int) func([]byte) []byte { return func(b []byte) []byte { return b[:n] } }
	flip := func(at int) func([]byte) []byte {
		return func(b []byte) []byte {
			b[(at+len(b))%len(b)] ^= 1
			return b
		}
	}
	oneRecord := func(b []byte) []byte { return b[:claimedSize(b)] }
	block := func(n int) string { return "*/streams/s/" + blockFile(n) }
	cases := []struct {
		name, store, file string
		change            func([]byte) []byte
		damage            bool
	}{
		{"torn append", each, block(4), func(b []byte) []byte { return append(b, b[:100]...) }, false},
		{"torn header", each, block(4), func(b []byte) []byte { return append(b, b[:9]...) }, false},
		{"append of zeros", each, block(4), func(b []byte) []byte { return append(b, make([]byte, 4096)...) }, false},
		{"torn index", each, "*/streams/s/msgs/index.db", keep(20), false},
		{"bit in an old block", each, block(1), flip(5000), true},
		{"bit in a size", each, block(4), flip(2), true},
		{"bit in the last record", each, block(4), flip(-20), true},
		{"old block cut", each, block(2), keep(5000), true},
		{"last block cut", each, block(4), keep(5000), true},
		{"last block cut between records", each, block(4), oneRecord, true},
		{"last block missing", each, block(4), remove, true},
		{"configuration cut", each, "*/streams/s/meta.inf", keep(20), true},
		{"first block missing", sealed, block(1), remove, true},
		{"old block cut between records", sealed, block(2), oneRecord, true},
		{"first block of a snapshot missing", replicated, block(1), remove, true},
		{"block of a snapshot empty", replicated, block(2), keep(0), true},
		{"bit in the snapshot", replicated, log + "snapshots/*", flip(30), true},
		{"snapshot missing", replicated, log + "snapshots/*", remove, true},
	}
	stores := map[string]string{}
	for name, replicas := range map[string]int{"single": 1, replicated: 3} {
		f := newFixture(t, jetstream.StreamConfig{Replicas: replicas, Discard: jetstream.DiscardNew})
		f.publish(t, "s.a", 35)
		f.settle(t)
		f.stop()
		stores[name] = f.root
	}
	stores[sealed] = clone(t, stores["single"])
	must(t, Seal(stores[sealed]))
	for name, original := range stores {
		for _, c := range cases {
			if c.store != each && c.store != name {
				continue
			}
			t.Run(name+"/"+c.name, func(t *testing.T) {
				root := clone(t, original)
				file := filepath.Join(root, glob(root, c.file)[0])
				content, err := os.ReadFile(file)
				must(t, err)
				must(t, os.Remove(file))
				if changed := c.change(content); changed != nil {
					must(t, os.WriteFile(file, changed, 0o600))
				}
				if got := findings(t, root); (got != "") != c.damage {
					t.Errorf("findings %q, want damage: %t", got, c.damage)
				}
			})
		}
	}
}

// The files of a running server are those that SIGKILL leaves. Its index and snapshot name blocks that it has deleted.
func TestDeletionsAreNoDamage(t *testing.T) {
	t.Parallel()
	for name, cfg := range map[string]jetstream.StreamConfig{
		"single":     {Replicas: 1},
		"compressed": {Replicas: 1, Compression: jetstream.S2Compression},
		"replicated": {Replicas: 3},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f, ctx := newFixture(t, cfg), t.Context()
			intact := func(after string) {
				t.Helper()
				f.settle(t)
				if got := findings(t, clone(t, f.root)); got != "" {
					t.Errorf("after %s: %s", after, got)
				}
				if cfg.Replicas > 1 {
					_ = f.server.JetStreamSnapshotStream("$G", "s") // fails if nothing is new
				}
			}
			for _, subject := range []string{"s.a", "s.b", "s.c", "s.d"} {
				f.publish(t, subject, 10)
			}
			must(t, f.stream.Purge(ctx, jetstream.WithPurgeSequence(2))) // writes the index
			intact("a compaction")
			must(t, f.stream.Purge(ctx, jetstream.WithPurgeSubject("s.b")))
			intact("the purge of a block")
			for seq := uint64(21); seq <= 30; seq++ {
				must(t, f.stream.DeleteMsg(ctx, seq))
			}
			intact("the deletion of a block's messages")
			must(t, f.stream.SecureDeleteMsg(ctx, 40))
			intact("the erasure of the last message")
			f.publish(t, "s.e", 50)
			intact("the size limit")
			must(t, f.stream.Purge(ctx))
			intact("a full purge")
		})
	}
}

// A release without this package does not call Unseal.
func TestServerRemovesTheSeal(t *testing.T) {
	t.Parallel()
	f := newFixture(t, jetstream.StreamConfig{Replicas: 1})
	f.stop()
	must(t, Seal(f.root))
	if len(readSeals(f.root)) != 1 {
		t.Fatal("no seal")
	}
	natstest.Start(t, func(o *server.Options) { o.StoreDir = filepath.Dir(f.root) })
	polltest.Until(t, "the seal is gone", func() bool { return len(readSeals(f.root)) == 0 })
}

func TestDataOfAllReleasesIsIntact(t *testing.T) {
	t.Parallel()
	archives, _ := filepath.Glob("../../../../test/releases/testdata/*/data.tar.gz")
	if len(archives) == 0 {
		t.Fatal("no stored data")
	}
	for _, archive := range archives {
		dir := t.TempDir()
		must(t, exec.Command("tar", "-xzf", archive, "-C", dir, "data/nats").Run())
		if got := findings(t, filepath.Join(dir, "data/nats/jetstream")); got != "" {
			t.Errorf("%s: %s", archive, got)
		}
	}
}

func FuzzBlock(f *testing.F) {
	h := newHash("s-1")
	header := make([]byte, headerBytes)
	header[0], header[4] = headerBytes+sumBytes, 1
	h.Write(header[4:20])
	f.Add(bytes.Repeat(h.Sum(header), 3))
	f.Fuzz(func(t *testing.T, content []byte) {
		new(operations).count(content)
		var before, after block
		before.scan(content, h, &raftLog{})
		after.scan(validRecords(content, h), h, &raftLog{})
		if after.valid != after.size || after.valid < before.valid {
			t.Errorf("salvage turns %+v into %+v", before, after)
		}
	})
}
