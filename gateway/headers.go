package gateway

import (
	"net/http"
	"strings"
)

// copyResponseHeader copies the headers of a function's response that may reach the caller. It leaves out
// Content-Length, which depends on how the body is sent.
func (v *visit) copyResponseHeader(to, from http.Header) {
	drop := hops(from)
	for k, values := range from {
		switch {
		case drop[k] || gatewaysOwn[k]:
		case shares(v.fn.HTTP) && strings.HasPrefix(k, "Access-Control-"): // the settings decide
		case k == "Vary":
			to[k] = append(to[k], values...)
		default:
			to[k] = values
		}
	}
	if to.Get("X-Content-Type-Options") == "" {
		to.Set("X-Content-Type-Options", "nosniff") // text that users sent must not become a page
	}
}

// gatewaysOwn are headers that a function cannot set. The gateway sets the first ones. The others would change how
// browsers treat all functions of the gateway, which share its host name.
var gatewaysOwn = map[string]bool{
	"Content-Length": true, "X-Request-Id": true, "X-Call-Id": true, "X-Start-Time": true,
	"Alt-Svc": true, "Clear-Site-Data": true, "Service-Worker-Allowed": true, "Strict-Transport-Security": true,
}
