package zonesched

import (
	"time"

	"github.com/rubato-faas/rubato/zonesched/record"
)

// Failures in a row do not show that their node is the cause: the requests may have been malformed, or a database may
// have been down for all nodes. Only this order of events shows it, and so confirms an ejection:
//
//  1. A call fails on the node.
//  2. A call that is dispatched after that succeeds on another node.
//  3. A call that is dispatched after that success fails on the node, and none has succeeded there since step 1.
//
// Calls that overlap prove nothing, since an outage may have begun or ended while they ran. If a node was ejected
// without that proof, one call is sent to it after step 2, as with a half-open circuit breaker. If that probe succeeds,
// the ejection ends. A probe without a verdict is repeated after minEjection. Operators are told only of confirmed
// ejections.
//
// A node that fails only some calls would pass most probes. So an ejection is also confirmed if the node has been
// ejected before, has stayed a suspect since, and has scattered failures instead of another burst.

const (
	// probePatience is the number of successes after which a probe may be a call whose key's state is on another node.
	probePatience = 20
	// burstFailures is the number of failures in a row that may have one passing cause.
	burstFailures = 3
	// probedEvidence remains of a burst when a probe succeeds. From there, only another one reaches ejectEvidence at once.
	probedEvidence = 3.5
)

// success is a call that has succeeded.
type success struct {
	node         *node
	dispatchedAt time.Time
}

// contradicts reports whether s is step 2 for the suspect o on n.
func (s success) contradicts(n *node, o *outlier) bool {
	return s.node != nil && s.node != n && !s.dispatchedAt.Before(o.failingSince)
}

// isConfirmedBy reports whether the latest failure, which o has counted, would confirm an ejection of n.
func (o *outlier) isConfirmedBy(n *node, failure failedCall) bool {
	isStep3 := o.failures > 1 && failure.follows.contradicts(n, o)
	followsEjection := !o.until.IsZero() && failure.dispatchedAt.After(o.until)
	keepsFailing := followsEjection && o.failures < burstFailures
	return isStep3 || keepsFailing
}

// passProbe undoes an ejection, so that it does not prolong the next one.
func (o *outlier) passProbe(dispatchedAt time.Time) {
	if o.failures >= burstFailures {
		o.evidence = probedEvidence
	}
	o.ejection = 0
	o.until = dispatchedAt
}

// nodeToProbe returns the avoided node that c should probe, or nil.
func (fl *fleet) nodeToProbe(now time.Time, c *call) *node {
	if c.inv.Retry || c.lacks.objects > 0 { // a retry may fail for its own reason
		return nil
	}
	s := &c.fn.sick
	for _, n := range s.avoided {
		o := c.fn.outliers[n]
		isDue := !o.confirmed && now.Sub(o.probedAt) >= minEjection && s.lastSuccess.contradicts(n, &o)
		if why := c.exclusion(now, n, ifPaused); !isDue || why != "" && why != record.Avoided {
			continue
		}
		keepsState := c.affinity == 0 || fl.affine.of(c.affinity).nodes[0] == n.index
		if keepsState || s.successes >= o.successes+probePatience {
			return n
		}
	}
	return nil
}

// probe runs c on an avoided node, if that node is due for a probe and can run c at once and within its deadline.
func (z *Zone) probe(now time.Time, c *call, out []Action) (_ []Action, taken bool) {
	n := z.fleet.nodeToProbe(now, c)
	if n == nil {
		return out, false
	}
	c.takesAnyNode = true
	offer := z.pricer.offer(now, n, c)
	c.takesAnyNode = false
	if offer == nil {
		return out, false
	}
	candidate := *z.pricer.price(now, c)
	if !c.hard.IsZero() && c.isLateOnAll(now, offer.cands) {
		return out, false
	}
	o := c.fn.outliers[n]
	o.probedAt = now
	c.fn.outliers[n] = o
	return z.take(now, c, candidate, record.Freed{By: record.ByProbe}, out), true
}
