package bench

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/rubato-faas/rubato/zonesched/record"
)

func TestARegionMayLoseOnlyTheCallsOfItsLostZone(t *testing.T) {
	for name, c := range map[string]struct {
		lostZone   string
		sent       record.Forward
		nodesLost  float64
		ok, passes bool
	}{
		"nothing failed":            {ok: true, passes: true},
		"a lost node":               {ok: true, nodesLost: 1},
		"before the loss":           {},
		"sent to the lost zone":     {lostZone: "z", sent: record.Forward{Zone: "z"}, passes: true},
		"returned by the lost zone": {lostZone: "z", sent: record.Forward{Zone: "z", Back: true}},
		"sent to another zone":      {lostZone: "z", sent: record.Forward{Zone: "y"}},
		"not sent":                  {lostZone: "z"},
	} {
		gateway := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			_ = json.NewEncoder(w).Encode(record.Decision{Forward: c.sent})
		}))
		s := &swarm{report: &Report{}, lostZone: c.lostZone, nodesLost: c.nodesLost}
		s.client = Client{hc: gateway.Client(), gateways: []string{gateway.URL}}
		s.reportCalls(t.Context(), "calls", []Call{{OK: c.ok, id: "i", Arrival: &Arrival{Load: &Load{}}}})
		if err := s.judge(t.Context()); (err == nil) != c.passes {
			t.Errorf("%s: %v", name, err)
		}
		gateway.Close()
	}
}
