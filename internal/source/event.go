package source

import (
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/broker"
)

// Record is a message, as its function gets it. It is immutable.
type Record struct {
	Partition broker.Partition
	Offset    int64
	Time      time.Time
	// Key orders the record behind earlier ones with the same. An empty one does not.
	Key string
	// Data is the record's part of a call's payload.
	Data []byte
	// TooLarge, if set, says why no call can take the record. It becomes a dead letter at once.
	TooLarge string
}

// LaneSet has the bit 1<<i for lane i.
type LaneSet uint64

// EventKind is the type of an Event.
type EventKind uint8

const (
	// EvTimer only advances the time.
	EvTimer EventKind = iota
	// EvFetched has the Records of an ActFetch. Behind means that the broker has more.
	EvFetched
	// EvCalled has the Result of the ActCall with this Batch.
	EvCalled
	// EvStored completes the ActStore with this Letter, perhaps with an Err.
	EvStored
	// EvCommitted completes an ActCommit, perhaps with an Err.
	EvCommitted
	// EvRelease allows calls in Lanes: no call of an earlier consumer runs there.
	EvRelease
	// EvPause stops new calls and fetches.
	EvPause
	// EvResume ends a pause.
	EvResume
	// EvDrain stops fetches for good, and drops the messages that follow the last one that was in a call. Earlier ones
	// are still delivered: a position cannot pass them, so the next consumer would repeat what follows them.
	EvDrain
	// EvSkip makes dead letters of the messages that wait for a retry, and ends a backoff. With Backlog, it
	// includes the buffered messages of their keys.
	EvSkip
	// EvRevoke drops the messages of Partitions, except those of running calls. See Core.Positions.
	EvRevoke
	// EvResize replaces Config.BufferBytes, and limits the running calls to MaxCalls.
	EvResize
)

// Event is an input of Core.Step.
type Event struct {
	Kind        EventKind
	Records     []Record
	Behind      bool
	Batch       *Batch
	Result      Result
	Letter      *Letter
	Err         error
	Lanes       LaneSet
	Partitions  []broker.Partition
	BufferBytes int
	MaxCalls    int
	Backlog     bool
}

// Outcome is how a call has completed.
type Outcome uint8

const (
	// Handled means that the function has handled the batch, except for Result.Failed.
	Handled Outcome = iota
	// Failed means that the function has failed, or timed out. Any of the messages may be the cause.
	Failed
	// Rejected means that the messages are not the cause: the call has not started, or was lost with its node.
	Rejected
)

// Result is the result of a call.
type Result struct {
	Outcome Outcome
	// Failed has the indexes in Batch.Records that the function has reported as failed, in order.
	Failed []int
	// RetryAfter is the least delay after a rejection.
	RetryAfter time.Duration
	// Ran is how long the function has run.
	Ran time.Duration
	Failure
}

// Failure says why a call or a message has failed.
type Failure struct {
	Code   api.Code
	Reason string
	// Response is the start of what the function has returned.
	Response string
}

// ActionKind is the type of an Action.
type ActionKind uint8

const (
	// ActFetch asks for more messages. There is one at a time.
	ActFetch ActionKind = iota
	// ActCall calls the function with Batch.
	ActCall
	// ActStore stores Letter.
	ActStore
	// ActCommit commits Positions. There is one at a time.
	ActCommit
)

// Action is an output of Core.Step. Each gets one event.
type Action struct {
	Kind      ActionKind
	Batch     *Batch
	Letter    *Letter
	Positions []broker.Position
}

// Batch is the messages of one call.
type Batch struct {
	Lane    int
	Records []*Record

	number  uint64 // counts calls from 1
	entries []*entry
	repeats bool // one of its messages has failed before
	stalled bool // see stalledAfter
	// retry is set if the batch is the first message of this parked key. isolated means that another call has
	// started and succeeded between that message's first failure and this call, so the function works.
	retry    *parkedKey
	isolated bool
}

// Letter is a dead letter: a message that has failed, or with no Attempts some that have waited behind one.
type Letter struct {
	Records  []*Record
	Attempts int
	Failure

	entries []*entry // of one partition
	bytes   int
	parked  *parkedKey // nil for a record that is too large
}
