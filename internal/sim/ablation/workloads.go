package ablation

import (
	"context"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/rubato-faas/rubato/internal/sim"
	"github.com/rubato-faas/rubato/internal/sim/disasters"
	"github.com/rubato-faas/rubato/internal/sim/experiments"
	"github.com/rubato-faas/rubato/internal/sim/scenario"
)

// Workload is a scenario at one load.
type Workload struct {
	Name     string
	scenario *scenario.Scenario
	disaster *disasters.Disaster // nil for an ordinary scenario
}

// further matches the scenarios that run beside the experiments and disasters.
var further = []string{
	"real/*.yaml", "s3/*.yaml", "edge/keys.yaml", "models/three.yaml", "models/eight-busy.yaml", "drift.yaml",
	"slack.yaml", "steps.yaml", "stranded.yaml", "ablation/*.yaml", "starts/*.yaml",
}

// overloads are further loads of experiments, at which the zone stays full.
var overloads = map[string][]float64{"init-heavy": {.9}}

// Workloads reads all workloads from the repository at root.
func Workloads(root string) (all []Workload, err error) {
	f, err := os.Open(filepath.Join(root, "docs", "experiments.yaml"))
	if err != nil {
		return nil, err
	}
	defer func() { _ = f.Close() }()
	plan, err := experiments.ReadPlan(f)
	if err != nil {
		return nil, err
	}
	dir := filepath.Join(root, "scenarios")
	for i := range plan.Experiments {
		more, err := atEachLoad(dir, &plan.Experiments[i])
		if err != nil {
			return nil, err
		}
		all = append(all, more...)
	}
	for _, pattern := range further {
		files, _ := filepath.Glob(filepath.Join(dir, pattern)) // the pattern is valid
		for _, file := range files {
			s, err := read(file)
			if err != nil {
				return nil, err
			}
			all = append(all, Workload{Name: nameOf(path.Dir(pattern), filepath.Base(file)), scenario: s})
		}
	}
	for i := range disasters.Disasters() {
		d := &disasters.Disasters()[i]
		w := Workload{Name: nameOf(plan.Disasters, d.Scenario), disaster: d}
		if slices.ContainsFunc(all, func(o Workload) bool { return o.Name == w.Name }) {
			continue // several disasters share a scenario
		}
		if w.scenario, err = read(filepath.Join(dir, plan.Disasters, d.Scenario)); err != nil {
			return nil, err
		}
		all = append(all, w)
	}
	return all, nil
}

func nameOf(dir, file string) string { return path.Join(dir, strings.TrimSuffix(file, ".yaml")) }

func atEachLoad(dir string, e *experiments.Experiment) (all []Workload, err error) {
	s, err := read(filepath.Join(dir, e.Scenario))
	if err == nil {
		s, err = e.World(s)
	}
	if err != nil {
		return nil, err
	}
	for _, load := range slices.Concat(e.Loads, overloads[e.Name]) {
		loaded, err := s.AtLoad(load)
		if err != nil {
			return nil, err
		}
		all = append(all, Workload{Name: fmt.Sprintf("%s@%g", e.Name, load), scenario: loaded})
	}
	return all, nil
}

func read(file string) (*scenario.Scenario, error) {
	f, err := os.Open(file)
	if err != nil {
		return nil, err
	}
	defer func() { _ = f.Close() }()
	s, err := scenario.Read(f)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", file, err)
	}
	return s, nil
}

// drainTimeout is how long a run continues after the last arrival.
const drainTimeout = 16 * time.Minute

// runsPerSeed is how many runs make one result, for directories whose scenarios have only a few hundred calls.
var runsPerSeed = map[string]uint64{"real": 4, "starts": 12}

// simulate returns the result for a seed. A shuffle other than 0 changes nothing but the schedulers' random numbers.
func (w *Workload) simulate(ctx context.Context, seed, shuffle uint64) (mean Metrics, _ error) {
	runs := max(runsPerSeed[path.Dir(w.Name)], 1)
	for i := range runs {
		run, err := w.simulateOnce(ctx, seed+i<<20, shuffle)
		if err != nil {
			return mean, err
		}
		for m := range run {
			mean[m] += run[m] / float64(runs)
		}
	}
	return mean, nil
}

func (w *Workload) simulateOnce(ctx context.Context, seed, shuffle uint64) (Metrics, error) {
	change := func(c *sim.Config) {
		for i := range c.Zones {
			c.Zones[i].Core.Seed = shuffle * (seed + uint64(i)<<32)
		}
	}
	if w.disaster != nil {
		s, err := w.disaster.RunRubato(ctx, w.scenario, seed, change)
		return Metrics{s.MeanMs, s.P50Ms, s.P99Ms, s.Miss, s.Cold, share(s.Unserved, s.Calls), s.MaxWaitMs}, err
	}
	cfg, err := w.scenario.Config(scenario.Policy{Name: "rubato", Base: "rubato", Wait: -1}, seed)
	if err != nil {
		return Metrics{}, err
	}
	change(&cfg)
	world, err := sim.New(cfg)
	if err != nil {
		return Metrics{}, err
	}
	end := time.Duration(w.scenario.Duration)
	world.Run(end)
	if err := world.Drain(ctx, end+drainTimeout); err != nil {
		return Metrics{}, err
	}
	if v := world.Violation(); v != "" {
		return Metrics{}, fmt.Errorf("broken invariant: %s", v)
	}
	s := sim.Total(world.FunctionStats())
	return Metrics{
		s.TotalMs / float64(max(s.Succeeded, 1)), s.Latency.Quantile(.5), s.Latency.Quantile(.99),
		scenario.MissShare(&s), share(s.ColdStarts, s.Succeeded), share(s.Calls-s.Succeeded, s.Calls), s.MaxWaitMs,
	}, nil
}

func share(part, whole uint64) float64 { return float64(part) / float64(max(whole, 1)) }
