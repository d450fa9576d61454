package scenario

import (
	"os"
	"strings"
	"testing"
)

// overall compares policies on a scenario of scenarios/ablation, in whose text each old string is replaced by the next.
func overall(t *testing.T, name string, policyNames []string, oldNew ...string) []Row {
	t.Helper()
	text, err := os.ReadFile("../../../scenarios/ablation/" + name + ".yaml")
	if err != nil {
		t.Fatal(err)
	}
	changed := strings.NewReplacer(oldNew...).Replace(string(text))
	if len(oldNew) > 0 && changed == string(text) {
		t.Fatalf("%s has none of %q", name, oldNew)
	}
	r, err := Compare(t.Context(), read(t, changed), policies(t, policyNames...), []uint64{1, 2, 3}, nil)
	if err != nil {
		t.Fatal(err)
	}
	rows, _ := Overall(r)
	return rows
}

// Each limit is well below what Rubato reaches without the rule for that workload.
func TestScarceLinksAndStoresDoNotFavorAFixedDelay(t *testing.T) {
	t.Parallel()
	for name, limit := range map[string]float64{"shared-store": 1, "data-growth": 1.5, "full-zone-inputs": 0.8} {
		rows := overall(t, name, []string{"rubato", "fixed-delay=2s"})
		if own, rival := rows[0], rows[1]; own.MeanMs > limit*rival.MeanMs || own.Rejected > own.Calls/100 {
			t.Errorf("%s: %.0f ms and %d rejections, against %.0f ms", name, own.MeanMs, own.Rejected, rival.MeanMs)
		}
	}
}

// The store's price is mostly that of other calls. It must not keep a call waiting until its own caller has left.
// Without a price, a fifth of these calls are lost.
func TestImpatientCallersSurviveACongestedStore(t *testing.T) {
	t.Parallel()
	own := overall(t, "shared-store", []string{"rubato"}, "objects: scans", "objects: scans, hang_up: 10s")[0]
	if lost := own.Calls - own.Succeeded; lost > own.Calls/50 {
		t.Errorf("%d of %d calls are lost", lost, own.Calls)
	}
}
