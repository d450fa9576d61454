package nodeagent

import (
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/base/callid"
)

// forgottenCalls are the calls whose completions the node has dropped recently. Their responses may have been lost on
// the way to their gateways, which then resend them to the next leader. That leader must not run them again.
type forgottenCalls struct {
	horizon callid.RecentHorizon // of the calls without an idempotency key
	// recent has those of the last callid.HorizonWindow, oldest first. Beyond wire.MaxForgotten, the oldest one leaves
	// early, and overflowAt is when that one was forgotten.
	recent     []forgottenCall
	overflowAt time.Time
}

type forgottenCall struct {
	hash uint64
	at   time.Time
}

// add notes a completion that the node drops.
func (f *forgottenCalls) add(now time.Time, c *wire.Completion) {
	name := c.ID
	mustNotRepeat := c.RunMs > 0 // otherwise its leader may have queued it again
	if c.Keyed == nil {
		f.horizon.Add(now, callid.HorizonOf(c.ID))
	} else { // its retry has another ID, and runs again after a crash, a timeout, or an event that was not handled
		name = c.Keyed.Key
		hasResult := c.Outcome == api.OutcomeOK || c.Outcome == api.OutcomeFunctionError
		mustNotRepeat = mustNotRepeat && hasResult && !c.Keyed.Event
	}
	if !mustNotRepeat {
		return
	}
	if len(f.recent) == wire.MaxForgotten {
		f.overflowAt = f.recent[0].at
		f.recent = f.recent[1:]
	}
	f.recent = append(f.recent, forgottenCall{api.Hash(name), now})
}

func (f *forgottenCalls) expire(now time.Time) {
	for len(f.recent) > 0 && now.Sub(f.recent[0].at) > callid.HorizonWindow {
		f.recent = f.recent[1:]
	}
}

// report adds the horizon to a heartbeat, and for a new leader also the list.
func (f *forgottenCalls) report(now time.Time, hb *wire.Heartbeat) {
	horizon := f.horizon.At(now)
	hb.Horizon = int64(horizon)
	if hb.SeenSeq > 0 || horizon == callid.NoneForgotten && len(f.recent) == 0 {
		return
	}
	hb.ForgottenMs = min(now.Sub(f.overflowAt), callid.HorizonWindow).Milliseconds()
	for _, c := range f.recent {
		hb.Forgotten = append(hb.Forgotten, c.hash)
	}
}
