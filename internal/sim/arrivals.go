package sim

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"sort"
	"strconv"
	"time"

	"github.com/rubato-faas/rubato/api"
)

// ObjectSet is a set of objects that calls use as inputs. Several streams may share one.
type ObjectSet struct {
	Name  string
	Count int
	// Sizes are log-normal with the median Bytes, and at most 100 times as large.
	Bytes  int64
	Spread float64
	// MaxBytes, if set, makes sizes log-uniform from Bytes to MaxBytes instead.
	MaxBytes int64
	// Zipf is the exponent of popularity: object k is chosen in proportion to 1/k^Zipf.
	Zipf float64
}

func (o *ObjectSet) validate() error {
	if err := api.CheckName("object set", o.Name); err != nil {
		return err
	}
	if o.Count < 1 || o.Count > MaxObjects || o.Bytes < 1 || o.Bytes > 1<<40 || !(o.Spread >= 0 && o.Spread <= 4) ||
		!(o.Zipf >= 0 && o.Zipf <= 4) {
		return invalid("object set %s: %d objects of %d bytes, spread %v, zipf %v: want 1-%d objects of 1 byte to 1 TiB, "+
			"spread and zipf 0-4", o.Name, o.Count, o.Bytes, o.Spread, o.Zipf, MaxObjects)
	}
	if o.MaxBytes != 0 && (o.MaxBytes < o.Bytes || o.MaxBytes > 1<<40 || o.Spread != 0) {
		return invalid("object set %s: max_size of %d bytes: want from size to 1 TiB, and no spread", o.Name, o.MaxBytes)
	}
	return nil
}

// objects is an ObjectSet with its random sizes.
type objects struct {
	all []api.Object
	cdf popularity
}

// popularity is the cumulative distribution of items.
type popularity []float64

// zipf returns the popularity of n items, of which item k is chosen in proportion to 1/k^exponent.
func zipf(n int, exponent float64) popularity {
	cdf, sum := make(popularity, n), 0.0
	for k := range cdf {
		sum += math.Pow(float64(k+1), -exponent)
		cdf[k] = sum
	}
	for k := range cdf {
		cdf[k] /= sum
	}
	return cdf
}

// draw returns the item for a uniform random number.
func (p popularity) draw(u float64) int { return min(sort.SearchFloat64s(p, u), len(p)-1) }

func makeObjects(o *ObjectSet, seed uint64) objects {
	rng := rand.New(rand.NewPCG(seed, 0x2545f4914f6cdd1d))
	s := objects{all: make([]api.Object, o.Count), cdf: zipf(o.Count, o.Zipf)}
	for k := range o.Count {
		size := float64(o.Bytes) * min(math.Exp(o.Spread*rng.NormFloat64()), 100)
		if o.MaxBytes > 0 {
			size *= math.Pow(float64(o.MaxBytes)/size, rng.Float64())
		}
		s.all[k] = api.Object{Key: fmt.Sprintf("sim/%s-%d", o.Name, k), Bytes: max(int64(size), 1)}
	}
	return s
}

// drawSome draws n objects for a call and appends them to out. An object that is drawn twice becomes one input.
func (o *objects) drawSome(out []api.Object, n int, rng *rand.Rand) []api.Object {
	for range n {
		x := o.all[o.cdf.draw(rng.Float64())]
		if !slices.ContainsFunc(out, func(had api.Object) bool { return had.Key == x.Key }) {
			out = append(out, x)
		}
	}
	return out
}

// Stream is a stream of calls of one function to one zone. The calls of an open (open-loop) stream arrive at random
// (Poisson), with or without bursts, or by a timer. A closed stream has callers who wait for each response.
type Stream struct {
	Function, Zone int
	// PerS is the mean rate of an open stream, including bursts.
	PerS float64
	// Burst is the rate during bursts over the rate between them; 1 or 0 means no bursts. BurstFor is the mean length
	// of a burst, and BurstInterval the mean time from one start to the next. Both are exponential.
	Burst                   float64
	BurstFor, BurstInterval time.Duration
	// Timer makes calls come at equal intervals, from a random start.
	Timer bool
	// Batch is how many calls each arrival of an open stream brings; 0 means 1.
	Batch int
	// Route is the index plus 1 of the route that all calls take; 0 draws each call's route by the shares.
	Route int
	// Callers makes the stream closed. It has the number of callers from given times on, in order. Each of them calls,
	// waits for the result, also of an asynchronous call, pauses, and calls again.
	Callers []Callers
	// Think is the pause. After a response with a Retry-After, a caller waits at least that long. Every, if set, lets
	// each caller call only at multiples of it after the first call. So callers that start together stay synchronized.
	Think, Every time.Duration
	// No call comes before From. From then on, the rate grows linearly for Ramp. Until ends the stream; 0 means never.
	From, Ramp, Until time.Duration
	// Objects is the index of the set from which each call takes Inputs objects; -1 means no inputs.
	Objects, Inputs int
	// PayloadBytes is the median size of the body; 0 means no body. Sizes are log-normal with PayloadSpread.
	PayloadBytes  int64
	PayloadSpread float64
	// MaxPayloadBytes, if set, makes sizes log-uniform from PayloadBytes to it instead.
	MaxPayloadBytes int64
	// BudgetMs is how long callers wait for a response; 0 means no limit. Async is the share of asynchronous calls.
	BudgetMs int64
	Async    float64
	Priority uint8
	// Local keeps its calls in their zone.
	Local bool
	// Affinity is the number of affinity keys of the function. Each call uses one at random; 0 means none.
	// Key k is chosen in proportion to 1/k^AffinityZipf.
	Affinity     int
	AffinityZipf float64
}

func (s *Stream) validate(c *Config) error {
	bursts := s.Burst <= 1 || s.BurstFor > 0 && s.BurstInterval > s.BurstFor
	if s.Function < 0 || s.Function >= len(c.Functions) || s.Zone < 0 || s.Zone >= len(c.Zones) || s.Objects < -1 ||
		s.Objects >= len(c.Objects) ||
		len(s.Callers) == 0 && !(s.PerS > 0 && s.PerS <= 1e6) ||
		!(s.Burst >= 0 && s.Burst <= 1e4) || !bursts || s.From < 0 || s.Ramp < 0 || s.Until < 0 ||
		s.Inputs < 0 || s.Inputs > api.MaxInputs || (s.Inputs > 0) != (s.Objects >= 0) || s.PayloadBytes < 0 ||
		s.PayloadBytes > 1<<40 ||
		!(s.PayloadSpread >= 0 && s.PayloadSpread <= 4) || s.BudgetMs < 0 || !(s.Async >= 0 && s.Async <= 1) ||
		s.Timer && s.Burst > 1 || s.Priority > maxPriority || s.Affinity < 0 || s.Affinity > MaxObjects {
		return invalid("stream %+v: want a function, a zone and a set that exist, a rate above 0, bursts shorter "+
			"than the time between them and none of a timer, at most %d inputs, a priority of 0-%d, at most %d affinity keys",
			*s, api.MaxInputs, maxPriority, MaxObjects)
	}
	if most := s.MaxPayloadBytes; most != 0 &&
		(s.PayloadBytes == 0 || most < s.PayloadBytes || most > 1<<40 || s.PayloadSpread > 0) {
		return invalid("payloads of %d to %d bytes: want a range above 0, and no spread", s.PayloadBytes, most)
	}
	if !(s.AffinityZipf >= 0 && s.AffinityZipf <= 4) {
		return invalid("zipf %v of affinity keys: want 0-4", s.AffinityZipf)
	}
	return nil
}

// keySet is a number of affinity keys with their exponent of popularity.
type keySet struct {
	count int
	zipf  float64
}

// keySets returns the popularity of the keys of all streams whose keys are not equally popular.
func keySets(streams []Stream) (map[keySet]popularity, error) {
	sets, count := map[keySet]popularity{}, 0
	for i := range streams {
		if k := (keySet{streams[i].Affinity, streams[i].AffinityZipf}); k.count > 0 && k.zipf > 0 && sets[k] == nil {
			if count += k.count; count > MaxObjects {
				return nil, invalid("%d affinity keys by zipf: want at most %d", count, MaxObjects)
			}
			sets[k] = zipf(k.count, k.zipf)
		}
	}
	return sets, nil
}

// maxPriority is the highest priority that the gateway accepts.
const maxPriority = 9

// Recorded is one call of a trace.
type Recorded struct {
	At             time.Duration
	Function, Zone int
	// ExecMs is the run time on a core of speed 1. 0 means that it is drawn from the function's distribution.
	ExecMs     float64
	InputBytes int64
	// Object is what the call reads from its function's S3 store; nothing if it has 0 bytes.
	Object api.Object
	// Call has the inputs, payload, budget, priority, affinity and sketch of the call. nil means none of them. The
	// simulator does not modify it.
	Call *api.Invocation
}

func (r *Recorded) validate(c *Config) error {
	if r.At < 0 || r.Function < 0 || r.Function >= len(c.Functions) || r.Zone < 0 || r.Zone >= len(c.Zones) ||
		!(r.ExecMs >= 0 && r.ExecMs <= 1e9) || r.InputBytes < 0 {
		return invalid("%+v: want a time, a function below %d, a zone below %d, and a run time of at most 1e9 ms",
			*r, len(c.Functions), len(c.Zones))
	}
	if c := r.Call; c != nil && (len(c.Inputs) > api.MaxInputs || c.PayBytes < 0 || c.BudgetMs < 0) {
		return invalid("%d inputs, %d bytes, budget %d ms: want at most %d inputs, and nothing negative",
			len(c.Inputs), c.PayBytes, c.BudgetMs, api.MaxInputs)
	}
	return nil
}

// stream is the state of a Stream. It has its own random source, so neither the policy nor the callers of another
// function change its calls.
type stream struct {
	Stream
	rng        *rand.Rand
	t          int64   // time of the next call
	baseRate   float64 // calls per ns between bursts
	left       float64 // rest of a timer's interval after a change of the rate
	inBurst    bool
	phaseEnd   int64
	changes    []shift    // future changes of the rate, in order
	callerPool callerPool // of a closed stream
}

// shift multiplies a stream's rate from a given time.
type shift struct {
	at     int64
	factor float64
}

// shifts returns the changes of the stream's rate, in order.
func (s *Stream) shifts(changes []Change) (out []shift) {
	for i := range changes {
		if ch := &changes[i]; ch.Rate > 0 && ch.Zones.has(s.Zone) && (ch.Function < 0 || ch.Function == s.Function) {
			out = append(out, shift{int64(ch.At), ch.Rate})
		}
	}
	sort.SliceStable(out, func(i, j int) bool { return out[i].at < out[j].at })
	return out
}

// generator makes the calls that begin in a zone: those of its streams, and the recorded ones.
type generator struct {
	loop *eventLoop
	w    *World
	// begin gives the zone a call. number becomes part of its id.
	begin func(fn int32, number uint64, inv *api.Invocation, by origin)

	streams  []stream
	trace    []Recorded
	traced   int
	counter  uint64   // number of calls so far, without those of closed streams
	repeated []uint64 // by function: number of calls of closed streams
}

// start schedules the first calls of a zone.
func (g *generator) start(zone int32) {
	for i := range g.w.cfg.Streams {
		c := &g.w.cfg.Streams[i]
		if int32(c.Zone) != zone {
			continue
		}
		st := stream{
			Stream: *c, rng: rand.New(rand.NewPCG(mix(g.w.cfg.Seed^mix(uint64(i)+0x5851f42d4c957f2d)), uint64(i))),
			phaseEnd: math.MaxInt64,
		}
		if len(c.Callers) > 0 {
			st.callerPool.steps = c.steps(g.w.cfg.Changes)
			g.streams = append(g.streams, st)
			g.loop.at(int64(st.callerPool.steps[0].At), event{kind: evCallers, ref: int32(len(g.streams) - 1)})
			continue
		}
		st.baseRate = c.PerS / 1e9
		if c.Burst > 1 {
			part := float64(c.BurstFor) / float64(c.BurstInterval)
			st.baseRate /= 1 - part + part*c.Burst
			st.phaseEnd = clampNs(st.rng.ExpFloat64() * float64(c.BurstInterval-c.BurstFor))
		}
		st.changes = c.shifts(g.w.cfg.Changes)
		g.streams = append(g.streams, st)
		g.nextArrival(int32(len(g.streams) - 1))
	}
	for i := range g.w.cfg.Trace {
		if int32(g.w.cfg.Trace[i].Zone) == zone {
			g.trace = append(g.trace, g.w.cfg.Trace[i])
		}
	}
	if len(g.trace) > 0 {
		sort.SliceStable(g.trace, func(i, j int) bool { return g.trace[i].At < g.trace[j].At })
		g.loop.at(int64(g.trace[0].At), event{kind: evTrace})
	}
}

// gap returns the time to the next call, in units of the mean interval. A timer starts at a random time of its
// interval.
func (st *stream) gap() float64 {
	if !st.Timer {
		return st.rng.ExpFloat64()
	}
	if left := st.left; left > 0 {
		st.left = 0
		return left
	}
	if st.t == 0 {
		return st.rng.Float64()
	}
	return 1
}

// clampNs limits a duration in ns, so that it can be added to any time of a simulation. The next call of a very rare
// function may be centuries away, which does not fit into an int64.
func clampNs(ns float64) int64 { return int64(min(ns, 1<<61)) }

// maxSkippedBursts limits how many bursts one search for the next call may skip.
const maxSkippedBursts = 10000

// nextArrival schedules a stream's next call. For a very rare function it schedules another search instead, because
// such a search could skip more bursts than a run has.
func (g *generator) nextArrival(i int32) {
	st := &g.streams[i]
	for turns := 0; ; turns++ {
		if turns == maxSkippedBursts {
			g.loop.at(st.t, event{kind: evSearch, ref: i})
			return
		}
		rate := st.baseRate
		if st.inBurst {
			rate *= st.Burst
		}
		next := st.t + max(clampNs(st.gap()/rate), 1)
		if len(st.changes) > 0 && next > st.changes[0].at && st.phaseEnd > st.changes[0].at {
			st.t, st.baseRate = max(st.t, st.changes[0].at), st.baseRate*st.changes[0].factor
			st.changes = st.changes[1:]
			if st.Timer { // a timer's interval continues; random calls are drawn again
				st.left = float64(next-st.t) * rate
			}
			continue
		}
		if next > st.phaseEnd { // draw again from the start or end of the burst
			st.t = st.phaseEnd
			mean := st.BurstFor
			if st.inBurst {
				mean = st.BurstInterval - st.BurstFor
			}
			st.inBurst = !st.inBurst
			st.phaseEnd += max(clampNs(st.rng.ExpFloat64()*float64(mean)), 1)
			if st.Until > 0 && st.t > int64(st.Until) {
				return
			}
			continue
		}
		st.t = next
		if st.Until > 0 && next > int64(st.Until) {
			return
		}
		if age := next - int64(st.From); age < 0 || age < int64(st.Ramp) && st.rng.Float64()*float64(st.Ramp) > float64(age) {
			continue
		}
		g.loop.at(next, event{kind: evArrival, ref: i})
		return
	}
}

func (g *generator) arrival(i int32) {
	st := &g.streams[i]
	for range max(st.Batch, 1) {
		g.submit(int32(st.Function), g.draw(st), noCaller)
	}
	g.nextArrival(i)
}

// callsPerS is the mean rate of an open stream's calls.
func (s *Stream) callsPerS() float64 { return s.PerS * float64(max(s.Batch, 1)) }

func (s *Stream) drawPayload(rng *rand.Rand) int64 {
	size := float64(s.PayloadBytes)
	if s.MaxPayloadBytes > 0 {
		return int64(size * math.Pow(float64(s.MaxPayloadBytes)/size, rng.Float64()))
	}
	return max(int64(size*min(math.Exp(s.PayloadSpread*rng.NormFloat64()), 100)), 1)
}

// draw makes a stream's next call.
func (g *generator) draw(st *stream) *api.Invocation {
	spec := &g.w.cfg.Functions[st.Function].Spec
	inv := &api.Invocation{Tenant: spec.Tenant, Function: spec.Name, BudgetMs: st.BudgetMs, Priority: st.Priority}
	if st.Inputs > 0 {
		set := &g.w.sets[st.Objects]
		inv.Inputs = set.drawSome(make([]api.Object, 0, st.Inputs), st.Inputs, st.rng)
		g.w.cfg.Functions[st.Function].nameObject(inv, inv.Inputs[0].Key, inv.Inputs[0].Bytes)
	}
	if st.PayloadBytes > 0 {
		inv.PayBytes = st.drawPayload(st.rng)
	}
	if st.Async > 0 {
		inv.Async = st.rng.Float64() < st.Async
	}
	if keys := g.w.keys[keySet{st.Affinity, st.AffinityZipf}]; keys != nil {
		inv.Affinity = strconv.Itoa(keys.draw(st.rng.Float64()))
	} else if st.Affinity > 0 {
		inv.Affinity = strconv.Itoa(st.rng.IntN(st.Affinity))
	}
	if zone := &g.w.cfg.Zones[st.Zone].Core; inv.Affinity != "" && zone.Site != "" { // each site has its own customers
		inv.Affinity += "@" + zone.Site
	}
	inv.Local = st.Local
	if routes := g.w.cfg.Functions[st.Function].Routes; len(routes) > 0 {
		q := drawRequest(routes, st.Route, st.rng)
		routes[q.route-1].describe(inv, q)
	}
	return inv
}

// replay gives the zone its next recorded call.
func (g *generator) replay() {
	r := &g.trace[g.traced]
	spec := &g.w.cfg.Functions[r.Function].Spec
	inv := &api.Invocation{PayBytes: r.InputBytes}
	if r.Call != nil {
		*inv = *r.Call
	}
	inv.Tenant, inv.Function = spec.Tenant, spec.Name
	if r.Object.Bytes > 0 {
		g.w.cfg.Functions[r.Function].nameObject(inv, r.Object.Key, r.Object.Bytes)
	}
	if r.ExecMs > 0 {
		inv.Payload = request{recordedMs: r.ExecMs}.payload()
	}
	g.submit(int32(r.Function), inv, noCaller)
	if g.traced++; g.traced < len(g.trace) {
		g.loop.at(int64(g.trace[g.traced].At), event{kind: evTrace})
	}
}
