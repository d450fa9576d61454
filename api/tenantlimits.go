package api

import (
	"fmt"
	"slices"
	"strings"
)

// Restricted reports whether the tenant is blocked or has a limit. a may be nil.
func (a *Account) Restricted() bool {
	if a == nil {
		return false
	}
	l := &a.Limits
	return a.Blocked() || l.MaxRunning > 0 || l.CallsPerSecond > 0 || l.MemoryMB > 0 || l.Functions > 0 ||
		l.StoredBytes > 0 || len(l.Zones) > 0
}

// CheckActive returns an ErrDenied if the tenant is blocked. a may be nil.
func (a *Account) CheckActive(tenant string) error {
	switch {
	case !a.Blocked():
		return nil
	case a.State == TenantSuspended:
		return fmt.Errorf("%w: tenant %s is suspended. Its functions, data and queued calls are kept; "+
			"the cluster's operator can resume it (rubato tenant resume)", ErrDenied, tenant)
	}
	return fmt.Errorf("%w: the cluster's operator has deleted tenant %s", ErrDenied, tenant)
}

// DescribeLimit returns the end of an error message: what a tenant is limited to, and who can change it with which
// flag.
func DescribeLimit(tenant, flag, limit string) string {
	return fmt.Sprintf("tenant %s is limited to %s; the cluster's operator can change that (rubato tenant set --%s)",
		tenant, limit, flag)
}

// DescribeZones is DescribeLimit for Zones.
func (l *TenantLimits) DescribeZones(tenant string) string {
	if len(l.Zones) == 1 {
		return DescribeLimit(tenant, "zones", "zone "+l.Zones[0])
	}
	return DescribeLimit(tenant, "zones", "the zones "+strings.Join(l.Zones, ", "))
}

// ZonesOf returns the zones where a version may run: those that both its pins and the limit allow. Without any zone,
// all means whether it may run everywhere or nowhere. Do not modify zones.
func (l *TenantLimits) ZonesOf(f *Function) (zones []string, all bool) {
	switch {
	case len(l.Zones) == 0:
		return f.Sites, len(f.Sites) == 0
	case len(f.Sites) == 0:
		return l.Zones, false
	case f.HasZonePattern():
		return slices.DeleteFunc(slices.Clone(l.Zones), func(zone string) bool { return !ZoneAllowed(f.Sites, zone) }), false
	}
	return slices.DeleteFunc(slices.Clone(f.Sites), func(zone string) bool { return !l.AllowsZone(zone) }), false
}

// CheckZones returns an ErrDenied if a version is pinned only to zones that the limit excludes.
func (l *TenantLimits) CheckZones(f *Function) error {
	if zones, all := l.ZonesOf(f); all || len(zones) > 0 {
		return nil
	}
	return fmt.Errorf("%w: function %s can run in no zone: it is pinned to %s, and %s", ErrDenied, f.Name,
		strings.Join(f.Sites, ", "), l.DescribeZones(f.Tenant))
}

// CheckVersion returns an ErrDenied if a version has more memory than the limit, or fails CheckZones.
func (l *TenantLimits) CheckVersion(f *Function) error {
	if l.MemoryMB > 0 && f.MemoryMB > l.MemoryMB {
		return fmt.Errorf("%w: this version of function %s has %d MB of memory: %s", ErrDenied, f.Name, f.MemoryMB,
			DescribeLimit(f.Tenant, "memory", fmt.Sprintf("%d MB per function", l.MemoryMB)))
	}
	return l.CheckZones(f)
}
