package gateway

import (
	"net/http"
	"strconv"
	"strings"
	"sync"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/base/httptext"
	"github.com/rubato-faas/rubato/internal/base/sketch"
)

// maxSketchers limits the functions whose routes a gateway knows. A further one evicts an arbitrary entry, whose routes
// are then learned again.
const maxSketchers = 4096

// sketcher is what a gateway keeps to describe the calls of one function. It is replaced when the function is deployed,
// since its routes may have changed, and when the secret arrives or is restored from a backup.
type sketcher struct {
	version uint64
	secret  string
	salt    *sketch.Salt
	routes  sketch.Routes
}

type sketchers struct {
	finder Finder

	mu sync.Mutex
	by map[functionName]*sketcher
}

func (s *sketchers) of(fn *api.Function, secret string) *sketcher {
	s.mu.Lock()
	defer s.mu.Unlock()
	name := functionName{fn.Tenant, fn.Name}
	k := s.by[name]
	if k != nil && k.version == fn.Version && k.secret == secret {
		return k
	}
	if k == nil && len(s.by) == maxSketchers {
		for other := range s.by {
			delete(s.by, other)
			break
		}
	}
	k = &sketcher{version: fn.Version, secret: secret, salt: sketch.NewSalt([]byte(secret), fn.Tenant)}
	s.by[name] = k
	return k
}

// describe gives a call its affinity key, its sketch and its route. fn is the newest version. path is what follows the
// function URL, and empty for the other ways of calling.
func (s *sketchers) describe(inv *api.Invocation, fn api.Function, r *http.Request, path string, body []byte) {
	k := s.of(&fn, s.finder.SketchSecret())
	if inv.Qualifier != "" {
		fn, _ = s.finder.version(fn.ID(), inv.Qualifier) // the zone rejects a call of an unknown version
	}
	if inv.Affinity == "" {
		if key := affinityKey(fn.AffinityFrom, r, path, body); key != "" {
			inv.Affinity = k.salt.Key(key) // even without the secret: it may be long, or a credential
		}
	} else if k.secret != "" {
		inv.Affinity = k.salt.Key(inv.Affinity)
	}
	if fn.NoSketch || k.secret == "" {
		return
	}
	var route, query string
	if path != "" {
		route, query = k.routes.Template(r.Method, withoutKey(fn.AffinityFrom, path)), r.URL.RawQuery
	}
	inv.Sketch = k.salt.Of(route, query, body)
	if !inv.Async { // its queue would store the text
		inv.Route = route
	}
}

// withoutKey masks the segment of a path that is the affinity key. Otherwise the first keys would each get a route, and
// what a hit saves would be learned for each of them separately.
func withoutKey(source api.AffinitySource, path string) string {
	kind, name := source.Split()
	if kind != api.FromPath {
		return path
	}
	n, _ := strconv.Atoi(name) // validated at deployment
	segments := strings.SplitN(path, "/", n+2)
	if n < len(segments) && segments[n] != "" {
		segments[n] = "0" // like any id
	}
	return strings.Join(segments, "/")
}

// affinityKey returns the key that a request has at the source, or "".
func affinityKey(source api.AffinitySource, r *http.Request, path string, body []byte) string {
	switch kind, name := source.Split(); kind {
	case api.FromHeader:
		if strings.EqualFold(name, "Host") { // net/http removes it from the headers
			return r.Host
		}
		return r.Header.Get(name)
	case api.FromCookie: // Request.Cookie would skip values that browsers send, like JSON
		for pair := range strings.SplitSeq(strings.Join(r.Header["Cookie"], ";"), ";") {
			if k, v, _ := strings.Cut(pair, "="); strings.TrimSpace(k) == name {
				return strings.Trim(v, `" `)
			}
		}
	case api.FromQuery:
		for pair := range strings.SplitSeq(strings.ReplaceAll(r.URL.RawQuery, "+", " "), "&") {
			if k, v, _ := strings.Cut(pair, "="); httptext.Unescape(k) == name {
				return httptext.Unescape(v)
			}
		}
	case api.FromPath:
		n, _ := strconv.Atoi(name) // validated at deployment
		if segments := strings.SplitN(path, "/", n+2); n < len(segments) {
			return httptext.Unescape(segments[n])
		}
	case api.FromJSON:
		return sketch.Field(body, name)
	}
	return ""
}
