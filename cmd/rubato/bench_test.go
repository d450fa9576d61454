//go:build integration

package main

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/rubato-faas/rubato/internal/bench"
	"github.com/rubato-faas/rubato/internal/testkit/needtest"
	"github.com/rubato-faas/rubato/internal/testkit/progtest"
)

// Real HAProxy and nginx accept their configurations, and all systems serve all requests.
func TestIntegrationBenchProxies(t *testing.T) {
	t.Parallel()
	needtest.Programs(t, "haproxy", "nginx")
	chart := filepath.Join(t.TempDir(), "chart.svg")
	cmd := exec.CommandContext(t.Context(), progtest.WithoutRace(t, "cmd/rubato"),
		"bench", "proxies", "--only", "state", "--duration", "3s", "--rate", "0.5", "-o", "json", "--chart", chart)
	cmd.Stderr = t.Output()
	out, err := cmd.Output()
	var res bench.ProxiesResult
	if err != nil || json.Unmarshal(out, &res) != nil || len(res.Workloads) != 1 {
		t.Fatalf("%v\n%s", err, out)
	}
	if svg, err := os.ReadFile(chart); err != nil || !strings.Contains(string(svg), " ms, haproxy leastconn<") {
		t.Errorf("the chart lacks the common configuration: %v\n%s", err, svg)
	}
	misses := map[string]int{}
	for _, c := range res.Workloads[0].Contenders {
		if misses[c.Name] = c.StateMisses; c.Calls == 0 || c.Failed > 0 || c.StateMisses == 0 {
			t.Errorf("%+v", c)
		}
	}
	if len(misses) != 4 || misses["nginx hash"] >= misses["haproxy leastconn"] {
		t.Errorf("loads of state: %v, want four systems, and fewer with hashing", misses)
	}
}

// HAProxy accepts the configurations for a spike, and only successes count.
func TestIntegrationBenchProxiesSpike(t *testing.T) { // not parallel, since it counts within windows of real time
	needtest.Programs(t, "haproxy")
	cmd := exec.CommandContext(t.Context(), progtest.WithoutRace(t, "cmd/rubato"),
		"bench", "proxies", "--only", "spike", "--duration", "5s", "-o", "json")
	cmd.Stderr = t.Output()
	out, err := cmd.Output()
	var res bench.ProxiesResult
	if err != nil || json.Unmarshal(out, &res) != nil || len(res.Spike) != 4 {
		t.Fatalf("%v\n%s", err, out)
	}
	offered := res.Spike[0]
	if offered.LatePerS < 2*offered.AfterPerS {
		t.Errorf("no spike: %+v", offered)
	}
	for _, row := range res.Spike[1:] {
		if row.LatePerS+row.AfterPerS == 0 || row.LatePerS >= offered.LatePerS {
			t.Errorf("%+v, of %+v", row, offered)
		}
	}
}

// Requests and responses cross the links of real sites, also while they fade.
func TestIntegrationBenchEdge(t *testing.T) {
	t.Parallel()
	cmd := exec.CommandContext(t.Context(), progtest.WithoutRace(t, "cmd/rubato"),
		"bench", "edge", "--only", "fading", "--warmup", "0s", "--duration", "4s", "-o", "json")
	cmd.Stderr = t.Output()
	out, err := cmd.Output()
	var res bench.EdgeResult
	if err != nil || json.Unmarshal(out, &res) != nil || len(res.Scenes) != 1 || len(res.Scenes[0].Contenders) != 4 {
		t.Fatalf("%v\n%s", err, out)
	}
	for _, c := range res.Scenes[0].Contenders {
		if c.Calls == 0 || c.Failed > 0 {
			t.Errorf("%+v: %v", c, res.Notes)
		}
	}
}

// A source and a plain consumer receive all messages of a real NATS server.
func TestIntegrationBenchEvents(t *testing.T) {
	t.Parallel()
	benchEvents(t, "nats", "--short")
}

// Sibling zones pass all phases of a region's run. It is not parallel, since starved nodes would count as lost.
func TestIntegrationBenchRegion(t *testing.T) {
	args := strings.Fields("bench swarm --siblings --zones 3 --nodes 30 --functions 20 --rate 50 --heartbeat 1s --for 3s")
	out, err := exec.CommandContext(t.Context(), progtest.WithoutRace(t, "cmd/rubato"), args...).CombinedOutput()
	for _, want := range []string{
		"gateway http://127.0.0.1:", "operator.doctor_ms +[1-9]", "merge.total.memory_mb +[1-9]",
		"zone_lost.messages_per_s +[1-9]", "nodes_lost +0", "calls_wrongly_failed +0", "node_timeout=6s",
	} {
		if err != nil || !regexp.MustCompile(want).Match(out) {
			t.Fatalf("%v; want %q in:\n%s", err, want, out)
		}
	}
}
