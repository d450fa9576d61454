package callers

import (
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
)

// Fate says what becomes of an asynchronous call after an answer.
type Fate uint8

const (
	// FateRecord means that the answer is the call's final record.
	FateRecord Fate = iota
	// FateReturn means that the call goes back to the queue, and runs later.
	FateReturn
	// FateLost is like FateReturn, but the call may have run to no end. A call to which this happens again and again is
	// given up.
	FateLost
	// FateNone means that this delivery does not count, since an earlier one is in progress.
	FateNone
)

// FateOf decides about a call of the queue. late: its deadline passed there. behind: the zone does not know its function
// yet, which existed when the call was accepted. pause is the time until the queue delivers it again.
func FateOf(a *wire.Answer, late, behind bool) (f Fate, pause time.Duration) {
	// A missed deadline is final if the call's own time is over, it ran, or the zone refused it as too late. Otherwise its
	// node did not answer, no slot became free, or the start took too long.
	late = late || a.Timing.RunMs > 0 || a.Timing.Decision == api.DecisionRefused
	pause = time.Duration(max(a.RetryMs, 100)) * time.Millisecond
	switch {
	case a.Moved:
		return FateReturn, 0 // to the next leader
	case a.Code == api.CodeExists:
		return FateNone, 0
	case a.Refused && a.Code == api.CodeNotFound && behind:
		return FateReturn, time.Second
	case !a.Refused && (a.Code == api.CodeUnavailable || a.Code == api.CodeDeadline && !late):
		return FateLost, pause
	// A refused call did not run, and a later try can succeed: a node that is large enough may come back, for example.
	case a.Code == api.CodeOverloaded, a.Code == api.CodeUnavailable, a.Refused && a.RetryMs > 0:
		return FateReturn, pause
	}
	return FateRecord, 0
}

// Forgets returns the node that may forget a call when its final record is written, or "" if it is not in this zone, or
// may still get the call once more: it would run it again. It repeats the completion, and then the leader acknowledges
// that.
func Forgets(a *wire.Answer, zone string) (node string) {
	if a.SentAgain || a.Timing.Zone != zone {
		return ""
	}
	return a.Timing.Node
}
