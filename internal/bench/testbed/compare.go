package testbed

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/rubato-faas/rubato/internal/bench"
)

// Result is the document that `rubato bench real -o json` prints.
type Result struct {
	bench.Report
	Scenes []SceneResult `json:"scenes"`
}

// SceneResult compares the policies in one scene.
type SceneResult struct {
	Name  string `json:"name"`
	About string `json:"about"`
	// Tuning has the runs by which a delay was chosen. They are not part of Rows.
	Tuning []Row `json:"tuning,omitempty"`
	Rows   []Row `json:"policies"`
	// FloorMs estimates the lowest mean that any policy can reach.
	FloorMs float64 `json:"floor_ms"`
	// BestFixed is the best fixed delay in Rows.
	BestFixed string `json:"best_fixed_delay,omitempty"`
	// BestRival has the lowest mean of all in Rows but Rubato and its variant averages, on shared seeds.
	BestRival string `json:"best_rival,omitempty"`
	// Differences compare Rubato with each other policy, and averages with BestFixed.
	Differences []Difference `json:"differences,omitempty"`
	// PolicyTrial is the run in which the zone has compared the policies itself.
	PolicyTrial *Run `json:"policy_trial,omitempty"`
}

// Compare runs the trials that have no saved result, one at a time. The options must be valid.
func Compare(ctx context.Context, o Options) (_ *Result, err error) {
	if err := CheckHost(ctx, o.MinIO); err != nil {
		return nil, err
	}
	o.Progress(0, 1, "preparing")
	r, err := newRunner(ctx, o)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, r.close()) }()
	result := &Result{Bench: "real", Env: bench.Environment()}
	result.Env["binary_sha256"] = r.hash
	done, total := 0, len(o.Scenes)*o.trialsPerScene()
	for _, name := range o.Scenes {
		s, err := o.compareScene(sceneNamed(name), func(t Trial) (Run, error) {
			doing := fmt.Sprintf("%s, %s, seed %d", t.Scene, t.Policy, t.Seed)
			o.Progress(done, total, doing)
			done++
			run, err := r.run(ctx, t)
			if err != nil {
				err = fmt.Errorf("%s: %w", doing, err)
			}
			return run, err
		})
		if err != nil {
			return nil, err
		}
		result.addScene(s)
		done = len(result.Scenes) * o.trialsPerScene()
	}
	return result, nil
}

// trialsPerScene is their number if no rival stops early.
func (o *Options) trialsPerScene() (n int) {
	for _, p := range o.Policies {
		n += o.Seeds
		if needsTuning(p) {
			n += len(o.Delays)
		}
	}
	if o.PolicyTrial > 0 {
		n++
	}
	return n
}

func (o *Options) compareScene(s *scene, measure func(Trial) (Run, error)) (*SceneResult, error) {
	policies, tuning, err := o.tune(s, measure)
	if err != nil {
		return nil, err
	}
	runs := make([][]Run, len(policies))
	for seed := range o.Seeds {
		var stopped []string
		if seed >= o.RivalSeeds {
			stopped = farBehind(runs, seed)
		}
		for turn := range policies {
			i := (seed + turn) % len(policies) // so that a drift of the host favors no policy
			if len(runs[i]) < seed || slices.Contains(stopped, policies[i]) {
				continue
			}
			run, err := measure(o.trial(s, policies[i], o.Seed+uint64(seed)))
			if err != nil {
				return nil, err
			}
			runs[i] = append(runs[i], run)
		}
	}
	r := &SceneResult{Name: s.name, About: s.about, Tuning: tuning}
	for _, ofPolicy := range runs {
		r.Rows = append(r.Rows, newRow(ofPolicy...))
	}
	r.BestFixed, r.BestRival = s.bestFixed(r.Rows), bestRival(r.Rows)
	r.FloorMs = sceneFloorMs(r.Rows)
	for _, own := range r.Rows {
		for _, rival := range r.Rows {
			if own.Policy == ours && rival.Policy != ours || own.Policy == averages && rival.Policy == r.BestFixed {
				r.Differences = append(r.Differences, difference(&own, &rival))
			}
		}
	}
	if o.PolicyTrial > 0 {
		t := o.trial(s, policies[0], o.Seed)
		t.DurationMs, t.Plan = ms(o.PolicyTrial), o.trialPlan(policies)
		run, err := measure(t)
		r.PolicyTrial = &run
		return r, err
	}
	return r, nil
}

// farBehind returns those of the rivals with all seeds so far that further runs would not make the best one.
func farBehind(runs [][]Run, seeds int) (policies []string) {
	const factor = 1.5
	var rivals []Row
	bestMs := math.Inf(1)
	for _, ofPolicy := range runs {
		if row := newRow(ofPolicy...); len(ofPolicy) == seeds && !isOwn(row.Policy) {
			rivals = append(rivals, row)
			bestMs = min(bestMs, row.MeanMs.Value)
		}
	}
	for _, row := range rivals {
		if row.MeanMs.Value > factor*bestMs {
			policies = append(policies, row.Policy)
		}
	}
	return policies
}

// tune returns the distinct policies, with a value for each fixed delay, and the runs by which it chose the values.
func (o *Options) tune(s *scene, measure func(Trial) (Run, error)) (policies []string, tuning []Row, _ error) {
	for _, p := range o.Policies {
		if needsTuning(p) {
			for _, delay := range o.Delays {
				run, err := measure(o.trial(s, p+"="+delay.String(), o.TuneSeed))
				if err != nil {
					return nil, nil, err
				}
				tuning = append(tuning, newRow(run))
			}
			p = s.bestFixed(tuning[len(tuning)-len(o.Delays):])
		}
		if !slices.Contains(policies, p) {
			policies = append(policies, p)
		}
	}
	return policies, tuning, nil
}

// bestFixed returns the fixed delay with the lowest mean, or with the highest throughput in a burst; "" without any.
func (s *scene) bestFixed(rows []Row) string {
	fixed := slices.DeleteFunc(slices.Clone(rows), func(r Row) bool { return !isFixed(r.Policy) })
	if len(fixed) == 0 {
		return ""
	}
	return slices.MinFunc(fixed, func(a, b Row) int {
		if s.burst > 0 {
			return cmp.Compare(b.Throughput.Value, a.Throughput.Value)
		}
		return cmp.Compare(a.MeanMs.Value, b.MeanMs.Value)
	}).Policy
}

func bestRival(rows []Row) string {
	rivals := slices.DeleteFunc(slices.Clone(rows), func(r Row) bool { return isOwn(r.Policy) })
	if len(rivals) == 0 {
		return ""
	}
	return slices.MinFunc(rivals, compareOnSharedSeeds).Policy
}

// compareOnSharedSeeds orders two rows by their mean latency on the seeds that both ran. Seeds change results by
// factors, so a policy that ran only on an easy one can have the lower mean although it is slower.
func compareOnSharedSeeds(a, b Row) int {
	seeds := min(len(a.Runs), len(b.Runs))
	return cmp.Compare(newRow(a.Runs[:seeds]...).MeanMs.Value, newRow(b.Runs[:seeds]...).MeanMs.Value)
}
