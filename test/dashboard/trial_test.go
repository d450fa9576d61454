//go:build integration

package dashboard

import (
	"testing"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/daemons"
)

func TestIntegrationATrialIsChartedAndStopped(t *testing.T) {
	t.Parallel()
	w := start(t, func(o *daemons.Options) { o.Zones, o.Nodes, o.Coordinators = o.Zones[:1], 2, 1 })
	w.work(t, []job{{name: "uneven", program: "uneven", every: 100 * time.Millisecond}})
	see := w.open(t, "")
	see("how to start a trial", `
		open("nodes");
		await click(/^Policy trial$/);
		await until(() => text().includes("rubato policy trial rubato least-loaded --zone edge"));`)

	plan := api.TrialPlan{Policies: []string{"rubato", "round-robin"}, DurationMs: 600_000, PeriodMs: 1000}
	if _, err := w.client.StartTrial(t.Context(), "", plan); err != nil {
		t.Fatal(err)
	}
	see("intervals, periods, and the end", `
		await until(() => /Difference from rubato[^]*Latency\s+round-robin\s+[-+][\d.]+ % \(\S+ to/.test(text()) &&
			document.querySelectorAll(".plot rect").length >= 4 && !text().includes("NaN"));
		await click(/^Stop$/);
		document.querySelector("dialog .primary").click();
		await until(() => /Stopped without a verdict[^]*Current policy: rubato/.test(text()));`)
}
