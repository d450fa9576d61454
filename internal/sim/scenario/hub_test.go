package scenario

import (
	"fmt"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/internal/sim"
	"github.com/rubato-faas/rubato/zonesched/record"
)

// shops describes sites beside a hub, with one function. Its fields are YAML.
type shops struct{ function, calls, sites, hub string }

// run returns the stats after the warm-up, and how often a key of the first site has left it again.
func (s shops) run(t *testing.T) (all sim.Stats, repeatedMoves int) {
	t.Helper()
	cfg, err := read(t, fmt.Sprintf(`
name: shops
duration: 400s
warmup: 150s
learn: {publish: 500ms, trees: 2, window: 256}
network: {links: [{from: shop, to: hub, rtt: 20ms}]}
functions: [{name: f, spread: 0.3, artifact: 1kB, %s, calls: {%s}}]
zones: [{name: shop, site: true, %s}, {name: hub, %s}]
`, s.function, s.calls, s.sites, s.hub)).Config(policies(t, "rubato")[0], 1)
	if err != nil {
		t.Fatal(err)
	}
	cfg.Zones[0].Core.Records = 4096
	w, err := sim.New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	moves := map[uint64]int{}
	w.OnResponse(0, func(id string) {
		if d, _ := w.Core(0).Inspect().Decision(id); d.Forward.Reason == record.ForwardMove {
			repeatedMoves += min(moves[d.Affinity], 1)
			moves[d.Affinity]++
		}
	})
	w.Run(10 * time.Minute)
	return sim.Total(w.FunctionStats()), repeatedMoves
}

const (
	slowShop = "nodes: [{count: 1, class: pi, slots: 8, memory_mb: 8192, speed: {cpu: 0.15}}]"
	idleHub  = "share: 0, nodes: [{count: 1, class: xeon, slots: 16, memory_mb: 16384}]"
)

func TestSitesAreCloseToTheChoiceByHand(t *testing.T) {
	const keys = "state: {keep: 16, load: 300ms}, "
	for name, c := range map[string]struct {
		shops
		best string // the zone that an operator would pin the function to
		most float64
	}{
		"keys at a slow site": {
			shops{keys + "run: 40ms, start: 2s, count: 3", "per_s: 1, affinity: 8", slowShop, idleHub}, "hub", 1.3,
		},
		"bursts at many sites": {
			shops{
				"run: 300ms", "per_s: 12, burst: 20, burst_for: 500ms, burst_every: 10s", "count: 12, " + slowShop, idleHub,
			}, "hub", 1.3,
		},
		"a small hub": {
			shops{"run: 200ms", "per_s: 4", slowShop, "share: 0, nodes: [{count: 1, slots: 2}]"}, "hub", 1.4,
		},
		"slightly slower hardware": {
			shops{"run: 600ms, count: 3", "per_s: 2", "count: 3, " + changed(t, slowShop, "0.15", "0.65"), idleHub},
			"hub", 1.1,
		},
	} {
		own, _ := c.run(t)
		c.function += ", sites: [" + c.best + "]"
		pinned, _ := c.run(t)
		ratio := own.TotalMs / float64(own.Succeeded) / (pinned.TotalMs / float64(pinned.Succeeded))
		t.Logf("%s: %.2f times the pin's latency", name, ratio)
		if ratio > c.most {
			t.Errorf("%s: want at most %v", name, c.most)
		}
	}
}

func TestKeysThatNeedTheirSiteFailOnlyProbes(t *testing.T) {
	function := "run: 200ms, state: {keep: 16, load: 300ms}, in: {hub: {fails: true}}"
	if all, _ := (shops{function, "per_s: 5, affinity: 8", slowShop, idleHub}).run(t); all.Failed > all.Calls/100 {
		t.Errorf("%d of %d calls have failed", all.Failed, all.Calls)
	}
}

func TestValuableKeysSettleBesideASaturatedHub(t *testing.T) {
	const keys = 8
	for _, perS := range []int{6, 8, 9} {
		all, moves := shops{
			"run: 800ms, state: {keep: 64, load: 2s}",
			fmt.Sprintf("per_s: %d, burst: 4, burst_for: 15s, burst_every: 50s, affinity: %d", perS, keys),
			"count: 3, " + changed(t, slowShop, "0.15", "0.4"), "share: 0, nodes: [{count: 1, slots: 3}]",
		}.run(t)
		t.Logf("%d calls per second: %d repeated moves, %.0f ms", perS, moves, all.TotalMs/float64(all.Succeeded))
		if moves > 0 || all.Forwarded == 0 {
			t.Errorf("%d calls were forwarded", all.Forwarded)
		}
	}
}

// The guards for a new link and a new version must not close a healthy hub to a site's first overflow.
func TestFirstOverflowReachesAHealthyHub(t *testing.T) {
	const burst = "run: 5s, timeout: 100s, routes: [{name: r, burst: 30, burst_every: 30s}], "
	for name, function := range map[string]string{
		"large requests":         burst + "calls: {per_s: 0.2, payload: 3MB}",
		"long calls with keys":   burst + "calls: {per_s: 0.1, affinity: 3}",
		"bad requests with keys": "errors: 0.3, run: 500ms, calls: {per_s: 8, affinity: 8}",
	} {
		scene := read(t, fmt.Sprintf(`
name: overflow
duration: 55s
warmup: 0s
learn: {publish: 500ms, trees: 2, window: 256}
network: {links: [{from: shop, to: hub, rtt: 20ms, mbps: 1000}]}
functions: [{name: f, spread: 0.2, artifact: 1kB, memory_mb: 128, %s}]
zones:
  - {name: shop, site: true, nodes: [{count: 1, class: pi, slots: 2}]}
  - {name: hub, share: 0, nodes: [{count: 1, class: xeon, slots: 64, memory_mb: 16384}]}
`, function))
		var runs []sim.Stats
		for seed := range uint64(6) {
			cfg, err := scene.Config(policies(t, "rubato")[0], seed+1)
			if err != nil {
				t.Fatal(err)
			}
			w, err := sim.New(cfg)
			if err != nil {
				t.Fatal(err)
			}
			w.Run(3 * time.Minute)
			runs = append(runs, w.FunctionStats()...)
		}
		if all := sim.Total(runs); all.Rejected > all.Calls/100 {
			t.Errorf("%s: %d of %d calls were rejected", name, all.Rejected, all.Calls)
		}
	}
}
