package zoneview

import "time"

// Timeline lists recently completed calls, and those in progress.
type Timeline struct {
	// Next is the number of completed calls so far, from which the next request continues. Lost is how many ended since
	// the last one and were overwritten, of all tenants. More is how many calls are left out of Calls.
	Next uint64 `json:"next"`
	Lost uint64 `json:"lost"`
	More int    `json:"more"`
	// Calls has the completed calls in the order of their ends, then those that run and those that wait, the oldest first.
	Calls []TimelineCall `json:"calls"`
}

// TimelineCall is a call with the times at which it changed its state.
type TimelineCall struct {
	ID       string    `json:"id"`
	Function string    `json:"function"`
	Model    string    `json:"model,omitempty"` // see record.Decision
	Version  uint64    `json:"version"`
	State    string    `json:"state"` // waiting, running or ended
	Arrived  time.Time `json:"arrived"`
	Started  time.Time `json:"started,omitzero"` // when it got a slot, or went to another zone
	Ended    time.Time `json:"ended,omitzero"`
	Node     string    `json:"node,omitempty"`
	Start    string    `json:"start,omitempty"` // warm, prepared or cold; as expected while it runs
	Delayed  bool      `json:"delayed"`
	Express  bool      `json:"express,omitempty"` // see record.Decision
	// Forwarded is the zone that it went to, and From the one that it came from.
	Forwarded string  `json:"forwarded,omitempty"`
	From      string  `json:"from,omitempty"`
	FetchMs   float64 `json:"fetch_ms"`
	InitMs    float64 `json:"init_ms"`
	RunMs     float64 `json:"run_ms"`
	Code      string  `json:"code,omitempty"` // ok or an error's code, once it has completed
	Message   string  `json:"message,omitempty"`
	Late      bool    `json:"late"` // it missed its deadline
	Async     bool    `json:"async"`
	// HTTPStatus is as in record.Decision.
	HTTPStatus int `json:"http_status,omitempty"`
}

// HeldCall is a call that another zone has forwarded to this one, and that is in progress or has completed recently.
// Without an ID, it means that the list may be incomplete.
type HeldCall struct {
	ID  string `json:"id"`
	Key string `json:"key,omitempty"` // api.Keyed.Key
	// Ended: the call has completed, and only a call with an idempotency key can still get its response.
	Ended bool `json:"ended,omitempty"`
	// Retry is set without an ID: the zone is in a failover, and will know more in a moment.
	Retry bool `json:"retry,omitempty"`
	// Horizon is set without an ID: the list lacks only calls that this callid.Horizon covers.
	Horizon int64 `json:"horizon,omitempty"`
}
