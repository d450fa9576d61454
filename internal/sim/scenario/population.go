package scenario

import (
	"cmp"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strconv"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/sim"
)

// maxPopulation limits the drawn functions, because reading a scenario computes their load call by call.
const maxPopulation = 2000

// Population describes functions that are drawn from published statistics (tracestats.yaml). Reading a scenario
// converts it into normal functions and object sets. They depend on the scenario only, not on the seed of a run.
type Population struct {
	// Name is the prefix of the functions' names (default app). The busiest one is NAME-0.
	Name      string `yaml:"name"`
	Functions int    `yaml:"functions"`
	Seed      uint64 `yaml:"seed"`
	// PerS is the number of calls per second of all functions. Load is their work as a share of the capacity of the
	// zones' slots (sim.Config.Load). Exactly one of the two must be set.
	PerS float64 `yaml:"per_s"`
	Load float64 `yaml:"load"`
	// Inputs is the share of functions whose calls have an input object.
	Inputs float64 `yaml:"inputs"`
	// Payloads is the share of functions whose calls have a large payload. Waiting, unless nil, is the share of those
	// with the kernel io; the others then have cpu.
	Payloads float64  `yaml:"payloads"`
	Waiting  *float64 `yaml:"waiting"`
	// Busiest, unless 0, limits a function's daily calls before all are scaled. In the traces, a few functions have
	// nearly all calls, and far more than a small site gets.
	Busiest float64 `yaml:"busiest"`
	// Region selects published cold starts, r1 to r5. Only r2 (default) has statistics by runtime. The others scale those
	// of r2.
	Region string `yaml:"region"`
	// Longest limits a function's mean run time (default 30s). The slowest functions of the traces take ten minutes,
	// but a run lasts only about one.
	Longest Duration `yaml:"longest"`
	Ramp    Duration `yaml:"ramp"`
}

// Assumptions of populations for which there are no published statistics.
const (
	// popularShort is the correlation between how often a function is called and how long it runs (of normal scores).
	// Without it, the median run time of calls would be that of functions, 670 ms. In the traces it is 126 ms. A test
	// checks that it is near that.
	popularShort = -.2
	// shortestMs replaces means of 0, which the traces report in steps of 5 ms.
	shortestMs = 2.5
	// burstPart is the share of time with bursts, and burstInterval the time from one burst to the next. Only the
	// variation of intervals is published. It determines the rate during bursts, up to maxBurst.
	burstPart     = .1
	burstInterval = 20 * time.Second
	maxBurst      = 1000
	// steadyShare is the share of calls above which a function has no bursts. In the traces, the number of all calls
	// varies by about a tenth from one window to the next. That would not be so if the busiest functions had bursts.
	steadyShare = .02
	// busyPart is the share of functions that count as busy. Their triggers are drawn from the table by calls, those of
	// the others from the table by functions.
	busyPart = .05
	// Each MB of input takes from minPerMB to maxPerMB to compute (log-uniform). With links of 300 Mbit/s or more, a
	// local input then saves at most a factor of 3.5, as measured.
	minPerMB = 20 * time.Millisecond
	maxPerMB = 80 * time.Millisecond
	// objectSpread is the spread of sizes among one function's objects. Only the spread over all blobs is published,
	// 2.5. This adds 2 % to it.
	objectSpread = .5
	// maxObjects limits the objects of one function. A run does not use more of them.
	maxObjects = 400
	// The median payload of a function is from minPayload to maxPayload bytes (log-uniform).
	minPayload, maxPayload = 10e3, 1e6
)

// artifactBytes is the artifact size of drawn functions. It is small, because published cold starts already include the
// transfer of the code.
const artifactBytes = 64_000

func (p *Population) validate() error {
	loads, waiting := 0, valueOr(p.Waiting, 0)
	for _, x := range []float64{p.PerS, p.Load} {
		if !(x >= 0 && x <= 1e6) {
			return fmt.Errorf("%w: population: %v calls per second, load %v: want 0 or more", api.ErrInvalid, p.PerS, p.Load)
		}
		if x > 0 {
			loads++
		}
	}
	switch {
	case p.Functions < 1 || p.Functions > maxPopulation:
		return fmt.Errorf("%w: population: %d functions: want 1-%d", api.ErrInvalid, p.Functions, maxPopulation)
	case loads != 1:
		return fmt.Errorf("%w: population: want per_s or load, and not both", api.ErrInvalid)
	case p.Load > MaxLoad:
		return fmt.Errorf("%w: population: load %v: want at most %v", api.ErrInvalid, p.Load, float64(MaxLoad))
	case !(p.Inputs >= 0 && p.Inputs <= 1):
		return fmt.Errorf("%w: population: inputs %v: want 0-1", api.ErrInvalid, p.Inputs)
	case !(p.Payloads >= 0 && p.Payloads <= 1 && waiting >= 0 && waiting <= 1):
		return fmt.Errorf("%w: population: payloads %v, waiting %v: want 0-1", api.ErrInvalid, p.Payloads, waiting)
	case !(p.Busiest == 0 || p.Busiest >= 1):
		return fmt.Errorf("%w: population: busiest %v: want at least 1 call a day", api.ErrInvalid, p.Busiest)
	case p.Region != "" && !slices.Contains(regions, p.Region):
		return fmt.Errorf("%w: population: region %.20q: want r1 to r5", api.ErrInvalid, p.Region)
	case time.Duration(p.Longest) > api.MaxTimeout:
		return fmt.Errorf("%w: population: longest %v: want at most %v", api.ErrInvalid, time.Duration(p.Longest),
			time.Duration(api.MaxTimeout))
	}
	return api.CheckName("population", cmp.Or(p.Name, "app"))
}

// spread returns n random numbers from 0 to 1 in order, one from each n-th part. So even a small population follows the
// table, with any seed.
func spread(rng *rand.Rand, n int) []float64 {
	u := make([]float64, n)
	for i := range u {
		u[i] = (float64(i) + rng.Float64()) / float64(n)
	}
	return u
}

// shuffled returns the same numbers in random order.
func shuffled(rng *rand.Rand, n int) []float64 {
	u := spread(rng, n)
	rng.Shuffle(n, func(i, k int) { u[i], u[k] = u[k], u[i] })
	return u
}

// normal is the quantile function of the standard normal distribution, and normalCDF its inverse.
func normal(u float64) float64    { return math.Sqrt2 * math.Erfinv(2*u-1) }
func normalCDF(z float64) float64 { return (1 + math.Erf(z/math.Sqrt2)) / 2 }

// populate adds the population's functions and object sets to the scenario's own.
func (s *Scenario) populate() error {
	p := s.Population
	if p == nil {
		return nil
	}
	if err := p.validate(); err != nil {
		return err
	}
	f, err := published()
	if err != nil {
		return err
	}
	fns, sets := p.draw(f)
	rate := p.PerS
	if p.Load > 0 {
		load, err := s.loadOf(fns, sets)
		if err != nil {
			return err
		}
		rate = p.Load / math.Max(load, 1e-12)
	}
	for i := range fns {
		fns[i].Calls.PerS *= rate
	}
	s.Functions, s.Objects = append(s.Functions, fns...), append(s.Objects, sets...)
	return nil
}

// loadOf returns the load of these functions alone in the scenario's zones.
func (s *Scenario) loadOf(fns []Function, sets []Objects) (float64, error) {
	alone := *s
	alone.Functions, alone.Objects, alone.Changes, alone.Rate = fns, sets, nil, 1
	alone.Incidents = nil
	policy, err := ParsePolicy(s.Policy)
	if err != nil {
		return 0, err
	}
	cfg, err := alone.Config(policy, s.Seed)
	if err != nil {
		return 0, err
	}
	return cfg.Load(), nil
}

// draw returns the functions, busiest first, with rates that sum to 1, and their objects.
func (p *Population) draw(f *traceStats) (fns []Function, sets []Objects) {
	n, name := p.Functions, cmp.Or(p.Name, "app")
	rng := rand.New(rand.NewPCG(p.Seed, 0x1d8e4e27c47d124f))
	of := func(table string) func(u float64) float64 {
		q := f.Quantiles[table]
		return q.quantile
	}
	daily, runs, sigmas, cvs, memory, sizes, counts := of("calls_per_day"), of("run_ms"), of("run_sigma"),
		of("interval_cv"), of("memory_mb"), of("object_bytes"), of("objects")
	calls := func(u float64) float64 { return min(daily(u), cmp.Or(p.Busiest, math.Inf(1))) }
	runtimes, triggers, busyTriggers := f.Shares["runtimes"], f.Shares["triggers"], f.Shares["triggers_by_call"]

	popular := spread(rng, n)
	slices.Reverse(popular)
	runU, sigmaU, cvU, memoryU := shuffled(rng, n), shuffled(rng, n), shuffled(rng, n), shuffled(rng, n)
	runtimeU, kernelU, inputU := shuffled(rng, n), shuffled(rng, n), shuffled(rng, n)
	sizeU, countU, perMBU := shuffled(rng, n), shuffled(rng, n), shuffled(rng, n)
	busy := max(int(busyPart*float64(n)), 1)
	triggerU := append(shuffled(rng, busy), shuffled(rng, n-busy)...)
	payloadU := shuffled(rng, n)
	all := 0.0
	for _, u := range popular {
		all += calls(u)
	}
	// Statistics by runtime exist only for r2. For other regions, scale them by the ratio of the regions' medians.
	slower := f.LogNormals["cold_"+cmp.Or(p.Region, "r2")].Median / f.LogNormals["cold_r2"].Median

	for i := range n {
		share := calls(popular[i]) / all
		z := popularShort*normal(popular[i]) + math.Sqrt(1-popularShort*popularShort)*normal(runU[i])
		mean := min(max(runs(normalCDF(z)), shortestMs), ms(cmp.Or(p.Longest, Duration(30*time.Second))))
		sigma := sigmas(sigmaU[i])
		median := mean / math.Exp(sigma*sigma/2) // median of a log-normal distribution with this mean
		cold := f.LogNormals["cold_r2_"+runtimes.draw(runtimeU[i])]
		prepare, start, coldSpread := Duration(0), seconds(cold.Median*slower), cold.Sigma
		fn := Function{
			Name: name + "-" + strconv.Itoa(i), MemoryMB: int(math.Round(memory(memoryU[i]))),
			Artifact: new(Bytes(artifactBytes)),
			// Long enough for nearly all draws: the traces have no timeouts.
			Timeout: min(max(Duration(time.Minute), millis(100*mean)), Duration(api.MaxTimeout)),
			Run:     millis(median), Spread: sigma, Kernel: p.kernel(kernelU[i]).String(),
			Prepare: &prepare, Start: &start, ColdSpread: &coldSpread,
			Calls: Calls{PerS: share, Ramp: p.Ramp},
		}
		trigger := triggers.draw(triggerU[i])
		if i < busy {
			trigger = busyTriggers.draw(triggerU[i])
		}
		switch trigger {
		case "timer":
			fn.Calls.Timer, fn.Calls.Async = true, 1
		case "queue", "event", "orchestration":
			fn.Calls.Async = 1
		}
		if !fn.Calls.Timer && share <= steadyShare {
			fn.Calls.bursts(cvs(cvU[i]))
		}
		if payloadU[i] < p.Payloads {
			fn.Calls.Payload = Bytes(minPayload * math.Pow(maxPayload/minPayload, payloadU[i]/p.Payloads))
			fn.Calls.PayloadSpread = objectSpread
		}
		if inputU[i] < p.Inputs {
			size := sizes(sizeU[i])
			per := float64(minPerMB) * math.Pow(float64(maxPerMB)/float64(minPerMB), perMBU[i])
			fn.PerMB = Duration(per)
			// The drawn run time includes the work for a median input, which is at most half of it.
			fn.Run = max(fn.Run-Duration(per*size/1e6), fn.Run/2)
			fn.Calls.Objects, fn.Calls.Inputs = fn.Name, 1
			sets = append(sets, Objects{
				Name: fn.Name, Count: min(max(int(math.Round(counts(countU[i]))), 1), maxObjects), Size: Bytes(math.Ceil(size)),
				Spread: objectSpread, Zipf: f.Numbers["object_zipf"].Value,
			})
		}
		fns = append(fns, fn)
	}
	return fns, sets
}

// kernel returns the kernel at a quantile.
func (p *Population) kernel(u float64) sim.Kernel {
	switch {
	case p.Waiting == nil:
		return sim.Kernel(min(int(u*3), 2))
	case u < *p.Waiting:
		return sim.KernelIO
	}
	return sim.KernelCPU
}

// bursts configures bursts so that intervals have the coefficient of variation cv. This holds if bursts and pauses are
// long compared to the intervals. With a share w of the time in bursts, and a b times higher rate in them, cv^2 + 1 = 2
// (1-w+wb) (1-w+w/b). If cv is at most 1, there are no bursts: calls are random, or come from a timer.
func (c *Calls) bursts(cv float64) {
	if cv <= 1 {
		return
	}
	const w = burstPart
	t := ((cv*cv+1)/2 - (1-w)*(1-w) - w*w) / (w * (1 - w))
	c.Burst = min((t+math.Sqrt(max(t*t-4, 0)))/2, maxBurst)
	c.BurstFor, c.BurstInterval = Duration(burstPart*float64(burstInterval)), Duration(burstInterval)
}

func ms(d Duration) float64      { return float64(d) / float64(time.Millisecond) }
func millis(x float64) Duration  { return Duration(x * float64(time.Millisecond)) }
func seconds(x float64) Duration { return Duration(x * float64(time.Second)) }
