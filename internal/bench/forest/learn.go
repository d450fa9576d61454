// Package forest measures the learner: how well and how fast it learns streams, scores candidates and keeps its bound,
// and what zones gain by exchanging trees. The commands of `rubato lab` call it. Benchmarks run one at a time.
package forest

import (
	"container/heap"
	"context"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/base/minheap"
	"github.com/rubato-faas/rubato/internal/bench"
	"github.com/rubato-faas/rubato/learner"
)

// LearnOptions select the streams and how they are learned.
type LearnOptions struct {
	// Data is a directory of CSV files, Stream a single file; without either, the streams are generated.
	Data, Stream string
	// Late delays each label by its own run time, with Outstanding labels pending on average.
	Late        bool
	Outstanding float64
	Seed        uint64
	// Rows bounds the rows of each stream, for a short run (0: all). Generated streams get that length; files are
	// truncated.
	Rows uint
	// Peers runs scikit-learn's forest on the same streams.
	Peers bool
	// Ablation learns each stream again without each part of the forest.
	Ablation bool
	// Progress receives the rows done, their total, and the stream's name.
	Progress bench.Progress
}

// DefaultLearnOptions learns the generated streams.
func DefaultLearnOptions() LearnOptions {
	return LearnOptions{Seed: 1, Outstanding: 32, Progress: bench.NoProgress}
}

// Validate reports all errors in the options.
func (o *LearnOptions) Validate() error {
	var v api.Validator
	v.Require(o.Outstanding >= 0 && o.Outstanding <= 1e5, "%v outstanding labels: want 0-1e5", o.Outstanding)
	v.Require(o.Data == "" || o.Stream == "", "a directory of streams and a single one: want one of them")
	return v.Err()
}

// load validates the options, and returns the streams with the number of all their rows.
func (o *LearnOptions) load() (streams []*stream, rows int, err error) {
	if err := o.Validate(); err != nil {
		return nil, 0, err
	}
	streams, err = loadStreams(o.Data, o.Stream, o.Seed, o.Rows)
	for _, s := range streams {
		rows += s.rows()
	}
	return streams, rows, err
}

// learned is the result of one stream.
type learned struct {
	absErr               []float64
	rmse, mae            float64
	predict, learn, grow time.Duration
	sizes                learner.Sizes
}

// Learn tests and then trains on every stream, in file order: each row is predicted before its label is learned.
func Learn(ctx context.Context, o LearnOptions) (*bench.Report, error) {
	streams, total, err := o.load()
	if err != nil {
		return nil, err
	}
	r := &bench.Report{Bench: "learn", Env: bench.Environment()}
	done, python := 0, ""
	if o.Peers {
		if python, err = findSklearn(ctx); err != nil {
			return nil, err
		}
	}
	passes := 1
	if o.Late {
		passes++
	}
	if o.Ablation {
		passes += len(learner.Ablations)
	}
	total *= passes
	var sizes learner.Sizes
	for _, s := range streams {
		pass := func(late bool, without learner.Parts) (*learned, error) {
			l, err := learnStream(ctx, s, o, late, without, func(n int) { o.Progress(done+n, total, s.name) })
			done += s.rows()
			return l, err
		}
		l, err := pass(false, 0)
		if err != nil {
			return nil, err
		}
		if o.Late {
			prompt := l.rmse
			if l, err = pass(true, 0); err != nil {
				return nil, err
			}
			r.Add(s.name+".late_cost", l.rmse/prompt-1, "share of rmse")
		}
		n := float64(s.rows())
		us := func(d time.Duration) float64 { return float64(d) / float64(time.Microsecond) / n }
		r.Add(s.name+".mae", l.mae, "target")
		r.Add(s.name+".rmse", l.rmse, "target")
		r.Add(s.name+".predict_us", us(l.predict), "us/sample")
		r.Add(s.name+".learn_us", us(l.predict+l.learn), "us/sample")
		r.Add(s.name+".build_us", us(l.grow), "us/sample")
		r.Add(s.name+".total_us", us(l.predict+l.learn+l.grow), "us/sample")
		if o.Peers {
			o.Progress(done, total, "scikit-learn on "+s.name)
			p, err := sklearn(ctx, python, s, o.Seed)
			if err != nil {
				return nil, err
			}
			r.Add(s.name+".sklearn.mae", p.MAE, "target")
			r.Add(s.name+".sklearn.rmse", p.RMSE, "target")
			r.Add(s.name+".sklearn.total_us", p.US, "us/sample")
			r.Add(s.name+".rmse_over_sklearn", l.rmse/p.RMSE, "ratio")
		}
		for _, a := range learner.Ablations {
			if !o.Ablation {
				break
			}
			part, err := pass(false, a)
			if err != nil {
				return nil, err
			}
			r.Add(s.name+".without_"+a.String()+".rmse", part.rmse, "target")
		}
		if len(s.drifts) > 0 {
			r.Add(s.name+".recovery_samples", float64(l.recovery(s.drifts)), "samples")
		}
		sizes.Forest, sizes.Learner = max(sizes.Forest, l.sizes.Forest), max(sizes.Learner, l.sizes.Learner)
	}
	r.Add("forest_bytes", float64(sizes.Forest), "bytes")
	r.Add("learner_bytes", float64(sizes.Learner), "bytes")
	r.Notes = []string{
		"learn_us is predicting a sample and learning it, without growing trees (build_us), which a zone " +
			"does in the background",
	}
	return r, nil
}

func learnStream(ctx context.Context, s *stream, o LearnOptions, late bool, without learner.Parts,
	progress func(int)) (*learned, error) {
	cfg := learner.DefaultConfig()
	cfg.Seed, cfg.Without = o.Seed, without
	m, err := learner.NewRegressor(cfg, s.width)
	if err != nil {
		return nil, fmt.Errorf("stream %s: %w", s.name, err)
	}
	l := &learned{absErr: make([]float64, 0, s.rows())}
	var sum, squares float64
	learn := func(i int) {
		t0 := time.Now()
		m.Learn(s.row(i), s.y[i])
		t1 := time.Now()
		m.Build()
		l.learn, l.grow = l.learn+t1.Sub(t0), l.grow+time.Since(t1)
	}
	var pending minheap.Of[label]
	delay := delays(s, o.Outstanding)
	for i := range s.rows() {
		if i%1000 == 0 {
			if err := ctx.Err(); err != nil {
				return nil, context.Cause(ctx)
			}
			progress(i)
		}
		for len(pending) > 0 && pending[0].at <= float64(i) {
			learn(heap.Pop(&pending).(label).row)
		}
		t0 := time.Now()
		p, _, _ := m.Predict(s.row(i))
		l.predict += time.Since(t0)
		e := math.Abs(p - s.y[i])
		sum, squares, l.absErr = sum+e, squares+e*e, append(l.absErr, e)
		if late {
			heap.Push(&pending, label{at: float64(i) + delay(i), row: i})
		} else {
			learn(i)
		}
	}
	n := float64(s.rows())
	l.mae, l.rmse, l.sizes = sum/n, math.Sqrt(squares/n), m.Sizes()
	return l, nil
}

// recovery returns how many rows after a drift it takes until the RMSE of the last 500 rows is within 1.25 times that
// of the 500 before the drift. It is the maximum over all drifts.
func (l *learned) recovery(drifts []int) int {
	const window, within = 500, 1.25
	rmse := func(to int) float64 {
		var sum float64
		for _, e := range l.absErr[max(to-window, 0):to] {
			sum += e * e
		}
		return math.Sqrt(sum / window)
	}
	worst := 0
	for _, d := range drifts {
		before, n := rmse(d), window
		for d+n < len(l.absErr) && rmse(d+n) > within*before {
			n++
		}
		worst = max(worst, n)
	}
	return worst
}

// delays returns each label's delay in rows: its own value, scaled so that outstanding labels are pending on average.
func delays(s *stream, outstanding float64) func(i int) float64 {
	value := func(i int) float64 { return math.Exp(s.y[i]) }
	if !s.lnMs() {
		low := slices.Min(s.y)
		value = func(i int) float64 { return s.y[i] - low }
	}
	sum := 0.
	for i := range s.y {
		sum += value(i)
	}
	scale := outstanding * float64(s.rows()) / max(sum, 1e-300)
	return func(i int) float64 { return scale * value(i) }
}

// label is a pending label.
type label struct {
	at  float64
	row int
}

func (l label) Before(o label) bool { return l.at < o.at || l.at == o.at && l.row < o.row }
