package term

import (
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/base/callid"
)

// A node forgets a call once its leader has acknowledged the completion, although the response may still be lost on the
// way to the gateway. So nodes list the calls that they have forgotten recently. Where a list is incomplete or missing,
// only a horizon is known, which also covers calls that have merely waited in a queue.

// maxForgotten limits the listed calls of all nodes. Further lists count as missing.
const maxForgotten = 1 << 20

// forgetting is what nodes have run for earlier leaders, and have forgotten.
type forgetting struct {
	horizon callid.Horizon      // covers all these calls
	listed  map[uint64]struct{} // see wire.Heartbeat.Forgotten
	// unlisted covers those that no list has. None of them was forgotten after unlistedUntil.
	unlisted      callid.Horizon
	unlistedUntil time.Time
}

// Forgot records what a node has forgotten, by its first report in this term.
func (t *Term) Forgot(now time.Time, hb *wire.Heartbeat) {
	horizon, reach := callid.Horizon(hb.Horizon), time.Duration(hb.ForgottenMs)*time.Millisecond
	if t.LedFor(now) >= InheritFor || len(t.listed)+len(hb.Forgotten) > maxForgotten {
		t.ForgotUnlisted(horizon, now)
		return
	}
	if t.listed == nil {
		t.listed = map[uint64]struct{}{}
	}
	for _, hash := range hb.Forgotten {
		t.listed[hash] = struct{}{}
	}
	t.horizon = t.horizon.With(horizon)
	if reach < callid.HorizonWindow {
		t.ForgotUnlisted(horizon, now.Add(-reach))
	}
}

// ForgotUnlisted records that a node has forgotten calls within a horizon until a time, and does not name them.
func (t *Term) ForgotUnlisted(horizon callid.Horizon, until time.Time) {
	if horizon == callid.NoneForgotten {
		return
	}
	t.horizon = t.horizon.With(horizon)
	t.unlisted = t.unlisted.With(horizon)
	if until.After(t.unlistedUntil) {
		t.unlistedUntil = until
	}
}

// Horizon returns the callid.Horizon of the nodes that have reported. It is not known if a call was missed.
func (t *Term) Horizon() int64 {
	if t.missed {
		return 0
	}
	return int64(t.horizon)
}

// MayHaveEnded reports whether a node may have run a call for an earlier leader, and forgotten it. A listed call has
// run, whatever its gateway has noticed. arrived is when the call reached that gateway.
func (t *Term) MayHaveEnded(now time.Time, inv *api.Invocation, arrived time.Time) bool {
	if _, isListed := t.listed[api.Hash(inv.ID)]; isListed || !inv.MayHaveEnded {
		return isListed
	}
	confirmed := arrived
	if inv.UnconfirmedMs > 0 {
		confirmed = arrived.Add(time.Duration(int64(inv.WaitedMs)-inv.UnconfirmedMs) * time.Millisecond)
	}
	// The call may have taken a while to get here, so its confirmation may be older than it seems.
	listsReach := t.unlistedUntil.Before(confirmed.Add(-ReportTimeout))
	mayBeUnlisted := !listsReach && t.unlisted.Covers(inv.ID)
	return t.missed || isBeyondWindow(now.Sub(confirmed)) || mayBeUnlisted
}

// HasCompleted reports whether a node has completed a call with this api.Keyed.Key for an earlier leader, and has
// forgotten its result.
func (t *Term) HasCompleted(key string) bool {
	_, isListed := t.listed[api.Hash(key)]
	return isListed && t.Keyed(key) == ""
}

// MayHaveForgotten reports whether a witness with a horizon may have run a call, and forgotten it. age is the time
// since the call's arrival at its gateway.
func MayHaveForgotten(horizon int64, id string, age time.Duration) bool {
	return isBeyondWindow(age) || callid.Horizon(horizon).Covers(id)
}

// isBeyondWindow reports whether witnesses may know nothing of what happened so long ago. Horizons and lists cover only
// callid.HorizonWindow, and half of that is left for the time that messages take.
func isBeyondWindow(age time.Duration) bool { return age >= callid.HorizonWindow/2 }
