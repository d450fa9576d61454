package daemons

import (
	"context"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/daemons/report"
	"github.com/rubato-faas/rubato/internal/testkit/logtest"
	"github.com/rubato-faas/rubato/internal/testkit/polltest"
)

func TestIdleSchedulerReportsFilesThatItCannotReload(t *testing.T) {
	t.Parallel()
	write := func(file, text string) {
		err := os.WriteFile(file, []byte(text), 0o600)
		if err != nil {
			t.Fatal(err)
		}
	}
	const tokens = "- {token: 0123456789abcdef0123456789abcdef, tenant: main}"
	s := newSecured(t)
	s.cfg.Gateway.Auth = DefaultZoneConfig().Gateway.Auth
	s.cfg.Gateway.TokensFile = filepath.Join(t.TempDir(), "tokens.yaml")
	s.cfg.Zone.HubKeyFile = filepath.Join(t.TempDir(), "hub.key")
	s.cfg.Store.Reloads = map[string]func() error{"link.creds": func() error { return fs.ErrPermission }}
	write(s.cfg.Gateway.TokensFile, tokens)
	log, lines := logtest.New()
	z, err := NewZone(s.ctx, s.cfg, log, Hooks{})
	if err != nil {
		t.Fatal(err)
	}
	write(s.cfg.Gateway.TokensFile, "damaged")
	write(s.cfg.Zone.HubKeyFile, "damaged")
	ctx, stop := context.WithCancel(s.ctx)
	var running sync.WaitGroup
	running.Go(func() { _ = z.Run(ctx) })
	defer running.Wait()
	defer stop()

	count := func(c *wire.HealthCheck) int {
		isOther := func(r wire.Remark) bool { return !strings.HasPrefix(r.Problem, "cannot reload") }
		return len(slices.DeleteFunc(c.Remarks, isOther))
	}
	polltest.Until(t, "the health check has both files", func() bool { return count(z.conn.health.Result()) == 2 })
	missing := []string{"tokens.yaml", "hub.key", "link.creds"}
	polltest.Until(t, "the log names all files", func() bool {
		for len(lines) > 0 {
			line := <-lines
			missing = slices.DeleteFunc(missing, func(file string) bool { return strings.Contains(line, file) })
		}
		return len(missing) == 0
	})
	if n := count(z.report(ctx).(*report.Report).HealthCheck); n != 2 {
		t.Errorf("doctor gets %d remarks, want one for each file", n)
	}
	write(s.cfg.Gateway.TokensFile, tokens)
	if n := count(z.report(ctx).(*report.Report).HealthCheck); n != 1 {
		t.Errorf("doctor gets %d remarks after one file is repaired", n)
	}
}
