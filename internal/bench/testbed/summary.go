package testbed

import (
	"cmp"
	"math"

	"gonum.org/v1/gonum/stat"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/base/stats"
)

// Run is the result of the measured jobs of one trial.
type Run struct {
	Trial
	Usage
	Jobs   int `json:"jobs"`
	Failed int `json:"failed"`
	// Late jobs failed, or took longer than the sum of their functions' deadlines.
	Late int `json:"late"`
	// In these latencies, a failed job counts as if it had taken the whole timeout.
	MeanMs float64 `json:"mean_ms"`
	P50Ms  float64 `json:"p50_ms"`
	P99Ms  float64 `json:"p99_ms"`
	// GeoMeanMs is the geometric mean, which a few large downloads cannot dominate.
	GeoMeanMs float64 `json:"geo_mean_ms"`
	// FloorMs is the result of floorMs.
	FloorMs float64 `json:"floor_ms"`
	// SucceededMeanMs leaves failed jobs out.
	SucceededMeanMs float64 `json:"succeeded_mean_ms"`
	// Throughput is in successful jobs per second.
	Throughput float64 `json:"throughput"`
	// ColdStarts is the number of calls that had no warm sandbox.
	ColdStarts int    `json:"cold_starts"`
	FirstError string `json:"first_error,omitempty"`
	// FaultyNodeShare is the result of faultyNodeShare, in a scene with a fault.
	FaultyNodeShare float64 `json:"faulty_node_share,omitempty"`
	// Verdict has the results of Trial.Plan.
	Verdict *api.Trial `json:"verdict,omitempty"`
	// Kept is the directory with the calls, recording and logs.
	Kept string `json:"kept,omitempty"`
	// Resumed: an earlier command has measured it.
	Resumed bool `json:"resumed,omitempty"`
}

func summarize(t Trial, outcomes []outcome) Run {
	r := Run{Trial: t}
	var all, succeeded []float64
	spanMs := t.DurationMs
	for _, o := range outcomes {
		if !o.Measured {
			continue
		}
		spanMs = max(spanMs, o.AtMs+o.Ms-t.measuredFromMs())
		if o.Error == "" {
			all, succeeded = append(all, o.Ms), append(succeeded, o.Ms)
		} else {
			all, r.FirstError = append(all, max(o.Ms, t.TimeoutMs)), cmp.Or(r.FirstError, o.Error)
		}
		if o.late() {
			r.Late++
		}
		for _, c := range o.Calls {
			if c.Start != "" && c.Start != "warm" {
				r.ColdStarts++
			}
		}
	}
	r.Jobs, r.Failed = len(all), len(all)-len(succeeded)
	r.MeanMs, r.P50Ms, r.P99Ms = stats.Mean(all), stats.Quantile(all, 0.5), stats.Quantile(all, 0.99)
	r.SucceededMeanMs, r.Throughput = stats.Mean(succeeded), 1000*float64(len(succeeded))/spanMs
	r.GeoMeanMs = stat.GeometricMean(all, nil)
	r.FloorMs = floorMs(&t, outcomes)
	if hasFault(t.Scene) {
		r.FaultyNodeShare = faultyNodeShare(&t, outcomes)
	}
	return r
}

func (o *outcome) late() bool {
	deadlineMs := 0
	for _, f := range o.Steps {
		deadlineMs += f.DeadlineMs
	}
	return o.Error != "" || o.Ms > float64(deadlineMs)
}

func meanMs(r *Run) float64     { return r.MeanMs }
func geoMeanMs(r *Run) float64  { return r.GeoMeanMs }
func throughput(r *Run) float64 { return r.Throughput }

func movedMBPerJob(r *Run) (mb float64) {
	for _, n := range r.Nodes {
		mb += float64(n.ReceivedBytes+n.SentBytes) / 1e6
	}
	return mb / float64(r.Jobs)
}

// Estimate is a value over seeds. With two or more, Interval has the bounds of its 95 % confidence interval.
type Estimate struct {
	Value    float64   `json:"value"`
	Interval []float64 `json:"interval,omitempty"`
}

func estimate(xs []float64) Estimate {
	mean, half := stats.MeanCI(xs)
	if len(xs) < 2 {
		return Estimate{Value: mean}
	}
	return Estimate{mean, []float64{mean - half, mean + half}}
}

// Row is the result of one policy in one scene.
type Row struct {
	Policy        string   `json:"policy"`
	MeanMs        Estimate `json:"mean_ms"`
	GeoMeanMs     Estimate `json:"geo_mean_ms"`
	P99Ms         Estimate `json:"p99_ms"`
	LatePercent   Estimate `json:"late_percent"`
	FailedPercent Estimate `json:"failed_percent"`
	Throughput    Estimate `json:"throughput"`
	MovedMBPerJob Estimate `json:"moved_mb_per_job"`
	ColdStarts    Estimate `json:"cold_starts"`
	// FaultyNodePercent is Run.FaultyNodeShare.
	FaultyNodePercent Estimate `json:"faulty_node_percent,omitzero"`
	// Runs are in the order of their seeds. All rows of a scene begin with the same one.
	Runs []Run `json:"runs"`
}

func newRow(runs ...Run) Row {
	over := func(value func(*Run) float64) Estimate {
		var xs []float64
		for i := range runs {
			xs = append(xs, value(&runs[i]))
		}
		return estimate(xs)
	}
	return Row{
		Policy: runs[0].Policy, Runs: runs, MeanMs: over(meanMs), GeoMeanMs: over(geoMeanMs), Throughput: over(throughput),
		P99Ms:         over(func(r *Run) float64 { return r.P99Ms }),
		LatePercent:   over(func(r *Run) float64 { return 100 * float64(r.Late) / float64(r.Jobs) }),
		FailedPercent: over(func(r *Run) float64 { return 100 * float64(r.Failed) / float64(r.Jobs) }),
		ColdStarts:    over(func(r *Run) float64 { return float64(r.ColdStarts) }),
		MovedMBPerJob: over(movedMBPerJob),

		FaultyNodePercent: over(func(r *Run) float64 { return 100 * r.FaultyNodeShare }),
	}
}

// Difference compares two policies on the seeds that both have. A value of -0.2 means 20 % below the rival.
type Difference struct {
	Policy  string    `json:"policy"`
	Rival   string    `json:"rival"`
	Mean    *Estimate `json:"mean"`
	GeoMean *Estimate `json:"geo_mean"`
	// Throughput is nil if a run had none.
	Throughput *Estimate `json:"throughput"`
}

func difference(own, rival *Row) Difference {
	return Difference{
		Policy: own.Policy, Rival: rival.Policy, Mean: paired(own, rival, meanMs), GeoMean: paired(own, rival, geoMeanMs),
		Throughput: paired(own, rival, throughput),
	}
}

// paired returns the geometric mean of the ratios of each seed, minus 1: seeds change results by factors. It returns
// nil if a value is 0.
func paired(own, rival *Row, value func(*Run) float64) *Estimate {
	var logs []float64
	for i := range min(len(own.Runs), len(rival.Runs)) {
		a, b := value(&own.Runs[i]), value(&rival.Runs[i])
		if a == 0 || b == 0 {
			return nil
		}
		logs = append(logs, math.Log(a/b))
	}
	e := estimate(logs)
	e.Value = math.Expm1(e.Value)
	for i, bound := range e.Interval {
		e.Interval[i] = math.Expm1(bound)
	}
	return &e
}
