package callers

import (
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
)

// Disposition says what becomes of an asynchronous call after a response.
type Disposition uint8

const (
	// Final means that the response is the call's final record.
	Final Disposition = iota
	// Requeue means that the call goes back to the queue, and runs later.
	Requeue
	// RequeueLost is like Requeue, but the call may have run without a result. A call to which this happens again and
	// again is given up.
	RequeueLost
	// Duplicate means that this delivery does not count, since an earlier one is in progress.
	Duplicate
)

// DispositionOf decides about a call of the queue. late: its deadline passed there. behind: the zone does not know its
// function yet, which existed when the call was accepted. delay is the time until the queue redelivers it.
func DispositionOf(a *wire.Answer, late, behind bool) (d Disposition, delay time.Duration) {
	// A missed deadline is final if the call's own time is over, it ran, or the zone rejected it as too late. Otherwise
	// its node did not respond, no slot became free, or the start took too long.
	late = late || a.Timing.RunMs > 0 || a.Timing.Decision == api.DecisionRefused
	delay = time.Duration(max(a.RetryMs, 100)) * time.Millisecond
	switch {
	case a.Moved:
		return Requeue, 0 // to the next leader
	case a.Code == api.CodeExists:
		return Duplicate, 0
	case a.Refused && a.Code == api.CodeNotFound && behind:
		return Requeue, time.Second
	case !a.Refused && (a.Code == api.CodeUnavailable || a.Code == api.CodeDeadline && !late):
		return RequeueLost, delay
	// A rejected call did not run, and a retry can succeed: a node that is large enough may come back, for example.
	case a.Code == api.CodeOverloaded, a.Code == api.CodeUnavailable, a.Refused && a.RetryMs > 0:
		return Requeue, delay
	}
	return Final, 0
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

// KeyedByID returns a copy of an asynchronous call with its ID as an idempotency key, for forwarding. The other zone's
// node forgets a result before the record is written here. With a key, the schedulers of both zones keep it, so the
// call does not run again if this leader fails.
func KeyedByID(inv *api.Invocation) *api.Invocation {
	keyed := *inv
	keyed.IdemKey = "id\n" + inv.ID // no header can have this value
	keyed.Keyed = api.NewKeyed(&api.Invocation{Tenant: inv.Tenant, Function: inv.Function, IdemKey: keyed.IdemKey})
	return &keyed
}
