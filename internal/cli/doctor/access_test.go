package doctor

import (
	"strings"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/internal/daemons/report"
	"github.com/rubato-faas/rubato/zonesched/admin"
)

func TestHubKeysAndAccess(t *testing.T) {
	k1 := []string{"k1"}
	with := func(s admin.SchedulerReach) report.Access {
		s.Zone, s.Scheduler = "shop", "till"
		return report.Access{Used: true, HubKeys: k1, Schedulers: []admin.SchedulerReach{s}}
	}
	for name, c := range map[string]struct {
		report report.Access // of the scheduler a
		others []string      // the keys of all other daemons
		site   string
		want   string
		toDo   int
	}{
		"equal":      {report.Access{Used: true, HubKeys: []string{"k1", "k0"}}, k1, "", "FINE", 0},
		"not in use": {report.Access{}, nil, "", "FINE", 0},
		"not yet":    {report.Access{}, k1, "", "edge/a: has no hub key", 0},
		"missing":    {report.Access{Used: true}, k1, "", "PROBLEM  scheduler edge/a: has no hub key", 1},
		"edge site":  {report.Access{Used: true}, k1, "shop", "FINE", 0},
		"different":  {report.Access{Used: true, HubKeys: []string{"k2"}}, k1, "", "edge/a: lacks the hub key k1", 2},
		"unreadable": {report.Access{Used: true, HubKeyError: "permission denied"}, k1, "", "permission denied", 1},
		"risky rule": {
			report.Access{Used: true, HubKeys: k1, RiskyRules: map[string][]string{"ci": {"rule 2 is open"}}},
			k1, "", "issuer ci: rule 2 is open", 1,
		},
		"held": {with(admin.SchedulerReach{Held: []string{"token/acme/1f"}}), k1, "", "token 1f of tenant acme", 1},
	} {
		g := healthy()
		for i := range g {
			g[i].Report.Access = &report.Access{HubKeys: c.others}
			for _, replica := range g[i].Report.Coordinators {
				replica.HealthCheck.HubKeys = c.others
			}
		}
		g[0].Report.Access, g[0].Report.Site = &c.report, c.site
		d := diagnose(g, nil, time.Now())
		if text := d.Text(500); !strings.Contains(text, c.want) || d.ToDo() != c.toDo ||
			c.want == "FINE" && strings.Contains(text, "hub key") {
			t.Errorf("%s: want %q and %d findings:\n%s", name, c.want, c.toDo, d.Text(0))
		}
	}
}
