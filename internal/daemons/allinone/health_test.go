package allinone_test

import (
	"fmt"
	"io"
	"maps"
	"net/http"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/internal/base/freeport"
	"github.com/rubato-faas/rubato/internal/cli/setup"
	"github.com/rubato-faas/rubato/internal/testkit/polltest"
)

// withHealth returns values with a health port, and a function that waits for a text there.
func withHealth(t *testing.T, values map[string]any) (_ map[string]any, await func(path, want string)) {
	t.Helper()
	port, err := freeport.Port()
	must(t, err)
	values = maps.Clone(values)
	values["ports.health"] = port
	return values, func(path, want string) {
		t.Helper()
		polltest.NoError(t, path, func() error {
			resp, err := http.Get(fmt.Sprintf("http://127.0.0.1:%d%s", port, path))
			if err != nil {
				return err
			}
			defer func() { _ = resp.Body.Close() }()
			body, _ := io.ReadAll(resp.Body)
			if got := fmt.Sprint(resp.StatusCode, " ", string(body)); !strings.Contains(got, want) {
				return fmt.Errorf("%.300s, want %s", got, want)
			}
			return nil
		})
	}
}

func TestHealthPortRespondsWithoutAMajority(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	create(t, dir, three())
	values, await := withHealth(t, ports(t))
	start(t, filepath.Join(dir, "a", "site.yaml"), values)
	await("/healthz", "200 ok")
	await("/readyz", "503 waiting for the other servers")
}

func TestPoolsOfNodesAndGateways(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	create(t, dir, three()[:1])
	c, err := setup.Open(dir, time.Now(), time.Hour)
	must(t, err)
	zone := c.Plan.Machines["a"].Zone
	must(t, c.Add("", nil, setup.Pools{Nodes: zone, Gateways: zone}))
	shared := ports(t)
	values, await := withHealth(t, shared)
	start(t, filepath.Join(dir, "a", "site.yaml"), values)
	await("/readyz", "200 ok")
	for _, daemon := range []string{"coordinator", "scheduler", "node"} {
		await("/metrics", `go_goroutines{daemon="`+daemon+`"}`)
	}
	for pool, metric := range map[string]string{
		"pool-" + zone: "rubato_node_busy_seconds_total{", "gateways-" + zone: "rubato_zone_leader{",
	} {
		values, await := withHealth(t, shared)
		own := ports(t)
		values["name"], values["listen"] = "one-of-"+pool, "127.0.0.1"
		values["ports.gateway"], values["ports.node_http"] = own["ports.gateway"], own["ports.node_http"]
		file := filepath.Join(dir, pool, "site.yaml")
		start(t, file, values)
		if cfg, _ := load(file, nil); !cfg.Node.Ephemeral {
			t.Errorf("%s does not count as a pool", pool)
		} else if (cfg.Node.Node.HandOver > 0) != cfg.Runs("node") {
			t.Errorf("%s hands over for %v", pool, cfg.Node.Node.HandOver)
		}
		await("/readyz", "200 ok")
		await("/metrics", metric)
	}
}

func TestOnlySingleServersOmitTheDiskProbe(t *testing.T) {
	for _, c := range []struct {
		servers int
		values  map[string]any
		omits   bool
	}{
		{servers: 1, omits: true},
		{servers: 1, values: map[string]any{"node.no_disk_probe": false}},
		{servers: 3},
	} {
		dir := t.TempDir()
		create(t, dir, three()[:c.servers])
		cfg, err := load(filepath.Join(dir, "a", "site.yaml"), c.values)
		must(t, err)
		if cfg.Node.NoDiskProbe != c.omits {
			t.Errorf("%+v: no_disk_probe is %v", c, cfg.Node.NoDiskProbe)
		}
	}
}
