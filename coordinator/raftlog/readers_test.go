package raftlog

import (
	"archive/zip"
	"context"
	"fmt"
	"log/slog"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/coordinator/catalog"
)

// TestUpgradeOfTheFirstRelease opens the folder of a replica that the first release wrote (commit 9486494): a snapshot
// and entries after it. The replica goes on with it, and writes version 2 only when the others can read it.
func TestUpgradeOfTheFirstRelease(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	files, err := zip.OpenReader("testdata/released.zip")
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = files.Close() }()
	cfg := DefaultConfig()
	cfg.ID, cfg.Dir = "a", t.TempDir()
	if err := os.CopyFS(cfg.Dir, files); err != nil {
		t.Fatal(err)
	}
	asked, old := 0, true
	open := func() *Log {
		ln, leads := listen(t), make(chan bool, 8)
		cfg.Peers = map[string]string{"a": ln.Addr().String()}
		l, err := Open(cfg, Deps{
			Log: slog.New(slog.DiscardHandler), Listener: ln, LeaderChanged: func(_ string, mine bool) { leads <- mine },
			CheckReaders: func(_ context.Context, version int, replicas []string) error {
				if asked++; version != wire.OldestLogVersion || fmt.Sprint(replicas) != "[a]" {
					t.Errorf("asked for version %d of %v", version, replicas)
				}
				if old {
					return fmt.Errorf("%w: an old replica", api.ErrInvalid)
				}
				return nil
			},
		})
		if err != nil {
			t.Fatal(err)
		}
		for !<-leads {
		}
		return l
	}
	l := open()
	if err := l.Read(ctx, func(c *catalog.Catalog) {
		f := c.Function("acme", "thumb")
		if f == nil || len(f.Versions) != 3 || f.Current().Version != 4 || len(c.Zones()) != 2 || c.Pool().Version != 3 {
			t.Errorf("catalog: function %+v, zones %v, pool %+v", f, c.Zones(), c.Pool())
		}
	}); err != nil {
		t.Fatal(err)
	}
	publish := catalog.Command{Kind: catalog.PublishVersion, Tenant: "acme", Name: "thumb"}
	if _, err := l.Apply(ctx, publish); err == nil || !strings.Contains(err.Error(), "an old replica") {
		t.Fatalf("a newer version was written although a replica does not read it: %v", err)
	}
	old = false
	for range 2 { // only the first entry needs a question
		if r, err := l.Apply(ctx, publish); err != nil || r.Version != 4 {
			t.Fatal(r, err)
		}
	}
	if asked != 2 {
		t.Errorf("asked %d times, want 2", asked)
	}
	if err := l.raft.Snapshot().Error(); err != nil {
		t.Fatal(err)
	}
	if err := l.Close(ctx); err != nil {
		t.Fatal(err)
	}
	l = open()
	if err := l.Read(ctx, func(c *catalog.Catalog) {
		if f := c.Function("acme", "thumb"); len(f.Published) != 1 || c.Version() != wire.OldestLogVersion {
			t.Errorf("after a restart: %+v of version %d", f, c.Version())
		}
	}); err != nil {
		t.Error(err)
	}
	if err := l.Close(ctx); err != nil {
		t.Fatal(err)
	}
}
