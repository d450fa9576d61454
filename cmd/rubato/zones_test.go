package main

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/coordinator"
	"github.com/rubato-faas/rubato/coordinator/globald"
)

func TestManyZonesFitATerminal(t *testing.T) {
	t.Parallel()
	list := func(zones int, isPipe bool, flags ...string) string {
		var s globald.Status
		for i := range zones {
			d := api.Digest{Zone: fmt.Sprint("z", i), Policy: "rubato", Mode: "on", Leader: "s1"}
			for j := range zones {
				d.Links = append(d.Links, api.LinkEstimate{Zone: fmt.Sprint("z", j), ZoneSpeedup: 2})
				s.Shares = append(s.Shares, api.Share{From: d.Zone, To: fmt.Sprint("z", j), Permille: 10})
			}
			s.Zones = append(s.Zones, coordinator.ZoneStatus{Name: d.Zone, HasDigest: true, Digest: d})
		}
		gateway := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			_ = json.NewEncoder(w).Encode(s)
		}))
		defer gateway.Close()
		var out strings.Builder
		args := append([]string{"zones", "--server", gateway.URL}, flags...)
		if !isPipe {
			shown, _ := onTerminal(t, args...)
			return shown
		}
		run(t.Context(), args, func(string) string { return "" }, strings.NewReader(""), &out, &out)
		return out.String()
	}
	if out := list(60, false); strings.Index(out, "\n") > 80 || strings.Count(out, "rubato on  s1\n") != 60 {
		t.Errorf("60 zones:\n%s", out)
	}
	for _, out := range []string{list(maxWideZones, false), list(maxWideZones+1, false, "--wide"), list(60, true)} {
		for _, want := range []string{"MAY SEND TO", "LINK SPEED", "FASTER ZONES"} {
			if !strings.Contains(out, want) {
				t.Errorf("%q is missing:\n%s", want, out)
			}
		}
	}
}
