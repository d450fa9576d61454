package wire

import (
	"time"

	"github.com/rubato-faas/rubato/api"
)

// KindNested is the kind of a Query with a NestedRequest. Its reply is a NestedResponse.
const KindNested = "nested"

// KindNestedAgain is the kind of a Query with a NestedRequest that has got neither probes nor a response. Arg is the
// epoch of the leader that it was first sent to. The reply is the NestedResponse, or has only a Code if the leader has
// none to give.
const KindNestedAgain = "nested-again"

const (
	// NestedProbeInterval is how often a scheduler sends a NestedProbe while it serves a request.
	NestedProbeInterval = 500 * time.Millisecond
	// NestedTimeout is the silence after which either side considers the other lost.
	NestedTimeout = 10 * time.Second
	// MaxNestedHeadBytes limits the target and the headers of a NestedRequest. A larger one is rejected.
	MaxNestedHeadBytes = 64 << 10
)

// NestedRequest is an HTTP request of a function, which its node passes to the leader's gateway.
type NestedRequest struct {
	// ID names the request in probes, and in the keys of its stored bodies.
	ID   string `msgpack:"i"`
	Node string `msgpack:"n"`
	// Tenant, Function and Version are the caller's. Depth is api.Invocation.Depth of the call that it works on.
	Tenant   string `msgpack:"t"`
	Function string `msgpack:"f"`
	Version  uint64 `msgpack:"v"`
	Depth    int    `msgpack:"d"`
	// Parent is the ID of that call, if the node can tell.
	Parent string `msgpack:"p,omitempty"`
	// Group is what an asynchronous call joins.
	Group *api.Group `msgpack:"g,omitempty"`

	Method string         `msgpack:"m"`
	Target string         `msgpack:"u"` // path and query, percent-encoded
	Header api.HTTPHeader `msgpack:"h"`
	Body   NestedBody     `msgpack:"b"`
}

// NestedResponse is the gateway's response. Code and Message are set instead if there is none; they have the keys of
// QueryReply.
type NestedResponse struct {
	Code    api.Code       `msgpack:"c"`
	Message string         `msgpack:"m"`
	Status  int            `msgpack:"s"`
	Header  api.HTTPHeader `msgpack:"h"`
	Body    NestedBody     `msgpack:"b"`
	// Joined confirms NestedRequest.Group.
	Joined bool `msgpack:"j,omitempty"`
}

// NestedBody is a body of at most api.MaxPayloadBytes. One above api.InlineBytes is Stored: see objectstore.PutNested.
type NestedBody struct {
	Data   []byte `msgpack:"d,omitempty"`
	Stored bool   `msgpack:"s,omitempty"`
}

// NestedProbe tells a node that a scheduler still serves its request. The Reply has api.CodeNotFound if the function
// no longer waits for the response.
type NestedProbe struct {
	ID string `msgpack:"i"`
}
