package zonesched

import (
	"math"
	"time"
)

// tenants keeps shares fair: calls of a tenant that has used much less than others go first.
type tenants struct {
	byName   map[string]*usage
	waiting  []*usage // waiting tenants; the order depends on events only, so runs repeat exactly
	leastUse float64  // least use of a tenant, at leastAt
	leastAt  time.Time
	fair     float64 // fairUse at the last tick
}

const (
	// farBehind is how many slot-seconds less than the others a tenant must have used to go first. With as many more,
	// its priorities are lowered.
	farBehind = 10
	// headStart is how many slot-seconds less than the others a new tenant has used. Beside one other tenant, it takes
	// more than 2*farBehind to be behind the mean of both.
	headStart = 4 * farBehind
	// usageHalfLife is after how many seconds half of a tenant's use is forgotten.
	usageHalfLife = 60
)

// usage is what a tenant has used in slot-seconds. After usageHalfLife seconds, half of it is forgotten.
type usage struct {
	used    float64
	at      time.Time     // when used was last updated
	waiting int           // waiting calls
	place   int           // index in tenants.waiting
	latency int           // those of them with the class latency
	running int           // slots that its calls occupy
	starts  time.Duration // sum of their start times since came; it may overflow, but differences stay right
	given   float64       // with what it began at came, although it had used nothing
	came    time.Time
}

// now is what the tenant has used until now. Running calls count. Otherwise a tenant with long calls would seem to
// use nothing until they complete.
func (u *usage) now(now time.Time) float64 {
	return u.decay(now) + float64(time.Duration(u.running)*now.Sub(u.came)-u.starts)/1e9
}

func (u *usage) decay(now time.Time) float64 {
	if d := now.Sub(u.at).Seconds(); d > 0 {
		u.used *= math.Exp2(-d / usageHalfLife)
		u.at = now
	}
	return u.used
}

// own is now without what is left of given. It changes nothing.
func (u usage) own(now time.Time) float64 {
	return max(u.now(now)-u.given*math.Exp2(-now.Sub(u.came).Seconds()/usageHalfLife), 0)
}

// behind reports whether the tenant's calls go first, since it has used much less than fair.
func (u *usage) behind(now time.Time, fair float64) bool { return fair-u.now(now) > farBehind }

// ahead reports whether the tenant has used much more than fair.
func (u *usage) ahead(now time.Time, fair float64) bool { return u.now(now)-fair > farBehind }

// lowered is what class k counts as for a tenant that is ahead. Anybody may send a high priority, so for others the
// tenant's latency calls are default then, and its default calls are one class lower than these.
func (u *usage) lowered(k class) class {
	if k == classLatency || k == classDefault && u.latency > 0 {
		return k - 1
	}
	return k
}

// maxTenants is how many tenants are remembered.
const maxTenants = 4096

// tenant returns a tenant's usage, and makes it if needed. A new tenant starts headStart below the least use of the
// others. So its first calls go first, but a flood of them does not lock the others out until it has caught up.
func (ts *tenants) tenant(now time.Time, name string) *usage {
	if u := ts.byName[name]; u != nil {
		return u
	}
	u := &usage{at: now, used: ts.leastUse * math.Exp2(-now.Sub(ts.leastAt).Seconds()/usageHalfLife), came: now}
	// If there are too many, the new one is not remembered, and would be new with each call. No tenant can push another
	// out.
	if len(ts.byName) < maxTenants {
		ts.byName[name], u.used = u, max(u.used-headStart, 0)
	}
	u.given = u.used
	return u
}

func (ts *tenants) tenantWaiting(name string) int {
	if u := ts.byName[name]; u != nil {
		return u.waiting
	}
	return 0
}

// forgetTenants runs once a tick. It forgets tenants that have used nearly nothing recently, and finds the use with
// which new tenants start.
func (ts *tenants) forgetTenants(now time.Time) {
	least, ofAll := math.Inf(1), math.Inf(1)
	for name, u := range ts.byName {
		idle := u.waiting == 0 && u.running == 0
		if u.decay(now) < forgotten && idle {
			delete(ts.byName, name)
			continue
		}
		x := u.now(now)
		ofAll = min(ofAll, x)
		if !idle {
			least = min(least, x)
		}
	}
	if math.IsInf(least, 1) {
		least = ofAll
	}
	if math.IsInf(least, 1) {
		least = 0
	}
	ts.leastUse, ts.leastAt, ts.fair = least, now, ts.fairUse(now)
}

// forgotten is the use, in slot-seconds, below which a tenant counts as new.
const forgotten = .01

// fairUse is the mean use of the tenants that wait, 0 for none.
func (ts *tenants) fairUse(now time.Time) float64 {
	sum := 0.0
	for _, u := range ts.waiting { // not a map: floating-point sums depend on the order
		sum += u.now(now)
	}
	return sum / float64(max(len(ts.waiting), 1))
}
