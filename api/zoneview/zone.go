// Package zoneview has the read-only views of a zone's scheduler, which the HTTP API serves as JSON. zonesched fills
// them; the gateway, the doctor and the command line read them without importing the scheduler. The JSON names are
// stable across releases.
package zoneview

// Load is the zone's load, as it reports it to the coordinator.
type Load struct {
	Slots, Busy, Queued, Delayed int
}

// Usage is what calls and sandboxes take of the live nodes, as in Node.
type Usage struct {
	Running    int     `json:"running"`
	MemMB      int     `json:"mem_mb"`
	MemUsedMB  int     `json:"mem_used_mb"`
	PromisedMB int     `json:"promised_mb"`
	SlotsTaken float64 `json:"slots_taken"`
}

// TenantLoad is what a tenant's calls use of the zone.
type TenantLoad struct {
	Tenant  string `json:"tenant"`
	Running int    `json:"running"` // slots in use
	Waiting int    `json:"waiting"`
	// SlotS is its use in slot-seconds. It decays with a half-life of 60 s.
	SlotS float64 `json:"slot_s"`
}

// Limit is the state of a function's concurrency limit in one zone.
type Limit struct {
	Zone       string `json:"zone"`
	Function   string `json:"function"` // "tenant/name"
	MaxRunning int    `json:"max_running"`
	Running    int    `json:"running"`
	// Waiting counts the calls that wait because of the limit.
	Waiting int `json:"waiting"`
	// Throttled counts the synchronous calls that this scheduler has rejected since the limit was set.
	Throttled uint64 `json:"throttled"`
}

// FailoverImpact describes the calls that arrived before this scheduler became the leader, and completed afterwards.
// Asynchronous calls and those of other zones do not count.
type FailoverImpact struct {
	Calls    int     `json:"calls"`
	WaitedMs float64 `json:"waited_ms"` // the most that one of them took without its execution
	Late     int     `json:"late"`      // missed their deadlines
	Failed   int     `json:"failed"`    // by errors of the platform
}

// Counters counts what has happened since the scheduler started. Field names are JSON names: tag a field to rename it.
type Counters struct {
	Accepted  uint64
	Completed uint64 `json:"Answered"`
	Rejected  uint64 `json:"Refused"`

	Delayed, Queued, ForwardedOut, ForwardedIn, Retries, NodesLost uint64
	// ForwardedHome counts the calls that were sent to their function's home zone.
	ForwardedHome uint64
	// PrewarmedAhead counts the part of Prewarmed that was for expected calls, and PrewarmsUsed those that a call used.
	PrewarmedAhead, PrewarmsUsed uint64
	// NodesIgnored counts reports of new nodes that were ignored, since the zone is at its limit of nodes.
	NodesIgnored uint64
	// Prewarmed counts sandboxes that were started without a call. Hopeless counts calls that were rejected since they
	// would have missed their deadline everywhere.
	Missed, IdleDeclined, Explored, Prewarmed, Hopeless uint64
	UnknownCompletions, FencedCompletions               uint64
	// Shadowed counts calls that the fallback decided while the configured policy was asked too. Of these, that
	// policy would have delayed ShadowDelayed, and sent ShadowElsewhere to another node.
	Shadowed, ShadowDelayed, ShadowElsewhere uint64
	// Resent counts dispatches that were lost and sent again.
	Resent uint64
	// Hedged counts second dispatches of slow calls, HedgeWins those that completed first.
	Hedged, HedgeWins uint64
	// Express counts the calls that ran beside longer ones, above their node's slots.
	Express uint64
	// How often the circuit breaker stopped waiting for better nodes, and allowed it again.
	WaitingStopped, WaitingResumed uint64
	// How often the circuit breaker replaced the forest by averages, and went back to the forest.
	ForestDropped, ForestRestored uint64
	Estimates                     [3]uint64 // dispatched calls by api.Source
	Clauses                       [32]uint64
}
