package zonesched

import (
	"cmp"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/rubato-faas/rubato/api"
)

// Two limits ration what versions ask for with api.Function.MinWarm. All versions of a function together get at most
// its own MaxRunning and its tenant's, the newest first. And tenants share the zone's budget of memory max-min fairly,
// see api.Restrictions.MinWarmPercent.

// budgetInterval is how often the budget is summed up.
const budgetInterval = time.Second

// minWarm is how many warm sandboxes the zone keeps of f.
func (f *function) minWarm() int { return max(f.spec.MinWarm-f.withheld, 0) }

// lostMinWarm reports whether the sandboxes of f have expired, although their nodes exempt them. f may be nil.
func (f *function) lostMinWarm(now time.Time) bool {
	return f != nil && f.withheld > 0 && f.spec.MinWarm > 0 && f.minWarm() == 0 &&
		now.Sub(f.lastAt) >= api.DefaultKeepAlive
}

// warmBudgetMB returns the zone's budget, or math.MaxInt if it has none.
func (fl *fleet) warmBudgetMB() int {
	budget, limited := 0, false
	for _, n := range fl.nodes {
		percent := 100
		if r := n.listing.restrictions; r != nil && r.MinWarmPercent > 0 {
			percent, limited = r.MinWarmPercent, true
		}
		if n.health.serves() && n.spec.server == nil {
			budget += n.spec.memMB * percent / 100
		}
	}
	if !limited {
		return math.MaxInt
	}
	return budget
}

// warmClaim is what the versions of one tenant ask for.
type warmClaim struct {
	versions []*function
	memoryMB int
}

// ration sets function.withheld of all versions that ask for warm sandboxes.
func (pw *prewarms) ration(now time.Time) {
	if len(pw.asking) == 0 {
		return
	}
	if now.Sub(pw.budgetAt) >= budgetInterval {
		pw.budgetAt, pw.budgetMB = now, pw.fleet.warmBudgetMB()
	}
	claims, left := pw.claims(), pw.budgetMB
	slices.SortStableFunc(claims, func(a, b warmClaim) int { return cmp.Compare(a.memoryMB, b.memoryMB) })
	for i, claim := range claims {
		share := left / (len(claims) - i)
		for _, f := range claim.versions {
			granted := min(f.minWarm(), share/max(f.spec.MemoryMB, 1))
			f.withheld = f.spec.MinWarm - granted
			share -= granted * f.spec.MemoryMB
			left -= granted * f.spec.MemoryMB
		}
	}
}

// claims applies the limits of concurrency, and returns what remains for each tenant. It omits unlimited ones.
func (pw *prewarms) claims() (claims []warmClaim) {
	var versions []*function
	for _, id := range pw.asking {
		f := pw.fleet.fns[id]
		f.withheld = 0
		limited := f.maxRunning() < math.MaxInt || pw.budgetMB < math.MaxInt
		if limited && f.model == "" && !f.excluded && !f.account.blocked() {
			versions = append(versions, f)
		}
	}
	slices.SortFunc(versions, func(a, b *function) int {
		return cmp.Or(strings.Compare(a.name, b.name), cmp.Compare(b.spec.Version, a.spec.Version))
	})
	taken := 0 // by the newer versions of the same function
	for i, f := range versions {
		if i == 0 || f.spec.Tenant != versions[i-1].spec.Tenant {
			claims = append(claims, warmClaim{})
		}
		if i > 0 && f.name != versions[i-1].name {
			taken = 0
		}
		f.withheld = max(taken+f.spec.MinWarm-f.maxRunning(), 0)
		taken += f.minWarm()
		claim := &claims[len(claims)-1]
		claim.versions = append(claim.versions, f)
		claim.memoryMB += f.minWarm() * f.spec.MemoryMB
	}
	return claims
}

// WarmMB returns the memory setting of the sandboxes that api.Function.MinWarm holds, by "tenant/name".
func (in *Inspector) WarmMB() map[string]int {
	held := map[string]int{}
	for _, id := range in.prewarms.asking {
		f := in.fleet.fns[id]
		if n := min(f.minWarm(), f.boxes(f.minWarm())); n > 0 && f.model == "" {
			held[f.name] += n * f.spec.MemoryMB
		}
	}
	return held
}
