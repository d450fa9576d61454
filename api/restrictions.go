package api

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"
)

// Limits of Restrictions. A node with longer lists does not start.
const (
	MaxNodeTenants  = 256
	MaxClosedRanges = 256
)

// Restrictions are what the operator of a node does not allow there. The zero value allows everything, and so does
// nil: all methods accept it.
type Restrictions struct {
	// MinIsolation is one of Isolations, or empty. Above IsolationProcess, the node rejects unisolated functions.
	MinIsolation string `msgpack:"mi,omitempty" json:"min_isolation,omitempty"`
	// BelowFloor means that the machine cannot isolate as Floor demands, so it runs only WASM modules.
	BelowFloor     bool `msgpack:"bf,omitempty" json:"below_floor,omitempty"`
	NoHostNetwork  bool `msgpack:"nh,omitempty" json:"no_host_network,omitempty"`
	NoWasm         bool `msgpack:"nw,omitempty" json:"no_wasm,omitempty"`
	NoAccelerators bool `msgpack:"na,omitempty" json:"no_accelerators,omitempty"`
	// Tenants are the only ones whose functions the node runs, sorted. Empty means all.
	Tenants []string `msgpack:"t,omitempty" json:"tenants,omitempty"`
	// ClosedRanges are IPv4 ranges in CIDR notation that functions with a private network cannot reach.
	ClosedRanges []string `msgpack:"cr,omitempty" json:"closed_ranges,omitempty"`
	// FairCPU shares the CPU between tenants first, and gives sandboxes without a call the least weight.
	FairCPU bool `msgpack:"fc,omitempty" json:"fair_cpu,omitempty"`
	// SandboxDiskMB limits what each sandbox has written. 0 is no limit.
	SandboxDiskMB int `msgpack:"sd,omitempty" json:"sandbox_disk_mb,omitempty"`
	// MinWarmPercent is the part of its memory that the node adds to its zone's budget for Function.MinWarm. A zone
	// without such a node has no budget.
	MinWarmPercent int `msgpack:"mw,omitempty" json:"min_warm_percent,omitempty"`
	// Untrusted restricts nothing. It says that the node is meant for untrusted tenants.
	Untrusted bool `msgpack:"u,omitempty" json:"untrusted_tenants,omitempty"`
}

var unrestricted Restrictions

// KeptTenancy is the key in Extras.Kept of a version whose calls must not share sandboxes. No node can run it.
const KeptTenancy = "TenancyConfig"

// Forbids returns why the node does not run f, or "" if it does. The text names no other tenant.
func (r *Restrictions) Forbids(f *Function) string {
	if f.Kept[KeptTenancy] != "" {
		return "AWS Lambda's TenancyConfig is not supported: create one function for each of its tenants"
	}
	if r == nil {
		return ""
	}
	unisolated, _ := f.Unisolated(f.Runtime)
	switch {
	case !r.Admits(f.Tenant):
		return "tenant " + f.Tenant + " is not admitted (node setting tenants)"
	case r.BelowFloor && f.Runtime == RuntimeProcess:
		return "the machine has less isolation than the node setting min_isolation demands (see rubato doctor)"
	case unisolated && r.Floor() != IsolationProcess:
		return "the isolation process is not allowed (node setting min_isolation)"
	case r.NoWasm && f.Runtime == RuntimeWasm:
		return "WASM modules are not allowed (node setting wasm)"
	case r.NoHostNetwork && f.Network == NetworkHost:
		return "the host network is not allowed (node setting host_network)"
	case r.NoAccelerators && f.Needs.Accelerator != "":
		return "accelerators are not allowed (node setting accelerators)"
	case r.MinIsolation == IsolationUsers && f.Package == PackageImage:
		return "container images cannot have the isolation users (node setting min_isolation)"
	}
	return ""
}

// Admits reports whether the node runs functions of a tenant.
func (r *Restrictions) Admits(tenant string) bool {
	if r == nil || len(r.Tenants) == 0 {
		return true
	}
	_, found := slices.BinarySearch(r.Tenants, tenant)
	return found
}

// Floor returns the least isolation of a process on the node. A private network takes namespaces.
func (r *Restrictions) Floor() string {
	r = cmp.Or(r, &unrestricted)
	if r.NoHostNetwork && r.MinIsolation != IsolationUsers {
		return IsolationNamespaces
	}
	return cmp.Or(r.MinIsolation, IsolationProcess)
}

// Equivalent reports whether both admit the same functions, with the same Floor.
func (r *Restrictions) Equivalent(o *Restrictions) bool {
	if r == o {
		return true
	}
	r, o = cmp.Or(r, &unrestricted), cmp.Or(o, &unrestricted)
	return r.Floor() == o.Floor() && r.BelowFloor == o.BelowFloor && r.NoHostNetwork == o.NoHostNetwork &&
		r.NoWasm == o.NoWasm && r.NoAccelerators == o.NoAccelerators && slices.Equal(r.Tenants, o.Tenants)
}

// Excludes returns a short name for each class of functions that Forbids rejects: see NodeKind.Excludes.
func (r *Restrictions) Excludes() (names []string) {
	if r == nil {
		return nil
	}
	add := func(excluded bool, name string) {
		if excluded {
			names = append(names, name)
		}
	}
	add(r.BelowFloor, "processes")
	add(r.Floor() != IsolationProcess, "unisolated")
	add(r.NoWasm, "wasm")
	add(r.NoHostNetwork, "host-network")
	add(r.NoAccelerators, "accelerators")
	add(r.MinIsolation == IsolationUsers, "images")
	add(len(r.Tenants) > 0, "tenants-except-"+strconv.FormatUint(Hash(strings.Join(r.Tenants, ",")), 36))
	return names
}

// Validate reports all errors at once, by the names of the node's settings.
func (r *Restrictions) Validate() error {
	if r == nil {
		return nil
	}
	var v Validator
	v.Require(r.MinIsolation == "" || slices.Contains(Isolations, r.MinIsolation), "min_isolation %q: want one of %s",
		clip(r.MinIsolation), strings.Join(Isolations, ", "))
	v.Require(len(r.Tenants) <= MaxNodeTenants, "tenants: %d names: want at most %d", len(r.Tenants), MaxNodeTenants)
	v.Require(r.SandboxDiskMB >= 0, "sandbox_disk_mb %d: want 0 or more", r.SandboxDiskMB)
	v.Require(r.MinWarmPercent >= 0 && r.MinWarmPercent <= 100, "min_warm_percent %d: want 0-100", r.MinWarmPercent)
	v.Require(slices.IsSorted(r.Tenants), "tenants: want a sorted list")
	for _, tenant := range r.Tenants[:min(len(r.Tenants), MaxNodeTenants)] {
		if err := CheckName("tenant", tenant); err != nil {
			v.Add(fmt.Errorf("tenants: %w", err))
		}
	}
	v.Require(len(r.ClosedRanges) <= MaxClosedRanges, "closed: %d ranges: want at most %d",
		len(r.ClosedRanges), MaxClosedRanges)
	for _, text := range r.ClosedRanges[:min(len(r.ClosedRanges), MaxClosedRanges)] {
		p, err := netip.ParsePrefix(text)
		v.Require(err == nil && p.Addr().Is4(),
			"closed %q: want an IPv4 range, like 10.0.0.0/8; private networks have no IPv6", clip(text))
	}
	return v.Err()
}

// PrivateRanges returns the IPv4 ranges of private networks (RFC 1918) and of carriers' and clouds' internal ones
// (RFC 6598).
func PrivateRanges() []string {
	return []string{"10.0.0.0/8", "100.64.0.0/10", "172.16.0.0/12", "192.168.0.0/16"}
}
