package schedule

import (
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/base/cron"
)

// Definition is a schedule of this zone.
type Definition struct {
	Tenant, Name string
	api.Schedule
	// Expr is nil if this release cannot parse the expression. Invalid then says why.
	Expr    *cron.Expr
	Invalid error
	// Here is the zone of this leader, since Zone may be a pattern.
	Here string

	rewinds int // that of its State
}

func (d *Definition) key() string { return d.Tenant + "/" + d.Name }

// EventKind is the type of an Event.
type EventKind uint8

const (
	// EvWake only advances the time.
	EvWake EventKind = iota
	// EvDefinitions has all schedules of the zone.
	EvDefinitions
	// EvDone is the outcome of an action. ActCount, ActExpect and ActReply have none.
	EvDone
	// EvRun asks for a run outside of the ticks. It gets one ActReply.
	EvRun
	// EvPurge drops the stored states of Tenant's deleted schedules, and plans a write.
	EvPurge
	// EvTenantDefinitions has all schedules that Tenants have in the zone. Those of other tenants stay.
	EvTenantDefinitions
)

// Event is an input of Core.Step.
type Event struct {
	Kind        EventKind
	Definitions []Definition
	Request     *Request
	Tenant      string
	Tenants     []string

	Action *Action
	Err    error
	// Found is the first of ActLookUp's ticks whose call the queue knows, or 0. Result is nil while it is pending.
	Found  int64
	Result *wire.Response
}

// Request is a manual run of a schedule.
type Request struct {
	Tenant, Name string
	// Timeout is how long it may wait for the schedule's other actions.
	Timeout time.Duration

	at time.Time
}

// ActionKind is the type of an Action.
type ActionKind uint8

const (
	// ActFire queues Call, for the tick in Ticks. See Action.CallFor.
	ActFire ActionKind = iota
	// ActLookUp looks up the calls of Ticks in order, until the queue knows one.
	ActLookUp
	// ActSave replaces the stored states with States.
	ActSave
	// ActCount reports that Count ticks had Outcome.
	ActCount
	// ActExpect announces Call, whose tick is at most Lead away.
	ActExpect
	// ActReply completes Request with the Run that was queued, or with Err.
	ActReply
)

// Outcome is the result of a tick.
type Outcome uint8

// The outcomes of ticks.
const (
	Queued     Outcome = iota
	Missed             // in an outage longer than MaxCatchUp
	Overlapped         // the previous run had not completed
	Rejected           // the function, version, alias or route does not exist
	Outcomes           // their number
)

func (o Outcome) String() string { return [...]string{"queued", "missed", "overlapped", "rejected"}[o] }

// Action is an output of Core.Step. The core does not change it afterwards.
type Action struct {
	Kind         ActionKind
	Tenant, Name string
	Ticks        []int64 // in Unix ms
	Call         *api.Invocation
	States       map[string]State
	Outcome      Outcome
	Count        uint64
	Request      *Request // also in the ActFire of a manual run
	Run          Run
	Err          error

	entry      *entry
	definition Definition // a copy, since the entry's may change
}

// State is what outlives a leader. Its JSON is a stored format. Times are Unix ms.
type State struct {
	// SinceMs is the definition's. The counts restart when it changes.
	SinceMs int64 `json:"since_ms"`
	// All ticks after FromMs and up to ThroughMs were queued or skipped. A FromMs of 0 stands for SinceMs.
	FromMs    int64 `json:"from_ms,omitempty"`
	ThroughMs int64 `json:"through_ms"`
	// Earlier are other spans whose ticks were handled. After the clock has gone back, they can be in the future.
	Earlier []Span `json:"earlier,omitempty"`
	// Rewinds counts how often a schedule with RepeatTicks has followed the clock back. It is part of its calls' IDs.
	Rewinds int `json:"rewinds,omitempty"`
	// Pending are the runs that are not known to have completed, oldest first. See maxPending.
	Pending    []Run  `json:"pending,omitempty"`
	Last       *Run   `json:"last,omitempty"` // the last completed run; never modified
	Missed     uint64 `json:"missed,omitempty"`
	Overlapped uint64 `json:"overlapped,omitempty"`
	// Recent are completed runs and skipped ticks, in the order in which they became known. See maxRecent.
	Recent []Run `json:"recent,omitempty"`
	// Failures counts the failed runs of the last day, by hour.
	Failures []Failures `json:"failures,omitempty"`
}

// Span is the ticks after FromMs, up to ThroughMs.
type Span struct {
	FromMs    int64 `json:"from_ms"`
	ThroughMs int64 `json:"through_ms"`
}

// Failures is the number of runs that failed in the hour from HourMs.
type Failures struct {
	HourMs int64  `json:"hour_ms"`
	Count  uint64 `json:"count"`
}

// Run is the call of a tick, or without an ID a series of skipped ticks, of which TickMs is the first.
type Run struct {
	ID       string `json:"id,omitempty"`
	TickMs   int64  `json:"tick_ms"`
	QueuedMs int64  `json:"queued_ms,omitempty"`
	// Result is "ok", an error code, or "unknown" if the record expired unseen. It is empty while the run is pending.
	// Skipped ticks have their Outcome.
	Result  string `json:"result,omitempty"`
	Message string `json:"message,omitempty"`
	Skipped uint64 `json:"skipped,omitempty"`
	// Manual marks the run of a Request.
	Manual bool `json:"manual,omitempty"`
}

// Status is a schedule as its leader sees it.
type Status struct {
	State
	// Problem says why ticks are delayed, or is empty.
	Problem string `json:"problem,omitempty"`
	// Failed is the sum of Failures.
	Failed uint64 `json:"failed,omitempty"`
}
