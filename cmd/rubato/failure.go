package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/client"
)

// failure formats an error for the user. A gateway's error gets a more readable form than in logs, which need one line.
func failure(err error) string {
	e, ok := errors.AsType[*client.Error](err)
	if !ok {
		return api.Detail(err) // of a daemon, or of a command that uses NATS itself
	}
	return strings.Replace(err.Error(), e.Error(), formatGatewayError(e), 1)
}

func formatGatewayError(e *client.Error) string {
	s, trace := e.Message, ""
	if len(e.Detail) > 0 {
		what, calls := parseErrorDocument(e.Detail)
		if trace = calls; !strings.Contains(s, what) {
			s += ": " + what
		}
	}
	if strings.Contains(s, "fork/exec") && strings.Contains(s, "permission denied") {
		s += "; if the node's data directory is on a file system mounted with noexec, remount it with exec or use " +
			"another directory"
	}
	if e.Status == http.StatusUnauthorized {
		s += "; set --token or RUBATO_TOKEN (rubato init writes the token to client.env)"
	}
	switch e.Code {
	case api.CodeInvalid, api.CodeNotFound, api.CodeExists: // the message is enough, and nobody searches a log for it
	default:
		status := string(e.Code)
		if e.Status != 0 {
			status = fmt.Sprintf("%d %s", e.Status, e.Code)
		}
		s += fmt.Sprintf(" (%s, id %s)", status, e.RequestID)
	}
	return s + trace
}

// parseErrorDocument returns a function's error and its stack trace, one frame a line. Handlers in Python and
// JavaScript have frames as text, Go has objects.
func parseErrorDocument(detail json.RawMessage) (what, calls string) {
	var doc struct {
		ErrorType, ErrorMessage string
		StackTrace, Trace       []any
	}
	if json.Unmarshal(detail, &doc) != nil || doc.ErrorMessage == "" {
		return string(detail), ""
	}
	if what = doc.ErrorMessage; doc.ErrorType != "" && !strings.HasPrefix(doc.ErrorType, "Runtime.") {
		what = doc.ErrorType + ": " + what
	}
	for _, c := range append(doc.StackTrace, doc.Trace...) {
		if at, ok := c.(map[string]any); ok {
			c = fmt.Sprintf("  %v, line %v, in %v", at["path"], at["line"], at["label"])
		}
		if c != what { // the first line of a stack in JavaScript
			calls += "\n" + strings.TrimRight(fmt.Sprint(c), "\n")
		}
	}
	return what, calls
}
