package async

import (
	"cmp"
	"maps"
	"slices"
)

// purged cancels a tenant's attempts, and has its other calls looked up. They are forgotten when they are not found.
func (q *Queue) purged(tenant string) {
	var calls []*call
	for _, c := range q.calls {
		if c.fn.tenant.name == tenant && !c.loading {
			calls = append(calls, c)
		}
	}
	slices.SortFunc(calls, func(a, b *call) int { return cmp.Compare(a.seq, b.seq) })
	for _, c := range calls {
		q.cancel(c, "its tenant was deleted")
	}
}

// Tenants returns the tenants that have calls, sorted. One stays for up to tickInterval after its last call.
func (q *Queue) Tenants() []string { return slices.Sorted(maps.Keys(q.tenants)) }
