package api

import (
	"regexp"
	"slices"
	"strings"
)

var (
	originRE = regexp.MustCompile(`^[A-Za-z][A-Za-z0-9+.-]*://[^/?#@*\s]+$`)
	// fieldRE also fits methods and "*".
	fieldRE = regexp.MustCompile(`^[A-Za-z0-9*_-]+$`)
)

// maxAge is the longest time that browsers cache a CORS preflight, in seconds.
const maxAge = 86400

// IsOrigin reports whether s can be in a list of allowed origins.
func IsOrigin(s string) bool { return s == "*" || originRE.MatchString(s) }

func (h *HTTP) validate() error {
	v := Validator{Prefix: "http "}
	named := false
	for _, o := range h.Origins {
		v.Require(IsOrigin(o),
			"origin %q: want one like https://www.example.org, without a path, or *", clip(o))
		named = named || o != "*"
	}
	v.Require(named || !h.Credentials, "credentials: want the names of the origins, because with * any page could "+
		"use the cookies of its visitors")
	for _, name := range slices.Concat(h.Methods, h.Headers, h.Exposed) {
		v.Require(fieldRE.MatchString(name), "method or header %q: want a name or *", clip(name))
	}
	for _, name := range h.CallerHeaders {
		v.Require(fieldRE.MatchString(name) && name != "*" && !strings.EqualFold(name, "Host"),
			"caller header %q: want the name of a header other than Host", clip(name))
	}
	v.Require(h.MaxAgeSeconds >= 0 && h.MaxAgeSeconds <= maxAge,
		"max_age_seconds %d: want 0-%d", h.MaxAgeSeconds, maxAge)
	return v.Err()
}
