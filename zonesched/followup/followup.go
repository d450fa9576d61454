// Package followup decides what follows the result of an asynchronous call: a retry, a dead letter, or a call of a
// destination. It also formats the record that a destination receives. Its functions are pure:
// package asyncq carries out the decisions, and repeats them after a crash.
package followup

import (
	"cmp"
	"encoding/json"
	"fmt"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/base/httpstatus"
)

const (
	// DefaultRetryDelay is the wait before the first retry if the policy names none.
	DefaultRetryDelay = api.DefaultRetryDelay
	// MaxDepth limits the calls that follow one another. A further destination becomes a dead letter.
	MaxDepth = api.MaxDepth
)

// Call is what the decisions depend on, beside the result.
type Call struct {
	ID      string
	Policy  api.AsyncPolicy
	Retries int           // so far
	Depth   int           // see api.Invocation.Depth
	Age     time.Duration // since its acceptance
	Budget  time.Duration // the caller's deadline, counted from the acceptance; 0 means none
	// AtMostOnce and Web are settings of the function.
	AtMostOnce, Web bool
	// Batch means that the call is the dead letter of a source, resent.
	Batch bool
	Group *api.Group
}

// Expired reports whether the call is too old to start.
func (c *Call) Expired() bool {
	return c.Policy.MaxAgeMs > 0 && c.Age.Milliseconds() > c.Policy.MaxAgeMs
}

// Retry reports whether the call runs again after this result, and after what delay. The delay doubles with each
// retry. The ID adds up to a quarter, so that calls that failed together do not return together.
func (c *Call) Retry(a *wire.Response) (delay time.Duration, ok bool) {
	code, _ := c.failure(a)
	timedOut := code == api.CodeDeadline && !tooLate(a)
	if code != api.CodeFunction && !timedOut || c.Retries >= c.Policy.Retries || c.AtMostOnce {
		return 0, false
	}
	if delay = time.Duration(c.Policy.RetryDelayMs) * time.Millisecond; delay == 0 {
		delay = DefaultRetryDelay
	}
	delay = min(delay<<c.Retries, api.MaxRetryDelay) // the limits of a policy rule out an overflow
	delay += delay / 4 / 256 * time.Duration(api.Hash(c.ID)%256)
	then := *c
	if then.Age += delay; then.Expired() || c.Budget > 0 && then.Age >= c.Budget {
		return 0, false
	}
	return delay, true
}

// Plan is what follows a final result.
type Plan struct {
	// Code and Reason say why the call has failed. Unless Code is api.CodeOK, the call becomes a dead letter.
	Code   api.Code
	Reason string
	// Destination is the function to call next, or "". If TooDeep, that call becomes a dead letter instead.
	Destination string
	TooDeep     bool
	// Then is the function of the final call of the group that the call has begun, or "". TooDeep holds for it too.
	Then string
	// Canceled means that the call has not succeeded, and leaves no dead letter.
	Canceled bool
}

// After returns what follows the call's final result. Nothing follows a cancellation.
func (c *Call) After(a *wire.Response) (p Plan) {
	switch p.Code, p.Reason = c.failure(a); p.Code {
	case api.CodeCanceled:
		return Plan{Canceled: true}
	case api.CodeOK:
		p.Destination = c.Policy.OnSuccess
		if c.Group != nil {
			p.Then = c.Group.Then
		}
	default:
		p.Destination = c.Policy.OnFailure
	}
	p.TooDeep = cmp.Or(p.Destination, p.Then) != "" && c.Depth >= MaxDepth
	return p
}

// Attempts returns how often the call has started, if a is its final result.
func (c *Call) Attempts(a *wire.Response) int {
	if a.Rejected || tooLate(a) {
		return c.Retries
	}
	return c.Retries + 1
}

// tooLate reports whether a call's time was over before it could start.
func tooLate(a *wire.Response) bool { return a.Code == api.CodeDeadline && a.Timing.RunMs == 0 }

// failure returns how a call has failed, in the function's words if it has any. A web server cannot return an error,
// so its status counts.
func (c *Call) failure(a *wire.Response) (api.Code, string) {
	if c.Web {
		if status := WebFailure(a); status != 0 {
			return api.CodeFunction, fmt.Sprintf("the web server responded with status %d", status)
		}
	}
	if c.Batch && a.Code == api.CodeOK && listsFailures(a) {
		return api.CodeFunction, ListedAsFailed
	}
	return a.Code, cmp.Or(ErrorMessage(a), a.Message)
}

// ListedAsFailed is the reason for a source's message that its function has reported as failed.
const ListedAsFailed = wire.ListedAsFailed

func listsFailures(a *wire.Response) bool {
	var result struct {
		Failures []json.RawMessage `json:"batchItemFailures"`
	}
	return json.Unmarshal(a.Result, &result) == nil && len(result.Failures) > 0
}

// ErrorMessage returns the message in a function's error document, or "".
func ErrorMessage(a *wire.Response) string { return a.ErrorMessage() }

// WebFailure returns the status with which a web server has failed an asynchronous call, or 0.
func WebFailure(a *wire.Response) int {
	status := a.HTTPStatus()
	if a.Code != api.CodeOK || !httpstatus.AsksForRetry(status) {
		return 0
	}
	return status
}
