package gateway

import (
	"net/http"
	"slices"
	"strings"

	"golang.org/x/net/http/httpguts"
	"golang.org/x/net/publicsuffix"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/base/hosts"
)

// hopByHop are headers about one connection, which no proxy passes on.
var hopByHop = map[string]bool{
	"Connection": true, "Keep-Alive": true, "Proxy-Authenticate": true, "Proxy-Authorization": true,
	"Proxy-Connection": true, "Te": true, "Trailer": true, "Transfer-Encoding": true, "Upgrade": true, "Expect": true,
}

// isHop reports whether a header of h is not passed on: one of hopByHop, or one that Connection names.
func isHop(h http.Header, name string) bool {
	return hopByHop[name] || httpguts.HeaderValuesContainsToken(h["Connection"], name)
}

// headerSetter sets several headers with one allocation. Their names must be canonical.
type headerSetter struct {
	h      http.Header
	values []string
}

func newHeaderSetter(h http.Header, n int) headerSetter { return headerSetter{h, make([]string, 0, n)} }

func (s *headerSetter) set(name, value string) {
	s.values = append(s.values, value)
	s.h[name] = slices.Clip(s.values[len(s.values)-1:])
}

// requestHeader returns what a function gets of a request's headers. It leaves out Content-Length, like
// copyResponseHeader.
func (v *urlRequest) requestHeader(r *http.Request) http.Header {
	h := make(http.Header, len(r.Header)+5)
	for k, values := range r.Header {
		if !isHop(r.Header, k) && !reservedHeader(k) && k != "Content-Length" && (k != "Authorization" || !v.bearer) {
			h[k] = values
		}
	}
	forwardedFor := peerAddr(r)
	if before := strings.Join(h["X-Forwarded-For"], ","); before != "" {
		forwardedFor = before + ", " + forwardedFor
	}
	own := newHeaderSetter(h, 5)
	own.set("X-Forwarded-For", forwardedFor)
	own.set("X-Call-Id", v.callID)
	own.set(api.RemoteAddrHeader, v.remoteAddr)
	if !v.dedicated {
		own.set("X-Forwarded-Prefix", v.prefix)
	}
	switch {
	case h.Get("X-Forwarded-Proto") != "":
	case r.TLS != nil:
		own.set("X-Forwarded-Proto", "https")
	default:
		own.set("X-Forwarded-Proto", "http")
	}
	if isWorker(&v.fn) {
		v.setWorkerHeaders(h)
	}
	v.dropAzureIdentity(h)
	return h
}

// reservedHeader reports whether only Rubato may set a request header. CGI and WSGI do not tell '_' from '-'.
func reservedHeader(name string) bool {
	// gunicorn puts the first two into the environment as they are, if they come from the loopback address.
	return strings.EqualFold(name, "SCRIPT_NAME") || strings.EqualFold(name, "PATH_INFO") ||
		api.IsReservedHeader(name) || strings.EqualFold(strings.ReplaceAll(name, "_", "-"), "X-Forwarded-Prefix")
}

// gatewayHeaders are response headers that the gateway sets.
var gatewayHeaders = map[string]bool{
	"Content-Length": true, "X-Request-Id": true, "X-Call-Id": true, "X-Start-Time": true,
}

// hostWide are response headers that change how browsers treat a whole host. A function can set them only on its
// dedicated host.
var hostWide = map[string]bool{
	"Alt-Svc": true, "Clear-Site-Data": true, "Service-Worker-Allowed": true, "Strict-Transport-Security": true,
}

// copyResponseHeader copies the headers of a function's response that may reach the caller. It leaves out
// Content-Length, which depends on how the body is sent.
func (v *urlRequest) copyResponseHeader(to, from http.Header) {
	for k, values := range from {
		switch {
		case isHop(from, k) || gatewayHeaders[k] || hostWide[k] && !v.dedicated:
		case v.foreign && k == "Set-Cookie":
		case hasCORS(v.fn.HTTP) && strings.HasPrefix(k, "Access-Control-"): // the settings decide
		case k == "Vary":
			to[k] = append(to[k], values...)
		case v.dedicated && confiners[k] != nil:
			for _, value := range values {
				if value = confiners[k](v, value); value != "" {
					to.Add(k, value)
				}
			}
		default:
			to[k] = values
		}
	}
	if v.foreign {
		to.Add("Content-Security-Policy", sandboxPolicy) // browsers enforce the function's own policy as well
	}
	if !v.dedicated && to.Get("X-Content-Type-Options") == "" {
		to.Set("X-Content-Type-Options", "nosniff") // text that users sent must not become a page of the shared host
	}
}

// confiners remove the parts of a header that would affect the hosts of other functions.
var confiners = map[string]func(*urlRequest, string) string{
	"Set-Cookie": (*urlRequest).confineCookie, "Strict-Transport-Security": (*urlRequest).confineHSTS,
	"Clear-Site-Data": (*urlRequest).confineClearing,
}

// confineCookie removes a Domain that includes other functions, so the cookie is for this host only. It also removes
// one that is not literally this host or a parent: browsers accept other spellings, such as percent-encoding.
func (v *urlRequest) confineCookie(cookie string) string {
	parts := strings.Split(cookie, ";")
	attributes := slices.DeleteFunc(parts[1:], func(attribute string) bool {
		name, domain, _ := strings.Cut(strings.ToLower(attribute), "=")
		domain = strings.TrimPrefix(strings.TrimSpace(domain), ".")
		own := domain == v.host || hosts.Below(v.host, domain)
		return strings.TrimSpace(name) == "domain" && (!own || v.names.shared(domain, v.tenant))
	})
	return strings.Join(parts[:1+len(attributes)], ";")
}

// confineHSTS removes includeSubDomains if other functions are below this host.
func (v *urlRequest) confineHSTS(policy string) string {
	if !v.names.shared(v.host, v.tenant) {
		return policy
	}
	return strings.Join(slices.DeleteFunc(strings.Split(policy, ";"), func(directive string) bool {
		return strings.Contains(strings.ToLower(directive), "includesubdomains")
	}), ";")
}

// confineClearing keeps "cookies" out of Clear-Site-Data if other functions are in the same registrable domain, because
// browsers delete the cookies of all of it. The other types are for one origin.
func (v *urlRequest) confineClearing(types string) string {
	if site, err := publicsuffix.EffectiveTLDPlusOne(v.host); err == nil && !v.names.shared(site, v.tenant) {
		return types
	}
	var kept []string
	for t := range strings.SplitSeq(types, ",") {
		switch t = strings.TrimSpace(t); {
		case strings.Contains(t, "*"):
			kept = append(kept, `"cache"`, `"storage"`)
		case !strings.Contains(strings.ToLower(t), "cookies"):
			kept = append(kept, t)
		}
	}
	return strings.Join(kept, ", ")
}
