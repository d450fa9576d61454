// Package httpstatus recognizes server errors in the results of handlers. Nodes and zone schedulers use it for each
// call, so it decodes only those errors. It is safe for concurrent use.
package httpstatus

import (
	"bytes"
	"encoding/json"
	"regexp"
	"strings"
)

// FirstServerError is the lowest HTTP status of a server error.
const FirstServerError = 500

// headBytes is how much of a result is searched. Handlers name the status first.
const headBytes = 64

var serverError = regexp.MustCompile(`"statusCode": *"?5`)

// IsServerError reports whether the gateway turns a handler's result into an HTTP status of 500 or more.
func IsServerError(result []byte) bool {
	return serverError.Match(result[:min(len(result), headBytes)])
}

// statusUnavailable is 503. Cores must not import net/http.
const statusUnavailable = 503

// IsRetryLater reports whether a response is a 503 with Retry-After. With that, a healthy server sheds load.
func IsRetryLater(status int, header map[string][]string) bool {
	return status == statusUnavailable && hasRetryAfter(header)
}

// ResultIsRetryLater is IsRetryLater for the result of a handler.
func ResultIsRetryLater(result []byte) bool {
	if !IsServerError(result) || !bytes.Contains(result[:min(len(result), headBytes+2)], []byte("503")) {
		return false
	}
	var decoded struct {
		StatusCode                 json.Number
		Headers, MultiValueHeaders map[string]json.RawMessage
	}
	err := json.NewDecoder(bytes.NewReader(result)).Decode(&decoded) // a streamed body may follow
	return err == nil && decoded.StatusCode == "503" &&
		(hasRetryAfter(decoded.Headers) || hasRetryAfter(decoded.MultiValueHeaders))
}

func hasRetryAfter[V any](header map[string]V) bool {
	for name := range header {
		if strings.EqualFold(name, "Retry-After") {
			return true
		}
	}
	return false
}
