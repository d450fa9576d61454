package callers

import (
	"strings"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
)

// NodeToAck returns the node that may forget a call when its result is stored. It returns "" if the node is in another
// zone, or may still get the call once more, which it would run again. Such a node repeats its completion, and the
// leader acknowledges that.
func NodeToAck(a *wire.Response, zone string) (node string) {
	if a.SentAgain || a.Timing.Zone != zone {
		return ""
	}
	return a.Timing.Node
}

// idKeyPrefix begins the keys of KeyedByID. No header can have it.
const idKeyPrefix = "id\n"

// HasOwnKey reports whether a call has an idempotency key from its caller.
func HasOwnKey(inv *api.Invocation) bool {
	return inv.Keyed != nil && !strings.HasPrefix(inv.IdemKey, idKeyPrefix)
}

// KeyedByID returns a copy of an asynchronous call with its ID as an idempotency key, for forwarding. The other zone's
// node forgets a result before the record is written here. With a key, the schedulers of both zones keep it, so the
// call does not run again if this leader fails.
func KeyedByID(inv *api.Invocation) *api.Invocation {
	keyed := *inv
	keyed.IdemKey = idKeyPrefix + inv.ID
	keyed.Keyed = api.NewKeyed(&api.Invocation{Tenant: inv.Tenant, Function: inv.Function, IdemKey: keyed.IdemKey})
	return &keyed
}
