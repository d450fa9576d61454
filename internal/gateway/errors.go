package gateway

import (
	"cmp"
	"encoding/json"
	"errors"
	"net/http"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/base/httpevent"
	"github.com/rubato-faas/rubato/internal/gateway/internal/httpio"
)

// Error is the body of every failure.
type Error struct {
	Code      api.Code        `json:"code"`
	Message   string          `json:"message"`
	RequestID string          `json:"request_id"`
	Detail    json.RawMessage `json:"detail,omitempty"`
	// NotStarted means that the request was rejected before any part of it began, so it is safe to retry. Without it, a
	// call may have run.
	NotStarted bool `json:"not_started,omitempty"`
}

// notStarted marks the error of a request that was rejected before any part of it began.
type notStarted struct{ error }

func (e notStarted) Unwrap() error { return e.error }

// detailed is an error with a value for Error.Detail.
type detailed struct {
	error
	detail any
}

func (e detailed) Unwrap() error { return e.error }

// WithDetail adds a value for Error.Detail to an error.
func WithDetail(err error, detail any) error { return detailed{err, detail} }

var statuses = map[api.Code]int{
	api.CodeInvalid:      http.StatusBadRequest,
	api.CodeNotFound:     http.StatusNotFound,
	api.CodeExists:       http.StatusConflict,
	api.CodePrecondition: http.StatusPreconditionFailed,
	api.CodeTooLarge:     http.StatusRequestEntityTooLarge,
	api.CodeMismatch:     http.StatusUnprocessableEntity,
	api.CodeDenied:       http.StatusForbidden,
	api.CodeOverloaded:   http.StatusTooManyRequests,
	api.CodeUnavailable:  http.StatusServiceUnavailable,
	api.CodeFenced:       http.StatusServiceUnavailable,
	api.CodeDeadline:     http.StatusGatewayTimeout,
	api.CodeCanceled:     httpio.StatusClientClosed,
	api.CodeFunction:     http.StatusBadGateway,
}

// statusOf maps a code to its HTTP status.
func statusOf(code api.Code) int { return cmp.Or(statuses[code], http.StatusInternalServerError) }

// internalError is all that tenants learn about an unexpected error.
const internalError = "internal error; see the log of the scheduler"

// isInternal reports whether an error is of no kind that callers know.
func isInternal(err error) bool {
	status, _, _ := describeError(http.Header{}, "", err)
	return status == http.StatusInternalServerError
}

// writeError responds with an error of the gateway itself.
func writeError(w http.ResponseWriter, id string, err error) {
	status, e, retryMs := describeError(w.Header(), id, err)
	writeFailure(w, status, e, retryMs)
}

// describeError maps an error to a response, and sets the headers that its status needs.
func describeError(h http.Header, id string, err error) (status int, e Error, retryMs int64) {
	e = Error{Code: api.CodeOf(err), Message: err.Error(), RequestID: id, NotStarted: errors.As(err, new(notStarted))}
	if d, ok := errors.AsType[detailed](err); ok {
		e.Detail, _ = json.Marshal(d.detail) // without it, the message remains
	}
	status = statusOf(e.Code)
	switch {
	case errors.Is(err, ErrUnauthorized):
		h.Set("WWW-Authenticate", `Bearer realm="rubato"`)
		e.Code, status = api.CodeDenied, http.StatusUnauthorized
	case errors.Is(err, ErrForbidden):
		e.Code, status = api.CodeDenied, http.StatusForbidden
	case httpio.IsTooLarge(err):
		e.Code, status = api.CodeTooLarge, http.StatusRequestEntityTooLarge
	case errors.Is(err, api.ErrNoSpace):
		status = http.StatusInsufficientStorage
	}
	if m, ok := errors.AsType[*httpevent.MethodError](err); ok {
		h.Set("Allow", m.Allow)
		status = http.StatusMethodNotAllowed
	}
	return status, e, RetryMs(err)
}

// cutOffRetryMs is when a caller should retry what needs the link to the hub. Clients that retry, like package client,
// do not wait that long, so they report the reason at once.
const cutOffRetryMs = 30_000

func writeFailure(w http.ResponseWriter, status int, e Error, retryMs int64) {
	b, _ := json.Marshal(e) // cannot fail: e has only strings and valid JSON
	httpio.WriteError(w, status, append(b, '\n'), retryMs)
}
