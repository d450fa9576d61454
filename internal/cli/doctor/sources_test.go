package doctor

import (
	"strings"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/coordinator"
	"github.com/rubato-faas/rubato/internal/daemons/report"
)

func TestSources(t *testing.T) {
	failing := func(s api.SourceStatus) func([]gatewayResponse) {
		s.Tenant, s.Name, s.Problem = "t", "s", "it hurts"
		return func(g []gatewayResponse) { g[1].Report.Sources.AddProblems([]api.SourceStatus{s}) }
	}
	otherZone := func(g []gatewayResponse) {
		g[1].Report.Zones = append(g[1].Report.Zones, coordinator.ZoneStatus{Name: "core", State: coordinator.ZoneLive})
	}
	for name, c := range map[string]struct {
		zone string
		// schedulers has a letter for a, the leader b, and c: y has the broker, n lacks it, o is older, - was not asked.
		schedulers string
		change     func([]gatewayResponse)
		want       string // "" if sources are not mentioned
		toDo       int
	}{
		"none": {"", "yyo", nil, "", 0},
		"fine": {"edge", "yyy", nil, "1 source", 0},
		"disconnected": {
			"edge", "yyy", failing(api.SourceStatus{State: api.SourceDisconnected}),
			"PROBLEM  source t/s: in zone edge (disconnected): it hurts", 1,
		},
		"the function's error is private": {
			"edge", "yyy", failing(api.SourceStatus{State: api.SourceBackoff}), "(backoff): its calls fail, or the zone", 1,
		},
		"still running":   {"*", "yyy", failing(api.SourceStatus{State: api.SourceRunning}), "WARNING  source t/s", 1},
		"full spool":      {"*", "yyy", failing(api.SourceStatus{State: api.SourcePaused, SpoolFull: true}), "Act now", 1},
		"no broker":       {"edge", "nnn", failing(api.SourceStatus{}), "its leader b has no broker plant", 1},
		"nowhere":         {"*", "nnn", nil, "no zone has the broker plant", 1},
		"maybe in core":   {"*", "nnn", otherZone, "", 0},
		"maybe at b":      {"*", "n-n", nil, "", 0},
		"standby lacks":   {"*", "yyn", nil, "WARNING  scheduler edge/c: has no broker plant", 1},
		"leader lacks":    {"*", "yny", nil, "PROBLEM  source t/s: is not consumed in zone edge", 1},
		"zone gone":       {"core", "yyy", nil, "there is no zone core", 1},
		"zone not asked":  {"core", "yyy", otherZone, "", 0},
		"no coordinators": {"core", "yyy", func(g []gatewayResponse) { g[1].Report.Zones = nil }, "", 0},
		"leader silent": {
			"edge", "y--", func(g []gatewayResponse) { g[0].Report.Errors["sources"] = "timeout" },
			"SKIPPED  the state of the sources of zone edge: timeout", 0,
		},
	} {
		var defined []api.Resource
		if c.zone != "" {
			defined = []api.Resource{{Tenant: "t", Name: "s", Source: &api.EventSource{Broker: "plant", Zone: c.zone}}}
		}
		var asked []gatewayResponse
		for i, g := range healthy() {
			brokers := map[byte]string{'y': "plant", 'n': "other"}
			if broker := brokers[c.schedulers[i]]; broker != "" {
				g.Report.Sources = report.NewSources(defined, func(string) []api.Broker { return []api.Broker{{Name: broker}} })
			}
			if c.schedulers[i] != '-' {
				asked = append(asked, g)
			}
		}
		if c.change != nil {
			c.change(asked)
		}
		d := diagnose(asked, nil, time.Now())
		text := d.Text(500)
		if !strings.Contains(text, c.want) || c.want == "" && strings.Contains(text, "source") || d.ToDo() != c.toDo {
			t.Errorf("%s: want %q and %d findings:\n%s", name, c.want, c.toDo, text)
		}
	}
}
