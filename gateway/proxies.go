package gateway

import (
	"net"
	"net/http"
)

// peerAddr returns the IP address at the other end of a request's connection.
func peerAddr(r *http.Request) string {
	host, _, err := net.SplitHostPort(r.RemoteAddr)
	if err != nil {
		return r.RemoteAddr
	}
	return host
}
