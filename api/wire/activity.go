package wire

import "github.com/rubato-faas/rubato/api"

// Activity is what one gateway has seen since its last report. All schedulers of its zone receive it.
type Activity struct {
	Scheduler string          `msgpack:"s"`
	Functions []FunctionTally `msgpack:"f"`
	// Failures are failed and rejected calls, oldest first.
	Failures []CallSummary `msgpack:"c"`
}

// FunctionTally counts a tenant's calls of one function. Function is "tenant/name", with the owner as the tenant for a
// model. It is "" for requests that name no deployed function.
type FunctionTally struct {
	Tenant   string `msgpack:"t" json:"tenant"`
	Function string `msgpack:"f" json:"function"`
	Tally    Tally  `msgpack:"n" json:"tally"`
	// Versions counts the part of Tally whose version is known, in order of version.
	Versions []VersionTally `msgpack:"v,omitempty" json:"versions,omitempty"`
}

// VersionTally counts the completed calls of one version. Errors are the failed and the rejected ones.
type VersionTally struct {
	Version uint64 `msgpack:"v" json:"version"`
	Calls   uint64 `msgpack:"n" json:"calls"`
	Errors  uint64 `msgpack:"e,omitempty" json:"errors"`
}

// Tally counts completed calls. The other counts are parts of Calls.
type Tally struct {
	Calls    uint64 `msgpack:"n" json:"calls"`
	Failed   uint64 `msgpack:"f,omitempty" json:"failed,omitempty"`
	Rejected uint64 `msgpack:"r,omitempty" json:"rejected,omitempty"`
	Cold     uint64 `msgpack:"c,omitempty" json:"cold,omitempty"`
	Late     uint64 `msgpack:"l,omitempty" json:"late,omitempty"`
	// These count the functions' own HTTP responses by the class of their status.
	HTTP2xx uint64 `msgpack:"h2,omitempty" json:"http_2xx,omitempty"`
	HTTP3xx uint64 `msgpack:"h3,omitempty" json:"http_3xx,omitempty"`
	HTTP4xx uint64 `msgpack:"h4,omitempty" json:"http_4xx,omitempty"`
	HTTP5xx uint64 `msgpack:"h5,omitempty" json:"http_5xx,omitempty"`
	// Buckets is a latency histogram that starts at bucket number First. Bucket i starts at 0.05 ms * 2^(i/8).
	First   uint8    `msgpack:"i,omitempty" json:"first,omitempty"`
	Buckets []uint32 `msgpack:"b,omitempty" json:"buckets,omitempty"`
}

// CallStatus is the state of a call, or its outcome as its caller has seen it.
type CallStatus string

// Values of CallStatus.
const (
	CallWaiting   CallStatus = "waiting"
	CallRunning   CallStatus = "running"
	CallSucceeded CallStatus = "succeeded"
	CallCanceled  CallStatus = "canceled"
	// CallFailed includes HTTP responses with a status of 500 or more.
	CallFailed CallStatus = "failed"
	// CallRejected means that the call was not accepted.
	CallRejected CallStatus = "rejected"
)

// CallSummary is a row in a list of calls. Each attempt of an asynchronous call has its own.
type CallSummary struct {
	ID string `msgpack:"i" json:"id"`
	// Tenant and Function are as in FunctionTally. Model is set if the function stands for one.
	Tenant   string `msgpack:"t" json:"tenant"`
	Function string `msgpack:"f" json:"function"`
	Model    string `msgpack:"md,omitempty" json:"model,omitempty"`
	// Version is 0 unless the call has completed after a dispatch to a node.
	Version uint64 `msgpack:"v,omitempty" json:"version,omitempty"`
	// UnixMs is when the call completed, or when it arrived if it has not.
	UnixMs     int64      `msgpack:"u" json:"unix_ms"`
	DurationMs float64    `msgpack:"d" json:"duration_ms"`
	Status     CallStatus `msgpack:"s" json:"status"`
	Code       api.Code   `msgpack:"c,omitempty" json:"code,omitempty"`
	HTTPStatus int        `msgpack:"h,omitempty" json:"http_status,omitempty"`
	Message    string     `msgpack:"m,omitempty" json:"message,omitempty"`
	// Error is the function's own error message, and Route is api.Invocation.Route. Only Tenant may see these.
	Error string `msgpack:"e,omitempty" json:"error,omitempty"`
	Route string `msgpack:"r,omitempty" json:"route,omitempty"`
	// Zone has the Node. Without a node, it is the zone that received the call.
	Zone  string `msgpack:"z" json:"zone"`
	Node  string `msgpack:"n,omitempty" json:"node,omitempty"`
	Cold  bool   `msgpack:"cs,omitempty" json:"cold,omitempty"`
	Late  bool   `msgpack:"l,omitempty" json:"late,omitempty"`
	Async bool   `msgpack:"a,omitempty" json:"async,omitempty"`
	// Retried means that another attempt follows. DeadLetter is the ID of the dead letter that the last one left.
	Retried    bool   `msgpack:"rt,omitempty" json:"retried,omitempty"`
	DeadLetter string `msgpack:"dl,omitempty" json:"dead_letter,omitempty"`
	// Attempt counts from 1, and FirstID is the ID of attempt 1, which the caller has. NextID is that of the following
	// attempt, if there is one. Only calls with several attempts have these.
	Attempt int    `msgpack:"an,omitempty" json:"attempt,omitempty"`
	FirstID string `msgpack:"fi,omitempty" json:"first_id,omitempty"`
	NextID  string `msgpack:"ni,omitempty" json:"next_id,omitempty"`
	// Parent is api.Invocation.Parent.
	Parent *api.Parent `msgpack:"pa,omitempty" json:"parent,omitempty"`
}
