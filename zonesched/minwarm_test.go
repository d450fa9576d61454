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

func TestVersionsShareTheFunctionsLimitForMinWarm(t *testing.T) {
	b := newBed(t, nil)
	b.limit(3, func(f *api.Function) { f.Version, f.MinWarm = 2, 2 })
	aliased := *b.z.fleet.fns["t/f"].spec
	aliased.Version = 1
	b.step(&Event{Kind: EvFunctions, Published: []api.Function{aliased}})
	b.z.prewarms.ration(b.now)
	if newest, older := b.z.fleet.fns["t/f"].minWarm(), b.z.fleet.fns["t/f@1"].minWarm(); newest != 2 || older != 1 {
		t.Errorf("%d and %d warm sandboxes, want 2 and 1", newest, older)
	}
}
