//go:build compat

package main

import (
	"encoding/json"
	"os"
	"os/exec"
	"testing"

	"github.com/rubato-faas/rubato/internal/bench"
	"github.com/rubato-faas/rubato/internal/testkit/needtest"
	"github.com/rubato-faas/rubato/internal/testkit/progtest"
)

// All contenders get the same calls, and only forwarded inputs cross the links.
func TestCompatBenchEdgeMany(t *testing.T) {
	linkMB := benchSlowSites(t, "many", "15s", 3)
	if edgeOnly, hubOnly := linkMB[0], linkMB[1]; edgeOnly >= hubOnly {
		t.Errorf("MB on links: %v", linkMB)
	}
}

func TestCompatBenchEdgeLate(t *testing.T) { benchSlowSites(t, "late", "3s", 5) }

func benchSlowSites(t *testing.T, scene, duration string, contenders int) (linkMB []float64) {
	if os.Geteuid() != 0 {
		needtest.Lacks(t, os.ErrPermission)
	}
	rubato := progtest.WithoutRace(t, "cmd/rubato")
	cmd := exec.CommandContext(t.Context(), rubato, "bench", "edge", "--only", scene, "--binary", rubato,
		"--functions", "", "--warmup", "0s", "--duration", duration, "-o", "json")
	cmd.Stderr = t.Output()
	out, err := cmd.Output()
	var res bench.EdgeResult
	if err != nil || json.Unmarshal(out, &res) != nil || len(res.Scenes) != 1 ||
		len(res.Scenes[0].Contenders) != contenders {
		t.Fatalf("%v\n%s", err, out)
	}
	s := res.Scenes[0]
	for _, c := range s.Contenders {
		if c.Calls != s.Contenders[0].Calls || c.Failed == c.Calls {
			t.Errorf("%+v: %v", c, res.Notes)
		}
	}
	return s.LinkMB
}
