package setup

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/base/conf"
	"github.com/rubato-faas/rubato/internal/daemons"
	"github.com/rubato-faas/rubato/internal/daemons/allinone"
)

// nodeOf returns the configuration of a machine's node, as "rubato site" reads it.
func nodeOf(t *testing.T, dir, name string) daemons.NodeConfig {
	t.Helper()
	cfg := allinone.DefaultConfig()
	must(t, conf.Load(&cfg, conf.Options{File: filepath.Join(dir, name, fileSite)}))
	return cfg.Node
}

func TestUntrustedTenantsReachEveryNode(t *testing.T) {
	dir := t.TempDir()
	p, err := NewPlan(machines(t, "a=10.0.0.1"), nil, nil)
	must(t, err)
	p.Untrusted = &Untrusted{GVisor: daemons.DefaultGVisor}
	_, err = Create(dir, p, time.Now(), time.Hour)
	must(t, err)
	c, err := Open(dir, time.Now(), time.Hour)
	must(t, err)
	must(t, c.Renew())
	must(t, c.Add("shop", machines(t, "till=10.1.0.1"), Pools{Nodes: "main"}))
	for _, name := range []string{"a", "till", "pool-main"} {
		n := nodeOf(t, dir, name)
		if n.MinIsolation != api.IsolationNamespaces || n.HostNetwork || n.Wasm || n.Accelerators || n.GVisor != "runsc" ||
			!slices.Equal(n.Closed, api.PrivateRanges()) {
			t.Errorf("%s: %+v, gvisor %q, closed %v", name, n.RestrictionsConfig, n.GVisor, n.Closed)
		}
	}
}

func TestDistrustKeepsOtherSettings(t *testing.T) {
	dir := t.TempDir()
	p, err := NewPlan(machines(t, "a=10.0.0.1"), nil, nil)
	must(t, err)
	c, err := Create(dir, p, time.Now(), time.Hour)
	must(t, err)
	if n := nodeOf(t, dir, "a"); n.UntrustedTenants || !n.HostNetwork || !n.Wasm || n.GVisor != "" {
		t.Errorf("without the option: %+v", n.RestrictionsConfig)
	}
	text, err := os.ReadFile(c.path("a", fileSite))
	must(t, err)
	must(t, os.WriteFile(c.path("a", fileSite), append(text, "node: {wasm: true, closed: [192.0.2.0/24]}\n"...), 0o600))

	must(t, c.Add("", machines(t, "b=10.0.0.2"), Pools{}))
	must(t, c.Distrust(Untrusted{}))
	a, b := nodeOf(t, dir, "a"), nodeOf(t, dir, "b")
	if !a.Wasm || a.HostNetwork || a.GVisor != "" || !slices.Equal(a.Closed, []string{"192.0.2.0/24"}) ||
		!slices.Contains(a.Servers, "10.0.0.1:2379") {
		t.Errorf("a: %+v, gvisor %q, closed %v and %v", a.RestrictionsConfig, a.GVisor, a.Closed, a.Servers)
	}
	if b.Wasm || !slices.Equal(c.Changed, []string{"a"}) {
		t.Errorf("b: %+v; %v must restart", b.RestrictionsConfig, c.Changed)
	}
}
