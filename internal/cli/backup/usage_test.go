package backup

import (
	"encoding/json"
	"os"
	"slices"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/meter"
)

// checkUsage checks that the usage of the hub's zone and the edge site's reaches back to before a backup.
func (l *lost) checkUsage(host, file string) {
	l.t.Helper()
	saved, err := os.Stat(file)
	if err != nil {
		l.t.Fatal(err)
	}
	var report api.UsageReport
	out, _ := l.command(host, "usage", "--month", string(meter.MonthOf(saved.ModTime())), "-o", "json").Output()
	if err := json.Unmarshal(out, &report); err != nil {
		l.t.Fatalf("usage %s: %v", out, err)
	}
	for _, site := range []string{api.HubName, "shop"} {
		if !slices.ContainsFunc(report.Included, func(p api.UsagePeriod) bool {
			return p.Site == site && p.Zone != "" && p.SinceMs < saved.ModTime().UnixMilli()
		}) {
			l.t.Errorf("the usage of site %s was not restored: %s", site, out)
		}
	}
}
