package bench

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/rubato-faas/rubato/coordinator/globald"
	"github.com/rubato-faas/rubato/internal/daemons"
	"github.com/rubato-faas/rubato/zonesched/admin"
)

// DemoOptions configure the demo.
type DemoOptions struct {
	// Functions is the directory with the built example functions. If it is empty, this program serves them
	// (functions.Serve), and each start takes more CPU time.
	Functions string
	// Duration is the measured time. A warm-up of half as long, at most 15 s, comes first.
	Duration time.Duration
	// Rate multiplies all arrival rates.
	Rate float64
	Seed uint64
	// Only selects policies of DemoPolicies; empty means all.
	Only []string
	// Calls, if not nil, gets one CSV line for each call after the warm-up.
	Calls io.Writer
	// Retries is how often the demo starts over after a warm-up on a busy machine. The last attempt completes anyway.
	Retries int
	Log     *slog.Logger
	// Progress counts the calls.
	Progress Progress
}

// DefaultDemoOptions returns options for a run of about 80 s.
func DefaultDemoOptions() DemoOptions {
	return DemoOptions{Duration: 55 * time.Second, Rate: 1, Seed: 1, Retries: 2, Log: slog.New(slog.DiscardHandler),
		Progress: NoProgress}
}

// PolicyRow is one row of the table: a policy, and a function or "all".
type PolicyRow struct {
	Policy       string  `json:"policy"`
	Function     string  `json:"function"`
	Role         string  `json:"role,omitempty"`
	Calls        int     `json:"calls"`
	Succeeded    int     `json:"answered"`
	MeanMs       float64 `json:"mean_ms"`
	P50Ms        float64 `json:"p50_ms"`
	P95Ms        float64 `json:"p95_ms"`
	P99Ms        float64 `json:"p99_ms"`
	ExecMeanMs   float64 `json:"exec_mean_ms"`
	DelayMeanMs  float64 `json:"delay_mean_ms"`
	QueueMeanMs  float64 `json:"queue_mean_ms"`
	Misses       int     `json:"misses"`
	ColdStarts   int     `json:"cold_starts"`
	FetchedBytes int64   `json:"fetched_bytes"`
	// Prewarms are the starts without a call, including those of the warm-up. Only the row "all" has them.
	Prewarms uint64 `json:"prewarms"`
}

// ZonePredictor is the state of a zone's predictor at the end of the demo.
type ZonePredictor struct {
	Zone              string         `json:"zone"`
	Version           uint64         `json:"version"`
	Samples           uint64         `json:"samples"`
	ErrorOverAverages float64        `json:"error_over_averages"`
	Trees             map[string]int `json:"trees"` // in use, by zone of origin
}

// Predictor shows what was learned and merged.
type Predictor struct {
	Samples        uint64          `json:"samples"`
	MergedVersions uint64          `json:"merged_versions"`
	PoolTrees      map[string]int  `json:"pool_trees"` // by zone of origin
	Zones          []ZonePredictor `json:"zones"`
}

// Fairness shows the conditions of the comparison.
type Fairness struct {
	// LinkMbps is 0 and RemoteRatio empty, since no scene has inputs.
	LinkMbps     float64            `json:"link_mbps"`
	RemoteRatio  map[string]float64 `json:"remote_over_local"`
	Rate         float64            `json:"rate"`     // factor for the arrival rates
	HostCPU      map[string]float64 `json:"host_cpu"` // share, by policy; all run at the same time
	FixedWaitsMs []float64          `json:"fixed_waits_ms"`
	FixedMeansMs []float64          `json:"fixed_means_ms"`
	BestWaitMs   float64            `json:"best_wait_ms"`
	Notes        []string           `json:"notes"`
	// Breaches are the reasons why this comparison is not fair. On an idle machine there are none.
	Breaches []string `json:"breaches"`
	// OthersCPU is the share of the cores that other programs used just before the demo.
	OthersCPU float64 `json:"others_cpu"`
}

// DemoResult is the document that `rubato demo -o json` prints.
type DemoResult struct {
	Scenes    []Comparison   `json:"scenes"`
	Policies  []PolicyRow    `json:"policies"`
	Predictor Predictor      `json:"model"`
	Explain   string         `json:"explain"`
	Fairness  Fairness       `json:"fairness"`
	Env       map[string]any `json:"env"`
}

// fixedWaits are the waits of the fixed-delay policy: about the longest run time, and longer than any start or load.
var fixedWaits = []time.Duration{400 * time.Millisecond, 2 * time.Second}

// run holds the calls and results of one policy.
type run struct {
	policy   string
	wait     time.Duration
	calls    []Call // those after the warm-up
	prewarms uint64
	// slotFactor, unless 0, multiplies the slots of scenes with cores. The run then plays only those.
	slotFactor int
}

// name returns the policy, with its wait or its factor of slots if it has one.
func (r *run) name() string {
	if r.slotFactor > 0 {
		return fmt.Sprintf("%s %dx", r.policy, r.slotFactor)
	}
	if r.wait > 0 {
		return r.policy + " " + r.wait.String()
	}
	return r.policy
}

// zone names the run's zone, and the tenant of its functions.
func (r *run) zone() string { return strings.ReplaceAll(r.name(), " ", "-") }

// demo is one cluster with a zone for each policy. All get the same calls at the same time.
type demo struct {
	o        DemoOptions
	scenes   []scene
	runs     []*run
	loads    []*Load
	arrivals []Arrival
	warmUp   time.Duration
	// othersCPU is Fairness.OthersCPU.
	othersCPU float64
}

// errBusy means that other programs use too much of the machine for valid results.
var errBusy = errors.New("this machine is too busy")

const (
	// othersSample is how long the demo measures other programs' load, before it adds its own.
	othersSample = 500 * time.Millisecond
	// maxOthersCPU is the share of the cores from which those programs may be the cause of slow calls.
	maxOthersCPU = .15
)

// startsOver reports whether the calls of the warm-up were too slow, and another attempt may be faster. That is not so
// if the demo's own load is the cause.
func (d *demo) startsOver(early []Call) bool {
	return d.o.Retries > 0 && d.othersCPU > maxOthersCPU && slowControl(early) != ""
}

// Demo compares the policies in each scene.
func Demo(ctx context.Context, o DemoOptions) (*DemoResult, error) {
	if err := o.Validate(); err != nil {
		return nil, err
	}
	o.Progress(0, 1, "starting")
	return retryIfBusy(o, func(o DemoOptions) (*DemoResult, error) { return demoOnce(ctx, o) })
}

// retryIfBusy gives each attempt the number of retries that are left. Without any, it must not return errBusy.
func retryIfBusy(o DemoOptions, attempt func(DemoOptions) (*DemoResult, error)) (*DemoResult, error) {
	for ; ; o.Retries-- {
		res, err := attempt(o)
		if !errors.Is(err, errBusy) {
			return res, err
		}
		o.Progress(0, 1, "host busy, retrying")
	}
}

func demoOnce(ctx context.Context, o DemoOptions) (*DemoResult, error) {
	d, res := newDemo(o), &DemoResult{Env: Environment()}
	before := ReadCPU()
	if err := Pause(ctx, othersSample); err != nil {
		return nil, err
	}
	d.othersCPU = before.Since().Share()
	bed := &Testbed{Loads: d.loads, Functions: o.Functions, Log: o.Log}
	var edge []Comparison
	both, bothCtx := errgroup.WithContext(ctx)
	both.Go(func() error {
		return bed.Run(bothCtx, d.configure, func(c *Client) error { return d.play(bothCtx, c, res) })
	})
	both.Go(func() (err error) {
		edge, err = d.playEdge(bothCtx)
		return err
	})
	if err := both.Wait(); err != nil {
		return nil, fmt.Errorf("demo: %w", err)
	}
	res.Scenes = append(res.Scenes, edge...)
	if o.Calls != nil {
		if err := writeCalls(o.Calls, d.runs); err != nil {
			return nil, fmt.Errorf("demo calls: %w", err)
		}
	}
	return res, nil
}

func newDemo(o DemoOptions) *demo {
	d := &demo{o: o, scenes: demoScenes(), warmUp: min(o.Duration/2, maxWarmUp)}
	d.runs = []*run{{policy: "round-robin"}, {policy: "least-loaded"}}
	for _, w := range fixedWaits {
		d.runs = append(d.runs, &run{policy: "fixed-delay", wait: w})
	}
	d.runs = append(d.runs, &run{policy: ours})
	for _, factor := range []int{2, 4} {
		d.runs = append(d.runs, &run{policy: "least-loaded", slotFactor: factor})
	}
	d.runs = slices.DeleteFunc(d.runs, func(r *run) bool {
		return len(o.Only) > 0 && !slices.Contains(o.Only, r.policy)
	})
	for i := range d.scenes {
		s, rng := &d.scenes[i], rand.New(rand.NewPCG(o.Seed, uint64(i)))
		s.perS *= o.Rate
		var loads [][]*Load // by zone
		for _, r := range d.runsOf(s) {
			loads = append(loads, s.loads(r.zone()))
		}
		for _, a := range mirror(rng, s.draw(rng, loads[0], d.warmUp/3, d.warmUp+o.Duration), len(loads)) {
			a.Load = loads[a.zone][slices.Index(loads[0], a.Load)]
			d.arrivals = append(d.arrivals, a)
		}
		d.loads = append(d.loads, slices.Concat(loads...)...)
	}
	slices.SortStableFunc(d.arrivals, func(a, b Arrival) int { return cmp.Compare(a.At, b.At) })
	return d
}

// runsOf returns the runs that play a scene. They are the first of d.runs, so their zones have the same indexes.
func (d *demo) runsOf(s *scene) []*run {
	return slices.DeleteFunc(slices.Clone(d.runs), func(r *run) bool { return r.slotFactor > 0 && s.cores == 0 })
}

func (d *demo) runIn(zone string) *run {
	return d.runs[slices.IndexFunc(d.runs, func(r *run) bool { return r.zone() == zone })]
}

// exchangeInterval is how often the demo's zones offer their trees. The default is longer than the demo.
const exchangeInterval = 5 * time.Second

func (d *demo) configure(opts *daemons.Options) {
	var nodes []*scene
	for i := range d.scenes {
		nodes = append(nodes, slices.Repeat([]*scene{&d.scenes[i]}, d.scenes[i].nodes)...)
	}
	opts.Zones, opts.Nodes, opts.Schedulers, opts.Coordinators = nil, len(nodes), 1, 1
	for _, r := range d.runs {
		opts.Zones = append(opts.Zones, daemons.ZoneSpec{Name: r.zone(), Tier: "core", Region: "demo"})
	}
	opts.AdjustNode = func(i int, cfg *daemons.NodeConfig) { nodes[i].configure(cfg, d.runIn(cfg.Node.Zone)) }
	opts.AdjustZone = func(cfg *daemons.ZoneConfig) {
		r := d.runIn(cfg.Zone.Zone)
		s := &cfg.Zone.Sched
		s.Policy, s.Seed, s.PolicyConfig.FixedDelay = r.policy, d.o.Seed, cmp.Or(r.wait, s.PolicyConfig.FixedDelay)
		s.MaxWaitRuns = 0 // some policies would reject calls, and their means would leave these out
		cfg.Zone.OfferInterval = exchangeInterval
	}
}

// play sends the calls, and fills in res.
func (d *demo) play(ctx context.Context, c *Client, res *DemoResult) (err error) {
	calls, cpu, err := d.replay(ctx, c)
	if err != nil {
		return err
	}
	for zone, counted := range byGateway(calls, len(d.runs), d.warmUp) {
		r, v := d.runs[zone], admin.ZoneView{}
		if err := c.get(ctx, zone, r.zone(), "/v1/zone", &v); err != nil {
			return err
		}
		if r.calls, r.prewarms = counted, v.Counters.Prewarmed; r.policy != ours {
			continue
		}
		if res.Explain, err = r.explainDelay(ctx, c); err != nil {
			return err
		}
		if res.Predictor, err = predictorStats(ctx, c, r.zone(), d.arrivals); err != nil {
			return err
		}
	}
	d.summarise(res, cpu)
	return nil
}

// edgeSceneName names the scene of the demo that runs on a second cluster, with edge sites.
const edgeSceneName = "edge or data center"

// playEdge plays that scene, unless only some policies are compared.
func (d *demo) playEdge(ctx context.Context) ([]Comparison, error) {
	if len(d.o.Only) > 0 {
		return nil, nil
	}
	t := edgeTrial{scene: demoEdgeScene(), functions: d.o.Functions, log: d.o.Log, progress: func(float64) {}}
	t.scene.perS *= d.o.Rate
	run, err := t.run(ctx, d.o.Seed, d.warmUp, d.o.Duration)
	if err != nil {
		return nil, err
	}
	return []Comparison{compare(edgeSceneName, "400 or 50 ms; "+t.scene.about, edgeContenders(), run.calls)}, nil
}

// replay returns all calls, and the host's CPU time after the warm-up.
func (d *demo) replay(ctx context.Context, c *Client) (calls []Call, cpu HostCPU, err error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	var early []Call // of the second half of the warm-up, after the first starts
	var from HostCPU
	const measuring = "measuring"
	done, phase := 0, "warming up"
	calls = c.replay(ctx, d.arrivals, func(x *Call) {
		switch at := x.Arrival.At; {
		case at < d.warmUp/2:
		case at < d.warmUp:
			early = append(early, *x)
		case phase != measuring:
			from, phase = ReadCPU(), measuring
			if d.startsOver(early) {
				cancel(errBusy)
			}
		}
		done++
		if ctx.Err() == nil {
			d.o.Progress(done, len(d.arrivals), phase)
		}
	})
	return calls, from.Since(), context.Cause(ctx)
}

// mergeTimeout limits the wait for the first shared model after a short run.
const mergeTimeout = 2 * time.Minute

// predictorStats queries the zones and the coordinator. If a slow host has made too few calls for a shared model, it
// replays arr periodically.
func predictorStats(ctx context.Context, c *Client, tenant string, arr []Arrival) (Predictor, error) {
	replay := time.NewTicker(mergeTimeout / 6)
	defer replay.Stop()
	for deadline := time.Now().Add(mergeTimeout); ; {
		var m Predictor
		adopted := true
		for zone := range c.gateways {
			var v admin.ModelView
			if err := c.get(ctx, zone, tenant, "/v1/model", &v); err != nil {
				return m, err
			}
			adopted = adopted && v.Stats.Version > 0
			m.Samples += v.Stats.Usable
			m.Zones = append(m.Zones, ZonePredictor{
				Zone: v.Zone, Version: v.Stats.Version, Samples: v.Stats.Usable,
				ErrorOverAverages: v.Stats.ErrorOverAverages, Trees: v.Trees,
			})
		}
		if adopted || time.Now().After(deadline) {
			var s globald.Status
			err := c.get(ctx, 0, tenant, "/v1/zones", &s)
			m.MergedVersions, m.PoolTrees = s.Pool.Version, s.Pool.Trees
			return m, err
		}
		select {
		case <-replay.C:
			c.Replay(ctx, arr, nil)
		case <-time.After(200 * time.Millisecond):
		case <-ctx.Done():
			return m, context.Cause(ctx)
		}
	}
}

// explainDelay returns the explanation of the call that was delayed longest.
func (r *run) explainDelay(ctx context.Context, c *Client) (string, error) {
	var pick *Call
	for i := range r.calls {
		if x := &r.calls[i]; x.decision == "delayed" && x.OK && (pick == nil || x.DelayMs > pick.DelayMs) {
			pick = x
		}
	}
	if pick == nil {
		return "No call was delayed in this run.", nil
	}
	e, err := c.explain(ctx, pick)
	return e.Words, err
}
