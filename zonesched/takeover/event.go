package takeover

import (
	"time"
)

// EventKind says what has happened.
type EventKind uint8

const (
	// EvLeader means that another scheduler leads, or the same one under another epoch. Leader is empty if there is
	// none, or if it is this scheduler. Mine is set then.
	EvLeader EventKind = iota
	// EvWake means that the timer of the last ActWake has fired.
	EvWake
	// EvDisconnected replaces EvWake if this scheduler has no bus connection. It also precedes any other event if this
	// scheduler was paused: it may be connected to a server that has lost its routes to the others meanwhile.
	EvDisconnected
	// EvReply means that a probe got a reply. Leader is the one that was probed.
	EvReply
	// EvNoResponders means that the probe of Leader had no responders.
	EvNoResponders
	// EvNodes is the result of ActCount: Reported of Known nodes have reported. WithoutHello of those have had no
	// hello of the leader.
	EvNodes
	// EvRevoked means that ActRevoke has completed, with or without success.
	EvRevoked
)

// Event is what a Machine reacts to.
type Event struct {
	Kind            EventKind
	Leader          string
	Mine            bool
	Reported, Known int
	WithoutHello    int
}

// ActionKind says what to do.
type ActionKind uint8

const (
	// ActProbe pings the leader. The result is EvReply or EvNoResponders, or nothing on a timeout.
	ActProbe ActionKind = iota
	// ActWake sends EvWake at the time At. It replaces the earlier ActWake.
	ActWake
	// ActAsk asks all nodes to report.
	ActAsk
	// ActCount counts the nodes that were live at the time Alive and have reported since Asked.
	ActCount
	// ActRevoke revokes the leader's lease. Silent tells why: it does not reply. Otherwise its process has exited.
	ActRevoke
	// ActCutOff logs that the leader does not reply, but neither do most nodes, so this scheduler does not take over.
	ActCutOff
	// ActLost says that the zone has no leader, and nobody could replace it. This holds until the next EvReply or
	// EvLeader.
	ActLost
)

// Action is what the shell does for a Machine.
type Action struct {
	Kind         ActionKind
	At           time.Time
	Alive, Asked time.Time
	Silent       bool
}

var actionNames = [...]string{"probe", "wake", "ask", "count", "revoke", "cut off", "lost"}

// String is for tests and traces.
func (a Action) String() string {
	if a.Kind == ActRevoke && a.Silent {
		return "revoke (silent)"
	}
	return actionNames[a.Kind]
}
