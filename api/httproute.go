package api

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"
)

// The values of Extras.EventFormat: the payload formats of Amazon API Gateway.
const (
	// EventFormat1 is that of REST APIs.
	EventFormat1 = "1.0"
	// EventFormat2 is that of HTTP APIs and of Lambda's function URLs, and the default.
	EventFormat2 = "2.0"
)

const (
	// MaxRoutes limits Extras.Routes. A function with more is rejected.
	MaxRoutes = 128
	// AnyMethod is the method of a route that takes all methods.
	AnyMethod = "ANY"
)

var (
	routeMethods = []string{"GET", "HEAD", "POST", "PUT", "PATCH", "DELETE", "OPTIONS", AnyMethod}
	// literalRE has neither ':' at the start nor '*', which are the parameters of other routers. It uses no Unicode
	// classes: they change with Go's releases, and replicas must agree on what is valid.
	literalRE   = regexp.MustCompile(`^([\w.~!$&'()+,=@-]|[^[:ascii:]])([\w.~!$&'()+,=@:-]|[^[:ascii:]])*$`)
	parameterRE = regexp.MustCompile(`^\{([\w.-]+)(\+?)\}$`)
)

// SplitRoute returns the method of one of Extras.Routes in upper case, and its pattern. An empty pattern means every
// path.
func SplitRoute(route string) (method, pattern string) {
	method, pattern, _ = strings.Cut(strings.TrimSpace(route), " ")
	return strings.ToUpper(method), strings.TrimSpace(pattern)
}

// CheckRoute reports whether route can be one of Extras.Routes.
func CheckRoute(route string) error {
	bad := func(want string) error { return fmt.Errorf("%w: route %q: want %s", ErrInvalid, clip(route), want) }
	method, pattern := SplitRoute(route)
	switch {
	case len(route) > maxText || !utf8.ValidString(route):
		return bad(fmt.Sprintf("at most %d bytes of UTF-8", maxText))
	case !slices.Contains(routeMethods, method):
		return bad(`a method and a path, like "GET /items/{id}"; the methods are ` + strings.Join(routeMethods, ", "))
	case pattern == "" || pattern == "/":
		return nil
	case pattern[0] != '/':
		return bad(`a path that begins with "/"`)
	}
	var names []string
	segments := strings.Split(strings.TrimSuffix(pattern[1:], "/"), "/")
	for i, s := range segments {
		switch found := parameterRE.FindStringSubmatch(s); {
		case found == nil && (!literalRE.MatchString(s) || s == "." || s == ".."):
			return bad(fmt.Sprintf("a name, {NAME} or {NAME+} between slashes, not %q", clip(s)))
		case found == nil:
		case found[2] != "" && i < len(segments)-1:
			return bad(s + " only at the end")
		case slices.Contains(names, found[1]):
			return bad("different names for its parameters")
		default:
			names = append(names, found[1])
		}
	}
	return nil
}

var eventHeaderRE = regexp.MustCompile(`^(?:[\w.-]+|\*)$`)

func (e *Extras) validateRoutes(v *Validator) {
	v.Require(e.EventFormat == "" || e.EventFormat == EventFormat1 || e.EventFormat == EventFormat2,
		"event format %q: want %s or %s", clip(e.EventFormat), EventFormat1, EventFormat2)
	v.Require(e.EventFormat != EventFormat1 || e.Web == nil,
		"event format %s: a web server gets requests, not events", EventFormat1)
	for _, name := range e.EventHeaders[:min(len(e.EventHeaders), maxOrigins)] {
		v.Require(eventHeaderRE.MatchString(name), "event header %q: want one name, such as X-GitHub-Event, or *",
			clip(name))
	}
	v.Require(len(e.Routes) <= MaxRoutes, "%d routes: want at most %d", len(e.Routes), MaxRoutes)
	for _, route := range e.Routes[:min(len(e.Routes), MaxRoutes)] {
		v.Add(CheckRoute(route))
	}
}
