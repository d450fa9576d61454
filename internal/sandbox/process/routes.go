package process

import "time"

const (
	// maxRoutes limits the routes that are remembered for one server. Further ones never count as fast. None is evicted,
	// since a long poll could then pass for a fast route.
	maxRoutes = 1024
	// fastResponse is the longest response time of a fast route.
	fastResponse = time.Second
)

// routes distinguishes requests like health checks from those that may be long polls. Keys are hashes of method and
// path.
type routes map[uint64]routeHistory

type routeHistory struct {
	completed bool      // it has had a complete response
	lateAt    time.Time // when a request had first waited for fastResponse; zero if none has
}

// add notes a request that has just returned, with or without a response.
func (all routes) add(route uint64, began time.Time, completed bool) {
	h, known := all[route]
	if !known && len(all) >= maxRoutes {
		return
	}
	h.completed = h.completed || completed
	if h.lateAt.IsZero() && time.Since(began) > fastResponse {
		h.lateAt = began.Add(fastResponse)
	}
	all[route] = h
}

// wasFast reports whether the route has had a response, and none of its requests was late until this time.
func (all routes) wasFast(route uint64, until time.Time) bool {
	h := all[route]
	wasLate := !h.lateAt.IsZero() && !h.lateAt.After(until)
	return h.completed && !wasLate
}
