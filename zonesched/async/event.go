package async

import (
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/zonesched/followup"
)

// Message is a call in the queue on disk. All times in this package are by the clock that Step gets.
type Message struct {
	Seq      uint64 // position in the queue
	Call     *api.Invocation
	Depth    int // see followup.Call
	Accepted time.Time
	ReadAt   time.Time
	Bytes    int // as stored; 0 if unknown
}

// Backoff says which retry of a call comes next, and when. It is zero before the first retry.
type Backoff struct {
	Retries int
	Due     time.Time
}

// Record is the final result of a call.
type Record struct {
	Response *wire.Response
	Written  time.Time
}

// Op identifies an action, and the event that reports its outcome.
type Op struct {
	ID  string // of the call
	Gen uint64
}

// EventKind says what has happened.
type EventKind uint8

const (
	// EvTick means that the time of Queue.Until has passed.
	EvTick EventKind = iota
	// EvStart means that this scheduler leads, and starts to read the queue.
	EvStart
	// EvStop means that it must start no more calls. Those in progress continue until their results are stored.
	EvStop
	// EvQueued lists Messages in the queue. Inherited is set if an earlier leader may have started them. Preview is set
	// if older ones are not listed yet; they are all listed again in order.
	EvQueued
	// EvScanned means that all inherited messages are listed.
	EvScanned
	// EvCancel means that somebody has canceled the call Op.ID for Reason. Its final record was written before.
	EvCancel
	// EvLoaded has the Message, Record, Backoff and Cancellation that ActLoad has found, or Err. Message is nil if it
	// was removed, or with Skipped if it was not read. For a final call, GroupPending means that its group has members
	// on disk, and otherwise GroupFailure says why the call must not run, if so.
	EvLoaded
	// EvResponse has the zone's Response to ActRun. CatalogStale is set if the zone's catalog is older than the call.
	EvResponse
	// EvSaved means that ActSave has completed, or failed with Err. Record is the final record that counts, if any.
	EvSaved
	// EvFinished means that ActFinish has completed, or failed with Err.
	EvFinished
	// EvPurged means that all messages of Tenant were removed from the queue. Repeat it while Queue.Tenants has it.
	EvPurged
	// EvDelivered means that the zone has got the attempt of ActRun, and all others of the same step.
	EvDelivered
	// EvCancelAll has a Cancellation that is stored.
	EvCancelAll
)

// Event is what a Queue reacts to.
type Event struct {
	Kind         EventKind
	Op           Op
	Messages     []*Message
	Inherited    bool
	Preview      bool
	Message      *Message
	Skipped      bool
	Record       Record
	Backoff      Backoff
	Response     *wire.Response
	CatalogStale bool
	Cancellation *Cancellation
	GroupPending bool
	GroupFailure string
	Reason       string
	Tenant       string
	Err          error
}

// ActionKind says what to do. ActRun and ActCancel never follow EvResponse, so a shell may pass that event while it
// carries out the zone's actions.
type ActionKind uint8

const (
	// ActLoad reads the call at Seq, unless Message has it already, and then its final record. If WithBackoff is set, it
	// also reads its backoff, and keeps that from expiring. If Peek is set, it may skip the message of a call that has
	// neither. It reads the first Cancellation that one of Filters has, and with WithGroup the state of the group of which
	// the call is the final one. Tenant is the call's, and Bytes the size of the message.
	ActLoad ActionKind = iota
	// ActRun gives Attempt, of the call in Message, to the zone. Held is how long it has waited for its function's limit.
	ActRun
	// ActCancel cancels Attempt in the zone for Reason.
	ActCancel
	// ActSave stores the outcome of an attempt: Backoff if a retry follows, and otherwise Response as the final record,
	// unless there is one.
	ActSave
	// ActSettle tells the zone that Attempt may arrive again. Response is its result if that is stored, else nil.
	ActSettle
	// ActFinish carries out FollowUp for the final record Response, and then removes Message from the queue. It is
	// repeated after an error or a crash.
	ActFinish
)

// Action is what the shell does for a Queue.
type Action struct {
	Kind        ActionKind
	Op          Op
	Seq         uint64
	Message     *Message
	WithBackoff bool
	Peek        bool
	WithGroup   bool
	Tenant      string
	Filters     []api.QueueFilter
	Bytes       int
	Attempt     *api.Invocation
	Held        time.Duration
	Reason      string
	Response    *wire.Response
	Backoff     Backoff
	FollowUp    *FollowUp
}

// FollowUp is what follows a final record.
type FollowUp struct {
	followup.Plan
	Call followup.Call
	// Overdue is set if the call may wait no longer for capacity for its destination, and must leave a dead letter.
	Overdue bool
}

var actionNames = [...]string{"load", "run", "cancel", "save", "settle", "finish"}

// String is for tests and traces.
func (a *Action) String() string { return actionNames[a.Kind] + " " + a.Op.ID }
