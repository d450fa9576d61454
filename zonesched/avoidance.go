package zonesched

import (
	"math"
	"slices"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/zoneview"
	"github.com/rubato-faas/rubato/zonesched/policy"
)

// A call skips the nodes that its function avoids (see sicknodes.go), and a retry also those on which it has failed. It
// rather waits for another node than fails on such a one. But anonymous callers can cause an ejection with bad
// requests, and that must get no call rejected. So a call that risks a rejection or its deadline skips nothing. If it
// then succeeds on an avoided node, that node is back.

func (f *function) isAvoiding(n *node) bool { return slices.Contains(f.sick.avoided, n) }

// skipsNodes reports whether there is a node that c skips.
func (c *call) skipsNodes() bool {
	return (len(c.fn.sick.avoided) > 0 || len(c.failedOn) > 0) && !c.takesAnyNode
}

// skipFailedNodes applies api.Invocation.FailedOn, if another node can run the call. The call then runs without its
// affinity key, so that the key's state stays where it is.
func (c *call) skipFailedNodes() {
	f, failedOn := c.fn, c.inv.FailedOn
	if len(failedOn) == 0 || f.spec.SingleServer || f.model != "" {
		return
	}
	isOther := func(n *node) bool {
		return n.spec.memMB >= f.leastMB() && !f.isAvoiding(n) && !slices.Contains(failedOn, n.name)
	}
	if f.anyServer(isOther) {
		c.failedOn, c.affinity = failedOn, 0
	}
}

// needsAnyNode reports whether c could be rejected, or miss its caller's deadline, with only these candidates.
func (qu *queue) needsAnyNode(now time.Time, c *call, cands []policy.Candidate) bool {
	waited, startMs := now.Sub(c.arrived), math.Inf(1)
	for i := range cands {
		startMs = min(startMs, cands[i].StartMs)
	}
	if !c.hard.IsZero() && c.isLateOnAll(now, cands) {
		return true
	}
	if startMs == 0 {
		return false
	}
	wait := waited
	if len(cands) > 0 {
		wait += duration(startMs)
	}
	isLongWait := wait >= max(duration(qu.cfg.MaxWaitRuns*c.takesMs()), minLongWait)
	// The lowest limits of overLimit are half of the settings.
	isFillingUp := len(qu.waiting) >= qu.cfg.MaxWaiting/4 || qu.cfg.MaxBacklog > 0 && qu.backlog() >= qu.cfg.MaxBacklog/4
	mayBeStalled := c.awaited() && waited >= stallWait
	return isLongWait || isFillingUp || mayBeStalled
}

// isLateOnAll reports whether c will probably miss its caller's deadline. Without candidates, it waits for one during
// half of its time.
func (c *call) isLateOnAll(now time.Time, cands []policy.Candidate) bool {
	left := c.hard.Sub(now)
	if len(cands) == 0 {
		return left <= now.Sub(c.arrived)
	}
	return !slices.ContainsFunc(cands, func(k policy.Candidate) bool {
		return k.StartMs+k.LinkMs+k.Est.MedianMs() < ms(left) || k.Free && c.fn.runMs.n == 0
	})
}

// replacement returns a node on which f should start a sandbox, or nil. Calls that have no time for a cold start would
// otherwise use the avoided node forever.
func (fl *fleet) replacement(f *function, cands []policy.Candidate) *node {
	i := slices.IndexFunc(cands, func(k policy.Candidate) bool { return k.Free && k.Sandbox != api.SandboxWarm })
	if i < 0 || len(f.h.starting) > 0 || f.boxes(1) > 0 {
		return nil
	}
	return fl.nodes[cands[i].Node]
}

// maxNamed limits the nodes in the record of a call, and the functions in the view of a node.
const maxNamed = 5

// avoidedNames returns the names of some nodes that f avoids.
func (f *function) avoidedNames() (names []string) {
	for _, n := range f.sick.avoided[:min(len(f.sick.avoided), maxNamed)] {
		names = append(names, n.name)
	}
	return names
}

// failingFunctions returns the functions whose ejection of n is confirmed (see probes.go), and that keep succeeding
// elsewhere. It returns nil for none.
func (n *node) failingFunctions() *zoneview.Failing {
	var names []string
	for f := range n.avoidedBy {
		if f.hasConfirmed(n) {
			names = append(names, f.name)
		}
	}
	if len(names) == 0 {
		return nil
	}
	slices.Sort(names)
	names = slices.Compact(names) // of several versions
	return &zoneview.Failing{Count: len(names), Functions: slices.Clone(names[:min(len(names), maxNamed)])}
}

func (f *function) hasConfirmed(n *node) bool {
	o := f.outliers[n]
	return o.confirmed && f.sick.successes >= o.successes+failingCalls
}

// FailingNodes returns, by the name of a node, how many function versions fail there and succeed elsewhere.
func (in *Inspector) FailingNodes() map[string]int {
	counts := map[string]int{}
	for _, f := range in.fleet.avoiding {
		for _, n := range f.sick.avoided {
			if f.hasConfirmed(n) {
				counts[n.name]++
			}
		}
	}
	return counts
}
