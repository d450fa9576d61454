package delivery

import (
	"fmt"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
)

// EventKind says what has happened.
type EventKind uint8

const (
	// EvTick means that the time of the last ActWake has come, or another view is known. Also the first event of all.
	EvTick EventKind = iota
	// EvResponse means that the leader has given Response. CatalogStale is set if it does not know a function that this
	// scheduler knows.
	EvResponse
	// EvNoResponders means that nobody received the call.
	EvNoResponders
	// EvProbed is the reply to ActProbe. Known says whether the leader has the call.
	EvProbed
	// EvProbeFailed means that nobody received the request of ActProbe.
	EvProbeFailed
	// EvLeave means that nobody waits for the call any more.
	EvLeave
	// EvStop means that this scheduler stops.
	EvStop
)

// Event is what a Delivery reacts to.
type Event struct {
	Kind EventKind
	// Attempt is that of the ActSend or ActProbe to which the event belongs. Late events of earlier attempts have no
	// effect.
	Attempt      int
	Response     *wire.Response
	CatalogStale bool
	Known        bool
	// Leader and Disconnects are part of each event. Disconnects grows whenever this scheduler may have missed a
	// response: it has lost its connection, or its leader has missed pings.
	Leader      *LeaderView
	Disconnects uint64
	// Stalled is part of each event, too: the bus does not reply to pings, so a call that is sent now may be lost.
	Stalled bool
}

// ActionKind says what to do.
type ActionKind uint8

const (
	// ActSend sends Call to the leader. Resumed is set if an earlier leader had it, and may have started it. The events
	// that follow have the number Attempt; those of earlier attempts are ignored. If another scheduler leads, its response
	// is overdue at the time At. FirstLeader is that of wire.Invoke.
	ActSend ActionKind = iota
	// ActProbe asks the leader whether it has the call.
	ActProbe
	// ActCancel tells the leader that nobody waits for the call any more.
	ActCancel
	// ActWake sends EvTick at the time At. It replaces the earlier ActWake.
	ActWake
	// ActEnd ends the call with Response. It is the last action.
	ActEnd
)

// Action is what the shell does for a Delivery.
type Action struct {
	Kind        ActionKind
	Attempt     int
	Call        *api.Invocation
	Resumed     bool
	FirstLeader api.Epoch
	At          time.Time
	Response    *wire.Response
}

var actionNames = [...]string{"send", "probe", "cancel", "wake", "end"}

// String is for tests and traces.
func (a *Action) String() string {
	name := actionNames[a.Kind]
	switch {
	case a.Kind == ActSend && a.Resumed:
		return name + " (resumed)"
	case a.Kind == ActEnd:
		return fmt.Sprintf("%s %q", name, a.Response.Code)
	}
	return name
}
