package gateway

import (
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/rubato-faas/rubato/api"
)

// CORS: browsers let a page of another origin read a function's responses only if the function's settings allow that
// origin. Without such settings the gateway adds nothing, and the function may handle CORS itself.

// hasCORS reports whether the gateway decides which pages may call the function.
func hasCORS(s *api.HTTP) bool { return s != nil && len(s.Origins) > 0 }

func allows(s *api.HTTP, origin string) bool {
	return hasCORS(s) && origin != "" && (slices.Contains(s.Origins, "*") || named(s, origin))
}

func named(s *api.HTTP, origin string) bool {
	return slices.ContainsFunc(s.Origins, func(o string) bool { return strings.EqualFold(o, origin) })
}

// isPreflight reports whether r is a CORS preflight request.
func isPreflight(r *http.Request) bool {
	return r.Method == http.MethodOptions && r.Header.Get("Origin") != "" &&
		r.Header.Get("Access-Control-Request-Method") != ""
}

// setCORS sets the headers for the browser. Without a list of methods or headers, the allowed pages may use all.
func setCORS(h http.Header, r *http.Request, s *api.HTTP, preflight bool) {
	if !hasCORS(s) {
		return
	}
	h.Add("Vary", "Origin")
	origin := r.Header.Get("Origin")
	if !allows(s, origin) {
		return
	}
	if named(s, origin) {
		h.Set("Access-Control-Allow-Origin", origin)
		if s.Credentials { // never for "*": any page could then use its visitors' cookies
			h.Set("Access-Control-Allow-Credentials", "true")
		}
	} else {
		h.Set("Access-Control-Allow-Origin", "*")
	}
	if !preflight {
		if len(s.Exposed) > 0 {
			h.Set("Access-Control-Expose-Headers", strings.Join(s.Exposed, ", "))
		}
		return
	}
	h.Add("Vary", "Access-Control-Request-Method, Access-Control-Request-Headers")
	list := func(name string, allowed []string, asked string) {
		if len(allowed) > 0 && !slices.Contains(allowed, "*") {
			asked = strings.Join(allowed, ", ")
		}
		if asked != "" {
			h.Set(name, asked)
		}
	}
	list("Access-Control-Allow-Methods", s.Methods, r.Header.Get("Access-Control-Request-Method"))
	list("Access-Control-Allow-Headers", s.Headers, r.Header.Get("Access-Control-Request-Headers"))
	if s.MaxAgeSeconds > 0 {
		h.Set("Access-Control-Max-Age", strconv.Itoa(s.MaxAgeSeconds))
	}
}
