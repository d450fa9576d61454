package doctor

import (
	"slices"
	"strings"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/daemons/report"
)

// UnisolatedFix says what to do about versions that early releases stored without isolation.
const UnisolatedFix = "Redeploy the function. Move aliases to the new version, and unpublish old versions with " +
	"\"rubato publish NAME VERSION --undo\"."

const (
	floorRule  = "nodes reject it unless their min_isolation is process"
	lowerFloor = " If it needs its node's files, set min_isolation to process on nodes that are reserved for " +
		"trusted tenants, and have no gVisor."
)

// isolation reports the versions that run without isolation in a zone, and the nodes that allow that.
func (c *checker) isolation(r *report.Report) {
	for _, name := range r.SharedByTenants.Names {
		c.add(severityWarning, "function "+name,
			"has AWS Lambda's TenancyConfig, which nodes reject, since the calls of all its tenants would share sandboxes",
			"Create one function for each of them, and delete this one.")
	}
	if more := r.SharedByTenants.More; more > 0 {
		c.skipped("%d more versions with AWS Lambda's TenancyConfig.", more)
	}
	for _, name := range r.Unisolated.Names {
		c.add(severityWarning, "function "+name, "was deployed without isolation by an early release, so "+floorRule,
			UnisolatedFix+lowerFloor)
	}
	willReject := !r.Joined && slices.ContainsFunc(r.Nodes, hasOldDefaults)
	for _, name := range r.UnisolatedOnRequest.Names {
		severity := severityNote
		isVersion := func(f report.Forbidden) bool { return f.Version == name }
		if willReject || r.Restrictions != nil && slices.ContainsFunc(r.Restrictions.Forbidden, isVersion) {
			severity = severityWarning
		}
		c.add(severity, "function "+name, "has --isolation process, so "+floorRule,
			"To isolate it, redeploy it with --isolation \"\"."+lowerFloor)
	}
	if more := r.Unisolated.More + r.UnisolatedOnRequest.More; more > 0 {
		c.skipped("%d more versions without isolation. \"rubato functions NAME\" lists them for one function.", more)
	}
	for _, n := range r.Nodes {
		switch where := "node " + r.Zone + "/" + n.Name; {
		case !n.Live || n.Server != nil:
		case hasOldDefaults(n):
			c.beforeUpgrade(where, r, &n)
		case n.Restrictions.Floor() == api.IsolationProcess && r.Tokens != "":
			c.add(severityNote, where, "lets whoever may deploy read its files and keys, with --isolation process",
				"Unless that is intended, set min_isolation to landlock.")
		}
	}
}

// hasOldDefaults reports whether a node's min_isolation defaults to process. Only for 0.11.0.
func hasOldDefaults(n report.Node) bool {
	return n.HealthCheck != nil && strings.HasPrefix(n.HealthCheck.Version, "0.11.")
}

// beforeUpgrade names what stops on a node when it is upgraded. Only for 0.11.0, whose remarks tell the node's level.
func (c *checker) beforeUpgrade(where string, r *report.Report, n *report.Node) {
	for _, remark := range n.HealthCheck.Remarks {
		switch {
		case strings.Contains(remark.Problem, "have all access of the node's user") && !r.Joined:
			c.add(severityWarning, where, "cannot isolate functions, so it will reject all but WASM modules once upgraded",
				`See "Functions are not isolated" in docs/guides/troubleshooting.md, or set min_isolation to process.`)
		case strings.Contains(remark.Problem, "network and /tmp"):
			c.add(severityWarning, where, "has only Landlock, so its functions cannot use /tmp once it is upgraded",
				"Let them use the directory in TMPDIR, or give the node namespaces.")
		}
	}
}
