package bench

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"os"
	"slices"
	"time"

	"crypto/sha256"

	"github.com/rubato-faas/rubato/cluster"
	"github.com/rubato-faas/rubato/coordinator/globald"
	"github.com/rubato-faas/rubato/examples/functions"
	"github.com/rubato-faas/rubato/gateway"
	"github.com/rubato-faas/rubato/zonesched/zoned"
)

// DemoOptions are the size of the demo.
type DemoOptions struct {
	// Functions is the folder with the built example functions. If it is empty, this program serves them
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
	// Progress is called with the number of finished calls, their total over all runs, and the current step.
	Progress func(done, total int, doing string)
}

// DefaultDemoOptions returns options for a run of about two and a half minutes.
func DefaultDemoOptions() DemoOptions {
	return DemoOptions{Duration: 21 * time.Second, Rate: 1, Seed: 1, Log: slog.New(slog.DiscardHandler),
		Progress: func(int, int, string) {}}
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

// The size of a node: two slots, and a cache for some of the objects.
const (
	demoSlots   = 2
	DemoCache   = 48 << 20
	demoNodes   = 4
	demoModelEv = 3 * time.Second
)

// DemoMemory returns the memory of a node in MB: enough for one sandbox of each function.
func DemoMemory(loads []*Load) (mb int) {
	for _, l := range loads {
		mb += l.MemoryMB
	}
	return mb
}

// run is the run of one policy.
type run struct {
	policy string
	wait   time.Duration
	calls  []Call
	cpu    float64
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
	loads := DemoLoads()
	o.Progress(0, 1, "measuring functions")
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
	data := PrepareData(loads)
	res := &DemoResult{Env: Environment()}
	total := len(arr) * len(runs)
	for i, r := range runs {
		name := r.name()
		progress := func(done int) { o.Progress(i*len(arr)+done, total, name) }
		progress(0)
		if err := o.runPolicy(ctx, r, loads, data, arr, cal.linkMbps, progress, res); err != nil {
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

// Stored identifies an object of the workload.
type Stored struct{ Key, Tenant string }

// PrepareData creates the objects. Every cluster gets the same ones.
func PrepareData(loads []*Load) map[Stored][]byte {
	out := map[Stored][]byte{}
	for _, l := range loads {
		for _, ob := range l.Objects {
			out[Stored{ob.Key, l.Tenant}] = ob.Data()
		}
	}
	return out
}

// runPolicy starts an empty cluster with a policy, deploys the functions, sends the calls and stops the cluster.
func (o *DemoOptions) runPolicy(ctx context.Context, r *run, loads []*Load, data map[Stored][]byte, arr []Arrival,
	link float64, progress func(int), res *DemoResult) (err error) {
	dir, err := os.MkdirTemp("", "rubato-demo-*")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	tokens := map[string]string{}
	opts := cluster.DefaultOptions(dir, o.Log)
	opts.Zone.Gateway.Auth = "on"
	for _, l := range loads {
		if tokens[l.Tenant] == "" {
			tokens[l.Tenant] = Token()
			opts.Zone.Gateway.Tokens = append(opts.Zone.Gateway.Tokens,
				gateway.Token{Token: tokens[l.Tenant], Tenant: l.Tenant, Operator: true})
		}
	}
	opts.Nodes = demoNodes
	n := &opts.Node.Node.Node
	n.Slots, n.MemoryMB, n.CacheBytes, n.LinkMbps = demoSlots, DemoMemory(loads), DemoCache, link
	s := &opts.Zone.Zone.Sched
	s.Policy, s.Seed = r.policy, o.Seed
	s.MaxWaitRuns = 0 // on a slow host, some policies would refuse calls, and their means would leave these out
	if r.wait > 0 {
		s.PolicyConfig.FixedDelay = r.wait
	}
	opts.Zone.Zone.ModelEvery, opts.Global.MergeEvery = demoModelEv, time.Second
	cl, err := cluster.Up(ctx, opts)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, cl.Down()) }()
	gateways := []string{cl.Door("edge"), cl.Door("core")}
	hc := &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: 256}}
	defer hc.CloseIdleConnections()
	if err := DeployAll(ctx, hc, gateways, tokens, loads, data, o.Functions); err != nil {
		return err
	}
	before, _ := ReadCPU()
	r.calls = Drive(ctx, hc, gateways, tokens, arr, progress)
	after, _ := ReadCPU()
	r.cpu = BusyShare(before, after)
	if err := ctx.Err(); err != nil {
		return context.Cause(ctx)
	}
	for i := range r.calls {
		if c := &r.calls[i]; !c.OK {
			o.Log.Warn("call failed", "policy", r.policy, "function", c.Arrival.Load.Function, "status", c.Status, "body",
				c.Body)
		}
	}
	if r.policy != "rubato" {
		return nil
	}
	again := func() { Drive(ctx, hc, gateways, tokens, arr, func(int) {}) }
	return modelOf(ctx, hc, gateways, tokens, r, again, res)
}

// Token returns a new random token for a tenant.
func Token() string {
	var b [16]byte
	_, _ = rand.Read(b[:]) // never fails
	return hex.EncodeToString(b[:])
}

// DeployAll uploads objects and artifacts, and deploys the functions. When it returns, both zones know them.
func DeployAll(ctx context.Context, hc *http.Client, gateways []string, tokens map[string]string, loads []*Load,
	data map[Stored][]byte, dir string) error {
	for _, l := range loads {
		example, err := functions.Find(l.Example)
		if err != nil {
			return err
		}
		art, rt, err := example.Artifact(dir)
		if err != nil {
			return err
		}
		if err := deploy(ctx, hc, gateways[0], tokens[l.Tenant], l.Function, append(art, l.Suffix...), map[string]any{
			"runtime": rt, "memory_mb": l.MemoryMB, "objective_deadline_ms": l.Deadline.Milliseconds(), "env": l.Env,
		}); err != nil {
			return err
		}
		for _, ob := range l.Objects {
			if err := Request(ctx, hc, http.MethodPut, gateways[0]+"/v1/objects/"+ob.Key, tokens[l.Tenant],
				data[Stored{ob.Key, l.Tenant}], nil); err != nil {
				return err
			}
		}
	}
	return eachKnows(ctx, hc, gateways, tokens, loads)
}

// eachKnows waits until every gateway knows every function.
func eachKnows(ctx context.Context, hc *http.Client, gateways []string, tokens map[string]string, loads []*Load) error {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	t := time.NewTicker(20 * time.Millisecond)
	defer t.Stop()
	for _, d := range gateways {
		for _, l := range loads {
			for {
				err := Request(ctx, hc, http.MethodGet, d+"/v1/functions/"+l.Function, tokens[l.Tenant], nil, nil)
				if err == nil {
					break
				}
				select {
				case <-t.C:
				case <-ctx.Done():
					return fmt.Errorf("function %s has not reached %s: %w", l.Function, d, err)
				}
			}
		}
	}
	return nil
}

// Request makes one HTTP request. If out is not nil, the JSON answer is decoded into it.
func Request(ctx context.Context, hc *http.Client, method, url, token string, body []byte, out any) error {
	req, err := http.NewRequestWithContext(ctx, method, url, bytes.NewReader(body))
	if err != nil {
		return err
	}
	req.Header.Set("Authorization", "Bearer "+token)
	resp, err := hc.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	b, err := io.ReadAll(resp.Body)
	if err != nil {
		return err
	}
	if resp.StatusCode >= 300 {
		return fmt.Errorf("%s %s: %s: %s", method, url, resp.Status, clip(string(b)))
	}
	if out == nil {
		return nil
	}
	return json.Unmarshal(b, out)
}

// modelPatience limits the wait for the first merged model after a short run.
const modelPatience = 2 * time.Minute

// modelOf asks the zones and the coordinator about the model, and for the explanation of one delayed call. A slow host
// makes few calls. If they are not enough for a model, again repeats them.
func modelOf(ctx context.Context, hc *http.Client, gateways []string, tokens map[string]string, r *run, again func(),
	res *DemoResult) error {
	var tok string
	for _, l := range DemoLoads() {
		tok = tokens[l.Tenant]
	}
	views := make([]zoned.ModelView, len(gateways))
	tick := time.NewTicker(200 * time.Millisecond)
	defer tick.Stop()
	late := time.NewTicker(modelPatience / 6)
	defer late.Stop()
	for patience := time.After(modelPatience); ; {
		adopted := true
		for i, d := range gateways {
			views[i] = zoned.ModelView{}
			if err := Request(ctx, hc, http.MethodGet, d+"/v1/model", tok, nil, &views[i]); err != nil {
				return err
			}
			adopted = adopted && views[i].Stats.Version > 0
		}
		if adopted {
			break
		}
		select {
		case <-late.C:
			again()
			continue
		case <-tick.C:
			continue
		case <-patience:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
		break
	}
	for _, m := range views {
		res.Model.Samples += m.Stats.Usable
		res.Model.Zones = append(res.Model.Zones, ZoneModel{
			Zone: m.Zone, Version: m.Stats.Version, Samples: m.Stats.Usable, ErrorOverAverages: m.Stats.ErrorOverAverages,
			Trees: m.Trees,
		})
	}
	var s globald.Status
	if err := Request(ctx, hc, http.MethodGet, gateways[0]+"/v1/zones", tok, nil, &s); err != nil {
		return err
	}
	res.Model.MergedVersions, res.Model.PoolTrees = s.Pool.Version, s.Pool.Trees
	var pick *Call
	for i := range r.calls {
		c := &r.calls[i]
		if c.decision == "delayed" && c.OK && (pick == nil || c.DelayMs > pick.DelayMs) {
			pick = c
		}
	}
	if pick == nil {
		res.Explain = "No call was delayed in this run."
		return nil
	}
	var e zoned.Explanation
	if err := Request(ctx, hc, http.MethodGet, gateways[pick.Arrival.zone]+"/v1/invocations/"+pick.id+"/explain", tok, nil,
		&e); err != nil {
		return err
	}
	res.Explain = e.Words
	return nil
}

// deploy uploads an artifact, and deploys a function of it with these settings.
func deploy(ctx context.Context, hc *http.Client, gateway, token, name string, artifact []byte,
	settings map[string]any) error {
	sum := sha256.Sum256(artifact)
	digest := hex.EncodeToString(sum[:])
	if err := Request(ctx, hc, http.MethodPut, gateway+"/v1/artifacts/"+digest, token, artifact, nil); err != nil {
		return err
	}
	// The first call may wait long until its module is compiled. So only the caller's time limit counts.
	settings["artifact"], settings["timeout_ms"] = digest, callTimeout.Milliseconds()
	spec, err := json.Marshal(settings)
	if err != nil {
		return err
	}
	return Request(ctx, hc, http.MethodPut, gateway+"/v1/functions/"+name, token, spec, nil)
}
