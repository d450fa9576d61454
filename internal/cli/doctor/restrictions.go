package doctor

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/coordinator/globald"
	"github.com/rubato-faas/rubato/internal/daemons/report"
)

// restrictions checks the restrictions of nodes.
func (c *checker) restrictions(zones map[string]*gatewayResponse) {
	c.forbidden(zones)
	if !c.anyNode(func(r *api.Restrictions) bool { return r != nil && r.Untrusted }) {
		return
	}
	for _, name := range slices.Sorted(maps.Keys(zones)) {
		if r := zones[name].Report; r.Restrictions != nil {
			for i := range r.Nodes {
				c.openings(r, &r.Nodes[i])
			}
		}
	}
	unlimited := func(r globald.Replica) bool { return r.HealthCheck != nil && !r.HealthCheck.LimitsNames }
	if slices.ContainsFunc(c.gateways, func(g gatewayResponse) bool {
		return g.Report != nil && slices.ContainsFunc(g.Report.Coordinators, unlimited)
	}) {
		c.add(severityNote, "coordinators", "let one tenant use up the catalog's names, which stay after their deletion",
			`Set names_per_function, as "rubato init add --untrusted-tenants" does.`)
	}
	c.add(severityNote, "cluster", "has risks that no setting removes: whoever controls a node can read the data and "+
		"secrets of all tenants, and functions share cores, disks and bandwidth", seeUntrusted)
}

const seeUntrusted = `See "Untrusted tenants" in docs/reference/security.md.`

// anyNode reports whether any scheduler has a live node whose restrictions match.
func (c *checker) anyNode(match func(*api.Restrictions) bool) bool {
	return slices.ContainsFunc(c.gateways, func(g gatewayResponse) bool {
		return g.Report != nil &&
			slices.ContainsFunc(g.Report.Nodes, func(n report.Node) bool { return n.Live && match(n.Restrictions) })
	})
}

// forbidden reports the versions that no zone allows. A zone without a report may allow any.
func (c *checker) forbidden(zones map[string]*gatewayResponse) {
	all, counts := len(zones), map[string]int{}
	for _, g := range zones {
		all = max(all, len(g.Report.Zones))
	}
	for _, name := range slices.Sorted(maps.Keys(zones)) {
		for _, f := range cmp.Or(zones[name].Report.Restrictions, &report.Restrictions{}).Forbidden {
			if counts[f.Version]++; counts[f.Version] == cmp.Or(f.Zones, all) {
				c.add(severityWarning, "function "+f.Version, "is not allowed on any node, so its calls fail: "+f.Reason,
					"Deploy a version that is allowed, or change the setting on some nodes.")
			}
		}
	}
}

// openings lists what a node leaves open to untrusted tenants. One that is reserved for some tenants, and does not have
// the setting untrusted_tenants, is taken to run trusted code.
func (c *checker) openings(zone *report.Report, n *report.Node) {
	r, where := cmp.Or(n.Restrictions, &api.Restrictions{}), "node "+zone.Zone+"/"+n.Name
	if !n.Live || n.Server != nil || !r.Untrusted && len(r.Tenants) > 0 {
		return
	}
	const reserve = ", or reserve the node for trusted tenants with the setting tenants."
	floor := r.Floor()
	if n.GVisor {
		floor = api.IsolationNamespaces
	}
	if floor == api.IsolationProcess && !r.Untrusted {
		c.add(severityWarning, where, "lets any tenant run code as the node's user, although other nodes expect "+
			"untrusted tenants", "Set untrusted_tenants"+reserve)
		return
	}
	if floor == api.IsolationProcess || floor == api.IsolationLandlock {
		c.add(severityWarning, where, "allows functions with the isolation "+floor, "Set min_isolation to namespaces.")
	}
	if !r.NoHostNetwork {
		c.add(severityWarning, where, "allows the host network, where functions reach its loopback, cloud metadata and "+
			"all closed addresses", "Set host_network to false.")
	}
	switch open := openRanges(r.ClosedRanges); {
	case len(r.ClosedRanges) == 0:
		c.add(severityWarning, where, "lets functions reach private networks",
			"Add these ranges to the setting closed: "+strings.Join(open, ", ")+".")
	case len(open) > 0: // the operator has chosen the ranges
		c.add(severityNote, where, "lets functions reach addresses in "+strings.Join(open, ", "),
			"Unless that is intended, add these ranges to the setting closed.")
	}
	if !r.NoWasm {
		c.add(severityWarning, where, "allows WASM modules, which are compiled and run inside its daemon, without a "+
			"full memory limit", "Set wasm to false.")
	}
	if !r.FairCPU || r.SandboxDiskMB == 0 || r.MinWarmPercent == 0 {
		c.add(severityNote, where, "lets one tenant take the CPU, the disk or the memory for warm sandboxes from others",
			`Set fair_cpu, sandbox_disk_mb and min_warm_percent, as "rubato init add --untrusted-tenants" does.`)
	}
	if !n.GVisor {
		c.add(severityNote, where, "runs functions without gVisor, so a bug in the kernel can expose the node",
			`Install gVisor (on Debian: apt install runsc), and set gvisor to "runsc".`)
	}
	if n.Accelerator != "" && !r.NoAccelerators {
		c.add(severityNote, where, "gives functions its accelerator, where only the driver isolates them",
			"Set accelerators to false"+reserve)
	}
	if slices.Contains(zone.Candidates, n.Name) { // "rubato site" gives all parts of a machine its name
		c.add(severityNote, where, "shares its machine with a scheduler, so a function that escapes its sandbox may get "+
			"the cluster's keys", "Remove node from the machine's roles, and run functions on other machines.")
	}
}

// openRanges returns the private ranges that no closed range contains.
func openRanges(closed []string) []string {
	return slices.DeleteFunc(api.PrivateRanges(), func(text string) bool {
		private := netip.MustParsePrefix(text)
		return slices.ContainsFunc(closed, func(text string) bool {
			p, err := netip.ParsePrefix(text)
			return err == nil && p.Bits() <= private.Bits() && p.Contains(private.Addr())
		})
	})
}
