package catalogcache

import (
	"slices"

	"github.com/rubato-faas/rubato/api"
)

// restricts reports whether a change of an account forbids something, which schedulers without accounts would still
// allow. Either may be nil. Tokens and issuers restrict nothing: such schedulers reject them all.
func restricts(old, next *api.Account) bool {
	if next == nil {
		return false
	}
	if old == nil {
		old = &api.Account{State: api.TenantActive}
	}
	if next.Blocked() && !old.Blocked() || next.State == api.TenantDeleting && old.State != api.TenantDeleting {
		return true
	}
	was, is := &old.Limits, &next.Limits
	lostZone := len(was.Zones) == 0 && len(is.Zones) > 0 ||
		slices.ContainsFunc(was.Zones, func(zone string) bool { return !is.AllowsZone(zone) })
	return lostZone || lower(was.MaxRunning, is.MaxRunning) || lower(was.CallsPerSecond, is.CallsPerSecond) ||
		lower(was.MemoryMB, is.MemoryMB) || lower(was.Functions, is.Functions) || lower(was.StoredBytes, is.StoredBytes)
}

// lower compares limits, where 0 is none.
func lower[T int | int64](was, is T) bool { return is != 0 && (was == 0 || is < was) }
