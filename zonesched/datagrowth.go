package zonesched

import (
	"github.com/rubato-faas/rubato/internal/base/rule"
	"github.com/rubato-faas/rubato/zonesched/policy"
)

// For one call, a download on a warm node is cheaper than a start on a node that has its inputs, or capacity for them.
// So a function would never grow beyond the caches and links of its first nodes. Its avoidable downloads therefore add
// up, like its waits, and pay for a prewarm.

// nodeForData counts the most that c would save on a free node, if that had a sandbox, against its download on the
// candidate taken. It returns that node once the function has lost as much as a whole start, and otherwise nil.
func (pr *pricer) nodeForData(c *call, taken int) *node {
	f, k := c.fn, &pr.cands[taken]
	_, isRubato := pr.policies.acting(c).(*policy.Rubato)
	if !isRubato || !k.Warm() || k.MissingBytes == 0 || f.coldMs.n == 0 {
		return nil
	}
	var best *node
	mostMs := 0.0
	for i := range pr.cands {
		x := &pr.cands[i]
		// A sandbox in a node's last memory would make the next start there evict.
		if !x.Free || x.Warm() || x.FillsMemory {
			continue
		}
		if savesMs := k.DownloadMs - x.DownloadMs - max(runMsOf(x)-runMsOf(k), 0); savesMs > mostMs {
			best = pr.fleet.nodes[x.Node]
			mostMs = savesMs
		}
	}
	if best == nil || c.firstMs() > mostMs { // no call would take the new sandbox
		return nil
	}
	f.avoidableDownloadsMs += mostMs
	isPaid := f.avoidableDownloadsMs >= f.coldMs.v+f.reloadMs()
	if !isPaid || f.h.warming() > 0 || !best.profile.totals.hasSpareSlots() || !rule.On(rule.DataGrowth) {
		return nil
	}
	f.avoidableDownloadsMs = 0
	return best
}

// runMsOf is the predicted execution on k without fetch and start.
func runMsOf(k *policy.Candidate) float64 { return max(k.Est.MedianMs()-k.Est.SetupMs, 0) }
