package gateway

import (
	"net/http"
	"strings"

	"github.com/rubato-faas/rubato/api"
)

// At Cloudflare, the network tells a Worker who calls it, in headers such as CF-Connecting-IP and CF-IPCountry. Workers
// decide access by them, so a visitor must not be able to write them here either. Other functions are not written for
// that guarantee, and get these headers unchanged.

// isWorker reports whether a function is a module with a fetch handler, or runs Cloudflare's runtime.
func isWorker(fn *api.Function) bool {
	if fn.Web == nil {
		return false
	}
	isFetchHandler := fn.Web.Command == "" && fn.Interpreter == "nodejs"
	return isFetchHandler || strings.Contains(fn.Web.Command, "workerd")
}

// cloudflareCredentials are the CF-* headers that a visitor may send, since the Worker verifies them itself.
var cloudflareCredentials = map[string]bool{
	"Cf-Access-Client-Id": true, "Cf-Access-Client-Secret": true, "Cf-Access-Jwt-Assertion": true,
	"Cf-Access-Token": true, "Cf-Turnstile-Response": true,
}

// setWorkerHeaders replaces what a visitor claims about itself in h. It keeps what a trusted proxy sends.
func (v *urlRequest) setWorkerHeaders(h http.Header) {
	if !v.trustedPeer {
		for name := range h {
			switch {
			case strings.HasPrefix(name, "Cf-") && !cloudflareCredentials[name]:
				delete(h, name)
			case name == "True-Client-Ip", name == "X-Real-Ip":
				h.Set(name, v.remoteAddr)
			}
		}
	}
	if h.Get("Cf-Connecting-Ip") == "" {
		h.Set("Cf-Connecting-Ip", v.remoteAddr)
	}
}
