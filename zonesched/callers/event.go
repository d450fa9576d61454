package callers

import (
	"fmt"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
)

// EventKind says what has happened.
type EventKind uint8

const (
	// EvLead means that this scheduler leads under Epoch.
	EvLead EventKind = iota
	// EvDepose means that this scheduler does not lead any more.
	EvDepose
	// EvArrive means that the call of Arrival came.
	EvArrive
	// EvResponse means that the zone has given Response to the call ID.
	EvResponse
	// EvRename means that the zone knows the call ID as To, since it repeats a call that an earlier leader has started.
	EvRename
	// EvLeave means that the caller ID went away.
	EvLeave
	// EvSettled means that the asynchronous call ID has its final record, or is back in the queue. Until then, another
	// delivery of it does not run.
	EvSettled
	// EvWake means that the time of the ActWake for ID has come.
	EvWake
	// EvCompleted means that a node reports the Response to the call of Keyed, which it got under Epoch.
	EvCompleted
	// EvRemember means that another scheduler has sent the Response to the call of Keyed.
	EvRemember
	// EvStop means that this scheduler stops. Everybody who still waits gets a response, and resumes at the next leader.
	EvStop
	// EvPurge means that the tenant ID was deleted. Its cached results are removed.
	EvPurge
	// EvDeadline means that the zone has given Response to the first caller of ID. The call continues.
	EvDeadline
)

// Event is what Callers react to.
type Event struct {
	Kind     EventKind
	ID, To   string
	Epoch    api.Epoch
	Arrival  *Arrival
	Keyed    *api.Keyed
	Response *wire.Response
}

// Arrival is a call that comes to this leader.
type Arrival struct {
	Call *api.Invocation
	// Respond gives the caller its response. It is for the shell: this package only passes it on.
	Respond func(*wire.Response)
	// Leader is the epoch of the leader for which the call is. Zero: any.
	Leader api.Epoch
	// Resumed: an earlier leader had the call.
	Resumed bool
	// FirstLeader is that of wire.Invoke.
	FirstLeader api.Epoch
	// Remote: the call came over the bus, so its response may be lost.
	Remote bool
	// Async: the call continues when its caller leaves.
	Async bool
	// Held is how long it has waited in its queue for its function's concurrency limit.
	Held time.Duration
	// Closing: this scheduler stops, and takes no new calls.
	Closing bool
	// A call from another zone has the grant under which it was forwarded, and the epoch of the leader that has done so.
	Grant      uint64
	GrantEpoch api.Epoch
	Sender     api.Epoch
}

// ActionKind says what to do.
type ActionKind uint8

const (
	// ActBegin gives the call of Arrival, which is new, to the zone.
	ActBegin ActionKind = iota
	// ActRespond gives Response to a caller, by Respond.
	ActRespond
	// ActCancel cancels the call ID in the zone, since nobody waits for it any more.
	ActCancel
	// ActWake sends EvWake with ID at the time At. A zero At removes the wake.
	ActWake
	// ActReplicate sends the Response to the call of Keyed to the zone's other schedulers, and to zone To unless it is
	// empty. They must have it before the caller does, and before its node forgets the call.
	ActReplicate
	// ActJoin tells the zone that a further caller waits for the call ID.
	ActJoin
)

// Action is what the shell does for Callers.
type Action struct {
	Kind     ActionKind
	ID, To   string
	At       time.Time
	Arrival  *Arrival
	Respond  func(*wire.Response)
	Keyed    *api.Keyed
	Response *wire.Response
}

var actionNames = [...]string{"begin", "respond", "cancel", "wake", "replicate", "join"}

// String is for tests and traces.
func (a *Action) String() string {
	name := actionNames[a.Kind]
	switch a.Kind {
	case ActBegin:
		return name + " " + a.Arrival.Call.ID
	case ActRespond:
		return fmt.Sprintf("%s %q", name, a.Response.Code)
	}
	return name + " " + a.ID
}
