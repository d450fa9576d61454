package lambda

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/base/sigv4"
	"github.com/rubato-faas/rubato/internal/gateway"
	"github.com/rubato-faas/rubato/internal/gateway/internal/httpio"
)

// awsError is an error with a type that its code does not imply.
type awsError struct {
	status int
	kind   string
	error
}

func (e awsError) Unwrap() error { return e.error }

// errorTypes has the types of errors that clients know. They retry a request after 429 and after 5xx.
var errorTypes = map[api.Code]awsError{
	api.CodeInvalid:      {status: http.StatusBadRequest, kind: "InvalidParameterValueException"},
	api.CodeNotFound:     {status: http.StatusNotFound, kind: "ResourceNotFoundException"},
	api.CodeExists:       {status: http.StatusConflict, kind: "ResourceConflictException"},
	api.CodeMismatch:     {status: http.StatusConflict, kind: "ResourceConflictException"},
	api.CodePrecondition: {status: http.StatusConflict, kind: "ResourceConflictException"}, // of too many concurrent changes
	api.CodeTooLarge:     {status: http.StatusRequestEntityTooLarge, kind: "RequestTooLargeException"},
	api.CodeDenied:       {status: http.StatusForbidden, kind: "AccessDeniedException"},
	api.CodeOverloaded:   {status: http.StatusTooManyRequests, kind: "TooManyRequestsException"},
	api.CodeDeadline:     {status: http.StatusTooManyRequests, kind: "TooManyRequestsException"},
	api.CodeUnavailable:  {status: http.StatusServiceUnavailable, kind: "ServiceException"},
	api.CodeFenced:       {status: http.StatusServiceUnavailable, kind: "ServiceException"},
	api.CodeCanceled:     {status: httpio.StatusClientClosed, kind: "ServiceException"},
}

// writeError responds with an error as AWS Lambda does.
func writeError(w http.ResponseWriter, id string, err error) {
	e, ok := errorTypes[api.CodeOf(err)]
	if !ok {
		e = awsError{status: http.StatusInternalServerError, kind: "ServiceException"}
	}
	switch {
	case errors.As(err, &e):
	case errors.Is(err, sigv4.ErrMissing):
		e = awsError{status: http.StatusForbidden, kind: "MissingAuthenticationTokenException"}
	case errors.Is(err, sigv4.ErrIncomplete):
		e = awsError{status: http.StatusBadRequest, kind: "IncompleteSignatureException"}
	case errors.Is(err, gateway.ErrUnauthorized):
		e = awsError{status: http.StatusForbidden, kind: "InvalidSignatureException"}
	case errors.Is(err, gateway.ErrForbidden):
		e = awsError{status: http.StatusForbidden, kind: "AccessDeniedException"}
	}
	writeFailure(w, id, e, &wire.Response{Message: err.Error(), RetryMs: gateway.RetryMs(err)})
}

func writeFailure(w http.ResponseWriter, id string, e awsError, a *wire.Response) {
	h := w.Header()
	h.Set("X-Amzn-RequestId", id)
	h.Set("X-Amzn-ErrorType", e.kind)
	doc := map[string]string{"Type": "User", "Message": a.Message}
	switch {
	case a.Limited && e.status == http.StatusTooManyRequests:
		doc["Reason"] = "ReservedFunctionConcurrentInvocationLimitExceeded"
	case e.status == http.StatusTooManyRequests:
		doc["Reason"] = "ConcurrentInvocationLimitExceeded"
	case e.status >= 500:
		doc["Type"] = "Service"
	}
	b, _ := json.Marshal(doc) // cannot fail: it has only strings
	httpio.WriteError(w, e.status, b, a.RetryMs)
}

// checkRevision fails if a request names another revision than the current one of a function or alias.
func checkRevision(named, kind, name, current string) error {
	if named == "" || named == current {
		return nil
	}
	return awsError{http.StatusPreconditionFailed, "PreconditionFailedException",
		fmt.Errorf("%w: RevisionId %.80q: %s %s has revision %s now", api.ErrInvalid, named, kind, name, current)}
}
