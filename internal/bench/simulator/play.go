package simulator

import (
	"context"
	"crypto/sha256"
	"fmt"
	"math"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/examples/functions"
	"github.com/rubato-faas/rubato/examples/functions/standin"
	"github.com/rubato-faas/rubato/internal/bench"
	"github.com/rubato-faas/rubato/internal/daemons"
	"github.com/rubato-faas/rubato/internal/objectstore"
	"github.com/rubato-faas/rubato/internal/sim"
	"github.com/rubato-faas/rubato/internal/sim/scenario"
)

// Play runs a scenario in the simulator, and then the same calls on a live cluster, under each policy. Of the options,
// Alone, Cold, SimSeeds and Use do not apply. Without a built stand-in application, this program must be rubato.
func Play(ctx context.Context, o LiveOptions, s *scenario.Scenario) (*bench.Report, error) {
	if err := o.Validate(); err != nil {
		return nil, err
	}
	o.SimSeeds = 1 // another seed has other calls
	configs, err := o.configs(*s)
	if err != nil {
		return nil, err
	}
	began := time.Now()
	runs, modelled := make([]liveRuns, len(configs)), make([]sim.Stats, len(configs))
	var late float64 // the worst run's, in ms
	for k := range o.Repeats {
		for i, cfg := range configs {
			cfg.Seed = o.Seed + uint64(k)
			const steps = 1000 // of the progress bar, for each run
			ms, err := o.play(ctx, &cfg, o.Policies[i], &runs[i], &modelled[i], func(share float64) {
				o.Progress((k*len(configs)+i)*steps+int(share*steps), o.Repeats*len(configs)*steps, o.Policies[i]+" live")
			})
			if err != nil {
				return nil, fmt.Errorf("sim-vs-live: %s: %w", o.Policies[i], err)
			}
			late = max(late, ms)
		}
	}
	r := o.newReport(o.Seed)
	r.Env["scenario"], r.Env["load"] = s.Name, configs[0].Load()
	for i, p := range o.Policies {
		runs[i].report(r, p, 0)
		o.compare(r, p, nil, &runs[i], modelled[i:i+1])
	}
	o.rank(r, runs, modelled)
	checkHost(r, runs, late)
	r.Add("took_s", time.Since(began).Seconds(), "s")
	return r, nil
}

// configs returns the world of each policy, or the reason why it cannot be played.
func (o *LiveOptions) configs(s scenario.Scenario) (all []sim.Config, err error) {
	s.Warmup, s.Duration = scenario.Duration(o.Warmup), scenario.Duration(o.Warmup+o.Measure)
	for _, name := range o.Policies {
		p, err := scenario.ParsePolicy(name)
		if err != nil {
			return nil, err
		}
		if p.Oracle || p.Router.Kind != sim.NoRouter {
			return nil, fmt.Errorf("%w: policy %s exists only in the simulator", api.ErrInvalid, name)
		}
		cfg, err := s.Config(p, o.Seed)
		if err == nil {
			err = playable(&s, &cfg)
		}
		if err != nil {
			return nil, err
		}
		all = append(all, cfg)
	}
	return all, nil
}

// rank compares the first policy with each other one, on both sides. Live times are those that callers saw.
func (o *LiveOptions) rank(r *bench.Report, runs []liveRuns, modelled []sim.Stats) {
	var live, simulated []float64
	for i, p := range o.Policies {
		live = append(live, bench.Summarise(runs[i].calls, "all", func(c *bench.Call) float64 { return c.E2EMs }).MeanMs)
		simulated = append(simulated, modelled[i].TotalMs/float64(max(modelled[i].Succeeded, 1)))
		r.Add(p+".live.caller_mean", live[i], "ms, from the scheduled arrival to the response")
		if i > 0 && live[i] > 0 && simulated[i] > 0 {
			r.Note("%s against %s: live %.0f / %.0f ms (%+.0f %%; %d / %d calls failed), simulated %.0f / %.0f ms (%+.0f %%)",
				o.Policies[0], p, live[0], live[i], 100*(live[0]/live[i]-1), runs[0].failed, runs[i].failed,
				simulated[0], simulated[i], 100*(simulated[0]/simulated[i]-1))
		}
	}
}

// maxLateMs limits the mean overshoot of the emulated hardware's waits. On an idle host it is below 1 ms.
const maxLateMs = 3

// checkHost reports whether the host was idle enough for valid live runs.
func checkHost(r *bench.Report, runs []liveRuns, lateMs float64) {
	var busy, others float64
	for i := range runs {
		busy, others = max(busy, slices.Max(runs[i].host)), max(others, slices.Max(runs[i].others))
	}
	valid := 1.0
	if busy > bench.MaxHostCPU || others > quietHost || lateMs > maxLateMs {
		valid = 0
		r.Note("Too busy, so these results are not valid: the cores were %.0f %% busy (limit %.0f), %.0f %% with other "+
			"programs (limit %.0f), and timers were %.1f ms late (limit %d). Use a quiet host, or a lower --load.",
			100*busy, 100*bench.MaxHostCPU, 100*others, 100*quietHost, lateMs, maxLateMs)
	}
	r.Add("host.late_ms", lateMs, "ms by which timers were late on average, in the worst run")
	r.Add("valid", valid, "0 if the host was too busy")
}

// play runs one world on both sides, and adds the outcomes. It returns the mean overshoot of waits, in ms.
func (o *LiveOptions) play(ctx context.Context, cfg *sim.Config, policy string, runs *liveRuns, modelled *sim.Stats,
	progress func(share float64)) (lateMs float64, err error) {
	progress(0)
	w, err := sim.New(*cfg)
	if err != nil {
		return 0, err
	}
	var calls []*sim.Generated
	w.OnCall(0, func(g *sim.Generated) { calls = append(calls, g) })
	if err := o.runWorld(ctx, w, runs); err != nil {
		return 0, err
	}
	all := sim.Total(w.FunctionStats())
	if modelled.Add(&all); all.Calls == 0 {
		return 0, fmt.Errorf("%w: no call arrives after the warm-up", api.ErrInvalid)
	}
	h := newHardware(w, cfg)
	bed := &bench.Testbed{Log: o.Log}
	program := standInProgram(o.Functions)
	for i := range cfg.Functions {
		bed.Loads = append(bed.Loads, h.load(&cfg.Functions[i], program))
	}
	arrivals, err := h.arrivals(calls, bed.Loads)
	if err != nil {
		return 0, err
	}
	err = bed.Run(ctx, func(opts *daemons.Options) { h.configure(opts, cfg) }, func(c *bench.Client) error {
		h.began.Store(time.Now().UnixNano())
		return o.measure(ctx, bed, c, policy, arrivals, runs, func(done int) {
			progress(float64(done) / float64(len(arrivals)))
		})
	})
	return float64(h.late.Load()) / float64(max(h.waits.Load(), 1)) / 1e6, err
}

func newHardware(w *sim.World, cfg *sim.Config) *hardware {
	var mu sync.Mutex
	rng := rand.New(rand.NewPCG(cfg.Seed, 0))
	return &hardware{
		functions: map[string]*sim.Function{}, sizes: map[string]int64{},
		speed: func(node int, k sim.Kernel, at time.Duration) float64 { return w.Speed(0, node, k, at) },
		coldFactor: func(spread float64) float64 {
			mu.Lock()
			defer mu.Unlock()
			return math.Exp(spread * rng.NormFloat64())
		},
	}
}

// configure makes a live cluster like the world's zone.
func (h *hardware) configure(opts *daemons.Options, cfg *sim.Config) {
	zone := &cfg.Zones[0]
	var groups []*sim.Nodes // by node
	for i := range zone.Nodes {
		groups = append(groups, slices.Repeat([]*sim.Nodes{&zone.Nodes[i]}, zone.Nodes[i].Count)...)
	}
	opts.Zones = []daemons.ZoneSpec{{Name: zone.Core.Zone, Tier: zone.Core.Tier.String(), Region: "scenario"}}
	opts.Nodes, opts.Schedulers, opts.Coordinators = len(groups), 1, 1
	sched := zone.Core
	sched.Seed, sched.NodeTimeout = cfg.Seed, max(sched.NodeTimeout, opts.Zone.Zone.Sched.NodeTimeout)
	opts.Zone.Zone.Sched, opts.Node.Node.Heartbeat = sched, cfg.Heartbeat
	opts.Hooks.Objects = func(s objectstore.Store) objectstore.Store { return sizedStore{s, h.sizes} }
	opts.AdjustNode = func(i int, node *daemons.NodeConfig) {
		core := groups[i].Configured()
		core.Arch = node.Node.Node.Arch
		node.Node.Node, node.Hook = core, h.hook(i, groups[i])
	}
}

// standInProgram returns a script that runs the stand-in application, so that nodes fetch only a few bytes. The built
// application needs less memory and CPU time for a start than this program.
func standInProgram(dir string) []byte {
	const maxInterpreter = 120 // bytes that all kernels read of a script's first line
	path, err := filepath.Abs(filepath.Join(dir, "standin"))
	if err == nil {
		_, err = os.Stat(path)
	}
	if err != nil || dir == "" || len(path) > maxInterpreter || strings.ContainsAny(path, " \t\n") {
		return functions.StandInScript()
	}
	return []byte("#!" + path + "\n")
}

// standInEnv returns the environment of a function's sandboxes on a node of this speed.
func standInEnv(f *sim.Function, speed float64) map[string]string {
	app := standin.Config{Customers: f.State.Keep, LoadMs: 1e3 * f.State.Load.Seconds() / speed}
	return map[string]string{standin.Variable: app.Encode()}
}

// load adds a function, and returns its deployment.
func (h *hardware) load(f *sim.Function, program []byte) *bench.Load {
	spec := &f.Spec
	artifact := fmt.Appendf(slices.Clone(program), "# %s\n", spec.Name)
	h.functions[spec.Name] = f
	h.sizes[objectstore.ArtifactKey(spec.Tenant, fmt.Sprintf("%x", sha256.Sum256(artifact)))] = spec.ArtifactBytes
	return &bench.Load{
		Function: spec.Name, Tenant: spec.Tenant, MemoryMB: spec.MemoryMB, Deadline: spec.Objective.Deadline,
		Artifact: artifact,
		Settings: map[string]any{
			"timeout_ms": spec.Timeout.Milliseconds(), "objective_share": spec.Objective.Share,
			"price_weight": spec.Objective.PriceWeight, "miss_weight": spec.Objective.MissWeight,
			"delay_off": spec.DelayOff, "idempotent": spec.Idempotent, "tags": spec.Needs.Tags, "min_warm": spec.MinWarm,
			"no_sketch": len(f.Routes) == 0,
			// Isolation would hide the built application, and cost the one host CPU time at each start.
			"isolation": "process", "network": "host",
		},
	}
}

// arrivals turns calls into requests to function URLs, and adds their inputs to the loads.
func (h *hardware) arrivals(calls []*sim.Generated, loads []*bench.Load) (all []bench.Arrival, err error) {
	padding := strings.Repeat("x", maxLivePayload)
	for _, g := range calls {
		c, l := &g.Call, loads[g.Function]
		if c.PayBytes > maxLivePayload {
			return nil, fmt.Errorf("%w: function %s cannot be played live: it has a payload of %d bytes, want at most %d",
				api.ErrInvalid, l.Function, c.PayBytes, maxLivePayload)
		}
		a := bench.Arrival{At: g.At, Load: l, Path: "/" + g.Route, Payload: padding[:c.PayBytes], Header: http.Header{}}
		a.Header.Set("Content-Type", "text/plain")
		a.Header.Set(runHeader, strconv.FormatFloat(g.RunMs, 'f', 3, 64))
		a.Header.Set("X-Priority", strconv.Itoa(int(c.Priority)))
		if g.Number > 0 {
			a.Path += fmt.Sprintf("?n=%.0f", g.Number)
		}
		if c.BudgetMs > 0 {
			a.Header.Set("X-Deadline-Ms", strconv.FormatInt(c.BudgetMs, 10))
		}
		if c.Affinity != "" {
			a.Header.Set("X-Affinity-Key", c.Affinity)
			a.Header.Set(standin.CustomerHeader, c.Affinity)
		}
		for _, in := range c.Inputs {
			a.Header.Add("X-Input", in.Key)
			if key := objectstore.ObjectKey(l.Tenant, in.Key); h.sizes[key] == 0 {
				h.sizes[key], l.Objects = in.Bytes, append(l.Objects, bench.Object{Key: in.Key, Data: []byte(in.Key)})
			}
		}
		all = append(all, a)
	}
	return all, nil
}
