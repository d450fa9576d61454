package main

import (
	"testing"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/zoneview"
	"github.com/rubato-faas/rubato/coordinator"
)

// The state of a lost or drained node, or a lost zone, shows for how long.
func TestStatesInWords(t *testing.T) {
	for want, n := range map[string]zoneview.Node{
		"live":           {State: "live", Live: true},
		"kept for i1":    {State: "kept", Live: true, KeptFor: "i1"},
		"drained 5s ago": {State: "drained", SeenMsAgo: 5200},
		"drained":        {State: "drained", Live: true},
		"lost 3m ago":    {State: "lost", SeenMsAgo: 180e3},
	} {
		if got := nodeState(&n); got != want {
			t.Errorf("node: %q, want %q", got, want)
		}
	}
	for want, z := range map[string]coordinator.ZoneStatus{
		"live": {HasDigest: true}, "unheard": {Stale: true},
		"seen 2h ago": {HasDigest: true, Stale: true, Age: 2 * time.Hour},
	} {
		if got := zoneState(&z); got != want {
			t.Errorf("zone: %q, want %q", got, want)
		}
	}
	site := &api.Digest{
		Link: &api.LinkLoad{InBytesPerS: 1234, OutBytesPerS: 60}, Budget: &api.ForwardBudget{LimitBytes: 5e8, SpentBytes: 12e5},
		Links: []api.LinkEstimate{{Zone: "core", RTTMs: 40, UpMbps: 9.81}},
	}
	for i, want := range []string{"1.2 in, 0.1 out", "1.2 of 500 MB", "core: RTT 40.0 ms, up 9.8 Mbit/s, down unknown"} {
		if c := optionalColumns(false)[i]; c.cell(site) != want || c.cell(&api.Digest{}) != "" {
			t.Errorf("%s: %q, want %q; at the hub: %q", c.heading, c.cell(site), want, c.cell(&api.Digest{}))
		}
	}
}
