package simulator

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/bench"
	"github.com/rubato-faas/rubato/cluster"
	"github.com/rubato-faas/rubato/examples/functions"
	"github.com/rubato-faas/rubato/gateway"
	"github.com/rubato-faas/rubato/learner"
	"github.com/rubato-faas/rubato/sim"
)

// LiveOptions are those of the comparison with a live cluster.
type LiveOptions struct {
	// Functions is the folder with the built example functions.
	Functions string
	Policies  []string
	// Calls of the first Warmup are not counted, those of the following Measure are.
	Warmup, Measure time.Duration
	// Alone is how many single calls of each function calibrate its model, Cold how many cold starts. Calibration runs
	// before, between and after the live runs.
	Alone, Cold int
	// Repeats is the number of live runs, each with other arrivals and an empty cluster. Each is simulated with SimSeeds
	// seeds.
	Repeats, SimSeeds int
	// Use is the share of the host's cores that the workload keeps busy.
	Use      float64
	Seed     uint64
	Log      *slog.Logger
	Progress func(done, total int, doing string)
}

// DefaultLiveOptions takes about six minutes.
func DefaultLiveOptions() LiveOptions {
	return LiveOptions{
		Policies: []string{"rubato", "least-loaded"}, Warmup: 8 * time.Second, Measure: 28 * time.Second, Alone: 20, Cold: 3,
		Repeats: 3, SimSeeds: 4, Use: .25, Seed: 1,
		Log: slog.New(slog.DiscardHandler), Progress: func(int, int, string) {},
	}
}

// Validate reports all faults.
func (o *LiveOptions) Validate() error {
	var f bench.Faults
	f.Want(len(o.Policies) > 0, "no policy: want one or more")
	f.Want(o.Warmup >= 0 && o.Measure > 0 && o.Warmup+o.Measure <= 10*time.Minute,
		"warm-up %v, measured %v: want the second above 0, and 10m at most together", o.Warmup, o.Measure)
	f.Want(o.Alone >= 4 && o.Cold >= 1 && o.Repeats >= 1 && o.Repeats <= 100 && o.SimSeeds >= 1 && o.SimSeeds <= 1000,
		"%d calls alone, %d cold starts, %d repeats, %d seeds: want at least 4, 1, 1 and 1", o.Alone, o.Cold, o.Repeats,
		o.SimSeeds)
	f.Want(o.Use > 0 && o.Use <= 1, "use %v of the cores: want more than 0, and at most 1", o.Use)
	return f.Err()
}

// The cluster that is compared: one zone, so that all nodes that share this host can be modelled together.
const (
	simLiveNodes    = 4
	simLiveSlots    = 2
	simLiveLinkMbps = 400
	simLiveZone     = "core"
)

// fnLaw is the model of a function, from calibration; times in ms.
type fnLaw struct {
	baseMs, perMBMs, spread        float64
	prepareMs, startMs, coldSpread float64
	artifactBytes                  int64
	meanMs                         float64 // of the calls alone
	memoryMB                       int
	runtime                        api.Runtime
	coldMs, preparedMs             []float64
	mb, runMs                      []float64
	timeout                        time.Duration
}

// hostLaw is the model of the host and the platform, from calibration.
type hostLaw struct {
	cores        float64 // that functions get when many run, 1 being what a call alone gets
	platformMs   float64 // of a core, that a call costs beside the function
	idleCores    float64 // that the platform keeps busy without calls
	netMs        float64 // of a dispatch, there and back
	storeRTTMs   float64
	fetchMsPerMB float64 // of a core, that fetching costs
	busy         float64 // part of the host that others kept busy before
	aloneMs      float64 // of the same call, alone: the host's speed
}

// measured has the results of all calibration rounds. Shared hosts change their speed by the minute: with calibration
// before the live runs only, the model was off by a fifth and more.
type measured struct {
	laws   map[string]*fnLaw
	rounds []hostLaw
}

// fit makes a model of all rounds.
func (m *measured) fit() (h hostLaw, err error) {
	n := float64(len(m.rounds))
	for i := range m.rounds {
		r := &m.rounds[i]
		for _, f := range []struct {
			to   *float64
			part float64
		}{
			{&h.cores, r.cores}, {&h.platformMs, r.platformMs}, {&h.idleCores, r.idleCores}, {&h.netMs, r.netMs},
			{&h.storeRTTMs, r.storeRTTMs},
			{&h.fetchMsPerMB, r.fetchMsPerMB},
		} {
			*f.to += f.part / n
		}
		h.busy = max(h.busy, r.busy)
	}
	for name, x := range m.laws {
		if err := x.fit(); err != nil {
			return h, fmt.Errorf("%s: %w", name, err)
		}
		x.prepareMs = max(x.prepareMs-float64(x.artifactBytes)*8/(simLiveLinkMbps*1000)-h.storeRTTMs, 0)
	}
	return h, nil
}

// drift is how much slower the same call was in the slowest round than in the quickest.
func (m *measured) drift() float64 {
	low, high := math.Inf(1), 0.0
	for i := range m.rounds {
		low, high = min(low, m.rounds[i].aloneMs), max(high, m.rounds[i].aloneMs)
	}
	return high/low - 1
}

// Live runs one workload on a live cluster and in the simulator, and reports how far apart the results are. The model
// of functions, cold starts, messages and cores is calibrated with single calls. Of the live workload the simulator
// only gets the arrivals.
func Live(ctx context.Context, o LiveOptions) (*bench.Report, error) {
	if err := o.Validate(); err != nil {
		return nil, err
	}
	began := time.Now()
	loads := simLiveLoads()
	data := bench.PrepareData(loads)
	steps := 1 + o.Repeats*(1+4*len(o.Policies)) // a round of calls alone is one, a live run four
	at := 0
	progress := func(part float64, doing string) { o.Progress(int(100*(float64(at)+part)), 100*steps, doing) }
	m := &measured{laws: map[string]*fnLaw{}}
	round := func() error {
		if err := o.calibrate(ctx, loads, data, m, func(part float64) { progress(part, "calls alone") }); err != nil {
			return fmt.Errorf("sim-vs-live: calibrate: %w", err)
		}
		at++
		return nil
	}
	if err := round(); err != nil {
		return nil, err
	}
	host, err := m.fit()
	if err != nil {
		return nil, fmt.Errorf("sim-vs-live: %w", err)
	}
	need := 0.0 // cores that functions would keep busy
	for _, l := range loads {
		need += l.RatePerS * m.laws[l.Function].meanMs / 1000
	}
	rate := o.Use * host.cores / need
	calls := 0.0
	for _, l := range loads {
		l.RatePerS *= rate
		calls += l.RatePerS
	}
	o.Warmup += primeEvery * time.Duration(len(loads))
	arr := make([][]bench.Arrival, o.Repeats)
	runs := make([]liveRuns, len(o.Policies))
	seed := o.Seed
	for k := range arr {
		o.Seed = seed + uint64(k)<<32 // no other seed's arrivals
		arr[k] = o.arrivals(loads)
		for i, p := range o.Policies {
			got, use, err := o.live(ctx, p, loads, data, arr[k],
				func(done int) { progress(4*float64(done)/float64(max(len(arr[k]), 1)), p+" live") })
			if err != nil {
				return nil, fmt.Errorf("sim-vs-live: %s: %w", p, err)
			}
			runs[i].add(got, use)
			at += 4
		}
		if err := round(); err != nil {
			return nil, err
		}
	}
	if host, err = m.fit(); err != nil {
		return nil, fmt.Errorf("sim-vs-live: %w", err)
	}
	r := &bench.Report{Bench: "sim-vs-live", Env: bench.Environment()}
	r.Env["seed"], r.Env["warmup_s"], r.Env["measured_s"], r.Env["repeats"] = seed, o.Warmup.Seconds(),
		o.Measure.Seconds(), o.Repeats
	r.Add("host.busy_before", host.busy, "of all cores")
	r.Add("host.cores", host.cores, "cores that many calls get, in what one alone gets")
	r.Add("host.drift", m.drift(), "by how much the same call, alone, took longer at one time than at another")
	r.Add("host.platform_ms", host.platformMs, "ms of a core a call")
	r.Add("host.idle_cores", host.idleCores, "cores, without calls")
	r.Add("net_ms", host.netMs, "ms")
	r.Add("store_rtt_ms", host.storeRTTMs, "ms")
	r.Add("host.fetch_ms_per_mb", host.fetchMsPerMB, "ms of a core a MB")
	r.Add("calls_per_s", calls, "1/s")
	if d := m.drift(); d > steadyHost {
		r.Notes = append(r.Notes,
			fmt.Sprintf(
				"the host's speed changed by %.0f %% between calibration rounds, which is part of the gaps: "+
					"measure again on a steady host",
				100*d,
			))
	}
	for _, l := range loads {
		x := m.laws[l.Function]
		r.Notes = append(r.Notes,
			fmt.Sprintf("model of %s: %.2f ms + %.2f ms/MB, spread %.2f; prepare %.1f ms, start %.1f ms, spread %.2f",
				l.Function, x.baseMs, x.perMBMs, x.spread, x.prepareMs, x.startMs, x.coldSpread))
	}
	for i, p := range o.Policies {
		progress(0, p+" simulated")
		modelled := make([]sim.Stats, len(loads))
		for k := range arr {
			o.Seed = seed + uint64(k)<<32
			sums, err := o.simulate(ctx, p, loads, m.laws, host, arr[k], calls)
			if err != nil {
				return nil, fmt.Errorf("sim-vs-live: %s: %w", p, err)
			}
			for j := range sums {
				modelled[j].Add(&sums[j])
			}
		}
		runs[i].report(r, p, host.busy)
		o.compare(r, p, loads, runs[i].calls, modelled)
	}
	r.Add("took_s", time.Since(began).Seconds(), "s")
	return r, nil
}

// liveRuns is what came of a policy's calls in all live runs, each run's mean, and how busy the host was.
type liveRuns struct {
	calls []bench.Call
	means []float64
	used  hostUse // sums, but for the most that others used
}

func (l *liveRuns) add(calls []bench.Call, use hostUse) {
	l.calls, l.means = append(l.calls, calls...), append(l.means, liveRow(calls, "all").mean)
	l.used.host, l.used.others = l.used.host+use.host, max(l.used.others, use.others)
}

func (l *liveRuns) report(r *bench.Report, policy string, busyBefore float64) {
	r.Add(policy+".live.host_cpu", l.used.host/float64(len(l.means)), "of all cores")
	r.Add(policy+".live.others_cpu", l.used.others, "of all cores, by other programs, at most")
	if most := max(l.used.others, busyBefore); most > quietHost {
		r.Notes = append(r.Notes,
			fmt.Sprintf(
				"%s: other programs kept %.0f %% of the host busy, so the gaps say little: measure again on a quiet host", policy,
				100*most,
			))
	}
	r.Add(policy+".live.mean_lowest", slices.Min(l.means), "ms, of the repeats")
	r.Add(policy+".live.mean_highest", slices.Max(l.means), "ms, of the repeats")
}

// primeEvery is between the first calls of the functions, one of each, before the others come: on an empty cluster the
// cold starts of all at once fill every slot, and what queues up then is no moderate load for a while.
const primeEvery = 1500 * time.Millisecond

// arrivals are the primers, and then the calls.
func (o *LiveOptions) arrivals(loads []*bench.Load) []bench.Arrival {
	calls := bench.Arrivals(loads, 1, o.Warmup+o.Measure-primeEvery*time.Duration(len(loads)), o.Seed)
	var out []bench.Arrival
	for i, l := range loads {
		k := slices.IndexFunc(calls, func(a bench.Arrival) bool { return a.Load == l })
		if k < 0 {
			continue // it is not called
		}
		first := calls[k]
		first.At = primeEvery * time.Duration(i)
		out = append(out, first)
	}
	for _, a := range calls {
		a.At += primeEvery * time.Duration(len(loads))
		out = append(out, a)
	}
	return out
}

// quietHost is the part of the host that others may keep busy before the report says so.
const quietHost = .15

// steadyHost is how much its speed may change before the report says so.
const steadyHost = .25

// hostUse is the part of all cores that was busy, and the part that others than this process and its functions kept
// busy.
type hostUse struct{ host, others float64 }

// simLiveLoads is the demo's workload with payloads of one size for each function: the model knows the size of an
// input, not its content. It leaves out the functions with keys and routes, whose times the calibration does not
// measure.
func simLiveLoads() []*bench.Load {
	loads := slices.DeleteFunc(bench.DemoLoads(), func(l *bench.Load) bool { return l.Request != nil })
	for _, l := range loads {
		switch l.Function {
		case "matmul":
			l.Payload = func(*rand.Rand) string { return `{"n":110}` }
		case "score":
			l.Payload = func(*rand.Rand) string { return `{"n":60}` }
		case "htmlrender":
			text := bench.Page(rand.New(rand.NewPCG(1, 1)))
			l.Payload = func(*rand.Rand) string { return text }
		}
	}
	return loads
}

// bed is a running cluster with the workload's functions deployed.
type bed struct {
	cl     *cluster.Cluster
	opts   cluster.Options
	hc     *http.Client
	doors  []string
	tokens map[string]string
	close  func() error
}

// start makes an empty cluster as `rubato up --zones 1` does, and deploys.
func (o *LiveOptions) start(ctx context.Context, policy string, nodes, slots int, loads []*bench.Load,
	data map[bench.Stored][]byte) (b *bed, err error) {
	dir, err := os.MkdirTemp("", "rubato-sim-vs-live-*")
	if err != nil {
		return nil, err
	}
	b = &bed{tokens: map[string]string{}, opts: cluster.DefaultOptions(dir, o.Log),
		hc: &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: 256}}}
	b.close = func() error {
		b.hc.CloseIdleConnections()
		var err error
		if b.cl != nil {
			err = b.cl.Down()
		}
		return errors.Join(err, os.RemoveAll(dir))
	}
	defer func() {
		if err != nil {
			err = errors.Join(err, b.close())
		}
	}()
	opts := &b.opts
	opts.Zones = []cluster.ZoneSpec{{Name: simLiveZone, Tier: "core", Region: "valley"}}
	opts.Zone.Gateway.Auth = "on"
	for _, l := range loads {
		if b.tokens[l.Tenant] == "" {
			b.tokens[l.Tenant] = bench.Token()
			opts.Zone.Gateway.Tokens = append(opts.Zone.Gateway.Tokens,
				gateway.Token{Token: b.tokens[l.Tenant], Tenant: l.Tenant, Operator: true})
		}
	}
	n := &opts.Node.Node.Node
	opts.Nodes, n.Slots, n.MemoryMB, n.CacheBytes, n.LinkMbps = nodes, slots, bench.DemoMemory(simLiveLoads()),
		bench.DemoCache, simLiveLinkMbps
	opts.Zone.Zone.Sched.Policy, opts.Zone.Zone.Sched.Seed = policy, o.Seed
	if b.cl, err = cluster.Up(ctx, *opts); err != nil {
		return nil, err
	}
	b.doors = []string{b.cl.Door(simLiveZone)}
	return b, bench.DeployAll(ctx, b.hc, b.doors, b.tokens, loads, data, o.Functions)
}

// live drives the arrivals, and gives what came of those after the warm-up, and how busy the host was meanwhile.
func (o *LiveOptions) live(ctx context.Context, policy string, loads []*bench.Load, data map[bench.Stored][]byte,
	arr []bench.Arrival, progress func(int)) (calls []bench.Call, used hostUse, err error) {
	b, err := o.start(ctx, policy, simLiveNodes, simLiveSlots, loads, data)
	if err != nil {
		return nil, used, err
	}
	defer func() { err = errors.Join(err, b.close()) }()
	before, _ := bench.ReadCPU()
	own := familySeconds()
	all := bench.Drive(ctx, b.hc, b.doors, b.tokens, arr, progress)
	after, _ := bench.ReadCPU()
	used.host = bench.BusyShare(before, after)
	used.others = max(used.host-(familySeconds()-own)*100/max(after.Total-before.Total, 1), 0)
	if ctx.Err() != nil {
		return nil, used, context.Cause(ctx)
	}
	for i := range all {
		c := &all[i]
		if !c.OK {
			o.Log.Warn("call failed", "policy", policy, "function", c.Arrival.Load.Function, "status", c.Status, "body", c.Body)
		}
		if c.Arrival.At >= o.Warmup {
			calls = append(calls, *c)
		}
	}
	return calls, used, nil
}

// calibrate adds a round to m: calls alone, on a cluster with one node, so that it is known what each call finds.
func (o *LiveOptions) calibrate(ctx context.Context, loads []*bench.Load, data map[bench.Stored][]byte, m *measured,
	progress func(part float64)) (err error) {
	var h hostLaw
	rounds, round := o.Repeats+1, len(m.rounds)
	aloneNow, coldNow := max((o.Alone+rounds-1)/rounds, 2), (o.Cold+rounds-1)/rounds
	before, _ := bench.ReadCPU()
	select {
	case <-time.After(time.Second):
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	after, _ := bench.ReadCPU()
	h.busy = bench.BusyShare(before, after)

	many := 2 * int(max(bench.NumCPU(), 2))
	b, err := o.start(ctx, "least-loaded", 1, many, loads, data)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, b.close()) }()
	specs, err := functions.List()
	if err != nil {
		return err
	}
	var nets, rtts []float64
	var moved struct{ mb, calls, cpuS, tookS float64 } // while inputs were brought to the node
	rng := rand.New(rand.NewPCG(o.Seed, 0x51e7))
	// Objects are gone through in order of size, whatever the workload will ask for.
	ask := func(l *bench.Load, k int) *bench.Arrival {
		a := &bench.Arrival{Load: l}
		if l.Payload != nil {
			a.Payload = l.Payload(rng)
		}
		if len(l.Objects) > 0 {
			a.Input = l.Objects[k%len(l.Objects)].Key
		}
		return a
	}
	one := func(l *bench.Load, k int) (bench.Call, error) {
		if err := settle(ctx, rng); err != nil {
			return bench.Call{}, err
		}
		c := bench.Send(ctx, b.hc, b.doors[0], b.tokens[l.Tenant], ask(l, k), time.Now())
		if !c.OK {
			return c, fmt.Errorf("call %d of %s: %d %s", k, l.Function, c.Status, c.Body)
		}
		// its artifact is among what it fetched, and not in the time
		if c.Fetched > 0 && c.Start != api.SandboxNone.String() {
			rtts = append(rtts, max(c.FetchMs-float64(c.Fetched)*8/(simLiveLinkMbps*1000), 0))
		}
		return c, nil
	}
	for i, l := range loads {
		spec := specs[slices.IndexFunc(specs, func(s functions.Spec) bool { return s.Name == l.Example })]
		st, err := os.Stat(filepath.Join(o.Functions, spec.File()))
		if err != nil {
			return err
		}
		x := m.laws[l.Function]
		if x == nil {
			x = &fnLaw{artifactBytes: st.Size(), memoryMB: l.MemoryMB, runtime: spec.Runtime,
				timeout: time.Duration(spec.TimeoutMs) * time.Millisecond}
			m.laws[l.Function] = x
		}
		for k := range coldNow {
			if err := b.flush(ctx, l.Tenant); err != nil {
				return err
			}
			c, err := one(l, k)
			if err != nil {
				return err
			}
			if c.Start == "cold" {
				x.coldMs = append(x.coldMs, c.InitMs)
			}
			// Two at once: one finds the warm sandbox, the other only what is prepared.
			pair := [2]bench.Call{}
			var wg sync.WaitGroup
			for i := range pair {
				a := ask(l, k)
				wg.Go(func() { pair[i] = bench.Send(ctx, b.hc, b.doors[0], b.tokens[l.Tenant], a, time.Now()) })
			}
			wg.Wait()
			for i := range pair {
				if pair[i].OK && pair[i].Start == "prepared" {
					x.preparedMs = append(x.preparedMs, pair[i].InitMs)
				}
			}
		}
		// The first time around brings the objects to the node; only calls that find all there say how long a run takes.
		cpu, at := cpuSeconds(), time.Now()
		for k := range len(l.Objects) {
			c, err := one(l, k)
			if err != nil {
				return err
			}
			moved.mb, moved.calls = moved.mb+float64(c.Fetched)/1e6, moved.calls+1
		}
		moved.cpuS, moved.tookS = moved.cpuS+cpuSeconds()-cpu, moved.tookS+time.Since(at).Seconds()
		for k := range aloneNow {
			// Small and large inputs in each round, and other ones in the next.
			part := (float64(k) + (float64(round)+.5)/float64(rounds)) / float64(aloneNow)
			c, err := one(l, int(part*float64(len(l.Objects))))
			if err != nil {
				return err
			}
			if c.Start != "warm" {
				continue
			}
			bytes := len(c.Arrival.Payload)
			if a := c.Arrival.Input; a != "" {
				bytes += len(data[bench.Stored{Key: a, Tenant: l.Tenant}])
			}
			x.mb, x.runMs, nets = append(x.mb, float64(bytes)/1e6), append(x.runMs, c.RunMs), append(nets, c.NetMs)
		}
		progress(.8 * float64(i+1) / float64(len(loads)))
	}
	h.netMs, h.storeRTTMs = bench.Mean(nets), bench.Median(rtts)
	err = o.measureHost(ctx, b, loads[slices.IndexFunc(
		loads, func(l *bench.Load) bool { return l.Function == "matmul" },
	)],
		many, &h)
	h.fetchMsPerMB = max(1000*(moved.cpuS-h.idleCores*moved.tookS)-h.platformMs*moved.calls, 0) / max(moved.mb, 1)
	m.rounds = append(m.rounds, h)
	return err
}

// settle lets the host fall idle, as it is before most calls of the workload: called one upon the other, short
// functions ran in three quarters of the time that they take when they are called now and then.
func settle(ctx context.Context, rng *rand.Rand) error {
	t := time.NewTimer(time.Duration(rng.ExpFloat64() * float64(settleMean)))
	defer t.Stop()
	select {
	case <-t.C:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// settleMean is about what lies between two calls of the workload.
const settleMean = 30 * time.Millisecond

// measureHost finds out what many calls at once get of the host, and what the platform takes of it.
func (o *LiveOptions) measureHost(ctx context.Context, b *bed, l *bench.Load, many int, h *hostLaw) error {
	a := &bench.Arrival{Load: l, Payload: `{"n":300}`} // long enough for all to run at once
	wave := func(n int) ([]float64, error) {
		calls := make([]bench.Call, n)
		var wg sync.WaitGroup
		for i := range calls {
			wg.Go(func() { calls[i] = bench.Send(ctx, b.hc, b.doors[0], b.tokens[l.Tenant], a, time.Now()) })
		}
		wg.Wait()
		var run []float64
		for i := range calls {
			if !calls[i].OK {
				return nil, fmt.Errorf("call of %s: %d %s", l.Function, calls[i].Status, calls[i].Body)
			}
			run = append(run, calls[i].RunMs)
		}
		return run, nil
	}
	if _, err := wave(many); err != nil { // brings up as many sandboxes
		return err
	}
	var single, together []float64
	for range 5 {
		one, err1 := wave(1)
		all, err2 := wave(many)
		if err := errors.Join(err1, err2); err != nil {
			return err
		}
		single, together = append(single, one...), append(together, all...)
	}
	// In units of what a call alone gets. With others on the host that may be more cores than there are: a call alone has
	// only a part of one then, and many calls have a larger part of all.
	h.cores = min(float64(many)*bench.Mean(single)/bench.Mean(together), float64(many))
	h.aloneMs = bench.Median(single)

	// What the platform takes: this process's time, without calls and with them, less nothing, since the function is
	// another process.
	idleFrom, at := cpuSeconds(), time.Now()
	select {
	case <-time.After(3 * time.Second): // processor time comes in steps of ten milliseconds
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	h.idleCores = (cpuSeconds() - idleFrom) / time.Since(at).Seconds()
	busyFrom, at := cpuSeconds(), time.Now()
	const calls = 100
	rng := rand.New(rand.NewPCG(o.Seed, 0x1d1e))
	for range calls {
		if err := settle(ctx, rng); err != nil {
			return err
		}
		if c := bench.Send(ctx, b.hc, b.doors[0], b.tokens[l.Tenant], &bench.Arrival{Load: l, Payload: `{"n":20}`},
			time.Now()); !c.OK {
			return fmt.Errorf("call of %s: %d %s", l.Function, c.Status, c.Body)
		}
	}
	h.platformMs = max(cpuSeconds()-busyFrom-h.idleCores*time.Since(at).Seconds(), 0) * 1000 / calls
	return nil
}

// flush empties the cluster's nodes, and returns once they are empty.
func (b *bed) flush(ctx context.Context, tenant string) error {
	tok := b.tokens[tenant]
	if err := bench.Request(ctx, b.hc, http.MethodPost, b.doors[0]+"/v1/flush", tok, nil, nil); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	t := time.NewTicker(20 * time.Millisecond)
	defer t.Stop()
	for {
		var nodes []struct {
			Objects   int `json:"objects"`
			MemUsedMB int `json:"mem_used_mb"`
		}
		if err := bench.Request(ctx, b.hc, http.MethodGet, b.doors[0]+"/v1/nodes", tok, nil, &nodes); err != nil {
			return err
		}
		empty := len(nodes) > 0
		for _, n := range nodes {
			empty = empty && n.Objects == 0 && n.MemUsedMB == 0
		}
		if empty {
			return nil
		}
		select {
		case <-t.C:
		case <-ctx.Done():
			return fmt.Errorf("nodes are not empty after a flush: %w", ctx.Err())
		}
	}
}

// fit makes a function's model: least squares over the input sizes, then the median factor and the spread around it.
func (x *fnLaw) fit() error {
	if len(x.runMs) < 2 || len(x.coldMs) == 0 {
		return fmt.Errorf(
			"%d warm runs and %d cold starts were measured: want at least 2 and 1", len(x.runMs), len(x.coldMs),
		)
	}
	x.meanMs, x.perMBMs, x.spread, x.coldSpread = bench.Mean(x.runMs), 0, 0, 0
	mx := bench.Mean(x.mb)
	sxx, sxy := 0.0, 0.0
	for i := range x.mb {
		sxx += (x.mb[i] - mx) * (x.mb[i] - mx)
		sxy += (x.mb[i] - mx) * (x.runMs[i] - x.meanMs)
	}
	if sxx > .01*mx*mx*float64(len(x.mb)) { // sizes that are unlike enough: by a tenth
		x.perMBMs = max(sxy/sxx, 0)
	}
	if x.baseMs = x.meanMs - x.perMBMs*mx; x.baseMs < .05 {
		x.baseMs = .05
		x.perMBMs = max((x.meanMs-x.baseMs)/max(mx, 1e-6), 0)
	}
	var off []float64
	for i := range x.mb {
		off = append(off, math.Log(x.runMs[i]/(x.baseMs+x.perMBMs*x.mb[i])))
	}
	mid := bench.Mean(off)
	for _, v := range off {
		x.spread += (v - mid) * (v - mid) / float64(len(off)-1)
	}
	x.spread = min(math.Sqrt(x.spread), 2)
	x.baseMs *= math.Exp(mid)
	x.perMBMs *= math.Exp(mid)
	cold := bench.Median(x.coldMs)
	x.startMs = min(bench.Median(x.preparedMs), cold)
	x.prepareMs = cold - x.startMs // with the artifact's transfer, until what a fetch waits for is known
	for _, v := range x.coldMs {
		x.coldSpread += math.Pow(math.Log(max(v, .01)/max(cold, .01)), 2) / float64(len(x.coldMs))
	}
	x.coldSpread = min(math.Sqrt(x.coldSpread), 2)
	return nil
}

// simulate makes the same calls in the simulator with several seeds, and returns the sums.
func (o *LiveOptions) simulate(ctx context.Context, policy string, loads []*bench.Load, laws map[string]*fnLaw,
	h hostLaw, arr []bench.Arrival, callsPerS float64) ([]sim.Stats, error) {
	opts := cluster.DefaultOptions("", o.Log)
	zone := sim.Zone{Core: opts.Zone.Zone.Sched}
	zone.Core.Zone, zone.Core.Policy, zone.Core.Records, zone.Core.Seed = simLiveZone, policy, 64, o.Seed
	// Functions do not get the cores that the platform uses.
	zone.HostCores = max(h.cores-callsPerS*h.platformMs/1000, .1)
	nc := opts.Node.Node.Node
	nc.Slots, nc.MemoryMB, nc.CacheBytes, nc.LinkMbps = simLiveSlots, bench.DemoMemory(simLiveLoads()), bench.DemoCache,
		simLiveLinkMbps
	zone.Nodes = []sim.Nodes{{Count: simLiveNodes, Core: nc, StoreRTT: time.Duration(h.storeRTTMs * 1e6),
		FetchPerMB: time.Duration(h.fetchMsPerMB * 1e6)}}
	cfg := sim.Config{
		Zones: []sim.Zone{zone}, Latency: time.Duration(h.netMs / 2 * 1e6), Heartbeat: opts.Node.Node.Heartbeat,
		Warmup: o.Warmup,
		Learn:  sim.Learning{Every: 1, Publish: 50 * time.Millisecond, Config: learner.DefaultConfig()},
	}
	at, size, artifacts := map[string]int{}, map[string]int64{}, map[string]int{}
	for i, l := range loads {
		x := laws[l.Function]
		at[l.Function] = i
		if artifacts[l.Example] == 0 {
			artifacts[l.Example] = i + 1
		}
		for _, ob := range l.Objects {
			size[l.Tenant+"/"+ob.Key] = int64(ob.Bytes)
			if ob.Bytes == 0 { // a picture: as large as it came out
				size[l.Tenant+"/"+ob.Key] = int64(len(ob.Data()))
			}
		}
		ns := func(ms float64) time.Duration { return time.Duration(ms * 1e6) }
		cfg.Functions = append(cfg.Functions, sim.Function{
			Spec: api.Function{
				Tenant: l.Tenant, Name: l.Function, Version: 1, Runtime: x.runtime,
				Artifact: fmt.Sprintf("%064x", artifacts[l.Example]), ArtifactBytes: x.artifactBytes,
				MemoryMB: x.memoryMB, Timeout: x.timeout, Objective: api.Objective{Deadline: l.Deadline},
			},
			Prepare: ns(x.prepareMs), Start: ns(x.startMs), ColdSpread: x.coldSpread, Run: ns(x.baseMs), PerMB: ns(x.perMBMs),
			Spread: x.spread,
		})
	}
	for i := range arr {
		a := &arr[i]
		inv := &api.Invocation{PayBytes: int64(len(a.Payload))}
		if a.Input != "" {
			key := a.Load.Tenant + "/" + a.Input
			inv.Inputs = []api.Object{{Key: key, Bytes: size[key]}}
		}
		cfg.Trace = append(cfg.Trace, sim.Recorded{At: a.At, Function: at[a.Load.Function], Call: inv})
	}
	sums := make([]sim.Stats, len(loads))
	for seed := range o.SimSeeds {
		cfg.Seed = o.Seed + uint64(seed)<<16
		w, err := sim.New(cfg)
		if err != nil {
			return nil, err
		}
		end := o.Warmup + o.Measure
		for w.Run(end); w.Open() > 0 && end < time.Hour; end += time.Second {
			if err := ctx.Err(); err != nil {
				return nil, context.Cause(ctx)
			}
			w.Run(end)
		}
		if v := w.Violation(); v != "" {
			return nil, fmt.Errorf("simulated: a broken invariant: %s", v)
		}
		for i, s := range w.FunctionStats() {
			sums[i].Add(&s)
		}
	}
	return sums, nil
}

// zoneMs is from arrival at the zone to its answer, as the simulator has it.
func zoneMs(c *bench.Call) float64 { return c.QueueMs + c.DelayMs + c.ExecMs() + c.NetMs }

// simLiveRow is the figures of one function, or of all, on either side.
type simLiveRow struct{ mean, p50, p95, p99, exec, delay, queue, cold, n float64 }

func liveRow(calls []bench.Call, function string) simLiveRow {
	var x simLiveRow
	var total []float64
	for i := range calls {
		c := &calls[i]
		if !c.OK || function != "all" && c.Arrival.Load.Function != function {
			continue
		}
		total = append(total, zoneMs(c))
		x.exec += c.ExecMs()
		x.delay += c.DelayMs
		x.queue += c.QueueMs
		if c.Start != "warm" {
			x.cold++
		}
	}
	x.n = float64(max(len(total), 1))
	x.mean, x.p50, x.p95, x.p99 = bench.Mean(total), bench.Quantile(total, .5), bench.Quantile(total, .95),
		bench.Quantile(total, .99)
	x.exec, x.delay, x.queue = x.exec/x.n, x.delay/x.n, x.queue/x.n
	return x
}

func (o *LiveOptions) simRow(s *sim.Stats) simLiveRow {
	n := float64(max(s.Answered, 1))
	runs := float64(o.SimSeeds * o.Repeats)
	return simLiveRow{
		mean: s.TotalMs / n, p50: s.Latency.Quantile(.5), p95: s.Latency.Quantile(.95), p99: s.Latency.Quantile(.99),
		exec: s.ExecMs / n, delay: s.DelayMs / n, queue: s.QueueMs / n, cold: float64(s.ColdStarts) / runs, n: n / runs,
	}
}

// compare adds the figures of one policy: live, simulated, and how much the simulated one is above, in percent of the
// live one.
func (o *LiveOptions) compare(r *bench.Report, policy string, loads []*bench.Load, live []bench.Call,
	modelled []sim.Stats) {
	rows := []string{"all"}
	var all sim.Stats
	for i, l := range loads {
		rows = append(rows, l.Function)
		all.Add(&modelled[i])
	}
	for i, fn := range rows {
		s := &all
		prefix := policy + "."
		if i > 0 {
			s, prefix = &modelled[i-1], policy+"."+fn+"."
		}
		a, b := liveRow(live, fn), o.simRow(s)
		a.cold /= float64(o.Repeats)
		for _, m := range []struct {
			name           string
			live, modelled float64
			unit           string
		}{
			{"mean", a.mean, b.mean, "ms"}, {"p50", a.p50, b.p50, "ms"}, {"p95", a.p95, b.p95, "ms"},
			{"p99", a.p99, b.p99, "ms"},
			{"exec_mean", a.exec, b.exec, "ms"}, {"delay_mean", a.delay, b.delay, "ms"}, {"cold_starts", a.cold, b.cold, ""},
		} {
			r.Add(prefix+m.name+".live", m.live, m.unit)
			r.Add(prefix+m.name+".sim", m.modelled, m.unit)
			if m.live > 0 {
				r.Add(prefix+m.name+".gap_pct", 100*(m.modelled-m.live)/m.live, "%")
			}
		}
		if i > 0 {
			continue
		}
		var door []float64
		for k := range live {
			if live[k].OK {
				door = append(door, live[k].E2EMs-zoneMs(&live[k]))
			}
		}
		r.Add(policy+".live.door_ms", bench.Mean(door), "ms before and after the zone, not compared")
		r.Add(policy+".live.failed", float64(len(live)-len(door))/float64(o.Repeats), "calls without a result, not compared")
		r.Add(policy+".sim.failed", float64(s.Calls-s.Answered)/float64(o.SimSeeds*o.Repeats), "")
		net := func(x simLiveRow) float64 { return x.mean - x.exec - x.delay - x.queue }
		r.Notes = append(r.Notes,
			fmt.Sprintf("%s: the simulated mean is %+.1f ms off: %+.1f ms in execution, "+
				"%+.1f in messages, %+.1f in delays, %+.1f in queues (%.0f calls)",
				policy, b.mean-a.mean, b.exec-a.exec, net(b)-net(a), b.delay-a.delay, b.queue-a.queue, a.n))
	}
}
