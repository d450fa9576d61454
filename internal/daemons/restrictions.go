package daemons

import (
	"cmp"
	"net"
	"reflect"
	"slices"
	"strings"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/sandbox/process"
)

// RestrictionsConfig is what the operator allows on a node: see api.Restrictions.
type RestrictionsConfig struct {
	// UntrustedTenants changes defaults: see NodeConfig.Derive.
	UntrustedTenants bool     `koanf:"untrusted_tenants" doc:"default to the safe values for untrusted code"`
	MinIsolation     string   `koanf:"min_isolation" doc:"least isolation: process, landlock, namespaces or users"`
	HostNetwork      bool     `koanf:"host_network" doc:"allow functions on the node's network"`
	Wasm             bool     `koanf:"wasm" doc:"allow WASM modules, which run inside the daemon"`
	Accelerators     bool     `koanf:"accelerators" doc:"allow functions that request an accelerator"`
	Tenants          []string `koanf:"tenants" doc:"the only tenants whose functions run here, at most 256; empty: all"`
	// UntrustedTenants does not set these, so that an upgrade changes nothing. "rubato init" does.
	FairCPU        bool `koanf:"fair_cpu" doc:"share the CPU by tenant, and give idle sandboxes the least weight"`
	SandboxDiskMB  int  `koanf:"sandbox_disk_mb" doc:"disk space that each sandbox may write, in MB; 0: no limit"`
	MinWarmPercent int  `koanf:"min_warm_percent" doc:"memory for min_warm, shared fairly by tenants; 0: no limit"`
}

func defaultRestrictions() RestrictionsConfig {
	return RestrictionsConfig{MinIsolation: api.IsolationLandlock, HostNetwork: true, Wasm: true, Accelerators: true}
}

// DefaultGVisor is the setting gvisor for untrusted tenants.
const DefaultGVisor = "runsc"

// Derive sets the defaults that depend on other settings. Fewer slots than cores are probably meant as a limit. The floor
// for untrusted tenants is not users, which needs root and excludes images.
func (c *NodeConfig) Derive(string) error {
	n := &c.Node.Node
	n.Express = !c.UntrustedTenants && float64(n.Slots) >= cmp.Or(n.Cores, process.Cores())
	if c.UntrustedTenants {
		c.MinIsolation, c.HostNetwork, c.Wasm, c.Accelerators = api.IsolationNamespaces, false, false, false
		c.Closed, c.GVisor = api.PrivateRanges(), DefaultGVisor
	}
	return nil
}

// isRange tells the two kinds of entries in NodeConfig.Closed apart.
func isRange(entry string) bool { return strings.Contains(entry, "/") }

// restrictions returns nil if the node has none. A model server has none, since its node runs no functions.
func (c *NodeConfig) restrictions() *api.Restrictions {
	r := &api.Restrictions{
		NoHostNetwork: !c.HostNetwork, NoWasm: !c.Wasm, NoAccelerators: !c.Accelerators,
		Tenants: slices.Compact(slices.Sorted(slices.Values(c.Tenants))), Untrusted: c.UntrustedTenants,
		FairCPU: c.FairCPU, SandboxDiskMB: c.SandboxDiskMB, MinWarmPercent: c.MinWarmPercent,
	}
	if c.MinIsolation != api.IsolationProcess {
		r.MinIsolation = c.MinIsolation
	} else if c.GVisor != "" { // it would hide the node's files from a function that needs them
		r.MinIsolation = api.IsolationNamespaces
	}
	for _, entry := range c.Closed {
		if isRange(entry) {
			r.ClosedRanges = append(r.ClosedRanges, entry)
		}
	}
	if c.Attach.Enabled() || reflect.ValueOf(*r).IsZero() {
		return nil
	}
	return r
}

func (c *NodeConfig) validateRestrictions() error {
	var v api.Validator
	v.Add(c.restrictions().Validate())
	v.Require(!c.Attach.Enabled() || len(c.Tenants) == 0, "tenants: not with attach; a model server serves all callers")
	for _, entry := range c.Closed {
		_, port, err := net.SplitHostPort(entry)
		v.Require(isRange(entry) || err == nil && port != "",
			"closed %q: want HOST:PORT, like 10.0.0.1:2379, or a range, like 10.0.0.0/8", entry)
	}
	return v.Err()
}
