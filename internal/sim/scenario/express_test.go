package scenario

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/internal/sim"
)

// besideReports returns the results of short calls and of the long ones that hold all slots of a node.
func besideReports(t *testing.T, node, report string) (checks, reports sim.Stats) {
	t.Helper()
	s, err := Read(strings.NewReader(fmt.Sprintf(`
name: express
duration: 120s
warmup: 30s
learn: {trees: 1, window: 64}
functions:
  - {name: check, run: 3ms, start: 50ms, calls: {per_s: 5}}
  - {name: report, run: 2s, spread: 0.1, start: 50ms, %s calls: {callers: [{at: 5s, count: 3}]}}
zones: [{name: z, nodes: [{count: 1, memory_mb: 4096, %s}]}]
`, report, node)))
	if err != nil {
		t.Fatal(err)
	}
	p, err := ParsePolicy("rubato")
	if err != nil {
		t.Fatal(err)
	}
	cfg, err := s.Config(p, 1)
	if err != nil {
		t.Fatal(err)
	}
	w, err := sim.New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	w.Run(2 * time.Minute)
	if v := w.Violation(); v != "" {
		t.Fatal(v)
	}
	all := w.FunctionStats()
	return all[0], all[1]
}

func meanMs(s *sim.Stats) float64 { return s.TotalMs / float64(s.Succeeded) }

func TestShortCallsRunBesideLongOnesOnlyWhereSlotsStandForCores(t *testing.T) {
	_, alone := besideReports(t, "slots: 2, cores: 2, express: false", "")
	for name, c := range map[string]struct{ node, report string }{
		"":                       {"slots: 2, cores: 2", ""},
		"turned off":             {"slots: 2, cores: 2, express: false", ""},
		"fewer slots than cores": {"slots: 2, cores: 4", ""},
		"one slot":               {"slots: 1, cores: 1", ""},
		"close to their timeout": {"slots: 2, cores: 2", "timeout: 3s,"},
	} {
		checks, reports := besideReports(t, c.node, c.report)
		if isFast := meanMs(&checks) < 30; isFast != (name == "") {
			t.Errorf("%q: short calls take %.0f ms", name, meanMs(&checks))
		}
		if name == "" && meanMs(&reports) > 1.1*meanMs(&alone) {
			t.Errorf("long calls take %.0f ms instead of %.0f", meanMs(&reports), meanMs(&alone))
		}
	}
}
