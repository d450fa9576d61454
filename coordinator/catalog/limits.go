package catalog

import "github.com/rubato-faas/rubato/api"

// A deleted name keeps its entry forever, since a site that was offline learns of the deletion from it. So a catalog
// can fill up for good, and operators must then still be able to take access away. Two reserves beyond the limits
// allow that.
//
// A rejection is part of applying the log. So the reserves only exist after RaiseLimits, and earlier entries replay
// as they did when they were written.

const (
	// raiseFactor is by how much RaiseLimits multiplies MaxVersions, MaxFunctions and MaxCatalogBytes.
	raiseFactor = 10
)

// reserve is how far a change may exceed the raised limits, in percent.
type reserve int

const (
	noReserve reserve = 0
	// tokenReserve lets tenants replace their tokens while the operator moves to a second cluster.
	tokenReserve reserve = 1
	// denialReserve is for revoking machines and sites, and for suspending and deleting tenants.
	denialReserve reserve = 5
)

// reserveOf returns the reserve that a new value of a resource may use.
func reserveOf(r *api.Resource) reserve {
	switch {
	case r.Revocation != nil, r.Account.Blocked():
		return denialReserve
	case r.Token != nil:
		return tokenReserve
	}
	return noReserve
}

// limitsOf returns the limits before or after RaiseLimits.
func limitsOf(raised bool, r reserve) Usage {
	limits := Usage{Names: MaxFunctions, Versions: MaxVersions, Bytes: MaxCatalogBytes}
	if !raised {
		return limits
	}
	raise := func(n int) int { return n * raiseFactor * (100 + int(r)) / 100 }
	return Usage{Names: raise(limits.Names), Versions: raise(limits.Versions), Bytes: raise(limits.Bytes)}
}

// Limits returns what all tenants together may have, without the reserves.
func (c *Catalog) Limits() Usage { return limitsOf(c.raised, noReserve) }

// LimitsRaised reports whether RaiseLimits was applied.
func (c *Catalog) LimitsRaised() bool { return c.raised }

// exceeds reports whether a change is rejected that adds to what is used of a limit. Once a reserve is in use, a change
// that adds nothing must still pass.
func (c *Catalog) exceeds(used, adds, limit int) bool {
	isExempt := c.raised && adds <= 0
	return used+adds > limit && !isExempt
}
