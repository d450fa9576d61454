package zonesched

import (
	"github.com/rubato-faas/rubato/internal/base/rule"
	"github.com/rubato-faas/rubato/zonesched/policy"
)

// For one call, a download on a warm node is cheaper than a start on a node that has its inputs, or capacity for them.
// So a function would never grow beyond the caches and links of its first nodes. Its avoidable downloads therefore add
// up, like its waits, and pay for a prewarm.

// nodeForData counts what c's download on the candidate taken costs beyond that on the best free node without a
// sandbox. It returns that node once the function has lost as much as a whole start, and otherwise nil.
func (pr *pricer) nodeForData(c *call, taken int) *node {
	f, k := c.fn, &pr.cands[taken]
	_, isRubato := pr.policies.acting(c).(*policy.Rubato)
	if !isRubato || !k.Warm() || k.MissingBytes == 0 || f.coldMs.n == 0 {
		return nil
	}
	best := k
	for i := range pr.cands {
		x := &pr.cands[i]
		// A sandbox in a node's last memory would make the next start there evict.
		if x.Free && !x.Warm() && !x.FillsMemory && x.DownloadMs < best.DownloadMs {
			best = x
		}
	}
	f.avoidableDownloadsMs += k.DownloadMs - best.DownloadMs
	n := pr.fleet.nodes[best.Node]
	isPaid := f.avoidableDownloadsMs >= f.coldMs.v+f.reloadMs()
	if best == k || !isPaid || f.h.warming() > 0 || !n.profile.totals.hasSpareSlots() || !rule.On(rule.DataGrowth) {
		return nil
	}
	f.avoidableDownloadsMs = 0
	return n
}
