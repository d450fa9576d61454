// Package disasters runs the known failure modes of delay scheduling. Each has a scenario and a policy that fails in it
// (internal/sim/naive); Rubato's policy gets the same arrivals. `rubato lab experiments` calls it. Milliseconds are
// float64.
package disasters

import (
	"context"
	"fmt"
	"io"
	"math"
	"runtime"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/base/stats"
	"github.com/rubato-faas/rubato/internal/sim"
	"github.com/rubato-faas/rubato/internal/sim/naive"
	"github.com/rubato-faas/rubato/internal/sim/scenario"
	"github.com/rubato-faas/rubato/learner"
	"github.com/rubato-faas/rubato/zonesched"
	"github.com/rubato-faas/rubato/zonesched/baseline"
	"github.com/rubato-faas/rubato/zonesched/policy"
)

// Disaster is a known way in which delay scheduling fails: a scenario, a policy that fails in it, and limits for
// Rubato's.
type Disaster struct {
	Name string
	// Scenario is a file of scenarios/disasters.
	Scenario string
	// Late replaces the scenario's network.late.
	Late time.Duration
	// Before is a period before the disturbance, to compare with; empty if nothing is compared.
	Before [2]time.Duration
	// Failed reports whether the naive policy fails with a seed, and Passed whether Rubato's stays within its limits.
	Failed, Passed func(f *Outcome) bool

	oracle    bool          // true distributions instead of a forest
	sign      time.Duration // from when on the predictor has sim.FaultSign; 0: never
	naive     contender     // the policy that fails
	ours      contender     // zero: Rubato's policy, unchanged
	reference *contender    // a third one to compare with
}

// contender is a policy that runs in a disaster.
type contender struct {
	name    string
	rule    func(cfg policy.Config, clock func() time.Duration) policy.Policy // nil: Rubato's
	change  func(*sim.Config)                                                 // nil: nothing
	command *command                                                          // nil: none
}

// command is an operator's command for the zone.
type command struct {
	at   time.Duration // whole seconds
	rule string
	mode string
}

// Outcome has the results of a disaster with one seed. All policies got the same calls.
type Outcome struct {
	Seed  uint64 `json:"seed"`
	Naive Stats  `json:"naive"`
	Ours  Stats  `json:"ours"`
	// Reference is the result of a third policy; nil if there is none.
	Reference *Stats `json:"beside,omitempty"`
}

// Stats are the results of one run, for the calls that arrived after the warm-up. Times are in ms, from arrival until
// the node finished, without messages.
type Stats struct {
	Calls     uint64 `json:"calls"`
	Succeeded uint64 `json:"answered"`
	// Unserved calls were rejected, failed, or had no response at the end of the run.
	Unserved uint64  `json:"unserved"`
	MeanMs   float64 `json:"mean_ms"`
	P50Ms    float64 `json:"p50_ms"`
	P99Ms    float64 `json:"p99_ms"`
	// WaitMs is the part of the mean before the call's dispatch.
	WaitMs float64 `json:"wait_ms"`
	// MaxWaitMs is the longest wait of a call, delayed or queued; MaxDelayMs the longest of a delayed one.
	MaxWaitMs  float64 `json:"longest_wait_ms"`
	MaxDelayMs float64 `json:"longest_held_ms"`
	// Cold is the share of cold starts, and Before that share during Disaster.Before. Init is the share of busy slot time
	// spent on fetching and starting.
	Cold   float64 `json:"cold_share"`
	Before float64 `json:"calm_cold_share"`
	Init   float64 `json:"init_share"`
	// Node is the busiest node's share of the calls in each second, averaged over all seconds.
	Node float64 `json:"node_share"`
	// Miss is the share of missed deadlines; rejected calls count as missed.
	Miss float64 `json:"miss_share"`
	// Declined counts decisions to delay a call although a slot was free.
	Declined uint64 `json:"idle_declined"`
	// Prewarmed counts sandboxes that were started without a call, Stopped how often a circuit breaker stopped waiting,
	// and Dropped how often one replaced the forest by averages. These count from the start of the run.
	Prewarmed uint64 `json:"prewarmed"`
	Stopped   uint64 `json:"waiting_stopped"`
	Dropped   uint64 `json:"forest_dropped"`
}

// Disasters returns all disasters, in the order of the page.
func Disasters() []Disaster { return disasters }

// drainTimeout is how long a run continues after the last arrival.
const drainTimeout = 30 * time.Second

// Run runs a disaster's policies with every seed, on the same calls with the same noise.
func (d *Disaster) Run(ctx context.Context, s *scenario.Scenario, seeds []uint64) ([]Outcome, error) {
	out := make([]Outcome, len(seeds))
	all, ctx := errgroup.WithContext(ctx)
	all.SetLimit(runtime.GOMAXPROCS(0))
	run := func(who contender, seed uint64, to *Stats) {
		all.Go(func() (err error) {
			if *to, err = d.simulate(ctx, s, &who, seed); err != nil {
				return fmt.Errorf("disaster %s, %s, seed %d: %w", d.Name, who.name, seed, err)
			}
			return nil
		})
	}
	for i, seed := range seeds {
		out[i].Seed = seed
		run(d.naive, seed, &out[i].Naive)
		run(d.product(), seed, &out[i].Ours)
		if d.reference != nil {
			out[i].Reference = &Stats{}
			run(*d.reference, seed, out[i].Reference)
		}
	}
	return out, all.Wait()
}

// RunRubato runs only Rubato's policy, in a world that change has adjusted.
func (d *Disaster) RunRubato(
	ctx context.Context, s *scenario.Scenario, seed uint64, change func(*sim.Config),
) (Stats, error) {
	who := d.product()
	own := who.change
	who.change = func(c *sim.Config) {
		if change(c); own != nil {
			own(c)
		}
	}
	return d.simulate(ctx, s, &who, seed)
}

// product returns Rubato's contender in the disaster.
func (d *Disaster) product() contender {
	if d.ours.name == "" {
		return contender{name: "rubato"}
	}
	return d.ours
}

// simulate simulates one run.
func (d *Disaster) simulate(ctx context.Context, s *scenario.Scenario, who *contender, seed uint64) (Stats, error) {
	var f Stats
	if err := ctx.Err(); err != nil {
		return f, err // another run has failed
	}
	p, err := scenario.ParsePolicy("rubato")
	if err != nil {
		return f, err
	}
	p.Name, p.Oracle = who.name, d.oracle
	cfg, err := s.Config(p, seed)
	if err != nil {
		return f, err
	}
	if len(cfg.Zones) != 1 {
		return f, fmt.Errorf("%w: scenario %s: %d zones: want one", api.ErrInvalid, s.Name, len(cfg.Zones))
	}
	if d.Late > 0 {
		cfg.Late = d.Late
	}
	if d.sign > 0 {
		cfg.Learn.Fault, cfg.Learn.FaultAt = sim.FaultSign, d.sign
		// The fault reverses what the trees know. If the averages knew the slow nodes, it would do no harm.
		cfg.Learn.Config.Without |= learner.PartSpeeds
	}
	// Policies must recover by themselves, without the help of admission control.
	cfg.Zones[0].Core.MaxWaitRuns = 0
	if who.change != nil {
		who.change(&cfg)
	}
	if who.rule != nil {
		z := &cfg.Zones[0]
		z.Rule = func(clock func() time.Duration) policy.Policy { return who.rule(z.Core.PolicyConfig, clock) }
	}
	cfg.Keep = true
	w, err := sim.New(cfg)
	if err != nil {
		return f, err
	}
	var (
		n, before, coldBefore       float64
		exec, cold, prep, wait, sum float64
		seconds                     = map[time.Duration]map[string]float64{} // calls by node
		from, warmup                = d.Before, cfg.Warmup
	)
	w.OnResponse(0, func(id string) {
		a := w.Result(0, id)
		t := &a.Timing
		if a.Code != api.CodeOK {
			return // counted by the world
		}
		waited, took := t.QueueMs+t.DelayMs, t.FetchMs+t.InitMs+t.RunMs
		arrived := w.ZoneNow(0) - time.Duration((waited+took+t.NetMs)*float64(time.Millisecond))
		isCold := 0.0
		if t.Start != api.SandboxWarm {
			isCold = 1
		}
		if arrived >= from[0] && arrived < from[1] {
			before, coldBefore = before+1, coldBefore+isCold
		}
		if arrived < warmup {
			return
		}
		n, cold, wait, sum = n+1, cold+isCold, wait+waited, sum+waited+took
		exec, prep = exec+took, prep+t.FetchMs+t.InitMs
		f.MaxWaitMs, f.MaxDelayMs = math.Max(f.MaxWaitMs, waited), math.Max(f.MaxDelayMs, t.DelayMs)
		second := arrived / time.Second
		if seconds[second] == nil {
			seconds[second] = map[string]float64{}
		}
		seconds[second][t.Node]++
	})
	end := time.Duration(s.Duration)
	for at := time.Duration(0); at < end || w.Open() > 0 && at < end+drainTimeout; {
		if err := ctx.Err(); err != nil {
			return f, err
		}
		at += time.Second
		w.Run(at)
		if o := who.command; o != nil && at == o.at {
			w.Command(0, o.rule, zonesched.Mode{Kind: o.mode, Share: -1})
		}
	}
	if v := w.Violation(); v != "" {
		return f, fmt.Errorf("a broken invariant: %s", v)
	}
	all := sim.Total(w.FunctionStats())
	share := func(part, whole float64) float64 { return part / math.Max(whole, 1e-9) }
	f.Calls, f.Succeeded, f.Unserved = all.Calls, all.Succeeded, all.Rejected+all.Failed+all.Open
	f.MeanMs, f.WaitMs, f.Cold, f.Before = share(sum, n), share(wait, n), share(cold, n), share(coldBefore, before)
	f.Init, f.Node, f.Miss = share(prep, exec), busiestShare(seconds), scenario.MissShare(&all)
	f.P50Ms, f.P99Ms = all.Latency.Quantile(.5), all.Latency.Quantile(.99)
	c := w.Core(0).Inspect().Counters()
	f.Declined, f.Prewarmed, f.Stopped, f.Dropped = c.IdleDeclined, c.Prewarmed, c.WaitingStopped, c.ForestDropped
	return f, nil
}

// busiestShare is the mean over seconds of the share that the busiest node had.
func busiestShare(seconds map[time.Duration]map[string]float64) float64 {
	var shares []float64
	for _, nodes := range seconds {
		sum, most := 0.0, 0.0
		for _, n := range nodes {
			sum, most = sum+n, math.Max(most, n)
		}
		shares = append(shares, most/sum)
	}
	slices.Sort(shares) // sums depend on the order
	mean, _ := stats.MeanCI(shares)
	return mean
}

// WritePage writes the page of all disasters. faced holds the runs of each, in the order of Disasters.
func WritePage(w io.Writer, outcomes [][]Outcome) error {
	var b strings.Builder
	b.WriteString("# Disasters\n\nDoes Rubato avoid the known failure modes of delay scheduling?\n\n")
	if len(outcomes) > 0 && len(outcomes[0]) > 0 {
		fmt.Fprintf(&b, "**Setup.** Each case has a scenario and a policy that fails in it, usually Rubato's with one\n"+
			"safeguard removed (`internal/sim/naive`). Rubato receives the same calls. Seeds %d-%d.\n", outcomes[0][0].Seed,
			outcomes[0][len(outcomes[0])-1].Seed)
	}
	b.WriteString(`
Mean latency in ms / longest wait in s / unserved calls (rejected, failed or not completed):

| failure mode | failing policy | its result | Rubato |
|---|---|---|---|
`)
	var exceeded []string
	for i, runs := range outcomes {
		d := &disasters[i]
		failed := summary(runs, func(f *Outcome) *Stats { return &f.Naive })
		ours := summary(runs, func(f *Outcome) *Stats { return &f.Ours })
		fmt.Fprintf(&b, "| [%s](../../scenarios/disasters/%s) | %s | %s | %s |\n", d.Name, d.Scenario, d.naive.name, failed,
			ours)
		passed := slices.DeleteFunc(slices.Clone(runs), func(f Outcome) bool { return !d.Passed(&f) })
		if len(passed) < len(runs) {
			exceeded = append(exceeded, fmt.Sprintf("- %s: %d of %d seeds\n", d.Name, len(runs)-len(passed), len(runs)))
		}
	}
	fmt.Fprintf(&b, "\n**Result.** In %d of %d cases, Rubato stays within its limits with every seed.\n"+
		"`go test ./internal/sim/disasters` checks the limits with one seed, and `make soak` with these.\n",
		len(outcomes)-len(exceeded), len(outcomes))
	if len(exceeded) > 0 {
		b.WriteString("\nIt exceeds them in:\n\n" + strings.Join(exceeded, ""))
	}
	_, err := io.WriteString(w, b.String())
	return err
}

// summary returns the mean latency over all runs, the longest wait, and the share of unserved calls.
func summary(runs []Outcome, of func(*Outcome) *Stats) string {
	var calls, unserved uint64
	var mean, longest, succeeded float64
	for i := range runs {
		f := of(&runs[i])
		calls, unserved, longest = calls+f.Calls, unserved+f.Unserved, math.Max(longest, f.MaxWaitMs)
		mean, succeeded = mean+f.MeanMs*float64(f.Succeeded), succeeded+float64(f.Succeeded)
	}
	lost := fmt.Sprintf("%.0f %%", 100*float64(unserved)/float64(max(calls, 1)))
	if succeeded == 0 {
		return "- / - / " + lost
	}
	return fmt.Sprintf("%.0f / %.1f / %s", mean/succeeded, longest/1000, lost)
}

func rubato(cfg policy.Config) policy.Policy {
	p, err := baseline.New("rubato", cfg)
	if err != nil {
		panic(err) // it is always known
	}
	return p
}

func delayMaxMs(cfg policy.Config) float64 { return float64(cfg.DelayMax) / float64(time.Millisecond) }

func broken(name string, rule func(policy.Policy) policy.Policy) contender {
	return contender{name: name,
		rule: func(cfg policy.Config, _ func() time.Duration) policy.Policy { return rule(rubato(cfg)) }}
}

var neverWaits = contender{name: "rubato, never waits", change: scenario.NeverWait}

// keepForest keeps the forest in use even if averages predict better.
func keepForest(c *sim.Config) {
	for i := range c.Zones {
		c.Zones[i].Core.KeepForest = true
	}
}

var alwaysWait = contender{name: "always waits", rule: func(cfg policy.Config, _ func() time.Duration) policy.Policy {
	return naive.AlwaysWait{MaxMs: delayMaxMs(cfg)}
}}

// Of 0.1, 0.4, 2 and 4 s, this is the best wait in noise.yaml.
var plainDelay = contender{name: "plain fixed delay of 2 s",
	rule: func(policy.Config, func() time.Duration) policy.Policy {
		return baseline.FixedDelay{WaitMs: 2000}
	}}

var trustsPredictions = contender{name: "trusts predictions",
	rule: func(cfg policy.Config, _ func() time.Duration) policy.Policy {
		return naive.TrustPredictions{MaxMs: delayMaxMs(cfg)}
	}}
