package ablation

import (
	"math"
	"slices"

	"github.com/rubato-faas/rubato/internal/base/stats"
)

// Metrics are the results of one run, in the order of the table metrics. Less is better for each.
type Metrics [len(metrics)]float64

var metrics = [...]struct {
	name string
	// floor is added before two values are compared, so that a change from 1 to 2 in 10,000 calls is not +100 %.
	floor float64
	share bool // of calls; otherwise a time
}{
	{"mean", 1, false}, {"median", 1, false}, {"p99", 1, false}, {"missed deadlines", .005, true},
	{"cold starts", .005, true}, {"unserved", .005, true}, {"longest wait", 100, false},
}

// metricGroups are indices of metrics: typical latency, the shares, and the tail.
var metricGroups = [][]int{{0, 1}, {3, 4, 5}, {2, 6}}

// minEffect is the smallest relative change that justifies a rule.
const minEffect = .05

// Effect is how a variant changes one metric of a workload.
type Effect struct {
	// With and Without are the means over all seeds, with all rules and under the variant.
	With, Without float64
	// Change is the mean over seeds of ln(without / with). Margin is the half-width of its 95 % confidence interval.
	Change, Margin float64
	// Noise is the standard error of Change if the variant made no difference.
	Noise float64
}

// Clear reports whether the change is significant, and large enough to matter.
func (e Effect) Clear() bool {
	return math.Abs(e.Change) > max(math.Log1p(minEffect), e.Margin, 2*e.Noise)
}

// Effects has an Effect for each metric.
type Effects [len(metrics)]Effect

// compare pairs runs by seed. Each reference has the runs of all seeds with all rules, under another shuffle.
func compare(variant []Metrics, references [][]Metrics) (all Effects) {
	seeds, repeats := float64(len(variant)), float64(len(references))
	for m := range all {
		e := &all[m]
		ln := func(run Metrics) float64 { return math.Log(run[m] + metrics[m].floor) }
		var changes []float64
		variance := 0.0
		for seed, run := range variant {
			mean := 0.0
			for _, r := range references {
				mean += ln(r[seed]) / repeats
				e.With += r[seed][m] / repeats / seeds
			}
			for _, r := range references {
				variance += math.Pow(ln(r[seed])-mean, 2) / (repeats - 1) / seeds
			}
			e.Without += run[m] / seeds
			changes = append(changes, ln(run)-mean)
		}
		e.Change, e.Margin = stats.MeanCI(changes)
		e.Noise = math.Sqrt(variance * (1 + 1/repeats) / seeds)
	}
	return all
}

// harm is the largest increase among some metrics, less twice its noise.
func (all *Effects) harm(group []int) (most float64) {
	for _, m := range group {
		most = max(most, all[m].Change-2*all[m].Noise)
	}
	return most
}

// Needed reports whether some metric is clearly worse under the variant.
func (all *Effects) Needed() bool {
	return slices.ContainsFunc(all[:], func(e Effect) bool { return e.Change > 0 && e.Clear() })
}
