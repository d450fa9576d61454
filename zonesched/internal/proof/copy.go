package proof

import (
	"math"
	"slices"
	"time"

	"github.com/rubato-faas/rubato/api/wire"
)

const (
	// maxLocal limits the routes of a Local. One more replaces the one that has not run for the longest time.
	maxLocal = 64
	// A ratio needs minRoutes that have run in both zones within ratioTTL.
	minRoutes = 3
	ratioTTL  = time.Hour
	// maxLnRatio limits the influence of one route.
	maxLnRatio = 3
	// priorVariance, divided by the number of routes, is added to their variance: a few may agree by chance.
	priorVariance = 0.25
)

// Local has the run times of the routes that have last run in an edge zone, the least recent first.
type Local []localRoute

type localRoute struct {
	tenant string
	id     uint64
	runs   mean
	at     time.Time
}

// Add notes a success.
func (l *Local) Add(now time.Time, tenant string, id uint64, runMs float64) {
	r := localRoute{tenant: tenant, id: id}
	if i := slices.IndexFunc(*l, func(other localRoute) bool { return other.id == id }); i >= 0 {
		r = (*l)[i]
		*l = slices.Delete(*l, i, i+1)
	} else if len(*l) == maxLocal {
		*l = slices.Delete(*l, 0, 1)
	}
	r.runs.add(runMs)
	r.at = now
	*l = append(*l, r)
}

// Copy is what one leader of another zone has told an edge zone.
type Copy struct {
	tenants map[string]tenantCopy
	lnRatio float64
	ratioAt time.Time
}

type tenantCopy struct {
	byID map[uint64]wire.Proof
	seq  uint64
}

// Next returns the sequence number to ask for.
func (c *Copy) Next(tenant string) uint64 { return c.tenants[tenant].seq + 1 }

// Of returns the proof of a route, or the zero value.
func (c *Copy) Of(tenant string, id uint64) wire.Proof { return c.tenants[tenant].byID[id] }

// Apply stores the changes in a response.
func (c *Copy) Apply(tenant string, changes *wire.Proofs) {
	t := c.tenants[tenant]
	switch {
	case changes.From > t.seq+1: // a cached response, which was meant for another zone
		return
	case len(t.byID) > 2*maxRoutes: // start again, without the routes that the book has evicted
		delete(c.tenants, tenant)
		return
	case c.tenants == nil:
		c.tenants = map[string]tenantCopy{}
	}
	if t.byID == nil {
		t.byID = map[uint64]wire.Proof{}
	}
	for _, p := range changes.List {
		if p.Seq > t.seq { // responses overtake each other
			t.byID[p.ID] = p
			t.seq = p.Seq
		}
	}
	c.tenants[tenant] = t
}

// Compare updates Ratio. Each proven route counts once, however often it is called.
func (c *Copy) Compare(now time.Time, local Local) {
	var n, sum, squares float64
	for _, r := range local {
		if thereMs := float64(c.Of(r.tenant, r.id).RunMs); thereMs > 0 && now.Sub(r.at) <= ratioTTL {
			x := min(max(math.Log(thereMs)-r.runs.ln, -maxLnRatio), maxLnRatio)
			n++
			sum += x
			squares += x * x
		}
	}
	c.lnRatio = 0
	c.ratioAt = now
	if n < minRoutes {
		return
	}
	variance := max(squares-sum*sum/n, 0)/(n-1) + priorVariance/n
	if sum/n+2*math.Sqrt(variance/n) < -leastLnRatio {
		c.lnRatio = sum / n
	}
}

// Ratio is the run time in the other zone divided by that here. It is 1 unless that zone is faster by two standard
// errors.
func (c *Copy) Ratio(now time.Time) float64 {
	if now.Sub(c.ratioAt) > ratioTTL {
		return 1
	}
	return math.Exp(c.lnRatio)
}
