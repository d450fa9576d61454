// Package httpevent does for a function what Amazon API Gateway does: it matches a request against the function's
// routes, and describes it as the proxy event of a REST API. Gateways and schedules call it. Its functions are pure.
package httpevent

import (
	"fmt"
	"net/url"
	"slices"
	"strings"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/base/httptext"
)

// Default is the key of the route that takes every path, and the name of the only stage. Frameworks remove any other
// stage from paths.
const Default = "$default"

// Route is the route that a request has matched. The zero value takes every path.
type Route struct {
	Method, Pattern string
	// Parameters are the values of the pattern's parameters, with percent-encoding; nil if it has none.
	Parameters map[string]string
}

// Key returns the routeKey of payload format 2.0.
func (r *Route) Key() string {
	if r.Pattern == "" {
		return Default
	}
	return r.Method + " " + r.Pattern
}

// Decoded returns the pathParameters of payload format 2.0.
func (r *Route) Decoded() map[string]string {
	if r.Parameters == nil {
		return nil
	}
	out := make(map[string]string, len(r.Parameters))
	for name, value := range r.Parameters {
		out[name] = httptext.Unescape(value)
	}
	return out
}

// MethodError is an api.ErrInvalid: routes have the request's path, but only with other methods.
type MethodError struct {
	Method, Path string
	Allow        string // the value of that header
}

func (e *MethodError) Error() string {
	return fmt.Sprintf("%v: method %.20s for %.200q: want %s", api.ErrInvalid, e.Method, e.Path, e.Allow)
}

func (e *MethodError) Unwrap() error { return api.ErrInvalid }

// Match returns the most specific of a function's valid routes for a request. path has percent-encoding, and a slash at
// its end does not count. Without routes every request matches. The error is api.ErrNotFound, or a *MethodError.
func Match(routes []string, method, path string) (best Route, _ error) {
	if len(routes) == 0 {
		return best, nil
	}
	var allow []string
	var bestRank string
	for _, route := range routes {
		m, pattern := api.SplitRoute(route)
		parameters, rank, ok := matchPath(pattern, path)
		if !ok {
			continue
		}
		if m != method && m != api.AnyMethod {
			allow = append(allow, m)
		} else if bestRank == "" || rank < bestRank || rank == bestRank && best.Method == api.AnyMethod && m != best.Method {
			best, bestRank = Route{m, pattern, parameters}, rank
		}
	}
	switch {
	case bestRank != "" && (best.Pattern == "" || isPlain(path)):
		return best, nil
	case bestRank == "" && len(allow) > 0:
		slices.Sort(allow)
		return Route{}, &MethodError{method, path, strings.Join(slices.Compact(allow), ", ")}
	}
	return Route{}, fmt.Errorf("%w: the function has no route for %.200q", api.ErrNotFound, path)
}

// The letters of a rank, the most specific first. A rank has one for the whole pattern, then one for each segment.
const (
	literal   = "a"
	parameter = "b"
	greedy    = "c"
	everyPath = "d"
)

// matchPath matches one pattern. Of two patterns, the one with the lower rank is more specific.
func matchPath(pattern, path string) (parameters map[string]string, rank string, ok bool) {
	if pattern == "" {
		return nil, everyPath, true
	}
	set := func(name, value string) {
		if parameters == nil {
			parameters = map[string]string{}
		}
		parameters[strings.Trim(name, "{+}")] = value
	}
	rest := strings.TrimPrefix(path, "/")
	for want := range strings.FieldsFuncSeq(pattern, func(r rune) bool { return r == '/' }) {
		if strings.HasSuffix(want, "+}") {
			set(want, rest)
			return parameters, greedy + rank + greedy, rest != "" && rest[0] != '/'
		}
		var got string
		switch got, rest, _ = strings.Cut(rest, "/"); {
		case want[0] != '{' && isLiteral(got, want):
			rank += literal
		case want[0] == '{' && isOneSegment(got):
			rank += parameter
			set(want, got)
		default:
			return nil, "", false
		}
	}
	return parameters, literal + rank, rest == ""
}

// The server behind a route reads the path again, and must not find another one there. Some decode it before they
// split it, some twice, and some not at all; some take '\' for '/', or drop what follows ';' in a segment.

// isLiteral accepts percent-encoding only where clients need it.
func isLiteral(got, want string) bool {
	return got == want ||
		strings.Contains(got, "%") && httptext.Unescape(got) == want && strings.EqualFold(got, url.PathEscape(want))
}

func decodeTwice(s string) string { return httptext.Unescape(httptext.Unescape(s)) }

func isSeparator(r rune) bool { return r == '/' || r == '\\' }

func isOneSegment(s string) bool {
	s = decodeTwice(s)
	return s != "" && s[0] != ';' && !strings.ContainsFunc(s, isSeparator)
}

// isPlain reports whether a path has neither a dot segment nor a control character, however it is read.
func isPlain(path string) bool {
	path = decodeTwice(path)
	for s := range strings.FieldsFuncSeq(path, isSeparator) {
		if s, _, _ = strings.Cut(s, ";"); s == "." || s == ".." {
			return false
		}
	}
	return !strings.ContainsFunc(path, func(r rune) bool { return r < ' ' })
}
