package setting

import (
	"reflect"
	"slices"

	"github.com/rubato-faas/rubato/api"
)

// Marks are the Boolean controls that a function gets when it is created. A mark lets a release change a default
// without changing the functions that are already deployed. Its row gives it a flag, a key in app.yaml, the routes
// /v1/functions/{name}/KEY, an audit record, and its place in backups.
var Marks = []*Setting{EagerForwarding, {
	Key: "finish-abandoned", Field: "FinishAbandoned", Log: 9, Label: "Finishing of abandoned calls",
	Help: "let a handler run to its end if its caller gives up; a call with an idempotency key always does" + markDefault,
}, {
	Key: "forward-first-calls", Field: "ForwardFirstCalls", Log: 9, Label: "Forwarding of first calls from edge zones",
	Help: "with --eager-forwarding, let even a site's first call go to a faster zone, if it has worked there for " +
		"other sites" + markDefault,
}}

// EagerForwarding is older than the table, and has its own fields in the replicated log.
var EagerForwarding = &Setting{
	Key: "eager-forwarding", Field: "EagerForwarding", Log: 8, Label: "Eager forwarding from edge zones",
	Help: "let edge zones send calls to a faster zone from the second call on; with false, they do so only for frequent " +
		"calls" + markDefault,
}

const markDefault = " (default: unchanged; true for a new function)"

// Mark returns the row of Marks with this key, or nil.
func Mark(key string) *Setting {
	if slices.Contains(Marks, byKey[key]) {
		return byKey[key]
	}
	return nil
}

// IsOn reports whether c has the mark s.
func (s *Setting) IsOn(c *api.Controls) bool {
	return reflect.ValueOf(c).Elem().FieldByIndex(s.index).Bool()
}

// Turn turns the mark s on or off in c.
func (s *Setting) Turn(c *api.Controls, on bool) {
	reflect.ValueOf(c).Elem().FieldByIndex(s.index).SetBool(on)
}
