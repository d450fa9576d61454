package bench

import (
	"container/heap"
	"context"
	"fmt"
	"math"
	"math/rand/v2"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/base/minheap"
	"github.com/rubato-faas/rubato/internal/base/stats"
	"github.com/rubato-faas/rubato/learner"
	"github.com/rubato-faas/rubato/zonesched"
)

// DecideOptions configure the decision benchmark.
type DecideOptions struct {
	Seed uint64
	// Nodes are the sizes of the zones, in nodes.
	Nodes []int
	// Decisions is the number of measured decisions for each size.
	Decisions int
	// Functions is the number of deployed functions. Their popularity follows Zipf's law.
	Functions int
	// Dense selects usage-based accounting: each node has about 128 warm sandboxes and as many running calls, which
	// mostly wait.
	Dense bool
	// Republish is the number of completions after which the zone gets a new forest.
	Republish int
	Progress  Progress
}

// DefaultDecideOptions returns options for a run of about a minute.
func DefaultDecideOptions() DecideOptions {
	return DecideOptions{Seed: 1, Nodes: []int{10, 100, 1000, 10000}, Decisions: 20000, Functions: 64, Republish: 64,
		Progress: NoProgress}
}

// The benchmark's zone.
const (
	decideSlots   = 4    // slots per node
	decideDense   = 128  // sandboxes and calls of a dense node, which has more slots
	decideLoad    = .6   // share of busy slots
	decideWarm    = 12   // functions with a warm sandbox, per node
	decideObjects = 40   // cached objects per node
	decideShared  = 2000 // number of different objects
	decideTrained = 18000
	decideAllocs  = 400 // decisions for which allocations are counted
)

// Decide measures one decision of a zone: find candidates, predict, choose and reserve. Zones have several sizes. Warm
// sandboxes and objects are spread over the nodes by popularity, and the zone is under load. The full forest keeps
// learning from completions and is republished regularly.
func Decide(ctx context.Context, o DecideOptions) (*Report, error) {
	if err := o.Validate(); err != nil {
		return nil, err
	}
	r := &Report{Bench: "decide", Env: Environment()}
	perS, us := stalls(time.Second)
	r.Add("host.stalls_per_s", perS, "1/s")
	r.Add("host.stall_us", us, "us")
	if o.Dense {
		o.Functions *= 4
	}
	w := newDecideWorld(o)
	if err := w.train(ctx, o); err != nil {
		return nil, err
	}
	for k, n := range o.Nodes {
		if err := w.build(n); err != nil {
			return nil, err
		}
		var times []float64
		var all float64
		for i := range o.Decisions {
			if i%500 == 0 {
				if ctx.Err() != nil {
					return nil, context.Cause(ctx)
				}
				o.Progress(k*o.Decisions+i, len(o.Nodes)*o.Decisions, fmt.Sprintf("%d nodes", n))
			}
			inv := w.invocation()
			us, err := w.timed(inv)
			if err != nil {
				return nil, err
			}
			times, all = append(times, us), all+us
			w.next(inv)
		}
		name := func(s string) string { return fmt.Sprintf("n%d.%s", n, s) }
		r.Add(name("p50_us"), stats.Quantile(times, .5), "us")
		r.Add(name("p99_us"), stats.Quantile(times, .99), "us")
		r.Add(name("p999_us"), stats.Quantile(times, .999), "us")
		r.Add(name("allocs"), w.allocs(decideAllocs), "per decision")
		r.Add(name("per_s"), float64(o.Decisions)*1e6/max(all, 1e-9), "1/s")
	}
	r.Notes = []string{
		fmt.Sprintf("%d functions (Zipf), %d slots per node, %.0f %% busy, %d warm functions and %d objects per node",
			o.Functions, w.slots, 100*float64(w.target)/float64(len(w.nodes)*w.slots), w.warm, decideObjects),
		fmt.Sprintf("a forest of %d trees, published every %d completions; one core",
			len(w.learner.Snapshot().Trees()), o.Republish),
		"not included: the record for `rubato explain`, and the message to the node",
	}
	return r, nil
}

// allocs returns the allocations of a decision, as the mean of n decisions, half of them with a new forest. Less than
// one in a hundred decisions counts as none, because the runtime itself sometimes allocates.
func (w *decideWorld) allocs(n int) float64 {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1)) // no other goroutine may allocate at the same time
	var sum uint64
	for i := range n {
		if i%2 == 0 {
			w.relearn()
		}
		inv := w.invocation()
		var from, to runtime.MemStats
		runtime.ReadMemStats(&from)
		w.zone.Consider(w.now, inv)
		runtime.ReadMemStats(&to)
		sum += to.Mallocs - from.Mallocs
	}
	return math.Floor(100*float64(sum)/float64(n)) / 100
}

// decideWorld is a zone under load, in virtual time.
type decideWorld struct {
	o       DecideOptions
	slots   int
	warm    int     // idle sandboxes of a node
	perNode float64 // running calls of a node
	rng     *rand.Rand
	zipf    *rand.Zipf
	fns     []api.Function
	runMs   []float64
	coldMs  []float64
	objects []api.Object
	learner *learner.Learner

	zone    *zonesched.Zone
	now     time.Time
	nodes   []*decideNode
	byName  map[string]*decideNode
	ends    minheap.Of[completionAt]
	id      int
	learned int
	sample  *api.Sample // that of the last call
	target  int
}

type decideNode struct {
	name       string
	idle, busy map[string]int // by function key
	order      []string       // functions with idle sandboxes, oldest first
}

type completionAt struct {
	at  time.Time
	seq int
	run *wire.Run
	to  string
}

// Before orders by time, then by order of dispatch.
func (c completionAt) Before(o completionAt) bool {
	return c.at.Before(o.at) || c.at.Equal(o.at) && c.seq < o.seq
}

func newDecideWorld(o DecideOptions) *decideWorld {
	w := &decideWorld{o: o, rng: rand.New(rand.NewPCG(o.Seed, 41))}
	w.slots, w.warm, w.perNode = decideSlots, decideWarm, decideLoad*decideSlots
	if o.Dense {
		w.slots, w.warm, w.perNode = 8, decideDense, .6*decideDense
	}
	w.zipf = rand.NewZipf(w.rng, 1.2, 2, uint64(o.Functions-1))
	for i := range o.Functions {
		w.fns = append(w.fns, api.Function{
			Tenant: fmt.Sprintf("t%d", i%5), Name: fmt.Sprintf("f%03d", i), Version: 1,
			Runtime:  []api.Runtime{api.RuntimeProcess, api.RuntimeWasm}[i%2],
			Artifact: strings.Repeat(fmt.Sprintf("%08x", i), 8), ArtifactBytes: 4 << 20, MemoryMB: 128 << (i % 3),
			Timeout:   time.Minute,
			Objective: api.Objective{Deadline: time.Duration(i%3) * 2 * time.Second},
		})
		w.runMs = append(w.runMs, math.Exp(3+1.5*w.rng.NormFloat64()))
		w.coldMs = append(w.coldMs, math.Exp(6+.6*w.rng.NormFloat64()))
	}
	for i := range decideShared {
		w.objects = append(w.objects,
			api.Object{Key: fmt.Sprintf("t/o%04d", i), Bytes: int64(math.Exp(14.5 + 1.2*w.rng.NormFloat64()))})
	}
	return w
}

// invocation draws a call. Most calls have one input object; popular objects are more frequent.
func (w *decideWorld) invocation() *api.Invocation {
	f := &w.fns[w.zipf.Uint64()]
	w.id++
	inv := &api.Invocation{ID: fmt.Sprintf("i%09d", w.id), Tenant: f.Tenant, Function: f.Name,
		PayBytes: int64(math.Exp(5 + w.rng.NormFloat64()))}
	if w.rng.Float64() < .7 {
		inv.Inputs = []api.Object{w.objects[int(decideShared*math.Pow(w.rng.Float64(), 2))]}
	}
	return inv
}

// times returns the actual durations of an execution: fetch, init and run, in ms.
func (w *decideWorld) times(fn int, e *api.Echo) (fetch, init, run float64) {
	noise := math.Exp(.15 * w.rng.NormFloat64())
	if e.MissingBytes > 0 {
		fetch = float64(e.MissingBytes) * 8 / (e.LinkMbps * 1000)
	}
	switch e.Sandbox {
	case api.SandboxNone, api.SandboxFetched:
		init = w.coldMs[fn]
	case api.SandboxPrepared:
		init = w.coldMs[fn] / 8
	}
	run = w.runMs[fn] * math.Pow(1+float64(e.InputBytes)/1e6, .4*float64(fn%3))
	return fetch * noise, init * noise, run * noise
}

// train learns from calls on artificial candidates, until the trees have full size.
func (w *decideWorld) train(ctx context.Context, o DecideOptions) error {
	cfg := learner.DefaultConfig()
	cfg.Seed, cfg.Zone = o.Seed, "bench"
	var err error
	if w.learner, err = learner.New(cfg); err != nil {
		return err
	}
	f := w.learner.Snapshot()
	var out [1]api.Estimate
	for i := range decideTrained {
		if i%64 == 0 {
			if ctx.Err() != nil {
				return context.Cause(ctx)
			}
			f = w.learner.Snapshot()
			o.Progress(i, decideTrained, "learning")
		}
		inv := w.invocation()
		fn := w.index(inv.Function)
		spec := &w.fns[fn]
		req := api.Request{Function: spec.ID(), Runtime: spec.Runtime, MemoryMB: spec.MemoryMB, InputBytes: inv.InputBytes(),
			PayloadBytes: inv.PayBytes, Hour: i / 800 % 24, Alpha: .05}
		c := api.Candidate{
			Node: fmt.Sprintf("n%05d", w.rng.IntN(200)), Class: uint8(1 + w.rng.IntN(3)), Running: w.rng.IntN(decideSlots),
			Slots: decideSlots, LinkMbps: 1000,
			Sandbox: []api.SandboxState{api.SandboxNone, api.SandboxPrepared, api.SandboxWarm, api.SandboxWarm}[w.rng.IntN(4)],
		}
		if w.rng.IntN(2) == 0 {
			c.MissingBytes = req.InputBytes
		}
		f.Estimate(&req, []api.Candidate{c}, out[:])
		e := api.Echo{
			Function: req.Function, Runtime: req.Runtime, Node: c.Node, Bins: append([]byte(nil), out[0].Bins[:]...),
			SchemaEpoch: api.SchemaEpoch,
			Mu:          out[0].Mu, AveragesMu: out[0].AveragesMu, Sigma: out[0].Sigma, UpperMs: out[0].UpperMs, Alpha: .05,
			Source: out[0].Source, Sandbox: c.Sandbox,
			MissingBytes: c.MissingBytes, InputBytes: req.InputBytes, LinkMbps: c.LinkMbps, Propensity: 1,
			SetupMs: out[0].SetupMs,
		}
		s := &api.Sample{Echo: e}
		s.FetchMs, s.InitMs, s.RunMs = w.times(fn, &e)
		w.learner.Learn(s)
	}
	return nil
}

// index returns the number in a function's name.
func (w *decideWorld) index(name string) int {
	n, _ := strconv.Atoi(name[1:]) // newDecideWorld made the name
	return n
}

// build makes a zone of n nodes and puts it under load.
func (w *decideWorld) build(n int) error {
	cfg := zonesched.DefaultConfig()
	cfg.Zone, cfg.Seed, cfg.MaxCalls = "bench", w.o.Seed, 1<<20
	cfg.NodeTimeout = 1000 * time.Hour
	var err error
	if w.zone, err = zonesched.New(cfg); err != nil {
		return err
	}
	w.now = time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)
	w.nodes, w.byName, w.ends = nil, map[string]*decideNode{}, nil
	w.step(&zonesched.Event{Kind: zonesched.EvFunctions, Functions: w.fns})
	w.step(&zonesched.Event{Kind: zonesched.EvLead, Epoch: api.Epoch{Generation: 1, Revision: 1}})
	w.publish()
	for i := range n {
		d := &decideNode{name: fmt.Sprintf("n%05d", i), idle: map[string]int{}, busy: map[string]int{}}
		hb := &wire.Heartbeat{Zone: "bench", Node: d.name, Boot: 1, Epoch: api.Epoch{Generation: 1, Revision: 1},
			Slots: w.slots, MemMB: 64 << 10, LinkMbps: 1000, Class: uint8(1 + i%3)}
		if w.o.Dense {
			hb.ByUse = true
		}
		for range w.warm {
			if key := w.fns[w.zipf.Uint64()].Key(); d.idle[key] == 0 {
				d.idle[key] = 1
				d.order = append(d.order, key)
				hb.Sandboxes = append(hb.Sandboxes,
					wire.SandboxReport{Function: key, State: api.SandboxWarm, Idle: 1, MemoryMB: 128, HeldMB: 30,
						PeakMB: 40, Share: 40})
			}
		}
		has := map[int]bool{}
		for range decideObjects {
			if k := int(decideShared * math.Pow(w.rng.Float64(), 2)); !has[k] {
				has[k] = true
				hb.Objects = append(hb.Objects, w.objects[k])
			}
		}
		w.nodes, w.byName[d.name] = append(w.nodes, d), d
		w.step(&zonesched.Event{Kind: zonesched.EvHeartbeat, Heartbeat: hb})
	}
	w.target = int(w.perNode * float64(n))
	for len(w.ends) < w.target {
		w.arrive(w.invocation())
	}
	for range 2 * w.target { // until the policy's own placement has replaced the artificial one
		w.next(w.invocation())
	}
	return nil
}

// relearn learns the last sample again and gives the zone the new forest.
func (w *decideWorld) relearn() {
	if w.sample != nil {
		w.learner.Learn(w.sample)
	}
	w.publish()
}

func (w *decideWorld) publish() {
	w.step(&zonesched.Event{Kind: zonesched.EvPredictor, Predictor: w.learner.Snapshot()})
}

// timed returns the time of one decision in microseconds. The decision has no effect.
func (w *decideWorld) timed(inv *api.Invocation) (us float64, err error) {
	began := time.Now()
	_, _, known := w.zone.Consider(w.now, inv)
	us = float64(time.Since(began)) / float64(time.Microsecond)
	if !known {
		return 0, fmt.Errorf("%w: the zone does not know %s", api.ErrNotFound, inv.FunctionID())
	}
	return us, nil
}

// next submits the call, and completes as many calls as needed to keep the load constant.
func (w *decideWorld) next(inv *api.Invocation) {
	w.arrive(inv)
	for len(w.ends) > w.target {
		w.complete()
	}
}

func (w *decideWorld) arrive(inv *api.Invocation) {
	w.step(&zonesched.Event{Kind: zonesched.EvArrive, Call: inv})
	if w.zone.Inspect().Waiting() > 8*w.slots && len(w.ends) > 0 { // complete a call to free a slot
		w.complete()
	}
}

func (w *decideWorld) step(ev *zonesched.Event) {
	for _, a := range w.zone.Step(w.now, ev, nil) {
		switch a.Kind {
		case zonesched.ActRun:
			w.dispatch(&a)
		case zonesched.ActSample:
			if !a.Sample.IsStart() {
				w.sample = a.Sample
			}
			w.learner.Learn(a.Sample)
			for _, j := range w.learner.Jobs() {
				j.Build()
			}
			if w.learned++; w.learned%w.o.Republish == 0 {
				w.publish()
			}
		}
	}
}

func (w *decideWorld) dispatch(a *zonesched.Action) {
	d, key := w.byName[a.Node], a.Run.Fn.Key()
	if d.idle[key] > 0 {
		d.idle[key]--
		d.order = slices.Delete(d.order, slices.Index(d.order, key), slices.Index(d.order, key)+1)
	}
	d.busy[key]++
	fetch, init, run := w.times(w.index(a.Run.Fn.Name), &a.Run.Echo)
	w.id++
	heap.Push(&w.ends, completionAt{at: w.now.Add(time.Duration((fetch + init + run) * 1e6)), seq: w.id, run: a.Run,
		to: a.Node})
}

// complete finishes the call that is due next. The node keeps its initial number of idle sandboxes and stops the
// oldest.
func (w *decideWorld) complete() {
	e := heap.Pop(&w.ends).(completionAt)
	if e.at.After(w.now) {
		w.now = e.at
	}
	d, key := w.byName[e.to], e.run.Fn.Key()
	d.busy[key]--
	d.idle[key]++
	d.order = append(d.order, key)
	changed := []string{key}
	if len(d.order) > w.warm {
		old := d.order[0]
		d.order = d.order[1:]
		d.idle[old]--
		changed = append(changed, old)
	}
	m := &wire.Completion{ID: e.run.Call.ID, Node: e.to, Boot: 1, Attempt: e.run.Call.Attempt, Epoch: e.run.Epoch,
		Outcome: api.OutcomeOK, Echo: e.run.Echo, Start: e.run.Echo.Sandbox}
	m.FetchMs, m.InitMs, m.RunMs = w.times(w.index(e.run.Fn.Name), &e.run.Echo)
	for _, k := range changed {
		m.Sandboxes = append(m.Sandboxes,
			wire.SandboxReport{Function: k, State: api.SandboxPrepared, Idle: d.idle[k], Busy: d.busy[k], MemoryMB: 128,
				HeldMB: 30, PeakMB: 40, Share: 40})
	}
	w.step(&zonesched.Event{Kind: zonesched.EvCompletion, Completion: m})
}
