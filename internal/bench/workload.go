package bench

import (
	"fmt"
	"io"
	"math"
	"math/rand/v2"
	"net/http"
	"sort"
	"strings"
	"time"

	"github.com/rubato-faas/rubato/examples/inputs"
)

// Load is one function of a workload.
type Load struct {
	Function string
	Example  string // name of the example function; empty for the stand-in application
	Tenant   string
	RatePerS float64
	// Deadline is the function's objective; 0 means none.
	Deadline time.Duration
	MemoryMB int
	Env      map[string]string
	// Suffix is added to the program, so that its package differs from those of other functions with the same example.
	Suffix  string
	Objects []Object
	Payload func(rng *rand.Rand) string
	// Artifact, if set, is the program of a process function. It replaces Example.
	Artifact []byte
	// Settings are further fields for the deployment.
	Settings map[string]any
	scene    *scene // of a function of the demo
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
	// If Path is set, the call goes to this path below the function URL: a GET, or a POST if it has a payload.
	Path string
	// Header has further headers.
	Header http.Header
	// workMs and customer are for the stand-in application.
	workMs   float64
	customer string
}

// ComputingLoads returns a workload of functions that compute, of three tenants. Three of them have deadlines. Two are
// heavy on data, one is expensive to start, and three are light. Small calls are the most frequent, as on real
// platforms.
func ComputingLoads() []*Load {
	return []*Load{
		{
			Function: "wordcount", Example: "wordcount", Tenant: "archive", RatePerS: 7, MemoryMB: 192,
			Objects: texts("books/", 14, 3<<20, 5<<20),
		},
		{
			Function: "gzip", Example: "gzip", Tenant: "archive", RatePerS: 1.5,
			Deadline: 1500 * time.Millisecond, MemoryMB: 192,
			Objects: texts("logs/", 8, 1<<20, 3<<20), Payload: func(*rand.Rand) string { return `{"level":1}` },
		},
		{
			Function: "thumbnail", Example: "thumbnail", Tenant: "shop", RatePerS: 1.5, Deadline: time.Second,
			MemoryMB: 192,
			Objects:  pictures("pictures/", 8, 900, 600), Payload: func(*rand.Rand) string { return `{}` },
		},
		{
			Function: "matmul", Example: "matmul", Tenant: "lab", RatePerS: 8, MemoryMB: 128,
			Payload: func(rng *rand.Rand) string { return fmt.Sprintf(`{"n":%d}`, 40+rng.IntN(100)) },
		},
		{
			Function: "htmlrender", Example: "htmlrender", Tenant: "shop", RatePerS: 8, MemoryMB: 192,
			Payload: Page,
		},
		{
			Function: "score", Example: "matmul", Tenant: "shop", RatePerS: 8, Deadline: 500 * time.Millisecond,
			MemoryMB: 128,
			Payload:  func(rng *rand.Rand) string { return fmt.Sprintf(`{"n":%d}`, 20+rng.IntN(60)) },
		},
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
	var s strings.Builder
	s.WriteString("orders\n")
	for i := range 10 + rng.IntN(20) {
		fmt.Fprintf(&s, "item %d\t%d\n", i, rng.IntN(1000))
	}
	return s.String()
}

// rampUp is the time in which the load grows linearly from nothing to its full rate. Without it, the cold starts of all
// functions would queue for the cores of one host at once, and hide all other effects. Load of a real platform does not
// begin at its peak either.
const rampUp = 5 * time.Second

// Arrivals draws random calls for each function (Poisson), fewer of them during the ramp-up. Every policy gets the same
// calls. Zones get equal shares. Popularity of objects follows Zipf's law with an exponent of 0.9.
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
			if rng.Float64()*rampUp.Seconds() > t {
				continue
			}
			a := Arrival{At: time.Duration(t * float64(time.Second)), zone: rng.IntN(zones), Load: l}
			if l.Payload != nil {
				a.Payload = l.Payload(rng)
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
