package zonesched

import (
	"fmt"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/zonesched/policy"
	"github.com/rubato-faas/rubato/zonesched/record"
)

// codeWait is the state of a call for which nodes lack the code. See downloads.go.
type codeWait struct {
	// withheld: at its last decision, some node was no candidate for that reason.
	withheld bool
	// since is when it began to wait without any candidate, or zero.
	since time.Time
	// awaited is wire.Timing.AwaitedCode. Unlike the others, it outlasts the dispatch.
	awaited bool
}

// awaitCode keeps a call queued that no node can run yet, for at most its function's timeout. It adds nothing to the
// backlog. It is not forwarded, since another zone may need the same download.
func (z *Zone) awaitCode(now time.Time, c *call, o *options, ch *policy.Choice, out []Action) []Action {
	if c.code.since.IsZero() {
		c.code.since, c.code.awaited = now, true
	}
	waited := now.Sub(c.code.since)
	if waited >= c.fn.spec.Timeout {
		return z.fail(now, c, api.CodeDeadline, fmt.Sprintf(
			"the deadline passed after %v, while its function was fetched", waited.Round(time.Millisecond)), out)
	}
	z.queue.clearPlanned(c)
	ch.WakeMs = min(ms(c.fn.spec.Timeout-waited), max(ms(waited), queueTimerMs))
	return z.pricer.spreadCode(now, c, true, z.plan(now, c, o, ch, out))
}

// spreadCode orders downloads until their nodes have a slot for each waiting call of c's function. It chooses the nodes
// where c would cost least, and overwrites the pricer's options. first is that of storeAdmits.
func (pr *pricer) spreadCode(now time.Time, c *call, first bool, out []Action) []Action {
	f, totals := c.fn, &pr.fleet.totals
	slotsPerNode := max(totals.slots/max(totals.live, 1), 1)
	wanted := (f.waiting() + slotsPerNode - 1) / slotsPerNode
	if f.spec.SingleServer {
		wanted = 1
	}
	for range min(wanted-f.h.code.timely(), downloadRedo) {
		n := pr.downloadTarget(now, c, first)
		if n == nil {
			break
		}
		var ordered bool
		out, ordered = pr.fleet.orderDownload(now, f, n, first, out)
		if !ordered {
			break
		}
	}
	return out
}

// downloadTarget returns the best node for c among those that need a download, or nil. Unless it is the first one, it
// must have a free slot: otherwise the download would not shorten the queue.
func (pr *pricer) downloadTarget(now time.Time, c *call, first bool) (best *node) {
	pr.none()
	for _, p := range pr.picker.pick(now, c, &pr.options) {
		sb := p.n.sandbox(c.fn.h)
		if len(pr.cands) < pr.cfg.Candidates && p.n.mayDownload(now, c.fn) && p.n.needsDownload(now, c.fn, sb) &&
			(p.n.usesPeers(now) || pr.fleet.storeAdmits(c.fn.h, first)) {
			p.n.kind().addCandidates(pr, now, c, p.n, sb, p.n.missing(c, p.holds))
		}
	}
	if len(pr.cands) == 0 {
		return nil
	}
	pr.estimate(now, c)
	cheapest := policy.NewSmallest()
	for i := range pr.cands {
		k := &pr.cands[i]
		if k.Free || first && c.fn.h.code.timely() == 0 { // a node's downloads share its link
			cheapest.Offer(i, k.CostMs()*float64(1+len(pr.fleet.nodes[k.Node].code.downloads)), pr.fleet.rng)
		}
	}
	if cheapest.At < 0 {
		return nil
	}
	return pr.fleet.nodes[pr.cands[cheapest.At].Node]
}

// retryDownloads runs once a tick. The store or a node may have capacity again for a function that got none.
func (qu *queue) retryDownloads() {
	for _, q := range qu.lanes {
		if c := q.calls[0]; c.code.withheld && !c.delayed {
			qu.decideAgain(c)
		}
	}
}

// codeOrigin returns for the record how n got the code, if c has waited for it or is the first to use it.
func (c *call) codeOrigin(n *node, k *policy.Candidate) (origin record.Code) {
	if !c.code.withheld && k.Sandbox != api.SandboxFetched || k.Warm() && c.kind == api.DecisionRun {
		return origin
	}
	if s := n.sandbox(c.fn.h); s != nil && s.origin != nil {
		origin = *s.origin
	}
	return origin
}
