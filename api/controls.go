package api

import (
	"slices"
	"strings"
	"time"
)

// Controls are the settings of a function that hold for all its versions. Changing them deploys nothing. They are
// deleted with the function.
type Controls struct {
	// MaxRunning limits the function's running calls in each zone. 0 lets none run; nil means no limit.
	MaxRunning *int `msgpack:"mr,omitempty" json:"max_running,omitempty"`
	// Async is the zero value unless the owner has set a policy.
	Async AsyncPolicy `msgpack:"as,omitempty" json:"async,omitzero"`
	// Private makes all versions require a token, also those that were deployed as public.
	Private bool `msgpack:"pv,omitempty" json:"private,omitempty"`
	// Restarts counts the restarts of the function. Sandboxes from before the last one get no more calls.
	Restarts uint64 `msgpack:"rs,omitempty" json:"restarts,omitempty"`
	// EagerForwarding lets an edge zone send calls to a faster zone from the function's first calls on. The coordinators
	// set it for new functions. Stored ones can lack it, since they may need a device at their site.
	EagerForwarding bool `msgpack:"ef,omitempty" json:"eager_forwarding,omitempty"`
	// FinishAbandoned lets a handler's call without an idempotency key run to its end after its caller has given up.
	// Stored functions can lack it, since they may rely on the stop.
	FinishAbandoned bool `msgpack:"fa,omitempty" json:"finish_abandoned,omitempty"`
	// ForwardFirstCalls extends EagerForwarding to a route's very first call at a site, if the route has worked in the
	// faster zone for other sites. Stored functions can lack it, since their first call always stays.
	ForwardFirstCalls bool `msgpack:"ffc,omitempty" json:"forward_first_calls,omitempty"`
	// Anywhere says that the function needs nothing at its caller's site. So a call that would wait for a cold start
	// there may run at the hub, even the very first one.
	Anywhere bool `msgpack:"aw,omitempty" json:"anywhere,omitempty"`
}

// AsyncPolicy sets the retries and destinations of asynchronous calls.
type AsyncPolicy struct {
	// Retries is how often a call is retried after a function error or a timeout.
	Retries int `msgpack:"r,omitempty" json:"retries,omitempty"`
	// RetryDelayMs is the wait before the first retry. It doubles with each further one. 0 means the default.
	RetryDelayMs int64 `msgpack:"d,omitempty" json:"retry_delay_ms,omitempty"`
	// MaxAgeMs is how long after its acceptance a call may still start; 0 means no limit.
	MaxAgeMs int64 `msgpack:"a,omitempty" json:"max_age_ms,omitempty"`
	// OnSuccess and OnFailure are functions of the same tenant to call next, as NAME or NAME:QUALIFIER.
	OnSuccess string `msgpack:"s,omitempty" json:"on_success,omitempty"`
	OnFailure string `msgpack:"f,omitempty" json:"on_failure,omitempty"`
	// Then makes each call the root of a Group, and names the function of its final call likewise.
	Then string `msgpack:"t,omitempty" json:"then,omitempty"`
}

// DefaultRetryDelay is the wait before the first retry if the policy names none.
const DefaultRetryDelay = time.Second

// Limits of Controls. They are part of the log's format.
const (
	MaxMaxRunning = 1_000_000
	MaxRetries    = 20
	MaxRetryDelay = time.Hour
	MaxAsyncAge   = 14 * 24 * time.Hour
)

// Validate reports all errors at once.
func (c *Controls) Validate() error {
	var v Validator
	if n := c.MaxRunning; n != nil {
		v.Require(*n >= 0 && *n <= MaxMaxRunning, "max_running %d: want 0-%d", *n, MaxMaxRunning)
	}
	a := &c.Async
	v.Require(a.Retries >= 0 && a.Retries <= MaxRetries, "retries %d: want 0-%d", a.Retries, MaxRetries)
	v.Require(a.RetryDelayMs >= 0 && a.RetryDelayMs <= MaxRetryDelay.Milliseconds(),
		"retry delay of %d ms: want at most %v", a.RetryDelayMs, MaxRetryDelay)
	v.Require(a.MaxAgeMs >= 0 && a.MaxAgeMs <= MaxAsyncAge.Milliseconds(),
		"maximum age of %d ms: want at most %v", a.MaxAgeMs, MaxAsyncAge)
	for _, next := range []string{a.OnSuccess, a.OnFailure, a.Then} {
		if next != "" {
			v.Add(CheckTarget(next))
		}
	}
	return v.Err()
}

// IsPublic reports whether the version was deployed as public. Controls.Private overrides that.
func (f *Function) IsPublic() bool { return f.HTTP != nil && f.HTTP.Public }

// NamedCloses is in Extras.Named if a deployment has turned HTTP.Public off, and none has turned it on since. While the
// newest version has it, no version of the function is public. Gateways set it.
const NamedCloses = "closes"

// Closes reports whether f has NamedCloses, and is not public itself.
func (f *Function) Closes() bool { return !f.IsPublic() && slices.Contains(f.Named, NamedCloses) }

// MakePrivate applies Controls.Private to a copy of a version. It does not modify what f shares with other copies.
func (f *Function) MakePrivate() {
	if f.IsPublic() {
		f.HTTP = new(*f.HTTP)
		f.HTTP.Public = false
	}
}

// CheckTarget reports whether s names a function to call: NAME, NAME:VERSION or NAME:ALIAS.
func CheckTarget(s string) error {
	name, qualifier, qualified := strings.Cut(s, ":")
	if _, isVersion := ParseVersion(qualifier); qualified && (!isVersion || len(qualifier) > MaxNameLen) {
		if err := CheckAlias(qualifier); err != nil {
			return err
		}
	}
	return CheckFunction(name)
}
