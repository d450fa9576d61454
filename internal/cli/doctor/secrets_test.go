package doctor

import (
	"strings"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/internal/daemons/report"
)

func TestKeysForSecrets(t *testing.T) {
	one := map[string]int{"k1": 1}
	for name, c := range map[string]struct {
		report report.Secrets // of the scheduler a; the others have the key k1
		site   string
		want   string
		toDo   int
	}{
		"equal":          {report.Secrets{Keys: []string{"k1", "k0"}, Stored: one}, "", "FINE", 0},
		"missing":        {report.Secrets{Stored: one}, "", "PROBLEM  scheduler edge/a: has no key", 1},
		"not needed yet": {report.Secrets{}, "", "WARNING  scheduler edge/a: has no key", 1},
		"edge site":      {report.Secrets{Stored: one}, "shop", "--site shop --secrets", 0},
		"different":      {report.Secrets{Keys: []string{"k2"}, Stored: one}, "", "edge/a: lacks the key k1", 2},
		"unreadable":     {report.Secrets{Error: "permission denied"}, "", "permission denied", 1},
	} {
		g := healthy()
		for i := range g {
			g[i].Report.Secrets = &report.Secrets{Keys: []string{"k1"}, Stored: c.report.Stored}
		}
		g[0].Report.Secrets, g[0].Report.Site = &c.report, c.site
		if d := diagnose(g, nil, time.Now()); !strings.Contains(d.Text(500), c.want) || d.ToDo() != c.toDo {
			t.Errorf("%s: want %q and %d findings:\n%s", name, c.want, c.toDo, d.Text(0))
		}
	}
}
