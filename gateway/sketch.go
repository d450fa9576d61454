package gateway

import (
	"sync"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/sketch"
)

// maxSketchers limits the functions whose routes a gateway knows. One more replaces any other, which then learns its
// routes again.
const maxSketchers = 4096

// sketcher is what a gateway keeps to describe the calls of one function.
type sketcher struct {
	version uint64 // the function's newest; routes may change with a deployment, so it gets a new sketcher
	salt    *sketch.Salt
	routes  sketch.Routes
}

type sketchers struct {
	mu sync.Mutex
	by map[functionName]*sketcher
}

func (s *sketchers) of(fn *api.Function) *sketcher {
	s.mu.Lock()
	defer s.mu.Unlock()
	name := functionName{fn.Tenant, fn.Name}
	k := s.by[name]
	if k != nil && k.version == fn.Version {
		return k
	}
	if k == nil && len(s.by) == maxSketchers {
		for other := range s.by {
			delete(s.by, other)
			break
		}
	}
	k = &sketcher{version: fn.Version, salt: sketch.NewSalt(nil, fn.Tenant)}
	s.by[name] = k
	return k
}

// request is what a caller asks of a function. Calls that do not use the function URL have only a body.
type request struct {
	method, path, query string
	body                []byte
}

// describe gives a call its sketch and its route.
func (g *Gateway) describe(inv *api.Invocation, req *request) {
	fn, exists := g.deps.Zone.Function(inv.FunctionID())
	if !exists {
		return
	}
	k, route := g.sketchers.of(&fn), ""
	if req.path != "" {
		route = k.routes.Template(req.method, req.path)
	}
	inv.Sketch = k.salt.Of(route, req.query, req.body)
	if !inv.Async { // its queue would store the text
		inv.Route = route
	}
}
