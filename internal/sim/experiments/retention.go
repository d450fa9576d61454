package experiments

import (
	"context"
	"fmt"
	"io"
	"runtime"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/rubato-faas/rubato/internal/sim"
	"github.com/rubato-faas/rubato/internal/sim/scenario"
	"github.com/rubato-faas/rubato/zonesched"
)

// retentions are the ways to keep sandboxes warm. Rubato's is the last.
var retentions = []struct {
	title     string
	keepAlive string
	configure func(*zonesched.Config)
}{
	{"10-minute keep-alive", "10m", func(c *zonesched.Config) { c.Evictor, c.PrewarmAhead = lru{}, false }},
	{"LRU", "0s", func(c *zonesched.Config) { c.Evictor, c.PrewarmAhead = lru{}, false }},
	{"GDSF", "0s", func(c *zonesched.Config) {
		c.Evictor, c.PrewarmAhead = &gdsf{entries: map[string]gdsfEntry{}}, false
	}},
	{"hybrid histogram", "0s", func(c *zonesched.Config) { c.Forecast = hybridHistogram }},
	{"rubato, `keep_alive: 0s`", "0s", func(*zonesched.Config) {}},
	{"**rubato**", "auto", func(*zonesched.Config) {}},
}

// Retention is the result of one long scenario with rarely called functions.
type Retention struct {
	// File is the scenario, relative to the directory of scenarios.
	File, About string
	Starts      []Starts // for each of retentions
}

// Starts counts sandbox starts after the warm-up, as means over the seeds.
type Starts struct {
	Cold, Prewarms float64
	// ColdShare is the mean over the functions of the share of their calls that were cold.
	ColdShare float64
}

// RunRetention runs a scenario with each of retentions.
func RunRetention(ctx context.Context, file string, s *scenario.Scenario, seeds []uint64) (Retention, error) {
	runs := make([]Starts, len(retentions)*len(seeds))
	all, ctx := errgroup.WithContext(ctx)
	all.SetLimit(runtime.GOMAXPROCS(0))
	for i := range runs {
		all.Go(func() (err error) {
			runs[i], err = countStarts(ctx, s, i/len(seeds), seeds[i%len(seeds)])
			return err
		})
	}
	r := Retention{File: file, About: s.About, Starts: make([]Starts, len(retentions))}
	if err := all.Wait(); err != nil {
		return r, fmt.Errorf("%s: %w", file, err)
	}
	for i, run := range runs {
		mean, n := &r.Starts[i/len(seeds)], float64(len(seeds))
		mean.Cold += run.Cold / n
		mean.Prewarms += run.Prewarms / n
		mean.ColdShare += run.ColdShare / n
	}
	return r, nil
}

func countStarts(ctx context.Context, s *scenario.Scenario, retention int, seed uint64) (Starts, error) {
	policy, err := scenario.ParsePolicy("rubato")
	if err != nil {
		return Starts{}, err
	}
	cfg, err := s.Config(policy, seed)
	if err != nil {
		return Starts{}, err
	}
	for i := range cfg.Zones {
		z := &cfg.Zones[i]
		retentions[retention].configure(&z.Core)
		for k := range z.Nodes {
			z.Nodes[k].Core.KeepAlive = retentions[retention].keepAlive
		}
	}
	w, err := sim.New(cfg)
	if err != nil {
		return Starts{}, err
	}
	w.Run(cfg.Warmup)
	early := w.Prewarms()
	w.Run(time.Duration(s.Duration))
	if err := ctx.Err(); err != nil {
		return Starts{}, err
	}
	if v := w.Violation(); v != "" {
		return Starts{}, fmt.Errorf("%s, seed %d: broken invariant: %s", retentions[retention].title, seed, v)
	}
	starts, called := Starts{Prewarms: float64(w.Prewarms() - early)}, 0
	for _, f := range w.FunctionStats() {
		if f.Succeeded > 0 {
			starts.Cold += float64(f.ColdStarts)
			starts.ColdShare += float64(f.ColdStarts) / float64(f.Succeeded)
			called++
		}
	}
	starts.ColdShare /= float64(max(called, 1))
	return starts, nil
}

// WriteRetention writes the page on keeping sandboxes warm.
func WriteRetention(w io.Writer, p *Plan, all []Retention) error {
	var b strings.Builder
	fmt.Fprintf(&b, "# Keeping sandboxes warm\n\n%s\n\n%s\n",
		fill("Most functions are called rarely, and not all fit in memory. Does a "+
			"[forecast](../concepts/scheduling.md#cold-starts) of their next calls avoid cold starts?"),
		fill(fmt.Sprintf("**Setup.** All rows have the same calls, memory and scheduling policy. Only the [choice of "+
			"sandboxes](../evidence/baselines.md#keeping-sandboxes-warm) to evict or prewarm differs. The cold share "+
			"is the mean over the functions, so rare ones count as much as busy ones. A warm-up is not measured. "+
			"`make experiments` simulates this, with %s.%s", p.seeds(), accountingLink(p.Uses))))
	for _, r := range all {
		fmt.Fprintf(&b, "\n%s\n\n| | cold starts | prewarms | cold share |\n|---|---|---|---|\n",
			fill(fmt.Sprintf("[Workload](../../scenarios/%s): %s.", r.File, r.About)))
		for i, s := range r.Starts {
			fmt.Fprintf(&b, "| %s | %.0f | %.0f | %.0f %% |\n", retentions[i].title, s.Cold, s.Prewarms, 100*s.ColdShare)
		}
	}
	_, err := io.WriteString(w, b.String())
	return err
}
