package nodeagent

import (
	"slices"

	"github.com/rubato-faas/rubato/api"
)

// lend frees the slots of calls that wait for nested calls. Otherwise callers could hold all slots, and their callees
// would never run. A call takes its slot back as soon as it continues, even if that exceeds the node's slots for a
// while. Each change needs a report, so slots are freed only if the node is full, or if a report is due anyway.
func (n *Node) lend(reportDue bool) (changed bool) {
	if !n.lending {
		return false
	}
	taken := 0
	for _, r := range n.order {
		taken += n.share(r.m)
	}
	frees := reportDue || taken >= n.cfg.Slots*api.WholeSlot
	n.lending = false
	for _, sb := range n.pool.all {
		n.lending = n.lending || sb.nested > 0
		for i, r := range slices.Concat(sb.runs, sb.after) { // in a shared sandbox, it is not known which of them wait
			lent := i < sb.nested && (frees || r.lent)
			r.lent, changed = lent, changed || lent != r.lent
		}
	}
	return changed
}

// nestedChanged counts the nested calls that a sandbox waits for.
func (n *Node) nestedChanged(ev *Event) {
	if sb := n.pool.byID[ev.Sandbox]; sb != nil {
		sb.nested += ev.Nested
		n.lending = true
	}
}

// held is the part of a slot that a call takes now.
func (n *Node) held(r *run) int {
	if r.lent {
		return api.LentShare
	}
	return n.share(r.m)
}

// reportedShare is wire.RunningReport.Share.
func (r *run) reportedShare() int {
	if r.lent {
		return api.LentShare
	}
	return r.m.Share
}
