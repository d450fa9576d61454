package main

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// Charts are also drawn for cached results: into a new folder, and over other files.
func TestExperimentsAreDrawnFromTheCache(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	write := func(text string, path ...string) {
		t.Helper()
		name := filepath.Join(append([]string{dir}, path...)...)
		if err := os.MkdirAll(filepath.Dir(name), 0o777); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(name, []byte(text), 0o666); err != nil {
			t.Fatal(err)
		}
	}
	write(`
first_seed: 11
seeds: 2
tuned_on: seeds 1-10
policies: [rubato, least-loaded, averages, oracle]
short: {first_seed: 1, seeds: 1, policies: [rubato, least-loaded], experiments: [little]}
experiments:
  - {name: little, title: little calls, question: "Does it run?", scenario: tiny.yaml, loads: [.3, .6],
     policies: [fixed-delay=20ms]}
`, "plans", "plan.yaml")
	write(`
name: tiny
about: one function on two nodes
duration: 1s
functions:
  - {name: f, memory_mb: 128, run: 10ms, spread: .2, calls: {per_s: 50}}
zones:
  - {name: z, nodes: [{class: a, count: 2, slots: 2, cores: 2, memory_mb: 1024, cache: 10MB}]}
`, "scenarios", "tiny.yaml")
	experiments := func(out string) map[string]string {
		t.Helper()
		args := []string{"lab", "experiments", filepath.Join(dir, "plans", "plan.yaml"), "--out", filepath.Join(dir, out),
			"--cache", filepath.Join(dir, "cache")}
		var said strings.Builder
		if code := run(
			t.Context(), args, func(string) string { return "" }, strings.NewReader(""), &said, &said,
		); code != 0 {
			t.Fatalf("exit code %d: %s", code, &said)
		}
		files, err := os.ReadDir(filepath.Join(dir, out))
		if err != nil {
			t.Fatal(err)
		}
		all := map[string]string{}
		for _, f := range files {
			b, err := os.ReadFile(filepath.Join(dir, out, f.Name()))
			if err != nil {
				t.Fatal(err)
			}
			all[f.Name()] = string(b)
		}
		return all
	}
	first := experiments("a")
	if !strings.Contains(first["workloads.md"], "measured with Rubato ") {
		t.Errorf("the page names no release:\n%s", first["workloads.md"])
	}
	write("a figure of something else", "a", "gains.svg")
	again, other := experiments("a"), experiments("b")
	for _, name := range []string{"workloads.md", "README.md", "gains.svg", "forest.svg"} {
		if len(first[name]) < 200 || again[name] != first[name] || other[name] != first[name] {
			t.Errorf("%s: %d bytes, then %d, in another folder %d: want the same", name, len(first[name]), len(again[name]),
				len(other[name]))
		}
	}
}

// The smallest federation: three zones that learn, and one that joins later. The 16 generated zones would take over a
// minute with the race detector.
func TestFederateComparesModels(t *testing.T) {
	t.Parallel()
	dir, zones := t.TempDir(), map[string]string{}
	for zone, rows := range []int{2600, 2600, 2600, 2500} {
		var csv strings.Builder
		for i := range rows {
			fmt.Fprintf(&csv, "%d,%d\n", i%7, i%7*(zone+1)+i%3)
		}
		zones[fmt.Sprint(zone, ".csv")] = csv.String()
	}
	writeSources(t, dir, zones)
	out, _ := runAt(t, "", "lab federate --rows 100 -o json --data "+dir)
	for _, name := range []string{"pool.rmse", "poisoned.rmse", "new_zone.rmse"} {
		if !json.Valid([]byte(out)) || !strings.Contains(out, `"name": "`+name+`"`) {
			t.Fatalf("no %s in %s", name, out)
		}
	}
}
