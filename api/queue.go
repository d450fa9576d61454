package api

// QueueFilter selects unfinished asynchronous calls of one zone. An empty field matches all.
type QueueFilter struct {
	// Tenant is set by the gateway, from the caller's token.
	Tenant   string `json:"tenant,omitempty"`
	Function string `json:"function,omitempty"`
	// Group selects the calls of a group and of its inner groups, instead of a function's.
	Group string `json:"group,omitempty"`
}

// QueuePage is a part of a zone's queue of asynchronous calls.
type QueuePage struct {
	// Calls are in the order of acceptance. Next is the cursor of the next page, or "" on the last one.
	Calls []QueuedCall `json:"calls"`
	Next  string       `json:"next,omitempty"`
	// Total counts the matching calls of all pages. Canceling counts those of them that a bulk cancellation has yet to
	// remove.
	Total     int `json:"total"`
	Canceling int `json:"canceling"`
	// Incomplete means that a new leader is still reading the queue, so calls may be missing.
	Incomplete bool `json:"incomplete,omitempty"`
}

// QueuedCall is an asynchronous call that is not finished.
type QueuedCall struct {
	ID       string `json:"id"`
	Function string `json:"function"`
	// State is "waiting" for its turn, "delayed" by a backoff, "held" until its group is done, "running", "finishing" or
	// "canceling".
	State string `json:"state"`
	// Group is the innermost group of which the call is the root, the final call or a member.
	Group      string `json:"group,omitempty"`
	AcceptedMs int64  `json:"accepted_ms"` // Unix time
	// Retries counts the attempts that the function has failed. DueMs is the Unix time at which a delay ends.
	Retries int   `json:"retries"`
	DueMs   int64 `json:"due_ms,omitempty"`
}
