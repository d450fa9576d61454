package zonesched

import (
	"testing"

	"github.com/rubato-faas/rubato/api"
)

func TestTenantsShareTheBudgetForMinWarm(t *testing.T) {
	for percent, want := range map[int][3]int{0: {9, 9, 1}, 70: {3, 3, 1}} {
		b := newBed(t, nil)
		hb := b.report("a", 16, 0)
		hb.Restrictions = &api.Restrictions{MinWarmPercent: percent}
		b.step(&Event{Kind: EvHeartbeat, Heartbeat: hb})
		tenants := []string{"big", "large", "small"}
		for i, tenant := range tenants {
			b.limit(noLimit, func(f *api.Function) { f.Tenant, f.MemoryMB, f.MinWarm = tenant, 100, []int{9, 9, 1}[i] })
		}
		b.z.prewarms.ration(b.now)
		for i, tenant := range tenants {
			if got := b.z.fleet.fns[tenant+"/f"].minWarm(); got != want[i] {
				t.Errorf("with %d %%, tenant %s gets %d sandboxes, want %d", percent, tenant, got, want[i])
			}
		}
	}
}
