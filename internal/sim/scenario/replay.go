package scenario

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"reflect"
	"slices"
	"sort"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/base/stats"
	"github.com/rubato-faas/rubato/internal/sim"
	"github.com/rubato-faas/rubato/zonesched"
)

// replay is the workload of a recording: functions with estimated run times, and calls.
type replay struct {
	functions []sim.Function
	ids       []string // ids of functions
	calls     []replayed
}

// replayed is a call to repeat.
type replayed struct {
	zone string
	call sim.Recorded // the zone is looked up by name
}

// minPairs is the least number of calls of a function on a node class from which the speed of the class is estimated.
const minPairs = 20

// Replay converts a recording into a scenario with the same zones, nodes and calls. Notes say what is missing or only
// estimated. docs/reference/scenarios.md explains each estimate.
func (r *Record) Replay() (*Scenario, error) {
	s := &Scenario{Name: "replay", Seed: 1, Policy: "rubato",
		Learn: Learn{Eager: 4096, Publish: Duration(50 * time.Millisecond)}}
	class := map[string]string{}
	for i := range r.Nodes {
		class[r.Nodes[i].place()] = r.Nodes[i].Class
	}
	if n := r.mergeRetries(); n > 0 {
		s.note("%d records of calls that were rejected and retried are merged with those of their last attempts", n)
	}
	r.measureLinks()
	r.unthrottle()
	if n := r.replayS3(); n > 0 {
		s.note("%d calls read from S3, but not one whole object that their request names: their downloads count as "+
			"run time, so the replay does not show how placement changes their cache hits", n)
	}
	if r.cut > 0 {
		s.note("the %d calls that completed last are left out: a replay has at most %d (use --from to begin later)", r.cut,
			MaxCalls)
	}
	if len(r.Zones) > 1 {
		s.note("latencies between zones are not recorded: %v one way is used", time.Duration(defaultBetween))
	}
	speeds, unknown := r.speeds(class)
	last := 0.0
	for i := range r.Calls {
		last = max(last, r.Calls[i].AtMs)
	}
	s.Duration = Duration(last*1e6) + Duration(time.Millisecond)
	if r.End != nil {
		s.Duration = max(s.Duration, Duration(r.End.DurationMs*1e6))
		if r.End.Lost > 0 || r.End.UnderWay > 0 || r.End.Gaps > 0 {
			s.note("the record lacks %d calls that were overwritten before they were read and %d still in flight; %d gaps",
				r.End.Lost, r.End.UnderWay, r.End.Gaps)
		}
	} else {
		s.note("the recording was cut off: its end is missing")
	}
	s.Network.Latency = r.latency()
	rtt := r.storeRTT()
	for i := range r.Zones {
		z := &r.Zones[i]
		s.Zones = append(s.Zones, Zone{Name: z.Name, Tier: z.Tier, Region: z.Region, core: z.core})
		if len(z.unknown) > 0 {
			s.note("zone %s had settings that this program does not know: %.200q", z.Name, z.unknown)
		}
		if z.Mode != "" && z.Mode != zonesched.ModeOn {
			s.note("zone %s was in mode %s: in the replay the policy decides every call", z.Name, z.Mode)
		}
		if i == 0 {
			if _, err := ParsePolicy(z.Policy); err == nil {
				s.Policy = z.Policy
			}
		}
	}
	for i := range r.Nodes {
		s.addNode(&r.Nodes[i], speeds[r.Nodes[i].Class], rtt)
	}
	if len(unknown) > 0 {
		s.note("too few calls ran on nodes of class %q to estimate their speed: 1 is used", unknown)
	}
	rep, err := r.workload(s, class, speeds, r.initOf(rtt))
	if err != nil {
		return nil, err
	}
	s.replay = rep
	return s, s.Validate()
}

func (s *Scenario) note(format string, args ...any) {
	s.notes = append(s.notes, fmt.Sprintf(format, args...))
}

// addNode adds a node to its zone. Equal consecutive nodes form one group.
func (s *Scenario) addNode(n *RecordNode, speed float64, rtt Duration) {
	g := Nodes{
		Count: 1, Class: n.Class, Slots: n.Slots, MemoryMB: n.MemoryMB, LinkMbps: n.LinkMbps, StoreRTT: rtt,
		Speed: map[string]float64{"cpu": speed, "memory": speed, "io": speed}, Price: n.PricePerHour, Energy: n.EnergyClass,
		Arch: n.Labels.Arch, Accelerator: n.Labels.Accelerator, Tags: n.Labels.Tags,
		Cores: n.sharedCores(), ByUse: n.ByUse, Express: new(n.Express),
	}
	if n.LinkMbps == 0 && n.MeasuredMbps > 0 {
		g.LinkMbps, g.Hidden = n.MeasuredMbps, []string{"link_mbps"}
	}
	if n.CacheBytes > 0 {
		g.Cache = new(Bytes(n.CacheBytes))
	}
	z := &s.Zones[slices.IndexFunc(s.Zones, func(z Zone) bool { return z.Name == n.Zone })]
	if k := len(z.Nodes); k > 0 {
		like := z.Nodes[k-1]
		like.Count = 1
		if reflect.DeepEqual(like, g) {
			z.Nodes[k-1].Count++
			return
		}
	}
	z.Nodes = append(z.Nodes, g)
}

// ran reports whether the call succeeded, so that its times can be used.
func (c *RecordCall) ran() bool { return c.Code == api.CodeOK && c.RunMs > 0 }

// latency returns the median one-way time of a message to a node.
func (r *Record) latency() *Duration {
	var netMs []float64
	for i := range r.Calls {
		if c := &r.Calls[i]; c.ran() {
			netMs = append(netMs, c.NetMs)
		}
	}
	return new(Duration(max(stats.Median(netMs)/2, .01) * 1e6))
}

// speeds estimates the speed of each node class. It compares the median run times of functions that ran on several
// classes, by the geometric mean, weighted by calls. Classes without enough data have speed 1 and are returned as
// unknown.
func (r *Record) speeds(class map[string]string) (speeds map[string]float64, unknown []string) {
	type pair struct{ fn, class string }
	lns := map[pair][]float64{}
	for i := range r.Calls {
		if c := &r.Calls[i]; c.ran() && c.Node != "" {
			k := pair{c.work(), class[c.place()]}
			lns[k] = append(lns[k], math.Log(c.RunMs))
		}
	}
	// Use a fixed order: the sum of floating-point numbers depends on it, and so do the replayed run times.
	order := slices.SortedFunc(maps.Keys(lns),
		func(a, b pair) int { return cmp.Or(cmp.Compare(a.fn, b.fn), cmp.Compare(a.class, b.class)) })
	// Compare with the median of the classes' medians. The median over all calls would depend mostly on the class with
	// the most calls.
	mid := map[string][]float64{}
	for _, k := range order {
		if len(lns[k]) >= minPairs {
			mid[k.fn] = append(mid[k.fn], stats.Median(lns[k]))
		}
	}
	sum, weight := map[string]float64{}, map[string]float64{}
	for _, k := range order {
		// A function that ran on only one class says nothing about speeds.
		if xs := lns[k]; len(xs) >= minPairs && len(mid[k.fn]) > 1 {
			mean, _ := stats.MeanCI(mid[k.fn])
			sum[k.class] += float64(len(xs)) * (mean - stats.Median(xs))
			weight[k.class] += float64(len(xs))
		}
	}
	speeds = map[string]float64{}
	for _, c := range class {
		if _, done := speeds[c]; done {
			continue
		}
		speeds[c] = 1
		if weight[c] > 0 {
			speeds[c] = min(max(math.Exp(sum[c]/weight[c]), .01), 100)
		} else if !slices.Contains(unknown, c) {
			unknown = append(unknown, c)
		}
	}
	slices.Sort(unknown)
	return speeds, unknown
}

// mergeRetries merges the records of a rejected call and its retries. The result has the arrival of the first and the
// outcome of the last. It returns the number of removed records.
func (r *Record) mergeRetries() int {
	at := map[[2]string]int{} // by zone and id
	kept := r.Calls[:0]
	for _, c := range r.Calls {
		k := [2]string{c.Zone, c.ID}
		if i, again := at[k]; again && c.ID != "" {
			// the last attempt of an asynchronous call has only the rest of the budget
			c.AtMs, c.BudgetMs = min(c.AtMs, kept[i].AtMs), max(c.BudgetMs, kept[i].BudgetMs)
			kept[i] = c
			continue
		}
		at[k] = len(kept)
		kept = append(kept, c)
	}
	n := len(r.Calls) - len(kept)
	r.Calls = kept
	return n
}

// workload creates the functions and calls.
func (r *Record) workload(s *Scenario, class map[string]string, speeds map[string]float64,
	initMs func(*RecordCall) float64) (*replay, error) {
	speedOf := func(c *RecordCall) float64 {
		if name, ok := class[c.place()]; ok {
			return speeds[name]
		}
		return 1
	}
	byFn := map[string][]*RecordCall{}
	for i := range r.Calls {
		c := &r.Calls[i]
		if c.From == "" { // count a forwarded call only where it first arrived
			byFn[c.Function] = append(byFn[c.Function], c)
		}
	}
	// Keep the busiest functions, up to the simulator's limit, in the order of the recording.
	order := make([]int, 0, len(r.Functions))
	for i := range r.Functions {
		if calls := byFn[r.Functions[i].ID()]; len(calls) == 0 {
			continue
		} else if !slices.ContainsFunc(calls, (*RecordCall).ran) {
			s.note("function %s is left out, with %d calls: none of them succeeded", r.Functions[i].ID(), len(calls))
			continue
		}
		order = append(order, i)
	}
	slices.SortStableFunc(order,
		func(a, b int) int { return len(byFn[r.Functions[b].ID()]) - len(byFn[r.Functions[a].ID()]) })
	if left := len(order) - sim.MaxFunctions; left > 0 {
		leftCalls := 0
		for _, i := range order[sim.MaxFunctions:] {
			leftCalls += len(byFn[r.Functions[i].ID()])
		}
		order = order[:sim.MaxFunctions]
		s.note("the %d least busy functions, with %d calls, are left out: a simulation has at most %d", left, leftCalls,
			sim.MaxFunctions)
	}
	slices.Sort(order)

	rep := &replay{}
	artifacts := map[string]int{}
	coldMs := func(c *RecordCall) float64 { return initMs(c) * speedOf(c) }
	cold := r.coldByRuntime(coldMs)
	for _, i := range order {
		f := &r.Functions[i]
		calls := byFn[f.ID()]
		if artifacts[f.Artifact] == 0 || f.Artifact == "" {
			artifacts[f.Artifact] = i + 1
		}
		ran := slices.DeleteFunc(slices.Clone(calls), func(c *RecordCall) bool { return !c.ran() })
		times := timesOf(ran, func(c *RecordCall) float64 { return c.RunMs * speedOf(c) })
		var runs []float64
		for _, c := range ran {
			runs = append(runs, math.Log(times.withoutLoad(c)))
		}
		at := len(rep.functions)
		fn := sim.Function{Spec: f.spec(artifacts[f.Artifact]),
			Run: max(time.Duration(math.Exp(stats.Median(runs))*1e6), time.Microsecond), Spread: min(deviation(runs), 4)}
		fn.Run, fn.State = min(fn.Run, api.MaxTimeout), times.state()
		fn.Uses = r.uses[f.ID()].of(f.MemoryMB)
		useRecordedS3(&fn, calls)
		if fn.State.Keep > 0 {
			s.note("function %s has state: a sandbox keeps %d keys or more, and loads another one in %.0f ms", f.ID(),
				fn.State.Keep, times.loadMs)
		}
		measured := coldOf(calls, coldMs)
		fn.Prepare, fn.Start, fn.ColdSpread = measured.fill(cold[f.Runtime]).durations()
		rep.functions, rep.ids = append(rep.functions, fn), append(rep.ids, f.ID())
		typical := medianByRoute(ran, func(c *RecordCall) (float64, bool) { return times.withoutLoad(c), c.route() != 0 })
		for _, c := range calls {
			runMs := typical[c.route()]
			if c.ran() {
				runMs = times.withoutLoad(c)
			}
			rep.calls = append(rep.calls, replayed{c.Zone, c.recorded(at, runMs)})
		}
	}
	if len(rep.calls) == 0 {
		return nil, fmt.Errorf(
			"%w: record: no call in it succeeded; record while calls arrive, and for longer than they take",
			api.ErrInvalid,
		)
	}
	slices.SortStableFunc(rep.calls, func(a, b replayed) int { return cmp.Compare(a.call.At, b.call.At) })
	return rep, nil
}

// recorded returns the call for the replay. runMs is its run time at speed 1. If that is 0, the run time is drawn from
// the function's distribution.
func (c *RecordCall) recorded(fn int, runMs float64) sim.Recorded {
	out := sim.Recorded{At: time.Duration(c.AtMs * 1e6), Function: fn, Object: c.object}
	if runMs > 0 {
		out.ExecMs = min(max(runMs, .001), maxMs)
	}
	inv := &api.Invocation{PayBytes: c.PayloadBytes, BudgetMs: c.BudgetMs, Priority: c.Priority, Affinity: c.Affinity,
		Async: c.Async, Sketch: c.Sketch}
	for _, o := range c.Inputs {
		inv.Inputs = append(inv.Inputs, api.Object{Key: "record/" + o.Object, Bytes: o.Bytes})
	}
	out.Call = inv
	return out
}

// coldTimes has the times of a cold start at speed 1, in ms; NaN means unknown.
type coldTimes struct{ prepare, start, spread float64 }

// coldOf estimates the times of a cold start. Calls that found the artifact prepared show the time to start. Other cold
// starts took longer; the difference is the time to prepare.
func coldOf(calls []*RecordCall, coldMs func(*RecordCall) float64) coldTimes {
	var prepared, cold []float64
	for _, c := range calls {
		if !c.ran() || c.InitMs <= 0 {
			continue
		}
		switch x := math.Log(coldMs(c)); c.Start {
		case "prepared":
			prepared = append(prepared, x)
		case "none", "fetched":
			cold = append(cold, x)
		}
	}
	l := coldTimes{math.NaN(), math.NaN(), math.NaN()}
	if len(prepared) > 0 {
		l.start, l.spread = math.Exp(stats.Median(prepared)), deviation(prepared)
	}
	if len(cold) > 0 {
		l.prepare, l.spread = math.Exp(stats.Median(cold)), deviation(cold)
		if len(prepared) > 0 {
			l.prepare = max(l.prepare-l.start, 0)
		}
	}
	return l
}

func (r *Record) coldByRuntime(coldMs func(*RecordCall) float64) map[string]coldTimes {
	runtime := map[string]string{}
	for i := range r.Functions {
		runtime[r.Functions[i].ID()] = r.Functions[i].Runtime
	}
	calls := map[string][]*RecordCall{}
	for i := range r.Calls {
		c := &r.Calls[i]
		calls[runtime[c.Function]] = append(calls[runtime[c.Function]], c)
	}
	out := map[string]coldTimes{}
	for rt, cs := range calls {
		out[rt] = coldOf(cs, coldMs)
	}
	return out
}

// fill replaces unknown times by those of the runtime. If only whole cold starts are known, it divides them in the same
// proportion as the runtime's.
func (l coldTimes) fill(runtime coldTimes) coldTimes {
	if math.IsNaN(l.prepare) && math.IsNaN(l.start) {
		l = runtime
	}
	switch {
	case math.IsNaN(l.prepare) && math.IsNaN(l.start): // there was no cold start
		return coldTimes{30, 60, .3}
	case math.IsNaN(l.start):
		part := 1.0
		if s := runtime.start; !math.IsNaN(s) && s+runtime.prepare > 0 {
			part = s / (s + runtime.prepare)
		}
		l.start, l.prepare = l.prepare*part, l.prepare*(1-part)
	case math.IsNaN(l.prepare):
		l.prepare = 0
		if !math.IsNaN(runtime.prepare) {
			l.prepare = runtime.prepare
		}
	}
	return l
}

func (l coldTimes) durations() (prepare, start time.Duration, spread float64) {
	d := func(ms float64) time.Duration { return min(time.Duration(ms*1e6), api.MaxTimeout) }
	return d(l.prepare), d(l.start), min(l.spread, 4)
}

// fill adds the recorded functions and calls to the world. A call arrives at the zone with the recorded name. If there
// is none, zones take turns.
func (r *replay) fill(cfg *sim.Config) {
	cfg.Functions = slices.Clone(r.functions)
	at := map[string]int{}
	for i := range cfg.Zones {
		at[cfg.Zones[i].Core.Zone] = i
	}
	turn := 0
	cfg.Trace = make([]sim.Recorded, len(r.calls))
	for i := range r.calls {
		z, ok := at[r.calls[i].zone]
		if !ok {
			z = turn % len(cfg.Zones)
			turn++
		}
		cfg.Trace[i] = r.calls[i].call
		cfg.Trace[i].Zone = z
	}
}

// WithReplay returns the scenario's zones and nodes with the functions, calls and duration of the replay.
func (s *Scenario) WithReplay(r *Scenario) (*Scenario, error) {
	cp := *s
	cp.replay, cp.notes, cp.Duration, cp.Warmup, cp.trace = r.replay, r.notes, r.Duration, 0, nil
	cp.Changes = slices.DeleteFunc(slices.Clone(s.Changes), func(c Change) bool { return c.Function != "" })
	return &cp, cp.Validate()
}

// Until returns a replay that ends after d, without later calls.
func (s *Scenario) Until(d time.Duration) (*Scenario, error) {
	cp, rep := *s, *s.replay
	rep.calls = rep.calls[:sort.Search(len(rep.calls), func(i int) bool { return rep.calls[i].call.At >= d })]
	if len(rep.calls) == 0 {
		return nil, fmt.Errorf("%w: record: no call within %v", api.ErrInvalid, d)
	}
	cp.replay, cp.Duration = &rep, Duration(d)
	return &cp, cp.Validate()
}

// deviation estimates the standard deviation from the median absolute deviation, so that a few outliers do not matter.
func deviation(xs []float64) float64 {
	m := stats.Median(xs)
	off := make([]float64, len(xs))
	for i, x := range xs {
		off[i] = math.Abs(x - m)
	}
	return 1.4826 * stats.Median(off)
}
