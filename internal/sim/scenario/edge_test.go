package scenario

import (
	"os"
	"strings"
	"testing"

	"github.com/rubato-faas/rubato/internal/sim"
)

// pinnedTo returns a scenario whose function app runs only in a zone.
func pinnedTo(t *testing.T, text, zone string) string {
	return changed(t, text, "  - name: app\n", "  - name: app\n    sites: ["+zone+"]\n")
}

func edgeScene(t *testing.T, name string) string {
	t.Helper()
	file, err := os.ReadFile("../../../scenarios/edge/" + name + ".yaml")
	if err != nil {
		t.Fatal(err)
	}
	return string(file)
}

func lost(s *sim.Stats) uint64 { return s.Failed + s.Rejected }

func TestEdgeScenes(t *testing.T) {
	// The limits are shares of the better single side's mean. With keys, that side is the best choice for every call.
	for name, most := range map[string]float64{"frames": .75, "results": .7, "fading": .65, "keys": 1.1, "cut": .6} {
		text := edgeScene(t, name)
		_, own := ran(t, text)
		_, site := ran(t, pinnedTo(t, text, "site"))
		_, hub := ran(t, pinnedTo(t, text, "core"))
		better := meanTotal(&site[0])
		if lost(&hub[0]) == 0 && hub[0].Open < 10 { // its mean has only the calls that have completed
			better = min(better, meanTotal(&hub[0]))
		}
		t.Logf("%s: %.0f ms; %.0f at the site; %.0f at the hub, where %d are lost", name, meanTotal(&own[0]),
			meanTotal(&site[0]), meanTotal(&hub[0]), lost(&hub[0]))
		if got := meanTotal(&own[0]); got > most*better {
			t.Errorf("%s: mean %.0f ms, and %.0f ms on the better side", name, got, better)
		}
		// After a cut, only the calls fail that were on the link.
		if n := lost(&own[0]); n > 3 || name != "cut" && n+lost(&hub[0]) > 0 {
			t.Errorf("%s: %d calls are lost, and %d if they are pinned to the hub", name, n, lost(&hub[0]))
		}
	}
}

// The downlink is ten times as fast as the uplink: large responses may cross it, and large requests may not.
func TestDirectionsOfALinkDiffer(t *testing.T) {
	slowUp := changed(t, edgeScene(t, "results"), "mbps: 10}", "mbps: 3, down_mbps: 30}", "800kB", "200kB")
	if w, _ := ran(t, slowUp); w.RouteStats(0)[2].Forwarded < w.RouteStats(0)[2].Calls*9/10 {
		t.Errorf("%d of %d calls with large responses left", w.RouteStats(0)[2].Forwarded, w.RouteStats(0)[2].Calls)
	}
	if _, s := ran(t, changed(t, slowUp, "per_s: 6", "per_s: 6, payload: 200kB")); s[0].Forwarded > s[0].Calls/8 {
		t.Errorf("%d of %d calls with large requests left", s[0].Forwarded, s[0].Calls)
	}
}

// keysOverflow has an edge with room for the state of 12 of 30 keys, and an equally fast core with room for all.
const keysOverflow = `
name: overflow
duration: 150s
warmup: 60s
network: {between_zones: 20ms}
learn: {publish: 100ms}
functions:
  - name: app
    run: 20ms
    start: 150ms
    spread: .1
    state: {keep: 3, load: 800ms}
    calls: {per_s: 12, ramp: 5s, affinity: 30}
zones:
  - {name: edge, tier: edge, nodes: [{count: 1, slots: 4, memory_mb: 1024}]}
  - {name: core, share: 0, nodes: [{count: 8, slots: 4, memory_mb: 1024}]}
`

func TestKeysThatDoNotFitGetAnotherHome(t *testing.T) {
	_, hub := ran(t, pinnedTo(t, keysOverflow, "core"))
	_, own := ran(t, keysOverflow)
	s := &own[0]
	if got := meanTotal(s); got > 1.1*meanTotal(&hub[0]) || s.Forwarded > s.Calls*9/10 || lost(s) > 0 {
		t.Errorf("mean %.0f ms, and %.0f ms in the core alone; %d of %d calls left", got, meanTotal(&hub[0]), s.Forwarded,
			s.Calls)
	}
}

func TestKeysLeaveOnlyIfThatPays(t *testing.T) {
	keys := edgeScene(t, "keys")
	for name, text := range map[string]string{
		"forward_for_speed is off": changed(t, keys, "slots: 4, memory_mb: 1024", "slots: 16, memory_mb: 4096") +
			"scheduler: {forward_for_speed: false}\n",
		"the hub is no faster": strings.NewReplacer(", speed: {cpu: 0.125}", "", "load: 37ms", "load: 300ms",
			"run: 50ms", "run: 200ms").Replace(keys),
	} {
		_, site := ran(t, pinnedTo(t, text, "site"))
		if _, s := ran(t, text); s[0].Forwarded > s[0].Calls/10 || meanTotal(&s[0]) > 1.05*meanTotal(&site[0]) {
			t.Errorf("%s: %d of %d calls left; mean %.0f ms, and %.0f ms at the site alone", name, s[0].Forwarded, s[0].Calls,
				meanTotal(&s[0]), meanTotal(&site[0]))
		}
	}
}

func TestKeysReturnWhileTheLinkFades(t *testing.T) {
	text := changed(t, edgeScene(t, "keys"), "mbps: 10}", "mbps: 20, changes: [{at: 50s, mbps: 1}, {at: 60s}]}",
		"per_s: 6,", "per_s: 6, payload: 133kB,", "duration: 70s", "duration: 90s")
	_, site := ran(t, pinnedTo(t, text, "site"))
	if _, own := ran(t, text); meanTotal(&own[0]) > .9*meanTotal(&site[0]) || lost(&own[0]) > 0 {
		t.Errorf("mean %.0f ms, and %.0f ms at the site alone; %d lost", meanTotal(&own[0]), meanTotal(&site[0]),
			lost(&own[0]))
	}
}
