// Package httpstatus reads the HTTP status in the result of a handler. A node does that once for each call, and sends
// the number to its zone. It is safe for concurrent use.
package httpstatus

import (
	"bytes"
	"encoding/json"
	"encoding/json/jsontext"
	"strconv"
	"strings"
)

// The statuses that cores need, since they must not import net/http.
const (
	OK               = 200
	tooManyRequests  = 429
	FirstServerError = 500
	Unavailable      = 503
	last             = 599
)

// OfResult returns the status that a handler's result asks for: its top-level statusCode, as a number or as text. Any
// other result is a plain body, and has the status OK. A streamed body may follow the JSON object.
func OfResult(result []byte) int {
	const name = "statusCode"
	if !bytes.Contains(result, []byte(name)) { // far faster than decoding
		return OK
	}
	dec := jsontext.NewDecoder(bytes.NewBuffer(result),
		jsontext.AllowDuplicateNames(true), jsontext.AllowInvalidUTF8(true))
	if first, err := dec.ReadToken(); err != nil || first.Kind() != '{' {
		return OK
	}
	for dec.PeekKind() == '"' {
		key, err := dec.ReadToken()
		isStatus := err == nil && key.String() == name
		value, err := dec.ReadValue()
		if err != nil {
			return OK
		}
		if isStatus {
			return parse(value)
		}
	}
	return OK
}

func parse(value []byte) int {
	status, err := strconv.Atoi(string(bytes.Trim(value, `"`)))
	if err != nil || status < OK || status > last {
		return OK
	}
	return status
}

// AsksForRetry reports whether a status tells the sender of an event that it was not handled, and may be later.
func AsksForRetry(status int) bool { return status == tooManyRequests || status >= FirstServerError }

// HasRetryAfter reports whether a response has the header Retry-After. With that and the status Unavailable, a healthy
// server sheds load.
func HasRetryAfter[V any](header map[string]V) bool {
	for name := range header {
		if strings.EqualFold(name, "Retry-After") {
			return true
		}
	}
	return false
}

// ResultHasRetryAfter is HasRetryAfter for the result of a handler.
func ResultHasRetryAfter(result []byte) bool {
	var decoded struct {
		Headers, MultiValueHeaders map[string]json.RawMessage
	}
	err := json.NewDecoder(bytes.NewReader(result)).Decode(&decoded) // a streamed body may follow
	return err == nil && (HasRetryAfter(decoded.Headers) || HasRetryAfter(decoded.MultiValueHeaders))
}
