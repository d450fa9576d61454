package bench

import (
	"fmt"
	"io"
	"math"
	"slices"
	"strings"

	"github.com/rubato-faas/rubato/internal/base/stats"
)

// Comparison is the outcome of the same requests under Rubato and its rivals.
type Comparison struct {
	Name       string      `json:"name"`
	About      string      `json:"about"`
	Contenders []Contender `json:"contenders"`
	// Rival is the contender with the lowest mean, other than Rubato. Without one of the two, the rest is empty.
	Rival string `json:"best_rival,omitempty"`
	// Difference is Rubato's mean divided by the rival's, minus 1. Low and High are its 95 % confidence interval.
	Difference float64 `json:"difference"`
	Low        float64 `json:"difference_low"`
	High       float64 `json:"difference_high"`
	// Verdict is faster, slower, level (a tie), unclear (the interval is too wide to tell) or failed.
	Verdict string `json:"verdict,omitempty"`
}

// Contender is one system's part of a Comparison. Latencies include those of failed requests.
type Contender struct {
	Name        string  `json:"name"`
	Calls       int     `json:"calls"`
	Failed      int     `json:"failed"`
	MeanMs      float64 `json:"mean_ms"`
	P50Ms       float64 `json:"p50_ms"`
	P99Ms       float64 `json:"p99_ms"`
	ColdStarts  int     `json:"cold_starts"`
	StateMisses int     `json:"state_misses"`
	// Tuned marks a proxy whose configuration was tuned by hand.
	Tuned bool `json:"tuned,omitempty"`
}

const (
	// ours is the name of Rubato's contender.
	ours = "rubato"
	// A difference below noticeableShare or noticeableMs is a tie, however significant it is.
	noticeableShare, noticeableMs = .03, 1
	// An interval that is wider than unclearShare on each side does not prove a tie.
	unclearShare = .1
	// maxFailedShare: a contender with more failures cannot win, since errors are often fast.
	maxFailedShare = .01
	// batches is the number of consecutive groups of requests for the confidence interval. Neighbouring
	// requests wait in the same queue, but the means of long batches are nearly independent.
	batches = 10
)

// compare evaluates the calls of each contender. All have the same requests, in the order of their arrival.
func compare(name, about string, names []string, calls [][]Call) Comparison {
	c := Comparison{Name: name, About: about}
	rival := -1
	for i := range names {
		x := contender(names[i], calls[i])
		c.Contenders = append(c.Contenders, x)
		if x.Name != ours && x.succeeded() && (rival < 0 || x.MeanMs < c.Contenders[rival].MeanMs) {
			rival = i
		}
	}
	own := slices.Index(names, ours)
	if own < 0 || rival < 0 || len(calls[own]) < batches {
		return c
	}
	base := c.Contenders[rival].MeanMs
	d, half := difference(calls[own], calls[rival])
	c.Rival, c.Difference, c.Low, c.High = names[rival], d, d-half, d+half
	switch least := max(half, noticeableShare, noticeableMs/base); {
	case !c.Contenders[own].succeeded():
		c.Verdict = "failed"
	case c.Difference < -least:
		c.Verdict = "faster"
	case c.Difference > least:
		c.Verdict = "slower"
	case half > unclearShare:
		c.Verdict = "unclear"
	default:
		c.Verdict = "level"
	}
	return c
}

// difference returns the mean latency of a divided by that of b, minus 1, and the half-width of its 95 % interval.
func difference(a, b []Call) (d, half float64) {
	base := contender("", b).MeanMs
	ratio := contender("", a).MeanMs / base
	return ratio - 1, ratioError(a, b, ratio) / base
}

// ratioError returns the half-width of the 95 % interval of the ratio of two mean latencies, times the mean of b. It
// uses the delta method on the means of batches.
func ratioError(a, b []Call, ratio float64) float64 {
	residuals := make([][]float64, batches)
	for i := range a {
		batch := &residuals[i*batches/len(a)]
		*batch = append(*batch, a[i].E2EMs-ratio*b[i].E2EMs)
	}
	var means []float64
	for _, batch := range residuals {
		means = append(means, stats.Mean(batch))
	}
	_, half := stats.MeanCI(means)
	return half
}

func contender(name string, calls []Call) Contender {
	row := Summarise(calls, "all", func(c *Call) float64 { return c.E2EMs })
	x := Contender{
		Name: name, Calls: row.Calls, Failed: row.Calls - row.Succeeded, MeanMs: row.MeanMs, P50Ms: row.P50Ms,
		P99Ms: row.P99Ms, ColdStarts: row.ColdStarts,
	}
	for i := range calls {
		if calls[i].loadedState {
			x.StateMisses++
		}
	}
	return x
}

func (x *Contender) succeeded() bool { return float64(x.Failed) <= maxFailedShare*float64(x.Calls) }

// barWidth is the length of a chart's longest bar, in characters.
const barWidth = 24

// maxBarRatio limits the scale to so many times the shortest bar. Longer ones are cut off, so that an overloaded
// contender does not hide the differences between the others.
const maxBarRatio = 8

// writeChart draws the mean latency of the contenders that show selects, and prints the verdict. Write errors stay in
// w.
func (c *Comparison) writeChart(w io.Writer, show func(*Contender) bool) {
	shown := slices.DeleteFunc(slices.Clone(c.Contenders), func(x Contender) bool { return !show(&x) })
	longest, width := math.SmallestNonzeroFloat64, len("fixed-delay 400ms")
	for _, x := range shown {
		longest, width = max(longest, x.MeanMs), max(width, len(x.Name))
	}
	for _, x := range shown {
		longest = min(longest, maxBarRatio*max(x.MeanMs, 1))
	}
	fmt.Fprintf(w, "%s: %s\n", c.Name, c.About)
	for _, x := range shown {
		bar := strings.Repeat("█", barWidth-1) + "»"
		if x.MeanMs <= longest {
			bar = strings.Repeat("█", max(int(math.Round(barWidth*x.MeanMs/longest)), 1))
		}
		fmt.Fprintf(w, "  %-*s %-*s %6.1f ms  p50 %4.0f  p99 %5.0f", width, x.Name, barWidth, bar, x.MeanMs, x.P50Ms,
			x.P99Ms)
		if x.Failed > 0 {
			fmt.Fprintf(w, "  %d failed", x.Failed)
		}
		fmt.Fprintln(w)
	}
	if c.Verdict != "" {
		percent := func(share float64) int { return int(math.Round(100 * share)) }
		fmt.Fprintf(w, "  => %s: %+d %% against %s (95 %% interval: %+d to %+d %%)\n", c.Verdict, percent(c.Difference),
			c.Rival, percent(c.Low), percent(c.High))
	}
}

func showAll(*Contender) bool { return true }
