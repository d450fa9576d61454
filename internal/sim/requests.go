package sim

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/rubato-faas/rubato/api"
)

const (
	// MaxRoutes limits the routes of a function.
	MaxRoutes = 64
	// MaxNumber limits the number in a payload.
	MaxNumber = 1e9
)

// Route is one kind of request of a function, with its own run time.
type Route struct {
	Name string
	// Share is its part of the function's calls, relative to the other routes.
	Share float64
	// Run replaces the function's Run.
	Run time.Duration
	// If Max is set, each payload has a number, log-uniform from Min to Max. PerUnit times the number is added to Run.
	Min, Max float64
	PerUnit  time.Duration
	// BudgetMs replaces the budget of the stream, as the header X-Deadline-Ms does; 0 keeps it.
	BudgetMs int64
	// ResponseBytes replaces that of the function.
	ResponseBytes int64
	// HangUp replaces that of the function; 0 keeps it.
	HangUp time.Duration
	// Async makes all its calls asynchronous.
	Async bool
}

func checkRoutes(routes []Route) error {
	if len(routes) > MaxRoutes {
		return fmt.Errorf("%w: %d routes: want at most %d", api.ErrInvalid, len(routes), MaxRoutes)
	}
	for i := range routes {
		r := &routes[i]
		if err := api.CheckName("route", r.Name); err != nil {
			return err
		}
		bad := func(format string, args ...any) error {
			return fmt.Errorf("%w: route %s: %s", api.ErrInvalid, r.Name, fmt.Sprintf(format, args...))
		}
		longestMs := ms(int64(r.Run)) + r.Max*ms(int64(r.PerUnit))
		switch {
		case slices.ContainsFunc(routes[:i], func(o Route) bool { return o.Name == r.Name }):
			return bad("two routes have this name")
		case !(r.Share > 0 && r.Share <= 1e6):
			return bad("share %v: want more than 0, and at most 1e6", r.Share)
		case (r.Min != 0 || r.Max != 0 || r.PerUnit != 0) && !(r.Min >= 1 && r.Min <= r.Max && r.Max <= MaxNumber):
			return bad("number from %v to %v: want 1 <= min <= max <= %v", r.Min, r.Max, MaxNumber)
		case r.Run < 0 || r.PerUnit < 0 || longestMs == 0 || longestMs > ms(int64(api.MaxTimeout)):
			return bad("run %v, per unit %v: want run times above 0, and at most %v", r.Run, r.PerUnit, api.MaxTimeout)
		case r.HangUp > api.MaxTimeout:
			return bad("hang_up %v: want at most %v", r.HangUp, api.MaxTimeout)
		case r.BudgetMs < 0:
			return bad("budget %d ms: want 0 or more", r.BudgetMs)
		}
	}
	return nil
}

// responseBytes returns the size of the response to a request.
func (f *Function) responseBytes(q request) int64 {
	if q.route > 0 {
		return f.Routes[q.route-1].ResponseBytes
	}
	return f.ResponseBytes
}

// hangUpAfter returns when the caller of a request disconnects; 0 means never.
func (f *Function) hangUpAfter(q request) time.Duration {
	if q.route > 0 {
		return cmp.Or(f.Routes[q.route-1].HangUp, f.HangUp)
	}
	return f.HangUp
}

// request is the ground truth of one call. Its payload carries it to the simulated node, also in another zone.
// Schedulers do not read payloads.
type request struct {
	recordedMs float64 // 0: the run time is drawn from the function's distribution
	route      int     // index in Function.Routes plus 1; 0: none
	number     float64
}

const requestBytes = 8 + 8 + 1

func (r request) payload() []byte {
	b := binary.LittleEndian.AppendUint64(make([]byte, 0, requestBytes), math.Float64bits(r.recordedMs))
	return append(binary.LittleEndian.AppendUint64(b, math.Float64bits(r.number)), byte(r.route))
}

func requestOf(payload []byte) request {
	if len(payload) != requestBytes {
		return request{}
	}
	return request{
		recordedMs: math.Float64frombits(binary.LittleEndian.Uint64(payload)),
		number:     math.Float64frombits(binary.LittleEndian.Uint64(payload[8:])),
		route:      int(payload[16]),
	}
}

// drawRequest draws a call's route and number. It returns the zero request if there are no routes. fixed is
// Stream.Route.
func drawRequest(routes []Route, fixed int, rng *rand.Rand) (q request) {
	if len(routes) == 0 {
		return q
	}
	sum := 0.0
	for i := range routes {
		sum += routes[i].Share
	}
	for left := sum * rng.Float64(); left >= 0 && q.route < len(routes); q.route++ {
		left -= routes[q.route].Share
	}
	q.route = cmp.Or(fixed, q.route)
	if r := &routes[q.route-1]; r.Max > 0 {
		q.number = math.Round(r.Min * math.Pow(r.Max/r.Min, rng.Float64()))
	}
	return q
}

// describe adds to a call what a gateway would derive from its request.
func (r *Route) describe(inv *api.Invocation, q request) {
	inv.Payload, inv.Route = q.payload(), "POST /"+r.Name
	inv.Sketch = &api.Sketch{Route: uint32(mix(foldString(foldBasis, inv.Route))>>32) | 1}
	if r.Max > 0 {
		inv.Sketch.Names[0], inv.Sketch.Sizes[0] = 1, uint16(math.Round(api.SizeSteps*math.Log2(1+q.number)))
	}
	inv.Async = inv.Async || r.Async
	if r.BudgetMs > 0 {
		inv.BudgetMs = r.BudgetMs
	}
}
