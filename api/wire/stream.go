package wire

import (
	"fmt"
	"strings"
	"time"

	"github.com/rubato-faas/rubato/api"
)

// A call whose response or request is streamed completes early, and its completion names the node. From then on the
// gateway sends requests to that node, which replies once to each. The zone's leader takes no part, so a stream
// survives a failover.

// StreamWindow is how many chunks of a stream are in flight in each direction. Each has up to api.InlineBytes.
const StreamWindow = 4

// Limits of Pull.Wait.
const (
	MinPullWait = time.Second
	MaxPullWait = 5 * time.Second
)

// Pull asks a node for the next chunk of a response or, with Push, gives it the next one of a request. The fields after
// Stop are only for nodes that have set Exchange. These reply to a repeated request as they did to the first.
type Pull struct {
	Node string `msgpack:"n"` // for the scheduler of another zone, which relays the request
	ID   string `msgpack:"i"`
	N    int    `msgpack:"p"`           // number of the chunk, from 0 in each direction
	Stop bool   `msgpack:"s,omitempty"` // the caller has disconnected

	// WaitMs is how long the node waits for data before it replies with an empty chunk; 0 means 2 s.
	WaitMs int64 `msgpack:"w,omitempty"`
	// Push: the node replies when the function has read Data. End marks the last chunk, which has the trailers.
	Push    bool           `msgpack:"u,omitempty"`
	Data    []byte         `msgpack:"d,omitempty"`
	End     bool           `msgpack:"e,omitempty"`
	Trailer api.HTTPHeader `msgpack:"tr,omitempty"`
	// Probe only asks whether the node still holds the request with this N and Push.
	Probe bool `msgpack:"pb,omitempty"`
	// Proof is Response.StreamProof. The hub's relay checks it.
	Proof string `msgpack:"pf,omitempty"`
}

// Wait returns WaitMs within its limits.
func (p *Pull) Wait() time.Duration {
	if p.WaitMs <= 0 {
		return 2 * time.Second
	}
	return time.Duration(min(p.WaitMs, MaxPullWait.Milliseconds())) * time.Millisecond
}

// Chunk is the reply to Pull. It is empty if the function has written nothing for a while.
type Chunk struct {
	Data []byte `msgpack:"d"`
	End  bool   `msgpack:"e,omitempty"`
	Err  string `msgpack:"x,omitempty"` // why the stream is not complete
	// Code classifies Err. Unreachable: a relay has found no subscriber for the node.
	Code        api.Code `msgpack:"c,omitempty"`
	Unreachable bool     `msgpack:"un,omitempty"`
	// Head comes with or before the first data, unless the completion had it. Trailer comes with End.
	Head    *api.HTTPResponse `msgpack:"h,omitempty"`
	Trailer api.HTTPHeader    `msgpack:"tr,omitempty"`
	// Pending is the reply to Probe.
	Pending bool `msgpack:"pe,omitempty"`
}

// StreamState marks a completion that is about a stream, whose call has completed before. Nodes send it once, and only
// if Run.Exchange was set. Its ID is AfterID of the call's, and its RunMs is the time to the last byte so far.
type StreamState uint8

const (
	// StreamClosed is the end of a stream. Its Echo is empty if its time says nothing about the function's work.
	StreamClosed StreamState = iota + 1
	// StreamIdle frees the slot of a stream that goes on. StreamClosed follows.
	StreamIdle
)

// AfterID names what a function does after a call's completion, in reports and completions.
func AfterID(id string) string { return id + afterSuffix }

// CallID reverses AfterID.
func CallID(afterID string) string { return strings.TrimSuffix(afterID, afterSuffix) }

const afterSuffix = "/after"

// ConnectionsID names, in reports, the share of a slot that the idle connections of a sandbox take. It is no call.
func ConnectionsID(node string, sandbox uint64) string {
	return AfterID(fmt.Sprintf("%s%s-%d", connectionsPrefix, node, sandbox))
}

// IsConnections reports whether id is a ConnectionsID of the node.
func IsConnections(id, node string) bool {
	rest, ok := strings.CutPrefix(id, connectionsPrefix)
	return ok && strings.HasPrefix(rest, node) && strings.HasSuffix(rest, afterSuffix)
}

const connectionsPrefix = "connections-"
