package backup

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/coordinator/globald"
	"github.com/rubato-faas/rubato/internal/daemons/allinone"
)

// connectAs connects to the hub with a file of the cluster's directory.
func (l *lost) connectAs(creds string) error {
	nc, err := nats.Connect(fmt.Sprintf("tls://%s:%d", hub, l.ports["nats"]), nats.Timeout(time.Minute),
		nats.UserCredentials(filepath.Join(l.dir, creds)), nats.RootCAs(filepath.Join(l.dir, "admin", allinone.FileCA)))
	nc.Close()
	return err
}

func TestOlderBackupUndoesNoRevocation(t *testing.T) {
	t.Parallel()
	work := t.TempDir()
	l := newLost(t, work)
	l.rubato(0, hub, "init", "add", "w:node=127.0.0.3", "--out", l.dir)
	stopHub, stopShop := l.start("m"), l.start("till")
	l.retry(shop, "put", "at-shop", l.file("m"))
	l.retry(hub, "tenant", "create", "acme")
	file := filepath.Join(work, "backup.tar")
	l.retry(hub, "backup", file, "--cluster", l.dir)
	stopShop()
	l.retry(hub, "revoke", "machine", "w", "--yes", "--out", l.dir)
	l.retry(hub, "revoke", "site", "shop", "--yes", "--out", l.dir)
	stopHub()
	if err := os.RemoveAll(filepath.Join(l.dir, "m", "data")); err != nil {
		t.Fatal(err)
	}
	l.start("m")

	l.retry(hub, "restore", file, "--cluster", l.dir, "--dry-run", "--without", "shop")
	stolen := []string{"till/" + allinone.FileHub, "w/" + allinone.FileNode}
	for _, creds := range stolen {
		if err := l.connectAs(creds); err != nil {
			t.Fatalf("the hub has not lost the revocation of %s: %v", creds, err)
		}
	}
	out := l.rubato(0, hub, "restore", file, "--cluster", l.dir)
	if !strings.Contains(out, "first revokes again: shop, w") || !strings.Contains(out, "skipped: the objects of shop") {
		t.Errorf("restore: %s", out)
	}
	for _, creds := range stolen {
		if err := l.connectAs(creds); !errors.Is(err, nats.ErrAuthorization) {
			t.Errorf("connect with %s: %v", creds, err)
		}
	}
	l.hub(func(s *site) error {
		now, err := s.functions(t.Context())
		if err != nil {
			return err
		}
		tenant := now.revisions[api.ResourceKey(api.KindAccount, "acme", "acme")]
		for key, r := range now.Resources {
			if r.Revocation != nil && now.revisions[key] > tenant {
				t.Errorf("%+v was written after the tenant", r.Revocation)
			}
		}
		return nil
	})
	l.retry(hub, "revoke", "site", "shop", "--yes", "--out", l.dir)
}

func TestRestoreWaitsForEachEmbeddedServer(t *testing.T) {
	enforces := func(revision uint64) *wire.HealthCheck {
		return &wire.HealthCheck{Credentials: &api.Credentials{Enforced: revision}}
	}
	got := notEnforcing([]globald.Replica{
		{Name: "current", HealthCheck: enforces(7)}, {Name: "behind", HealthCheck: enforces(6)}, {Name: "down"},
		{Name: "separate", HealthCheck: &wire.HealthCheck{}},
	}, 7)
	if !slices.Equal(got, []string{"behind", "down"}) {
		t.Errorf("the restore waits for %v", got)
	}
}
