package main

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/rubato-faas/rubato/api"
)

func TestATrialIsFollowedThroughAFailoverToItsVerdict(t *testing.T) {
	t.Parallel()
	running := api.Trial{Zone: "edge", State: api.TrialRunning, Plan: api.TrialPlan{DurationMs: 3600_000}}
	ended := running
	ended.State, ended.Policy, ended.Winner, ended.Rounds = api.TrialCompleted, "rubato", "fixed-delay=2s", 40
	ended.Summary = "fixed-delay=2s wins."
	ended.Arms = []api.TrialArm{{Policy: "hiku", Dropped: "the queue grew"}, {
		Policy: "rubato", Periods: 40, Calls: 900, LatencyMs: api.TrialMetric{Value: 200},
		SlotMs: api.TrialMetric{Value: 50}, Score: api.TrialMetric{Value: 2},
	}, {
		Policy: "fixed-delay=2s", Periods: 40, Calls: 901,
		LatencyMs: api.TrialMetric{Value: 150, Diff: -50, Low: -60, High: -38},
		SlotMs:    api.TrialMetric{Value: 51, Diff: 1, Low: -1, High: 3},
		Missed:    api.TrialMetric{Value: .01, Diff: .01, Low: .008, High: .012},
		Score:     api.TrialMetric{Value: 1.6, Diff: -.4, Low: -.5, High: -.3},
	}}
	var requests atomic.Int32
	gateway := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		switch requests.Add(1) {
		case 1:
			_ = json.NewEncoder(w).Encode(running)
		case 2:
			http.Error(w, `{"code": "internal", "message": "the leader has failed"}`, http.StatusInternalServerError)
		default:
			_ = json.NewEncoder(w).Encode(ended)
		}
	}))
	defer gateway.Close()
	out, _ := runAt(t, gateway.URL, "policy trial hiku rubato fixed-delay=2s")
	for _, want := range []string{
		"rubato 40 900 200.0 ms 50.0 ms 0.00 % 0.00 % 2.00 fixed-delay=2s 40 901 150.0 ms 51.0 ms 1.00 % 0.00 % 1.60",
		"fixed-delay=2s -25 % (-30 to -19) +2 % (-2 to +6) +1.0 (+0.8 to +1.2) -20 % (-25 to -15)",
		"Difference from rubato", "Dropped hiku, which overloaded the zone: the queue grew.",
		"wins. To use it: rubato policy fixed-delay --wait 2s --zone edge",
	} {
		if !strings.Contains(strings.Join(strings.Fields(out), " "), want) {
			t.Errorf("no %q in\n%s", want, out)
		}
	}
}
