package setting

import (
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/rubato-faas/rubato/api"
)

// Marks are Boolean controls. A function gets all except Anywhere when it is created, which lets a release change a
// default without changing the functions that are already deployed. A row gives a mark a flag, a key in app.yaml, the
// routes /v1/functions/{name}/KEY, an audit record, and its place in backups.
var Marks = []*Setting{EagerForwarding, {
	Key: "finish-abandoned", Field: "FinishAbandoned", Log: 9, Label: "Finishing of abandoned calls",
	Help: "let a handler run to its end if its caller gives up; a call with an idempotency key always does" + markDefault,
}, {
	Key: "forward-first-calls", Field: "ForwardFirstCalls", Log: 9, Label: "Forwarding of first calls from edge zones",
	Help: "with --eager-forwarding, let even a site's first call go to a faster zone, if it has worked there for " +
		"other sites" + markDefault,
}, Anywhere}

// Anywhere is off unless the function's owner sets it, since Rubato cannot detect that a function needs its site.
var Anywhere = &Setting{
	Key: "anywhere", Field: "Anywhere", Log: 11, Label: "Runs anywhere",
	Help: "the function needs nothing at its caller's site, so a call that would wait for a cold start there may run at " +
		"the hub; a call in flight can fail when the link does (default: unchanged; false for a new function)",
}

// Undecided returns the error about new functions that name neither zones nor Anywhere, although their tenant has a
// site.
func Undecided(functions ...string) error {
	return fmt.Errorf(`%w: the tenant has an edge site, so say where %s may run:
  --only-zone ZONE  only there, for a function that needs a device or data at its site ('*': where a call arrives)
  --anywhere        also at the hub, instead of a cold start at the site; a call in flight can fail when the link does
--anywhere=false starts sandboxes at the site, but still lets calls leave for a faster or less busy zone.
In app.yaml, the keys are only-zone and anywhere`, api.ErrInvalid, strings.Join(functions, ", "))
}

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
