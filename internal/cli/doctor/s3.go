package doctor

import (
	"maps"
	"slices"

	"github.com/rubato-faas/rubato/internal/daemons/report"
)

// s3Stores reports the versions whose S3 store has no proxy on some or all of the nodes that can run them.
func (c *checker) s3Stores(zones map[string]*gatewayResponse) {
	sums := map[string]report.S3{}
	for _, g := range zones {
		for _, s := range g.Report.S3 {
			s.Nodes, s.Proxies = s.Nodes+sums[s.Version].Nodes, s.Proxies+sums[s.Version].Proxies
			sums[s.Version] = s
		}
	}
	const fix = "Add the store and the function's tenant to the setting s3_stores of these nodes. They also need " +
		"private networks for sandboxes. \"rubato nodes -o json\" shows the stores of each node."
	for _, version := range slices.Sorted(maps.Keys(sums)) {
		switch s := sums[version]; s.Proxies {
		case s.Nodes:
		case 0:
			c.add(severityWarning, "function "+version,
				"caches nothing: none of its nodes has a proxy for its S3 store "+s.Store, fix)
		default:
			c.add(severityNote, "function "+version,
				"caches nothing on some of its nodes: they have no proxy for its S3 store "+s.Store, fix)
		}
	}
}
