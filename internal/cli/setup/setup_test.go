package setup

import (
	"crypto/x509"
	"errors"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/base/conf"
	"github.com/rubato-faas/rubato/internal/daemons/allinone"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// Users of `rubato init` have the same permissions as those that the files in deploy/config describe.
func TestRightsAreThoseOfTheServerConfiguration(t *testing.T) {
	for _, name := range []string{"NATS_ADMIN", "NATS_EDGE_N1", "NATS_EDGE", "NATS_GLOBAL", "NATS_SHOP_N1", "NATS_SHOP"} {
		t.Setenv(name, "secret")
	}
	// The same file serves clusters without sites, which have no password for one, and those with sites.
	const shipped = "../../../deploy/config/nats.conf"
	alone, err := server.ProcessConfigFile(shipped)
	must(t, err)
	if len(alone.Users) != 4 || alone.JetStreamDomain != "" || alone.LeafNode.Port != 0 {
		t.Errorf("without sites: %d users, domain %q, port %d for sites", len(alone.Users), alone.JetStreamDomain,
			alone.LeafNode.Port)
	}
	text, err := os.ReadFile(shipped)
	must(t, err)
	withSites := filepath.Join(t.TempDir(), "nats.conf")
	must(t, os.WriteFile(withSites, regexp.MustCompile("(?m)^#site ").ReplaceAll(text, nil), 0o600))
	t.Setenv("NATS_SITE_SHOP", "secret")
	hub, err := server.ProcessConfigFile(withSites)
	must(t, err)
	if hub.JetStreamDomain != "hub" || hub.LeafNode.Port != 7422 || hub.StoreDir != alone.StoreDir || !hub.SyncAlways {
		t.Errorf("with sites: domain %q, port %d for sites, folder %s, syncs each write: %v", hub.JetStreamDomain,
			hub.LeafNode.Port, hub.StoreDir, hub.SyncAlways)
	}
	t.Setenv("NATS_HUB", "nats-leaf://site-shop:secret@127.0.0.1:7422")
	for file, ours := range map[string]map[string]*permissions{
		withSites: {
			"edge-n1":   nodePermissions("", "edge", "edge-n1", "edge-n1"),
			"edge":      schedulerPermissions("", "edge", "edge"),
			"global":    coordinatorPermissions("global"),
			"site-shop": sitePermissions("shop", map[string]string{"shop": "shop"}),
		},
		"../../../deploy/config/nats-site.conf": {
			"shop-n1": nodePermissions("shop", "shop", "shop-n1", "shop-n1"),
			"shop":    schedulerPermissions("shop", "shop", "shop"),
		},
	} {
		conf, err := server.ProcessConfigFile(file)
		must(t, err)
		for _, u := range conf.Users {
			if u.Username == "admin" {
				continue
			}
			r := ours[u.Username]
			if r == nil {
				t.Errorf("%s has a user %s", file, u.Username)
				continue
			}
			delete(ours, u.Username)
			same(t, file+": "+u.Username+" may publish", u.Permissions.Publish.Allow, r.publish)
			same(t, file+": "+u.Username+" may subscribe", u.Permissions.Subscribe.Allow, r.subscribe)
			if answers := u.Permissions.Response != nil; answers != r.respond {
				t.Errorf("%s: allow_responses of %s is %t", file, u.Username, answers)
			}
		}
		if len(ours) > 0 {
			t.Errorf("%s has no users for %v", file, ours)
		}
	}
}

func same(t *testing.T, what string, file, ours []string) {
	t.Helper()
	for _, s := range file {
		if !slices.Contains(ours, s) {
			t.Errorf("%s, but not with rubato init: %s", what, s)
		}
	}
	for _, s := range ours {
		if !slices.Contains(file, s) {
			t.Errorf("%s only with rubato init: %s", what, s)
		}
	}
}

func machines(t *testing.T, specs ...string) (out []Named) {
	t.Helper()
	for _, s := range specs {
		m, err := ParseMachine(s)
		must(t, err)
		out = append(out, m)
	}
	return out
}

func certificate(t *testing.T, dir, name string) *x509.Certificate {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(dir, name, allinone.FileCert))
	must(t, err)
	c, err := x509.ParseCertificate(decode(text))
	must(t, err)
	return c
}

// Whoever knows an access key can send requests that the gateway has to read before it refuses them.
func TestNobodyCanGuessAccessKeys(t *testing.T) {
	seen := map[string]bool{}
	for range 2 {
		plan, err := NewPlan(machines(t, "edge/a=10.0.0.1"), nil, nil)
		must(t, err)
		c, err := Create(t.TempDir(), plan, time.Now(), time.Hour)
		must(t, err)
		// letters and digits only, and 16 to 128 of them, as AWS has it
		key := regexp.MustCompile(`access_key: ([A-Z2-7]{16,128})}`).FindSubmatch(c.tokens)
		if key == nil || seen[string(key[1])] {
			t.Fatalf("tokens %s, want a new access key", c.tokens)
		}
		seen[string(key[1])] = true
	}
}

// Each machine's folder is complete, also of machines that come later, and renewing changes only secrets.
func TestMachinesHaveAllFiles(t *testing.T) {
	dir, now := t.TempDir(), time.Now()
	plan, err := NewPlan(machines(t, "edge/a=10.0.0.1", "edge/b=10.0.0.2", "core/c=c.example.com"), nil, []string{"lb"})
	must(t, err)
	_, err = Create(dir, plan, now, time.Hour)
	must(t, err)
	if _, err := Create(dir, plan, now, time.Hour); !errors.Is(err, api.ErrInvalid) {
		t.Errorf("a second cluster in the same folder: %v", err)
	}
	c, err := Open(dir, now, time.Hour)
	must(t, err)
	must(t, c.Add("", machines(t, "edge/d=10.0.0.4", "edge/e=10.0.0.5"), Pools{Nodes: "edge"}))
	const pool = "pool-edge"
	roles := map[string]string{"a": "sn", "b": "sn", "c": "sn", "d": "sn", "e": "n", pool: "n"}
	for name, want := range roles {
		cfg := allinone.DefaultConfig()
		must(t, conf.Load(&cfg, conf.Options{File: filepath.Join(dir, name, fileSite)}))
		for role, letter := range map[string]string{allinone.RoleScheduler: "s", allinone.RoleNode: "n"} {
			if cfg.Runs(role) != strings.Contains(want, letter) {
				t.Errorf("%s: role %s: %t", name, role, cfg.Runs(role))
			}
		}
		if cfg.Node.Node.Node.ByUse != cfg.Runs(allinone.RoleNode) {
			t.Errorf("%s: memory and slots count by use: %t", name, cfg.Node.Node.Node.ByUse)
		}
		if cfg.Serves() != strings.Contains("abc", name) || len(cfg.Servers) != 3 {
			t.Errorf("%s: servers %v", name, cfg.Servers)
		}
		trusted := slices.Contains(certificate(t, dir, name).ExtKeyUsage, x509.ExtKeyUsageClientAuth)
		if trusted != strings.Contains(want, "s") {
			t.Errorf("%s: a client of etcd: %t", name, trusted)
		}
	}
	if err := certificate(t, dir, "c").VerifyHostname("lb"); err != nil {
		t.Error(err)
	}

	site, err := os.ReadFile(filepath.Join(dir, "a", fileSite))
	must(t, err)
	must(t, os.WriteFile(filepath.Join(dir, "a", fileSite), append(site, "slots: 7\n"...), 0o600))
	old := certificate(t, dir, "a")
	later, err := Open(dir, now.Add(time.Minute), 2*time.Hour)
	must(t, err)
	must(t, later.Renew())
	if c := certificate(t, dir, "a"); !c.NotAfter.After(old.NotAfter) {
		t.Errorf("renewed, but valid until %v as before", c.NotAfter)
	}
	text, err := os.ReadFile(filepath.Join(dir, "a", fileSite))
	if err != nil || !strings.HasSuffix(string(text), "slots: 7\n") {
		t.Errorf("renewing changed the configuration: %s, %v", text, err)
	}
}

func TestWrongPlansSayWhatIsWrong(t *testing.T) {
	for _, c := range []struct{ machines, servers, part string }{
		{"a", "", "want NAME=ADDRESS"},
		{"a=", "", "want NAME=ADDRESS"},
		{"a=10.0.0.1:7070", "", "without a port"},
		{"a=https://x", "", "without a port"},
		{"a=10.0.0.256", "", "want an IP address"},
		{"A=10.0.0.1", "", `machine "A"`},
		{"a=10.0.0.1 a=10.0.0.2", "", "duplicate machine name"},
		{"a=10.0.0.1 b=10.0.0.1", "", "same address"},
		{"a=10.0.0.1 b=10.0.0.2", "a,b", "want one, three or five"},
		{"a=10.0.0.1", "x", `"x" is not one of the machines`},
	} {
		var list []Named
		var err error
		for s := range strings.FieldsSeq(c.machines) {
			m, perr := ParseMachine(s)
			list, err = append(list, m), errors.Join(err, perr)
		}
		if err == nil {
			_, err = NewPlan(list, strings.FieldsFunc(c.servers, func(r rune) bool { return r == ',' }), nil)
		}
		if !errors.Is(err, api.ErrInvalid) || !strings.Contains(err.Error(), c.part) {
			t.Errorf("%s, servers %q: %v; want %q", c.machines, c.servers, err, c.part)
		}
	}
}
