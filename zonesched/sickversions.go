package zonesched

import (
	"cmp"
	"slices"
)

// A node that is sick for one version of a function is probably sick for the next. It is also the freest node, so it
// would fail the next version's start check, or its rollout. So a new version inherits the ejections during which its
// predecessor has succeeded elsewhere. It inherits no failure rates, since it may be the repair.

// ejection is what a new version inherits about one node. It is not active if its time is over, but no call has
// succeeded on the node since.
type ejection struct {
	node     *node
	outlier  outlier
	isActive bool
}

// heritableEjections returns what the next version of f inherits, in the order in which the ejections end. f may be
// nil.
func (f *function) heritableEjections() (all []ejection) {
	if f == nil || f.model != "" {
		return nil
	}
	for n, o := range f.outliers {
		isUnrefuted := o.ejection > 0 && o.evidence >= ejectEvidence && o.boot == n.seq.boot
		succeededElsewhere := o.inherited || f.sick.successes > o.successes
		if isUnrefuted && succeededElsewhere {
			all = append(all, ejection{n, o, f.isAvoiding(n)})
		}
	}
	slices.SortFunc(all, func(a, b ejection) int {
		return cmp.Or(a.outlier.until.Compare(b.outlier.until), cmp.Compare(a.node.index, b.node.index))
	})
	return all
}

// inherit replaces all that f knows of its failures by the ejections of its predecessor.
func (fl *fleet) inherit(f *function, ejections []ejection) {
	f.forgetFailures()
	cannotMove := f.spec != nil && f.spec.SingleServer
	if f.model != "" || cannotMove {
		return
	}
	for _, e := range ejections {
		o := e.outlier
		o.suspicion = suspicion{
			boot: o.boot, evidence: o.evidence, calls: o.calls, failed: o.failed, confirmed: o.confirmed, inherited: true,
		}
		f.setOutlier(e.node, o)
		if e.isActive {
			fl.avoid(f, e.node)
		}
	}
}

// avoidInStartCheck keeps a staged version off the nodes whose ejections it will inherit, unless no other node fits.
func (fl *fleet) avoidInStartCheck(staged *function) {
	staged.sick.avoided = nil
	for _, e := range fl.fns[staged.name].heritableEjections() {
		staged.sick.avoided = append(staged.sick.avoided, e.node)
	}
	isOther := func(n *node) bool { return n.spec.memMB >= staged.leastMB() && !staged.isAvoiding(n) }
	if !staged.anyServer(isOther) {
		staged.sick.avoided = nil
	}
}
