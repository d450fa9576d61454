package bench

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"time"

	"github.com/rubato-faas/rubato/cluster"
	"github.com/rubato-faas/rubato/coordinator/globald"
	"github.com/rubato-faas/rubato/zonesched/admin"
)

// DemoOptions are the size of the demo.
type DemoOptions struct {
	// Functions is the directory with the built example functions. If it is empty, this program serves them
	// (functions.Serve).
	Functions string
	// Duration is the time during which calls arrive, in each of the six runs.
	Duration time.Duration
	// Rate multiplies all arrival rates. 1 is right for two cores; on a slow machine the demo reduces the rates itself.
	Rate float64
	Seed uint64
	// Only selects policies of DemoPolicies; empty means all.
	Only []string
	// Calls, if not nil, gets one CSV line for each call of every run.
	Calls io.Writer
	Log   *slog.Logger
	// Progress counts the calls of all runs.
	Progress Progress
}

// DefaultDemoOptions returns options for a run of about two and a half minutes.
func DefaultDemoOptions() DemoOptions {
	return DemoOptions{Duration: 21 * time.Second, Rate: 1, Seed: 1, Log: slog.New(slog.DiscardHandler),
		Progress: NoProgress}
}

// PolicyRow is one row of the table: a policy, and a function or "all".
type PolicyRow struct {
	Policy       string  `json:"policy"`
	Function     string  `json:"function"`
	Role         string  `json:"role,omitempty"`
	Calls        int     `json:"calls"`
	Answered     int     `json:"answered"`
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
}

// ZoneModel is the model of a zone at the end of the rubato run.
type ZoneModel struct {
	Zone              string         `json:"zone"`
	Version           uint64         `json:"version"`
	Samples           uint64         `json:"samples"`
	ErrorOverAverages float64        `json:"error_over_averages"`
	Trees             map[string]int `json:"trees"` // in use, by zone of origin
}

// Model shows what was learned and merged during the rubato run.
type Model struct {
	Samples        uint64         `json:"samples"`
	MergedVersions uint64         `json:"merged_versions"`
	PoolTrees      map[string]int `json:"pool_trees"` // by zone of origin
	Zones          []ZoneModel    `json:"zones"`
}

// Fairness shows the conditions of the comparison.
type Fairness struct {
	LinkMbps     float64            `json:"link_mbps"`
	Rate         float64            `json:"rate"`              // factor for the arrival rates, below 1 on a slow machine
	RemoteRatio  map[string]float64 `json:"remote_over_local"` // by function, measured
	HostCPU      map[string]float64 `json:"host_cpu"`          // share, by run
	FixedWaitsMs []float64          `json:"fixed_waits_ms"`
	FixedMeansMs []float64          `json:"fixed_means_ms"`
	BestWaitMs   float64            `json:"best_wait_ms"`
	Notes        []string           `json:"notes"`
	// Breaches are the reasons why this comparison is not fair. On a quiet machine there are none.
	Breaches []string `json:"breaches"`
}

// DemoResult is the document that `rubato demo -o json` prints.
type DemoResult struct {
	Policies []PolicyRow    `json:"policies"`
	Model    Model          `json:"model"`
	Explain  string         `json:"explain"`
	Fairness Fairness       `json:"fairness"`
	Env      map[string]any `json:"env"`
}

// fixedWaits are the waits of the fixed-delay policy: shorter than the functions' execution times, about equal, and
// longer.
var fixedWaits = []time.Duration{25 * time.Millisecond, 100 * time.Millisecond, 400 * time.Millisecond}

// The demo's cluster.
const (
	demoNodes         = 4 // per zone
	demoSlots         = 2
	demoModelInterval = 3 * time.Second
)

// run is the run of one policy.
type run struct {
	policy string
	wait   time.Duration
	calls  []Call
	cpu    HostCPU
}

// name returns the policy, with its wait if it has one.
func (r *run) name() string {
	if r.wait > 0 {
		return r.policy + " " + r.wait.String()
	}
	return r.policy
}

// Demo runs every policy with the same calls, each on a new, empty cluster.
func Demo(ctx context.Context, o DemoOptions) (*DemoResult, error) {
	if err := o.Validate(); err != nil {
		return nil, err
	}
	o.Progress(0, 1, "measuring functions")
	loads := DemoLoads()
	cal, err := calibrate(ctx, o, loads)
	if err != nil {
		return nil, err
	}
	for _, l := range loads {
		l.RatePerS *= o.Rate * cal.rate
	}
	arr := Arrivals(loads, 2, o.Duration, o.Seed)
	runs := []*run{{policy: "round-robin"}, {policy: "least-loaded"}}
	for _, w := range fixedWaits {
		runs = append(runs, &run{policy: "fixed-delay", wait: w})
	}
	runs = append(runs, &run{policy: "rubato"})
	if len(o.Only) > 0 {
		runs = slices.DeleteFunc(runs, func(r *run) bool { return !slices.Contains(o.Only, r.policy) })
	}
	bed := &Testbed{Loads: loads, Functions: o.Functions, Log: o.Log}
	res := &DemoResult{Env: Environment()}
	total := len(arr) * len(runs)
	for i, r := range runs {
		name := r.name()
		progress := func(done int) { o.Progress(i*len(arr)+done, total, name) }
		progress(0)
		configure := func(opts *cluster.Options) {
			bed.SizeNode(&opts.Node.Node.Node, demoSlots, cal.linkMbps)
			r.configure(opts, o.Seed)
		}
		if err := bed.Run(ctx, configure, func(c *Client) (err error) {
			if r.calls, r.cpu, err = bed.Measure(ctx, c, r.policy, arr, progress); err != nil || r.policy != "rubato" {
				return err
			}
			if res.Model, err = modelOf(ctx, c, loads[len(loads)-1].Tenant, arr); err != nil {
				return err
			}
			res.Explain, err = r.explainDelay(ctx, c)
			return err
		}); err != nil {
			return nil, fmt.Errorf("demo %s: %w", name, err)
		}
	}
	summarise(res, runs, loads, cal)
	if o.Functions == "" {
		res.ownFunctions()
	}
	if o.Calls != nil {
		if err := writeCalls(o.Calls, runs); err != nil {
			return nil, fmt.Errorf("demo calls: %w", err)
		}
	}
	return res, nil
}

// configure sets the run's policy, and what all clusters of the demo have in common.
func (r *run) configure(opts *cluster.Options, seed uint64) {
	opts.Nodes, opts.Zone.Zone.ModelInterval, opts.Global.MergeEvery = demoNodes, demoModelInterval, time.Second
	s := &opts.Zone.Zone.Sched
	s.Policy, s.Seed = r.policy, seed
	s.MaxWaitRuns = 0 // on a slow host, some policies would reject calls, and their means would leave these out
	if r.wait > 0 {
		s.PolicyConfig.FixedDelay = r.wait
	}
}

// modelTimeout limits the wait for the first merged model after a short run.
const modelTimeout = 2 * time.Minute

// modelOf asks the zones and the coordinator about the model. A slow host makes few calls. If they are not enough for a
// model, it replays arr from time to time.
func modelOf(ctx context.Context, c *Client, tenant string, arr []Arrival) (Model, error) {
	replay := time.NewTicker(modelTimeout / 6)
	defer replay.Stop()
	for deadline := time.Now().Add(modelTimeout); ; {
		var m Model
		adopted := true
		for zone := range c.gateways {
			var v admin.ModelView
			if err := c.get(ctx, zone, tenant, "/v1/model", &v); err != nil {
				return m, err
			}
			adopted = adopted && v.Stats.Version > 0
			m.Samples += v.Stats.Usable
			m.Zones = append(m.Zones, ZoneModel{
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
