package zonesched

import (
	"fmt"
	"slices"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/zonesched/policy"
)

// A caller is a function with api.Extras.Calls. Its calls hold memory while they wait for nested ones, so the zone
// keeps them from filling a node. See "Nested calls" in DESIGN.md.

// chain is the most that the nested calls below one call need at once, if each makes one at a time.
type chain struct{ memMB, calls int }

// measureChains sets function.below and nestedCalls.versions for a tenant's callers. It leaves out calls that close a
// cycle.
func (fl *fleet) measureChains(tenant string) {
	for _, f := range fl.chained[tenant] {
		f.nested.versions = nil
		f.below = chain{}
	}
	delete(fl.chained, tenant)
	done := map[*function]bool{} // false while it is being visited
	var visit func(f *function)
	visit = func(f *function) {
		if _, seen := done[f]; seen {
			return
		}
		done[f] = false
		for _, name := range f.spec.Calls {
			callee := fl.fns[f.spec.Tenant+"/"+name]
			if callee == nil || callee.excluded {
				continue
			}
			if visit(callee); done[callee] {
				f.below.memMB = max(f.below.memMB, callee.spec.MemoryMB+callee.below.memMB)
				f.below.calls = max(f.below.calls, 1+callee.below.calls)
			}
		}
		done[f] = true
	}
	for _, f := range fl.index.members(byCaller, tenant) {
		visit(f)
		fl.chained[tenant] = append(fl.chained[tenant], f)
		if newest := fl.fns[f.name]; newest != nil {
			newest.nested.versions = append(newest.nested.versions, f)
			fl.chained[tenant] = append(fl.chained[tenant], newest)
		}
	}
}

// admitsCaller reports whether the nested calls of one more call of f would fit on n, once all calls there but those
// of callers have completed. A node that is too small for the chain in any case keeps nothing free for it.
func (n *node) admitsCaller(f *function, cold bool) bool {
	if f.below.calls == 0 || f.spec.MemoryMB+f.below.memMB > n.spec.memMB {
		return true
	}
	calls, memMB := 0, 0
	for i := range n.holdings {
		h, s := n.holdings[i].h, n.holdings[i].box()
		if h.callerMB == 0 || s.busy == 0 {
			continue
		}
		running, starts := 0, 0
		for _, r := range n.running {
			if r.h == h {
				running++
			}
			if r.h == h && r.cold {
				starts++
			}
		}
		boxes := running
		if h.hasServers() {
			boxes = min(running, max(s.servers, starts, 1))
			if h == f.h && !cold && running > 0 { // the call joins one of them
				memMB -= h.callerMB
			}
		}
		calls, memMB = calls+running, memMB+boxes*h.callerMB
	}
	return calls == 0 ||
		calls+1+f.below.calls <= api.MaxCalls(n.spec.slots) && memMB+f.spec.MemoryMB+f.below.memMB <= n.spec.memMB
}

// awaited reports whether a function waits for the call.
func (c *call) awaited() bool { return c.inv.Depth > 0 && !c.inv.Async }

// stallWait is how long a nested call waits at least before it is rejected as stalled. By then, nodes have reported
// which of their calls wait.
const stallWait = 2 * time.Second

// stalled returns a rejection if a nested call cannot start, and all calls on its candidates wait for nested calls.
// That takes recursion, or a chain that fits on no single node.
func (fl *fleet) stalled(now time.Time, c *call, cands []policy.Candidate) *rejection {
	if !c.awaited() || now.Sub(c.arrived) < stallWait || len(cands) == 0 {
		return nil
	}
	works := func(r *running) bool { return r.h.callerMB == 0 || r.share != api.LentShare }
	for i := range cands {
		if cands[i].Free || slices.ContainsFunc(fl.nodes[cands[i].Node].running, works) {
			return nil
		}
	}
	return &rejection{api.CodeOverloaded, limitRetryMs, fmt.Sprintf(
		"no capacity for %s in zone %s: functions that wait for other functions hold all of it",
		c.fn.spec.Name, fl.cfg.Zone)}
}
