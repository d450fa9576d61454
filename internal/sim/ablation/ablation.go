// Package ablation measures what each rule of the scheduling decision gains. It simulates workloads with and without
// the rule, on the same calls. cmd/ablation calls it. Times are in ms. A process can run one Study at a time.
//
// A study screens every workload with few seeds, and then measures those that suffered most with fresh seeds. Only
// these are reported: the largest of many noisy results overstates its effect.
package ablation

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"

	"golang.org/x/sync/errgroup"

	"github.com/rubato-faas/rubato/internal/base/rule"
)

// Variant is a set of rules to turn off together, joined by "+", or Control.
type Variant string

// Control turns off nothing, and changes only the schedulers' random numbers. Its results are noise.
const Control Variant = "control"

// Rules returns the rules that the variant turns off.
func (v Variant) Rules() (off []rule.Rule, err error) {
	if v == Control {
		return nil, nil
	}
	for name := range strings.SplitSeq(string(v), "+") {
		if !slices.Contains(rule.All(), rule.Rule(name)) {
			return nil, fmt.Errorf("rule %q: want one of %v", name, rule.All())
		}
		off = append(off, rule.Rule(name))
	}
	return off, nil
}

// Study is a set of variants and workloads.
type Study struct {
	Variants  []Variant
	Workloads []Workload
	// Screening has the seeds of the first stage. Without any, all workloads are measured.
	Screening []uint64
	// Seeds are those of the second stage.
	Seeds []uint64
	// Without is rule.Without, which needs a build tag.
	Without func(off []rule.Rule, f func()) (consulted []rule.Rule)
	// Cache is a directory for the runs of this program and these scenarios.
	Cache string
	// Progress is called before each batch of simulations.
	Progress func(doing string)
}

// Finding is the effect of a variant on a workload.
type Finding struct {
	Workload string
	Effects  Effects
}

// Result has the findings of one variant.
type Result struct {
	Variant Variant
	// Reached counts the workloads that consult one of its rules. It cannot change the others.
	Reached  int
	Findings []Finding
}

// Run runs the study.
func (s *Study) Run(ctx context.Context) (results []Result, err error) {
	for _, v := range s.Variants {
		r, suspects := Result{Variant: v}, s.Workloads
		if len(s.Screening) > 0 {
			screened, err := s.measure(ctx, v, s.Workloads, s.Screening)
			if err != nil {
				return nil, err
			}
			r.Reached, suspects = len(screened), s.suspects(screened)
		}
		if r.Findings, err = s.measure(ctx, v, suspects, s.Seeds); err != nil {
			return nil, err
		}
		r.Reached = max(r.Reached, len(r.Findings))
		results = append(results, r)
	}
	return results, nil
}

// suspects returns the workload that seems to suffer most in each group of metrics. A single ranking would be led by
// the noisiest metric.
func (s *Study) suspects(findings []Finding) []Workload {
	var names []string
	for _, group := range metricGroups {
		worst, most := "", math.Log1p(minEffect/2)
		for _, f := range findings {
			if harm := f.Effects.harm(group); harm > most {
				worst, most = f.Workload, harm
			}
		}
		names = append(names, worst)
	}
	return slices.DeleteFunc(slices.Clone(s.Workloads), func(w Workload) bool { return !slices.Contains(names, w.Name) })
}

// shuffles returns how many runs with all rules make the reference for each seed. Their spread estimates the noise.
func shuffles(seeds []uint64) uint64 {
	if len(seeds) < 4 {
		return 3
	}
	return 2
}

// measure compares a variant with the reference, on those workloads that it can change.
func (s *Study) measure(ctx context.Context, v Variant, on []Workload, seeds []uint64) (all []Finding, err error) {
	off, err := v.Rules()
	if err != nil {
		return nil, err
	}
	var references [][][]Metrics // by workload, shuffle and seed
	var runs []run
	for i := range on {
		reference, consulted, err := s.reference(ctx, &on[i], seeds)
		if err != nil {
			return nil, err
		}
		if v == Control {
			runs = append(runs, runsOf(&on[i], seeds, shuffles(seeds))...)
		} else if slices.ContainsFunc(off, func(r rule.Rule) bool { return slices.Contains(consulted, r) }) {
			runs = append(runs, runsOf(&on[i], seeds, 0)...)
		} else {
			continue
		}
		references = append(references, reference)
	}
	b, err := s.simulate(ctx, off, runs)
	if err != nil {
		return nil, err
	}
	for i, reference := range references {
		first := i * len(seeds)
		all = append(all, Finding{runs[first].workload.Name, compare(b.Results[first:first+len(seeds)], reference)})
	}
	return all, nil
}

// reference runs a workload with all rules, and returns the results by shuffle and seed.
func (s *Study) reference(ctx context.Context, w *Workload, seeds []uint64) ([][]Metrics, []rule.Rule, error) {
	var runs []run
	for shuffle := range shuffles(seeds) {
		runs = append(runs, runsOf(w, seeds, shuffle)...)
	}
	b, err := s.simulate(ctx, nil, runs)
	return slices.Collect(slices.Chunk(b.Results, len(seeds))), b.Consulted, err
}

type run struct {
	workload      *Workload
	seed, shuffle uint64
}

func (r run) String() string {
	return fmt.Sprintf("%s, seed %d, shuffle %d", r.workload.Name, r.seed, r.shuffle)
}

func runsOf(w *Workload, seeds []uint64, shuffle uint64) (all []run) {
	for _, seed := range seeds {
		all = append(all, run{w, seed, shuffle})
	}
	return all
}

// batch is the result of simulate.
type batch struct {
	Results   []Metrics
	Consulted []rule.Rule
}

// simulate does runs in parallel with the same rules turned off, or returns their cached results.
func (s *Study) simulate(ctx context.Context, off []rule.Rule, runs []run) (b batch, err error) {
	file := filepath.Join(s.Cache, fmt.Sprintf("%x.json", sha256.Sum256(fmt.Append(nil, off, runs))))
	if text, err := os.ReadFile(file); len(runs) == 0 || err == nil && json.Unmarshal(text, &b) == nil {
		return b, nil
	}
	s.Progress(fmt.Sprintf("%d runs without %v, from %v", len(runs), off, runs[0]))
	b.Results = make([]Metrics, len(runs))
	b.Consulted = s.Without(off, func() {
		all, ctx := errgroup.WithContext(ctx)
		all.SetLimit(runtime.GOMAXPROCS(0))
		for i, r := range runs {
			all.Go(func() (err error) {
				if err = ctx.Err(); err == nil {
					b.Results[i], err = r.workload.simulate(ctx, r.seed, r.shuffle)
				}
				if err != nil {
					return fmt.Errorf("%v, without %v: %w", r, off, err)
				}
				return nil
			})
		}
		err = all.Wait()
	})
	if err != nil {
		return b, err
	}
	text, err := json.Marshal(b)
	if err != nil {
		return b, err
	}
	return b, os.WriteFile(file, text, 0o666) // an incomplete file is no valid JSON
}
