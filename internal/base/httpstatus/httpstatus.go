// Package httpstatus recognizes server errors in the results of handlers, without decoding them. Nodes and zone
// schedulers use it for each call. It is safe for concurrent use.
package httpstatus

import "regexp"

// FirstServerError is the lowest HTTP status of a server error.
const FirstServerError = 500

// headBytes is how much of a result is searched. Handlers name the status first.
const headBytes = 64

var serverError = regexp.MustCompile(`"statusCode": *"?5`)

// IsServerError reports whether the gateway turns a handler's result into an HTTP status of 500 or more.
func IsServerError(result []byte) bool {
	return serverError.Match(result[:min(len(result), headBytes)])
}
