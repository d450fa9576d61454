package zonesched

import (
	"slices"
	"strings"
	"time"
)

// purge cancels a deleted tenant's calls, and removes their records and the histories of its deleted functions.
func (z *Zone) purge(now time.Time, tenant string, out []Action) []Action {
	var ids []string
	for id, c := range z.calls {
		if c.inv.Tenant == tenant {
			ids = append(ids, id)
		}
	}
	slices.Sort(ids)
	for _, id := range ids {
		out = z.cancel(now, &Event{ID: id, Reason: "its tenant was deleted"}, out)
	}
	z.records.Forget(tenant)
	delete(z.grantor.proofs, tenant)
	z.forecasts.forget(tenant)
	return out
}

func (fc *forecasts) forget(tenant string) {
	before := len(fc.tracked)
	fc.tracked = slices.DeleteFunc(fc.tracked, func(f *function) bool {
		if strings.HasPrefix(f.id, tenant+"/") && fc.fleet.fns[f.id] != f {
			f.outlook.tracked = false
		}
		return !f.outlook.tracked
	})
	fc.scanned = max(fc.scanned-(before-len(fc.tracked)), 0) // a function may be scanned twice, but none is skipped
	fc.version++
}
