// Package callid derives the IDs of calls that follow from other calls: retries, destinations and resent dead letters.
// Every scheduler derives the same ID, so a step that is repeated after a crash queues no second call. The time
// in an ID also tells which calls a daemon may have forgotten: see Horizon.
package callid

import (
	"crypto/sha256"
	"encoding/base32"
	"strconv"

	"github.com/rubato-faas/rubato/api"
)

// The form of IDs, which are ULIDs in lower case.
const (
	idLen    = 26
	timeLen  = 10
	alphabet = "0123456789abcdefghjkmnpqrstvwxyz"
)

var idEncoding = base32.NewEncoding(alphabet)

// Derive returns the same new ID for the same ID and purpose. It keeps the ID's time, so that IDs sort by the start
// of their chains.
func Derive(id, purpose string) string {
	sum := sha256.Sum256([]byte(purpose + "/" + id))
	derived := idEncoding.EncodeToString(sum[:])[:idLen]
	if len(id) == idLen {
		return id[:timeLen] + derived[timeLen:]
	}
	return derived
}

// markLen is how many characters of an ID Mark replaces.
const markLen = 6

// Mark returns an ID whose end depends on its owner, so that nobody needs to store who owns it. The rest of id must be
// unique by itself.
func Mark(id, owner string) string {
	rest := id[:idLen-markLen]
	return rest + Derive(rest, owner)[:markLen]
}

// Marked reports whether Mark has made id for this owner.
func Marked(id, owner string) bool { return len(id) == idLen && Mark(id, owner) == id }

// ZoneOwner is the owner that marks the IDs of a zone's calls. No function can have this name, which matters because a
// function may poll the calls that have its mark.
func ZoneOwner(zone string) string { return "zone/" + zone }

// Again returns a copy of a call that runs although the call has run: nodes remember results by ID, and schedulers by
// idempotency key. Calls that shared a key still share one.
func Again(inv *api.Invocation, purpose string) *api.Invocation {
	again := *inv
	again.ID, again.Keyed, again.Retry = Derive(inv.ID, purpose), nil, true
	if inv.IdemKey != "" {
		again.IdemKey = api.SHA256([]byte(purpose + "/" + inv.IdemKey))
	}
	return &again
}

// Final returns the ID of a group's final call.
func Final(group string) string { return Derive(group, "then") }

// Retry is the purpose of an asynchronous call's retry number n, counted from 1.
func Retry(n int) string { return "retry" + strconv.Itoa(n) }

// Attempt returns which attempt of the call first has an ID, counted from 1. It returns 0 if none has.
func Attempt(first, id string) int {
	if id == first {
		return 1
	}
	for n := 1; n <= api.MaxRetries; n++ {
		if id == Derive(first, Retry(n)) {
			return n + 1
		}
	}
	return 0
}
