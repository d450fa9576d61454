package api

import (
	"fmt"
	"strconv"
	"strings"
)

// AffinitySource says where a request has its affinity key, as KIND:NAME. The zero value means nowhere.
type AffinitySource string

// The kinds of an AffinitySource. The name for FromPath is the number of a segment, from 1. The name for FromJSON is a
// top-level field of the body.
const (
	FromHeader = "header"
	FromCookie = "cookie"
	FromQuery  = "query"
	FromPath   = "path"
	FromJSON   = "json"
)

// Limits of an AffinitySource.
const (
	maxSourceName    = 128
	maxSourceSegment = 32
)

// Split returns the kind and the name.
func (s AffinitySource) Split() (kind, name string) {
	kind, name, _ = strings.Cut(string(s), ":")
	return kind, name
}

// Validate returns an error that says which forms are allowed.
func (s AffinitySource) Validate() error {
	kind, name := s.Split()
	bad := func(want string) error {
		return fmt.Errorf("%w: affinity_from %q: want %s", ErrInvalid, clip(string(s)), want)
	}
	switch kind {
	case FromPath:
		if n, err := strconv.Atoi(name); err != nil || n < 1 || n > maxSourceSegment || len(name) > 2 {
			return bad(fmt.Sprintf("the number of a path segment, 1-%d, like path:2", maxSourceSegment))
		}
	case FromHeader:
		if !fieldRE.MatchString(name) || strings.Contains(name, "*") || len(name) > maxSourceName {
			return bad("the name of a header, like header:X-Customer")
		}
	case FromCookie, FromQuery, FromJSON:
		odd := func(r rune) bool { return r <= ' ' || r > '~' || strings.ContainsRune(`"\;=`, r) }
		if name == "" || len(name) > maxSourceName || strings.ContainsFunc(name, odd) {
			return bad(fmt.Sprintf(`a name of 1-%d ASCII characters without spaces and "\;=, like %s:customer`,
				maxSourceName, kind))
		}
	default:
		if s != "" {
			return bad("header:NAME, cookie:NAME, query:NAME, path:N or json:FIELD")
		}
	}
	return nil
}
