//go:build integration || compat

package main

import (
	"encoding/json"
	"os/exec"
	"testing"

	"github.com/rubato-faas/rubato/internal/bench"
	"github.com/rubato-faas/rubato/internal/testkit/progtest"
)

// benchEvents runs the events benchmark for one kind of broker, and logs its table.
func benchEvents(t *testing.T, kind string, flags ...string) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), progtest.WithoutRace(t, "cmd/rubato"),
		append([]string{"bench", "events", "--only", kind, "-o", "json"}, flags...)...)
	cmd.Stderr = t.Output()
	out, err := cmd.Output()
	var res bench.EventsResult
	if err != nil || json.Unmarshal(out, &res) != nil || res.WriteText(t.Output()) != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	values := map[string]float64{}
	for _, r := range res.Results {
		values[r.Name] = r.Value
	}
	for _, name := range []string{
		"backlog.plain_per_s", "backlog.source_per_s", "latency.plain_p50_ms", "latency.source_p50_ms",
		"http.alone.p50_ms", "http.beside_waiting.p50_ms", "http.beside_empty.p50_ms",
	} {
		if values[kind+"."+name] <= 0 {
			t.Errorf("%s is %v, want more than 0", name, values[kind+"."+name])
		}
	}
}
