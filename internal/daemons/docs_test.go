package daemons

import (
	"context"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"go.etcd.io/etcd/server/v3/embed"

	"github.com/rubato-faas/rubato/internal/base/conf"
	"github.com/rubato-faas/rubato/internal/base/ops"
	"github.com/rubato-faas/rubato/internal/testkit/etcdtest"
	"github.com/rubato-faas/rubato/internal/testkit/natstest"
	"github.com/rubato-faas/rubato/internal/testkit/needtest"
)

// What docs/guides/cluster.md says of TLS makes files with which a scheduler comes to lead, and serves whoever
// trusts the authority.
func TestTLSAsDocumented(t *testing.T) {
	t.Parallel()
	needtest.Programs(t, "openssl")
	page, err := os.ReadFile("../../docs/guides/cluster.md")
	if err != nil {
		t.Fatal(err)
	}
	_, section, _ := strings.Cut(string(page), "\n## TLS\n")
	_, script, _ := strings.Cut(section, "\n```bash\n")
	script, _, found := strings.Cut(script, "\n```\n")
	if !found {
		t.Fatal("docs/guides/cluster.md has no script below TLS")
	}
	dir := t.TempDir()
	run := exec.CommandContext(t.Context(), "bash", "-euc", script)
	run.Env = append(os.Environ(), "RB="+dir)
	if out, err := run.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	file := func(name string) string { return filepath.Join(dir, "tls", name) }

	demands, err := server.ProcessConfigFile(file("nats.conf"))
	if err != nil {
		t.Fatal(err)
	}
	nats := natstest.Start(t, func(o *server.Options) {
		o.TLS, o.TLSVerify, o.TLSConfig, o.TLSTimeout = true, true, demands.TLSConfig, 60
	})
	etcd := etcdtest.Start(t, func(c *embed.Config) { // the flags of the page
		i := &c.ClientTLSInfo
		i.CertFile, i.KeyFile, i.TrustedCAFile, i.ClientCertAuth = file("here.pem"), file("here.key"), file("ca.pem"), true
	})
	cfg := DefaultZoneConfig()
	if err := conf.Load(&cfg, conf.Options{File: file("zone.yaml"), Values: map[string]any{"gateway.auth": "off",
		"zone.zone": "z", "zone.name": "s1", "zone.dir": emptyCatalogue(t)}}); err != nil {
		t.Fatal(err)
	}
	cfg.NATS.URLs = []string{strings.Replace(nats.ClientURL(), "nats://", "tls://", 1)}
	cfg.Etcd.Endpoints, cfg.HTTP.Listen = []string{etcd}, "127.0.0.1:0"

	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	z, err := NewZone(ctx, cfg, quiet, Hooks{})
	if err != nil {
		t.Fatal(err)
	}
	serving, stop := context.WithCancel(ctx)
	ended := make(chan error, 1)
	go func() { ended <- z.Run(serving) }()
	(&secured{t: t, ctx: ctx}).answers(z, ops.TLSFiles{CA: file("ca.pem")}, http.StatusOK)
	stop()
	if err := <-ended; err != nil {
		t.Error(err)
	}
}
