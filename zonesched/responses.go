package zonesched

import (
	"slices"

	"github.com/rubato-faas/rubato/api"
)

// responseSizes predicts the size of a function's responses: by the mean of the call's route, or else of all calls.
type responseSizes struct {
	all    ewma
	routes []routeSize // the most recently used one first
}

type routeSize struct {
	route uint32
	bytes ewma
}

const (
	// maxSizedRoutes limits the routes of one function with a mean of their own.
	maxSizedRoutes = 32
	sizeWeight     = 0.1
)

func (s *responseSizes) find(inv *api.Invocation) int {
	if inv.Sketch == nil {
		return -1
	}
	return slices.IndexFunc(s.routes, func(r routeSize) bool { return r.route == inv.Sketch.Route })
}

// knows reports whether a call of this route has had a response.
func (s *responseSizes) knows(inv *api.Invocation) bool {
	return s.find(inv) >= 0 || inv.Sketch == nil && s.all.n > 0
}

func (s *responseSizes) predict(inv *api.Invocation) int64 {
	if i := s.find(inv); i >= 0 {
		return int64(s.routes[i].bytes.v)
	}
	return int64(s.all.v)
}

func (s *responseSizes) add(inv *api.Invocation, bytes int64) {
	s.all.w = sizeWeight
	if s.all.add(float64(bytes)); inv.Sketch == nil {
		return
	}
	r, i := routeSize{inv.Sketch.Route, ewma{w: sizeWeight}}, s.find(inv)
	switch {
	case i >= 0:
		r = s.routes[i]
	case len(s.routes) < maxSizedRoutes:
		i, s.routes = len(s.routes), append(s.routes, r)
	default:
		i = len(s.routes) - 1
	}
	r.bytes.add(float64(bytes))
	copy(s.routes[1:i+1], s.routes[:i])
	s.routes[0] = r
}

// maxResultBytes limits a reported size, so that sums of sizes cannot overflow.
const maxResultBytes = 1 << 40

// resultBytes returns the size of a result. That of a stored one is reported.
func resultBytes(inline []byte, reported int64) int64 {
	if reported > 0 {
		return min(reported, maxResultBytes)
	}
	return int64(len(inline))
}
