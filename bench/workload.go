package bench

import (
	"fmt"
	"io"
	"math"
	"math/rand/v2"
	"sort"
	"time"

	"github.com/rubato-faas/rubato/examples/functions/orders"
	"github.com/rubato-faas/rubato/examples/inputs"
)

// role says what kind of real function a function of the demo stands for.
type role string

const (
	roleData   role = "data-heavy"
	roleInit   role = "init-heavy"
	roleLight  role = "light"
	roleState  role = "state per key"
	roleRoutes role = "mixed routes"
)

// Load is one function of the demo's workload.
type Load struct {
	Function string
	Example  string // name of the example function
	Tenant   string
	role     role
	RatePerS float64
	// Deadline is the function's objective; 0 means none.
	Deadline time.Duration
	MemoryMB int
	Env      map[string]string
	// Suffix is added to the program, so that its package differs from those of other functions with the same example.
	Suffix  string
	Objects []Object
	Payload func(rng *rand.Rand) string
	// Request, if set, draws what a call asks for beyond its payload.
	Request func(rng *rand.Rand, a *Arrival)
	// Late functions get no calls in the first quarter of a run. All nodes share the host's cores: if all functions start
	// at once, each start slows the others, and the run measures the host.
	Late bool
}

// Object is an input of a function.
type Object struct {
	Key  string
	Data []byte
}

// Arrival is one planned call: time, zone, function and input.
type Arrival struct {
	At      time.Duration
	zone    int
	Load    *Load
	Payload string
	Input   string
	// Key is the affinity key. If Path is set, the call is a GET of this path below the function URL.
	Key, Path string
}

// DemoLoads returns the workload: functions of three tenants. Three of them have deadlines. Two are heavy on data, one
// is expensive to start, three are light, one has state per key and one has mixed routes. Small calls are the most
// frequent, as on real platforms.
func DemoLoads() []*Load {
	return []*Load{
		{
			Function: "wordcount", Example: "wordcount", Tenant: "archive", role: roleData, RatePerS: 7, MemoryMB: 192,
			Objects: texts("books/", 14, 3<<20, 5<<20),
		},
		{
			Function: "gzip", Example: "gzip", Tenant: "archive", role: roleData, RatePerS: 1.5,
			Deadline: 1500 * time.Millisecond, MemoryMB: 192,
			Objects: texts("logs/", 8, 1<<20, 3<<20), Payload: func(*rand.Rand) string { return `{"level":1}` },
		},
		{
			Function: "thumbnail", Example: "thumbnail", Tenant: "shop", role: roleLight, RatePerS: 1.5, Deadline: time.Second,
			MemoryMB: 192,
			Objects:  pictures("pictures/", 8, 900, 600), Payload: func(*rand.Rand) string { return `{}` },
		},
		{
			Function: "matmul", Example: "matmul", Tenant: "lab", role: roleLight, RatePerS: 8, MemoryMB: 128,
			Payload: func(rng *rand.Rand) string { return fmt.Sprintf(`{"n":%d}`, 40+rng.IntN(100)) },
		},
		{
			Function: "htmlrender", Example: "htmlrender", Tenant: "shop", role: roleInit, RatePerS: 8, MemoryMB: 192,
			Payload: Page,
		},
		{
			Function: "score", Example: "matmul", Tenant: "shop", role: roleLight, RatePerS: 8, Deadline: 500 * time.Millisecond,
			MemoryMB: 128,
			Payload:  func(rng *rand.Rand) string { return fmt.Sprintf(`{"n":%d}`, 20+rng.IntN(60)) },
		},
		{
			Function: "search", Example: "search", Tenant: "archive", role: roleState, RatePerS: 4, MemoryMB: 128,
			Request: searchRequest, Late: true,
		},
		{
			Function: "orders", Example: "orders", Tenant: "shop", role: roleRoutes, RatePerS: 6, MemoryMB: 64,
			Request: ordersRequest, Late: true,
		},
	}
}

// searchRequest draws one of eight customers by Zipf's law.
func searchRequest(rng *rand.Rand, a *Arrival) {
	a.Key = fmt.Sprintf("customer-%d", rand.NewZipf(rng, 1.1, 1, 7).Uint64())
	a.Payload = fmt.Sprintf(`{"customer":%q,"word":"to"}`, a.Key)
}

// ordersRequest asks for the report in one call of eight, and otherwise for an order.
func ordersRequest(rng *rand.Rand, a *Arrival) {
	if a.Path = "/report"; rng.IntN(8) > 0 {
		a.Path = fmt.Sprintf("/orders/%d", rng.IntN(orders.Count))
	}
}

// texts returns n text objects with sizes from lo to hi.
func texts(prefix string, n, lo, hi int) (out []Object) {
	for i := range n {
		data := make([]byte, lo+(hi-lo)*i/max(n-1, 1))
		_, _ = io.ReadFull(inputs.Text(uint64(len(prefix)*1000+i), len(data)), data) // it is generated, and cannot fail
		out = append(out, Object{fmt.Sprintf("%s%02d.txt", prefix, i), data})
	}
	return out
}

func pictures(prefix string, n, width, height int) (out []Object) {
	for i := range n {
		out = append(out, Object{fmt.Sprintf("%s%02d.jpg", prefix, i), inputs.JPEG(uint64(i), width, height)})
	}
	return out
}

// Page returns a payload for the function that renders pages.
func Page(rng *rand.Rand) string {
	s := "orders\n"
	for i := range 10 + rng.IntN(20) {
		s += fmt.Sprintf("item %d\t%d\n", i, rng.IntN(1000))
	}
	return s
}

// rampUp is the time in which the load grows linearly from nothing to its full rate. Without it, the cold starts of all
// functions would queue for the cores of one host at once, and hide all other effects. Load of a real platform does not
// begin at its peak either.
const rampUp = 5 * time.Second

// Arrivals draws random calls for each function (Poisson), fewer of them during the ramp-up. Every policy gets the same
// calls. Zones get equal shares. Popularity of objects follows Zipf's law with an exponent of .9.
func Arrivals(loads []*Load, zones int, dur time.Duration, seed uint64) []Arrival {
	var out []Arrival
	for i, l := range loads {
		rng := rand.New(rand.NewPCG(seed, uint64(i)))
		var weights []float64
		sum := 0.0
		for k := range l.Objects {
			sum += math.Pow(float64(k+1), -.9)
			weights = append(weights, sum)
		}
		// Make popularity independent of size.
		order := rng.Perm(len(l.Objects))
		for t := rng.ExpFloat64() / l.RatePerS; t < dur.Seconds(); t += rng.ExpFloat64() / l.RatePerS {
			if rng.Float64()*rampUp.Seconds() > t || l.Late && t < dur.Seconds()/4 {
				continue
			}
			a := Arrival{At: time.Duration(t * float64(time.Second)), zone: rng.IntN(zones), Load: l}
			if l.Payload != nil {
				a.Payload = l.Payload(rng)
			}
			if l.Request != nil {
				l.Request(rng, &a)
			}
			if len(weights) > 0 {
				x := rng.Float64() * sum
				a.Input = l.Objects[order[sort.SearchFloat64s(weights, x)]].Key
			}
			out = append(out, a)
		}
	}
	sort.SliceStable(out, func(i, j int) bool { return out[i].At < out[j].At })
	return out
}
