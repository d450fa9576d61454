//go:build largecatalog

package largecatalog

import (
	"encoding/json"
	"net/http"
	"os"
	"slices"
	"time"

	"github.com/rubato-faas/rubato/coordinator/catalog"
)

// counts are what backup and restore report.
type counts struct{ Functions, Schedules, Secrets, Tenants, Tokens, Objects int }

func (r *run) checkCounts(report []byte) {
	r.t.Helper()
	want := counts{
		Functions: r.size, Schedules: r.schedules(), Secrets: 2 * r.tenants(), Tenants: r.tenants(),
		Tokens: r.tenants() + spareTokens, Objects: r.tenants(),
	}
	if *distinctCode {
		want.Objects = r.size
	}
	var got counts
	must(r.t, json.Unmarshal(report, &got))
	if got != want {
		r.t.Errorf("the command reports %+v, want %+v", got, want)
	}
}

func (r *run) backup() {
	file := r.data("backup.tar")
	result := r.rubato("backup", file, "--nats", r.servers.NATS, "-o", "json")
	must(r.t, result.err)
	r.backupFile = file
	info, err := os.Stat(file)
	must(r.t, err)
	r.elapsed("backup", result.took)
	r.bytes("backup: file", info.Size())
	r.bytes("backup: peak RSS of the command", result.peakRSS)
	r.longestCall("during the backup")
	r.checkCounts(result.stdout)
}

// restore replaces the cluster by an empty one, since two large ones do not fit into memory.
func (r *run) restore() {
	if r.backupFile == "" {
		r.t.Fatal("there is no backup")
	}
	r.callers.stop()
	r.callers.check()
	r.shutDown()
	r.cluster = newCluster(r.t, r.provider, r.program)
	r.startAll()
	result := r.rubato("restore", r.backupFile, "--sources", "--nats", r.servers.NATS, "--hub-key", r.data("hub.key"),
		"-o", "json")
	must(r.t, result.err)
	r.elapsed("restore", result.took)
	r.bytes("restore: peak RSS of the command", result.peakRSS)
	r.checkCounts(result.stdout)

	started := time.Now()
	revision, err := r.metric(r.coordinatorsLeader(), "rubato_global_revision")
	must(r.t, err)
	r.see("both schedulers have saved the catalog", func() error {
		reach, err := r.client(r.standby, r.operator).Reach(r.t.Context(), uint64(revision))
		if err == nil && !slices.Contains(reach.Reached, zoneName) {
			return errNotYet
		}
		return err
	})
	r.t.Logf("the schedulers had all of it after another %v", time.Since(started))
	r.checkRestored()
}

// checkRestored counts the tenants, and checks all that some of them have, including those that tests have changed.
func (c *cluster) checkRestored() {
	tenants, err := c.client(c.standby, c.operator).Tenants(c.t.Context())
	must(c.t, err)
	names := map[string]bool{}
	for i := range tenants {
		names[tenants[i].Name] = true
	}
	for tenant := range c.tenants() {
		if !names[tenantName(tenant)] {
			c.t.Fatalf("%s is not among the %d tenants", tenantName(tenant), len(tenants))
		}
	}
	for i := range min(c.tenants(), 100) {
		c.checkTenant(c.someTenant(i))
	}
	for _, tenant := range []int{0, c.tenants() - 1} {
		for index := range perTenant {
			must(c.t, c.call(c.url(c.standby), function{tenant, index}))
		}
	}
	for _, token := range c.revoked {
		if status := c.tokenStatus(c.standby, token); status != http.StatusUnauthorized {
			c.t.Errorf("a revoked token gets status %d", status)
		}
	}
	c.deploy(c.standby, 0) // its numbers continue
	c.seeChanges(0)
}

func (c *cluster) checkTenant(tenant int) {
	ctx, gateway := c.t.Context(), c.client(c.standby, c.tokens[tenant])
	functions, err := gateway.Functions(ctx)
	must(c.t, err)
	if len(functions) != perTenant {
		c.t.Fatalf("%s has %d functions, want %d", tenantName(tenant), len(functions), perTenant)
	}
	for index := range functions {
		f, got := function{tenant, index}, &functions[index]
		if got.Name != f.name() || got.Version != c.version(f) {
			c.t.Fatalf("got %s@%d, want %s", got.Name, got.Version, f.label(c.version(f)))
		}
	}
	f := function{tenant, 0}
	versions, err := gateway.Versions(ctx, f.name())
	must(c.t, err)
	if len(versions) != catalog.KeepVersions {
		c.t.Fatalf("%v has %d versions, want %d", f, len(versions), catalog.KeepVersions)
	}
	for i := range versions {
		if v := &versions[i]; v.Env["LABEL"] != f.label(v.Version) {
			c.t.Fatalf("%s has the settings of %s", f.label(v.Version), v.Env["LABEL"])
		}
	}
	schedules, err := gateway.Schedules(ctx)
	must(c.t, err)
	if want := 1 - tenant%2; len(schedules) != want {
		c.t.Fatalf("%s has %d schedules, want %d", tenantName(tenant), len(schedules), want)
	}
}
