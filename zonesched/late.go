package zonesched

import (
	"math"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/zonesched/policy"
)

// Only a call that runs can correct the prediction by which LateReject rejects. So after retestAfter rejections, one
// call runs anyway, at most once in retestInterval. If it meets its deadline, the next one runs at once.
const (
	retestAfter    = 3
	retestInterval = 3 * time.Second
)

// lateCalls counts a function's rejections since its last retest.
type lateCalls struct {
	rejected  int
	since     time.Time // of the first one
	wasInTime bool      // the last retest
}

func (l *lateCalls) needsRetest(now time.Time) bool {
	return l.wasInTime || l.rejected >= retestAfter && now.Sub(l.since) >= retestInterval
}

// late reports whether the call will almost certainly miss its deadline on every candidate.
func (o *options) late() bool {
	if math.IsInf(o.call.DeadlineMs, 1) || len(o.cands) == 0 {
		return false
	}
	for i := range o.cands {
		if policy.MissProb(&o.cands[i], o.call.DeadlineMs) <= policy.MissCertain {
			return false
		}
	}
	return true
}

// whenLate applies Config.WhenLate to such a call. It reports whether the call was forwarded or rejected.
func (z *Zone) whenLate(now time.Time, c *call, o *options, ch *policy.Choice) (Action, bool) {
	if z.cfg.WhenLate == LateForward {
		if c.noFwd {
			return Action{}, false
		}
		k := o.chosen(ch)
		fwd, ok := z.forwardTo(now, c, k, z.peers.chooseForLoad(now, c, k))
		if ok {
			z.records.decided(now, c, o, ch)
			z.records.relabel(c, api.DecisionForwarded, policy.ClauseLate)
		}
		return fwd, ok
	}
	late := &c.fn.late
	if ch.Verb == policy.Run && late.needsRetest(now) {
		*late = lateCalls{}
		c.isRetest = true
		return Action{}, false
	}
	if late.rejected == 0 {
		late.since = now
	}
	late.rejected++
	z.records.decided(now, c, o, ch)
	z.records.relabel(c, api.DecisionRefused, policy.ClauseLate)
	c.kind = api.DecisionRefused
	z.counters.Hopeless++
	acts := z.fail(now, c, api.CodeDeadline, "no node is expected to answer before the deadline", nil)
	return acts[0], true
}
