package gateway

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"maps"
	"net/http"
	"regexp"
	"slices"
	"strings"

	"github.com/rubato-faas/rubato/api"
)

// A function may identify its users by any header, such as X-Api-Key or a proxy's X-Auth-Request-User. Such headers are
// recognized by name. A header that differs between the attempts of one call must not count: the retry would run as
// another call.
var (
	callerRE = regexp.MustCompile(`(?i)(^|-)(` +
		`(auth|user|account|customer|consumer|session|login|email|principal|identity)[^-]*|` +
		`[^-]*(key|token|secret|cert)|dn)(-|$)`)
	volatileRE = regexp.MustCompile(`(?i)^sec-|^(idempotency|x-affinity)-key$|(^|-)` +
		`(agent|time|timestamp|date|nonce|sign|signature|csrf|xsrf|captcha|recaptcha|jwt)(-|$)`)
)

// identifiesCaller reports whether a header identifies the caller, by the words of its name.
func identifiesCaller(name string) bool {
	return callerRE.MatchString(name) && !volatileRE.MatchString(name)
}

// identifies reports whether a header identifies the callers of this request's function.
func (v *urlRequest) identifies(header string) bool {
	isNamed := func(name string) bool { return strings.EqualFold(name, header) }
	byFunction := v.fn.HTTP != nil && slices.ContainsFunc(v.fn.HTTP.CallerHeaders, isNamed)
	return header == "Authorization" || header == "Cookie" || identifiesCaller(header) || byFunction
}

// identify scopes an idempotency key to its caller, and fingerprints the request: events are never equal, since they
// hold the time. Callers who differ in an identifying header get different keys, so that nobody gets another caller's
// result. Keep the bytes that are hashed: during an upgrade, the attempts of one call can reach gateways of two
// releases.
func (v *urlRequest) identify(r *http.Request, inv *api.Invocation, body []byte) {
	who, what := sha256.New(), sha256.New()
	h := r.Header.Clone()
	if v.bearer { // it has the gateway's token
		h.Del("Authorization")
	}
	extractTokens(who, what, h, v.identifies)
	for _, name := range slices.Sorted(maps.Keys(h)) {
		if name != "Authorization" && name != "Cookie" && v.identifies(name) {
			fmt.Fprintf(who, "%q %q ", name, h[name])
		}
	}
	if !v.bearer {
		fmt.Fprintf(who, "%q", h.Values("Authorization"))
	}
	fmt.Fprintf(who, "%q %s", h.Values("Cookie"), inv.IdemKey)
	inv.IdemKey = "http-" + hex.EncodeToString(who.Sum(nil))
	fmt.Fprintf(what, "%s %q %q %q ", r.Method, v.path, r.URL.RawQuery, h.Get("Content-Type"))
	what.Write(body)
	inv.Same = hex.EncodeToString(what.Sum(nil))
}
