package scenario

import (
	"context"
	"fmt"
	"math"
	"runtime"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/base/stats"
	"github.com/rubato-faas/rubato/internal/sim"
)

// Run is one run of a scenario under one policy.
type Run struct {
	Policy string `json:"policy"`
	Seed   uint64 `json:"seed"`
	// Hash is the hash of all events, in hex. It is equal if scenario, policy and seed are equal. Events is their
	// number.
	Hash   string `json:"hash"`
	Events uint64 `json:"events"`
	// Learned is the number of samples that the zones learned, out of Samples. LearnOneIn is n if the scenario learns
	// one of n samples.
	Learned    uint64 `json:"rows_learned"`
	LearnOneIn int    `json:"learn_one_of"`
	// WaitingStopped is how often a zone's circuit breaker stopped delays because they lost time. WaitingResumed is how
	// often it allowed them again. Both count from the beginning. Policies other than rubato have no circuit breaker.
	WaitingStopped uint64 `json:"waiting_stopped"`
	WaitingResumed uint64 `json:"waiting_resumed"`
	// WaitsJudged is the number of delayed calls that the circuit breakers had judged at the end, since their last
	// change.
	WaitsJudged uint64 `json:"waits_judged"`
	// Prewarms counts the sandboxes that were started without a call, after the warm-up.
	Prewarms uint64 `json:"prewarms"`
	// LinkBytes is what zones have sent each other after the warm-up.
	LinkBytes int64 `json:"link_bytes"`
	// SandboxMB is the mean memory of all sandboxes after the warm-up.
	SandboxMB float64 `json:"sandbox_mb"`

	costs sim.Costs
	stats []sim.Stats // by function
	parts []part      // the rows below "all"
}

// part is the stats of a function, or of one of its routes.
type part struct {
	name  string
	stats sim.Stats
}

// partsOf returns the functions if there are several, and the routes of functions that have several. Routes are named
// function/route. At most maxRows functions are shown, and the routes of the first functions until there are as many.
func partsOf(w *sim.World, cfg *sim.Config, names []string, each []sim.Stats) (parts []part) {
	if len(names) > maxRows {
		return nil
	}
	shown := 0
	for fn, name := range names {
		if len(names) > 1 {
			parts = append(parts, part{name, each[fn]})
		}
		if routes := cfg.Functions[fn].Routes; len(routes) > 1 && shown < maxRows {
			shown += len(routes)
			for i, s := range w.RouteStats(fn)[1:] {
				parts = append(parts, part{name + "/" + routes[i].Name, s})
			}
		}
	}
	return parts
}

// All returns the stats of all functions together.
func (r *Run) All() sim.Stats { return sim.Total(r.stats) }

// drain limits how long a run continues after the last arrival, to complete open calls. It is longer than the longest
// call.
const drain = api.MaxTimeout + time.Minute

// run runs one simulation.
func (s *Scenario) run(ctx context.Context, p Policy, seed uint64, report func(part float64)) (*Run, error) {
	if err := ctx.Err(); err != nil {
		return nil, err // another run has failed, or the user interrupted
	}
	cfg, err := s.Config(p, seed)
	if err != nil {
		return nil, err
	}
	w, err := sim.New(cfg)
	if err != nil {
		return nil, err
	}
	const parts = 50
	end, early := time.Duration(s.Duration), uint64(0)
	for i := 1; i <= parts; i++ {
		if err := ctx.Err(); err != nil {
			return nil, err
		}
		until := end * time.Duration(i) / parts
		if w.Now() < cfg.Warmup && cfg.Warmup <= until {
			w.Run(cfg.Warmup)
			early = w.Prewarms()
		}
		w.Run(until)
		report(1. / parts)
	}
	costs := w.Costs()
	if err := w.Drain(ctx, end+drain); err != nil {
		return nil, err
	}
	if v := w.Violation(); v != "" {
		return nil, fmt.Errorf("scenario %s, policy %s, seed %d: broken invariant: %s", s.Name, p.Name, seed, v)
	}
	r := &Run{Policy: p.Name, Seed: seed, Hash: fmt.Sprintf("%016x", w.Hash()), Events: w.Events(),
		LearnOneIn: cfg.Learn.Every, Prewarms: w.Prewarms() - early, LinkBytes: w.LinkBytes(), stats: w.FunctionStats()}
	r.costs = costs
	r.SandboxMB = costs.SandboxMB
	r.parts = partsOf(w, &cfg, s.FunctionNames(), r.stats)
	if len(r.stats) > maxRows { // only their sum is shown, and histograms for all of them would need much memory
		r.stats = []sim.Stats{r.All()}
	}
	for z := range cfg.Zones {
		r.Learned += w.Learned(z).Rows
		c := w.Core(z).Inspect().Counters()
		r.WaitingStopped, r.WaitingResumed = r.WaitingStopped+c.WaitingStopped, r.WaitingResumed+c.WaitingResumed
		r.WaitsJudged += uint64(w.Core(z).Inspect().WaitingBreaker().Calls)
	}
	return r, nil
}

// Row has the results of one function, of one route, or of "all", under one policy. Counts are sums over seeds.
// Times are in ms, as means over the results of each seed. Fields that end in CI are half-widths of 95 % confidence
// intervals (Student's t), or 0 for one seed. For a count, that is the interval of the sum.
type Row struct {
	Policy   string `json:"policy"`
	Workload string `json:"workload"`
	Function string `json:"function"`
	Seeds    int    `json:"seeds"`

	Calls     uint64 `json:"calls"`
	Succeeded uint64 `json:"answered"`
	Rejected  uint64 `json:"refused"`
	// Failed calls got an error, or no response within 16 minutes after the last arrival.
	Failed uint64 `json:"failed"`

	MeanMs      float64 `json:"mean_ms"`
	P50Ms       float64 `json:"p50_ms"`
	P95Ms       float64 `json:"p95_ms"`
	P99Ms       float64 `json:"p99_ms"`
	ExecMeanMs  float64 `json:"exec_mean_ms"`
	DelayMeanMs float64 `json:"delay_mean_ms"`
	QueueMeanMs float64 `json:"queue_mean_ms"`

	// Deadlines counts calls with a deadline, and all rejected calls. Misses counts those of them without a result in
	// time.
	Deadlines    uint64 `json:"deadlines"`
	Misses       uint64 `json:"misses"`
	ColdStarts   uint64 `json:"cold_starts"`
	FetchedBytes int64  `json:"fetched_bytes"`
	Forwarded    uint64 `json:"forwarded"`

	MeanCI      float64 `json:"mean_ci95_ms"`
	P50CI       float64 `json:"p50_ci95_ms"`
	P95CI       float64 `json:"p95_ci95_ms"`
	P99CI       float64 `json:"p99_ci95_ms"`
	ExecMeanCI  float64 `json:"exec_mean_ci95_ms"`
	DelayMeanCI float64 `json:"delay_mean_ci95_ms"`
	QueueMeanCI float64 `json:"queue_mean_ci95_ms"`
	// MissShare is Misses over Deadlines, or over all calls if none had a deadline.
	MissShare   float64 `json:"miss_share"`
	MissShareCI float64 `json:"miss_share_ci95"`
	// MeanVsFirst is this policy's mean minus that of the first policy, paired by seed.
	MeanVsFirst   float64 `json:"mean_vs_first_ms"`
	MeanVsFirstCI float64 `json:"mean_vs_first_ci95_ms"`

	CallsCI        float64 `json:"calls_ci95"`
	SucceededCI    float64 `json:"answered_ci95"`
	RejectedCI     float64 `json:"refused_ci95"`
	FailedCI       float64 `json:"failed_ci95"`
	DeadlinesCI    float64 `json:"deadlines_ci95"`
	MissesCI       float64 `json:"misses_ci95"`
	ColdStartsCI   float64 `json:"cold_starts_ci95"`
	FetchedBytesCI float64 `json:"fetched_bytes_ci95"`
	ForwardedCI    float64 `json:"forwarded_ci95"`
	// Delayed counts calls that were delayed although a slot was free.
	Delayed   uint64  `json:"delayed"`
	DelayedCI float64 `json:"delayed_ci95"`
	// Prewarms counts sandboxes that were started without a call. Only the row "all" has them.
	Prewarms uint64 `json:"prewarms"`
}

// Result has the results of all runs of one scenario.
type Result struct {
	Scenario  string  `json:"scenario"`
	DurationS float64 `json:"duration_s"`
	WarmupS   float64 `json:"warmup_s"`
	Rows      []Row   `json:"rows"`
	Runs      []Run   `json:"runs"`
	// Notes say in prose what is missing or special.
	Notes []string `json:"notes,omitempty"`

	// Curves are the data for plots.
	Curves []Curve `json:"-"`
}

// Curve is the distribution of times of one policy over all seeds, in ms. One call in 10^(i/curveSteps) takes longer
// than Ms[i].
type Curve struct {
	Policy string    `json:"policy"`
	Ms     []float64 `json:"ms"`
}

// A curve ends at the slowest call in a thousand. It has curveSteps steps for each factor of ten.
const (
	curveSteps   = 50
	curveDecades = 3
)

func curveOf(policy string, times *sim.Hist) Curve {
	c := Curve{Policy: policy}
	for i := range curveDecades*curveSteps + 1 {
		c.Ms = append(c.Ms, times.Quantile(1-above(i)))
	}
	return c
}

// above returns the share of calls that take longer than a curve's i-th time.
func above(i int) float64 { return math.Pow(10, -float64(i)/curveSteps) }

// Compare runs every policy with every seed, on all processors. All policies get the same calls with the same noise.
// progress may be nil.
func Compare(ctx context.Context, s *Scenario, policies []Policy, seeds []uint64,
	progress func(done, total int, doing string)) (*Result, error) {
	if len(policies) == 0 || len(seeds) == 0 || len(policies) > 64 || len(seeds) > 10000 {
		return nil, fmt.Errorf("%w: %d policies, %d seeds: want 1-64 and 1-10000", api.ErrInvalid, len(policies), len(seeds))
	}
	runs := make([]*Run, len(policies)*len(seeds))
	var mu sync.Mutex
	part := 0. // progress of all runs
	report := func(d float64) {
		mu.Lock()
		defer mu.Unlock()
		if part += d; progress != nil {
			progress(int(part*100), len(runs)*100, s.Name)
		}
	}
	all, ctx := errgroup.WithContext(ctx)
	all.SetLimit(runtime.GOMAXPROCS(0))
	for i := range runs {
		all.Go(func() (err error) {
			runs[i], err = s.run(ctx, policies[i/len(seeds)], seeds[i%len(seeds)], report)
			return err
		})
	}
	if err := all.Wait(); err != nil {
		return nil, err
	}
	return s.result(policies, seeds, runs), nil
}

func (s *Scenario) result(policies []Policy, seeds []uint64, runs []*Run) *Result {
	r := &Result{Scenario: s.Name, DurationS: time.Duration(s.Duration).Seconds(),
		WarmupS: time.Duration(s.Warmup).Seconds()}
	parts := runs[0].parts
	firsts := make([][]float64, len(parts)+1)
	for p := range policies {
		mine := runs[p*len(seeds) : (p+1)*len(seeds)]
		for f := -1; f < len(parts); f++ {
			row := Row{Policy: policies[p].Name, Workload: s.Workload(), Function: "all", Seeds: len(seeds)}
			each := make([]sim.Stats, len(mine))
			for i, run := range mine {
				if f < 0 {
					each[i] = run.All()
					row.Prewarms += run.Prewarms
				} else {
					each[i] = run.parts[f].stats
				}
			}
			if f >= 0 {
				row.Function = parts[f].name
			} else {
				all := sim.Total(each)
				r.Curves = append(r.Curves, curveOf(row.Policy, &all.Latency))
			}
			means := row.fill(each)
			if p == 0 {
				firsts[f+1] = means
			} else {
				diffs := make([]float64, len(means))
				for i := range means {
					diffs[i] = means[i] - firsts[f+1][i]
				}
				row.MeanVsFirst, row.MeanVsFirstCI = stats.MeanCI(withoutNaN(diffs))
			}
			r.Rows = append(r.Rows, row)
		}
		for _, run := range mine {
			r.Runs = append(r.Runs, *run)
		}
	}
	r.Notes = s.notesOf(len(seeds))
	if s.stopwatch != nil {
		r.Notes = append(r.Notes, s.costNotes(runs[0])...)
	}
	return r
}

// notesOf says what is missing or special in a result with this number of seeds.
func (s *Scenario) notesOf(seeds int) (notes []string) {
	note := func(format string, args ...any) { notes = append(notes, fmt.Sprintf(format, args...)) }
	if n := len(s.FunctionNames()); n > maxRows {
		note("%d functions: only their sum is shown, because there are more than %d", n, maxRows)
	}
	notes = append(notes, s.notes...)
	if unschedulable := s.unschedulable(); len(unschedulable) > 0 {
		note("no node fits %d functions (memory, architecture, accelerator or tags): all their calls are rejected (%.200s)",
			len(unschedulable), strings.Join(unschedulable, ", "))
	}
	if seeds > 1 && (s.trace != nil || s.replay != nil) {
		note("recorded calls are the same under every seed: intervals show the variation of starts, messages and nodes, " +
			"not of other days")
	}
	if late := time.Duration(s.Network.Late); late > 0 {
		note("reports from nodes are %v late; times do not include this delay", late)
	}
	if t := s.trace; t != nil && t.UntimedFunctions > 0 {
		note("trace %s: %d functions, with %d calls, were left out, because their run times are not known",
			t.Name, t.UntimedFunctions, t.UntimedCalls)
	}
	if t := s.trace; t != nil && t.DroppedFunctions > 0 {
		note("trace %s: the %d least busy functions, with %d calls, were left out: a simulation has at most %d",
			t.Name, t.DroppedFunctions, t.DroppedCalls, sim.MaxFunctions)
	}
	return notes
}

// unschedulable returns the functions that no node can run, even if it is empty.
func (s *Scenario) unschedulable() (names []string) {
	cfg, err := s.Config(Policy{Base: "rubato", Wait: -1}, s.Seed)
	if err != nil {
		return nil // the runs have reported the error
	}
	for i := range cfg.Functions {
		f := &cfg.Functions[i].Spec
		if !slices.ContainsFunc(cfg.Zones, func(z sim.Zone) bool {
			return slices.ContainsFunc(z.Nodes, func(n sim.Nodes) bool {
				has := api.Labels{Arch: n.Core.Arch, Accelerator: n.Core.Accelerator, Tags: n.Core.Tags}
				return n.Core.MemoryMB >= f.MemoryMB && f.IsModel() == (n.Server.Parallel > 0) && has.Meet(&f.Needs)
			})
		}) {
			names = append(names, f.Name)
		}
	}
	return names
}

// maxRows limits the functions that are shown separately.
const maxRows = 64

// withoutNaN returns xs without NaN values.
func withoutNaN(xs []float64) []float64 {
	return slices.DeleteFunc(slices.Clone(xs), math.IsNaN)
}

// fill computes a row from the results of each seed. It returns each seed's mean, or NaN if the seed has no successful
// call.
func (r *Row) fill(each []sim.Stats) []float64 {
	// perSeed returns a value for every seed, their mean, and the half-width of its confidence interval.
	perSeed := func(of func(*sim.Stats) float64) (xs []float64, mean, half float64) {
		for i := range each {
			xs = append(xs, of(&each[i]))
		}
		mean, half = stats.MeanCI(xs)
		return xs, mean, half
	}
	count := func(to *uint64, ci *float64, of func(*sim.Stats) uint64) {
		for i := range each {
			*to += of(&each[i])
		}
		_, _, half := perSeed(func(s *sim.Stats) float64 { return float64(of(s)) })
		*ci = half * float64(len(each))
	}
	count(&r.Calls, &r.CallsCI, func(s *sim.Stats) uint64 { return s.Calls })
	count(&r.Succeeded, &r.SucceededCI, func(s *sim.Stats) uint64 { return s.Succeeded })
	count(&r.Rejected, &r.RejectedCI, func(s *sim.Stats) uint64 { return s.Rejected })
	count(&r.Failed, &r.FailedCI, func(s *sim.Stats) uint64 { return s.Failed + s.Open })
	count(&r.Deadlines, &r.DeadlinesCI, func(s *sim.Stats) uint64 { return s.Deadlines })
	count(&r.Misses, &r.MissesCI, misses)
	count(&r.ColdStarts, &r.ColdStartsCI, func(s *sim.Stats) uint64 { return s.ColdStarts })
	count(&r.Forwarded, &r.ForwardedCI, func(s *sim.Stats) uint64 { return s.Forwarded })
	count(&r.Delayed, &r.DelayedCI, func(s *sim.Stats) uint64 { return s.Delayed })
	var fetched uint64
	count(&fetched, &r.FetchedBytesCI, func(s *sim.Stats) uint64 { return uint64(s.FetchedBytes) })
	r.FetchedBytes = int64(fetched)

	// Seeds without a successful call have no times, and are left out.
	timeStat := func(to, ci *float64, of func(*sim.Stats) float64) (xs []float64) {
		for i := range each {
			x := math.NaN()
			if each[i].Succeeded > 0 {
				x = of(&each[i])
			}
			xs = append(xs, x)
		}
		*to, *ci = stats.MeanCI(withoutNaN(xs))
		return xs
	}
	n := func(s *sim.Stats) float64 { return float64(s.Succeeded) }
	means := timeStat(&r.MeanMs, &r.MeanCI, func(s *sim.Stats) float64 { return s.TotalMs / n(s) })
	timeStat(&r.P50Ms, &r.P50CI, func(s *sim.Stats) float64 { return s.Latency.Quantile(.5) })
	timeStat(&r.P95Ms, &r.P95CI, func(s *sim.Stats) float64 { return s.Latency.Quantile(.95) })
	timeStat(&r.P99Ms, &r.P99CI, func(s *sim.Stats) float64 { return s.Latency.Quantile(.99) })
	timeStat(&r.ExecMeanMs, &r.ExecMeanCI, func(s *sim.Stats) float64 { return s.ExecMs / n(s) })
	timeStat(&r.DelayMeanMs, &r.DelayMeanCI, func(s *sim.Stats) float64 { return s.DelayMs / n(s) })
	timeStat(&r.QueueMeanMs, &r.QueueMeanCI, func(s *sim.Stats) float64 { return s.QueueMs / n(s) })
	_, r.MissShare, r.MissShareCI = perSeed(MissShare)
	return means
}

// misses also counts open calls with a deadline.
func misses(s *sim.Stats) uint64 { return s.Misses + s.OpenWithDeadline }

// MissShare returns the share of misses among all calls that can miss. If no call has a deadline, those are all calls,
// because each can be rejected.
func MissShare(s *sim.Stats) float64 {
	of := s.Deadlines
	if s.Deadlines == s.RejectedNoDeadline {
		of = s.Calls
	}
	return float64(misses(s)) / float64(max(of, 1))
}
