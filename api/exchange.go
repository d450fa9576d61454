package api

import "strings"

// HTTPHeader has the form of http.Header.
type HTTPHeader = map[string][]string

// HTTPRequest is the head of a request to a web server, as the server gets it. The invocation's payload is the body, or
// its beginning. Nobody changes it once the gateway has made it.
type HTTPRequest struct {
	Method string     `msgpack:"m"`
	Target string     `msgpack:"t"` // path and query, percent-encoded
	Host   string     `msgpack:"o"`
	Header HTTPHeader `msgpack:"h"`
	// Trailer has the trailers of a complete body, or the announced names of a streamed one.
	Trailer HTTPHeader `msgpack:"tr,omitempty"`
	// Length is that of the whole body, or -1 if it is not known.
	Length int64 `msgpack:"l,omitempty"`
	// Streamed: the gateway sends the rest of the body to the node, see wire.Pull.
	Streamed bool `msgpack:"s,omitempty"`
	// Upgrade is the protocol that the caller asks for, like "websocket", or empty.
	Upgrade string `msgpack:"u,omitempty"`
	// GRPC: the server gets the request over HTTP/2.
	GRPC bool `msgpack:"g,omitempty"`
}

// Duplex reports whether the caller sends more than the call has. Such a call cannot run on two nodes. r may be nil.
func (r *HTTPRequest) Duplex() bool { return r != nil && (r.Streamed || r.Upgrade != "") }

// HTTPResponse is the head of a web server's response.
type HTTPResponse struct {
	Status int        `msgpack:"s"`
	Header HTTPHeader `msgpack:"h"`
	// Trailer has the trailers, if the body is complete.
	Trailer HTTPHeader `msgpack:"tr,omitempty"`
}

// Headers that only Rubato sets. Gateways and nodes remove all that begin with ReservedHeaderPrefix from requests.
const (
	ReservedHeaderPrefix = "X-Rubato-"
	// RemoteAddrHeader has the caller's IP address.
	RemoteAddrHeader = ReservedHeaderPrefix + "Remote-Addr"
	// InputsHeader names the directory with the call's inputs.
	InputsHeader = ReservedHeaderPrefix + "Inputs"
)

// IsReservedHeader reports whether callers must not set a header. WSGI and CGI do not distinguish '_' from '-'.
func IsReservedHeader(name string) bool {
	n := len(ReservedHeaderPrefix)
	return len(name) >= n && strings.EqualFold(strings.ReplaceAll(name[:n], "_", "-"), ReservedHeaderPrefix)
}
