package scenario

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/sim"
)

// visit runs a scenario until all retries are over, and calls f with the outcome of each request.
func visit(t *testing.T, text string, seed uint64, f func(*sim.Visit, api.Code, time.Duration)) {
	t.Helper()
	s := read(t, text)
	cfg, err := s.Config(policies(t, s.Policy)[0], seed)
	if err != nil {
		t.Fatal(err)
	}
	w, err := sim.New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	w.OnVisit(0, func(v *sim.Visit, code api.Code) { f(v, code, w.ZoneNow(0)) })
	w.Run(time.Duration(s.Duration) + time.Minute)
	if w.Violation() != "" || w.Open() > 0 {
		t.Fatalf("%d open calls; %s", w.Open(), w.Violation())
	}
}

// threeCalls has calls at 0 s, 20 s and 40 s. Its gaps are keys of the function, keys of its calls, and incidents.
const threeCalls = `
name: three
duration: 50s
scheduler: {prewarm_ahead: false}
functions:
  - {name: other, run: 1s}
  - {name: f, run: 100ms, start: 2s, cold_spread: 0, %s
     calls: {callers: [{at: 0s, count: 1}], every: 20s, %s}}
zones: [{name: z, nodes: [{count: 1}]}]
incidents: [%s]
`

func TestCallersInIncidents(t *testing.T) {
	const brief, long = "{kind: stuck, at: 19s, for: 5s}", "{kind: stuck, at: 19s, for: 19s}"
	// want has the attempts and whole seconds of the last two requests, with "!" for a failure.
	for name, c := range map[string]struct{ function, calls, incident, want string }{
		"nothing happens":          {"", "hang_up: 3s, attempts: 3", "", "1:0 1:0"},
		"stuck call is released":   {"", "", brief, "1:4 1:0"},
		"another one is stuck":     {"", "", "{kind: stuck, at: 19s, for: 5s, function: other}", "1:0 1:0"},
		"abandoned call finishes":  {"", "hang_up: 3s", brief, "!1:3 1:0"},
		"deadline comes first":     {"", "hang_up: 9s, patience: 3s", brief, "!1:3 1:0"},
		"handler survives":         {"", "hang_up: 3s", long, "!1:3 1:0"},
		"run timeout destroys it":  {"timeout: 9s,", "hang_up: 3s", long, "!1:3 1:2"},
		"server survives":          {"concurrency: 4,", "hang_up: 3s", long, "!1:3 1:0"},
		"server survives deadline": {"concurrency: 4,", "patience: 3s", long, "!1:3 1:0"},
		"hung server is replaced":  {"concurrency: 4, timeout: 3s,", "", long, "!1:3 1:2"},
		"route's callers hang up":  {"routes: [{name: a, hang_up: 3s}],", "", brief, "!1:3 1:0"},
		"asynchronous route stays": {"routes: [{name: a, async: true}],", "hang_up: 3s", brief, "1:4 1:0"},
		"handler fails":            {"", "", "{kind: fail, at: 19s, for: 5s, zone: z}", "!1:0 1:0"},
		"server fails":             {"concurrency: 4,", "", "{kind: fail, at: 19s, for: 5s}", "!1:0 1:0"},
		"bad requests":             {"errors: 1,", "", "", "!1:0 !1:0"},
		"retry succeeds":           {"concurrency: 4,", "hang_up: 3s, attempts: 3", brief, "2:4 1:0"},
		"attempts run out":         {"concurrency: 4,", "hang_up: 3s, attempts: 2", long, "!2:6 1:0"},
		"asynchronous call stays":  {"", "hang_up: 3s, async: 1", brief, "1:4 1:0"},
		"drain":                    {"", "hang_up: 3s, attempts: 2", "{kind: drain, at: 10s, for: 20s}", "!2:1 1:0"},
		"node returns cold":        {"", "", "{kind: down, at: 25s, for: 5s}", "1:0 1:2"},
		"deployment is staged":     {"first_call: 1s,", "", "{kind: deploy, at: 25s, function: f}", "1:0 1:1"},
	} {
		var got []string
		text := fmt.Sprintf(threeCalls, c.function, c.calls, c.incident)
		visit(t, text, 1, func(v *sim.Visit, code api.Code, now time.Duration) {
			seen := fmt.Sprintf("%d:%d", v.Attempts, (now-v.Began)/time.Second)
			if code != api.CodeOK {
				seen = "!" + seen
			}
			got = append(got, seen)
		})
		if strings.Join(got[1:], " ") != c.want {
			t.Errorf("%s: got %v, want %s", name, got[1:], c.want)
		}
	}
}

func TestInvalidIncidents(t *testing.T) {
	for _, gaps := range [][]any{
		{"max_running: -1,", "", ""},
		{"", "attempts: 11", ""},
		{"", "", "{kind: fail, for: 1s, zone: none}"},
		{"routes: [{name: a, burst: 3}],", "", ""},
		{"", "", "{kind: fire, for: 1s}"},
		{"", "", "{kind: stuck}"},
		{"", "", "{kind: deploy}"},
		{"", "", "{kind: stuck, for: 1s, function: none}"},
	} {
		if _, err := Read(strings.NewReader(fmt.Sprintf(threeCalls, gaps...))); !errors.Is(err, api.ErrInvalid) {
			t.Errorf("%q: %v", gaps, err)
		}
	}
}

func TestBurstOfARouteInServers(t *testing.T) {
	const text = `
name: burst
duration: 100s
functions:
  - {name: f, run: 1ms, start: 1ms, %s,
     routes: [{name: page, share: 1000}, {name: export, run: 1s, burst: 4, burst_every: 20s}]}
zones: [{name: z, nodes: [{count: 1, slots: 1, cores: 1, by_use: true, accelerator: gpu}]}]
`
	for function, want := range map[string]time.Duration{
		"concurrency: 4":                        4 * time.Second,
		"concurrency: 4, batching: true":        time.Second,
		"uses: {cores: 0.01}":                   time.Second,
		"uses: {cores: 0.01}, accelerator: gpu": 4 * time.Second,
	} {
		var took []time.Duration
		visit(t, fmt.Sprintf(text, function), 1, func(v *sim.Visit, _ api.Code, now time.Duration) {
			took = append(took, (now - v.Began).Round(time.Second))
		})
		if len(took) != 20 || took[19] != want {
			t.Errorf("%s: calls took %v, want %v for the last", function, took, want)
		}
	}
}

func TestInputsOfASiteCrossItsLinkOnce(t *testing.T) {
	var took []time.Duration
	visit(t, `
name: inputs
duration: 30s
network: {links: [{from: shop, to: hub, mbps: 8}]}
objects: [{name: images, count: 1, size: 1MB}]
functions: [{name: f, sites: [hub], run: 5ms, calls: {callers: [{at: 5s, count: 1}], every: 20s, objects: images}}]
zones: [{name: shop, site: true, nodes: [{count: 1}]}, {name: hub, share: 0, nodes: [{count: 1}]}]
incidents: [{kind: stuck, for: 1m, zone: shop}]
`, 1, func(v *sim.Visit, _ api.Code, now time.Duration) {
		took = append(took, (now - v.Began).Round(time.Second))
	})
	if fmt.Sprint(took) != "[1s 0s]" {
		t.Error(took)
	}
}
