package bench

import (
	"fmt"
	"image/color"
	"io"
	"slices"
)

// chartKinds are the bars of a workload.
var chartKinds = []struct {
	name  string
	color color.Color
	is    func(*Contender) bool
}{
	{"Rubato", OwnColor, func(x *Contender) bool { return x.Name == ours }},
	{"best proxy, tuned by hand", RivalColor, func(x *Contender) bool { return x.Tuned }},
	{"common configuration", OtherColor, func(x *Contender) bool { return x.Name != ours && !x.Tuned }},
}

// chartBar is the fastest contender of a kind.
type chartBar struct {
	Contender
	color color.Color
}

// bars returns a bar for each kind. A proxy with too many failures has none, since errors are often fast.
func (c *Comparison) bars() (bars []chartBar) {
	for _, kind := range chartKinds {
		var best *Contender
		for i := range c.Contenders {
			x := &c.Contenders[i]
			if kind.is(x) && (x.succeeded() || x.Name == ours) && (best == nil || x.MeanMs < best.MeanMs) {
				best = x
			}
		}
		if best != nil {
			bars = append(bars, chartBar{*best, kind.color})
		}
	}
	return bars
}

// WriteSVG draws the mean latencies of each workload as labelled bars.
func (r *ProxiesResult) WriteSVG(w io.Writer) error {
	longestMs := 1e-9
	for i := range r.Workloads {
		for _, b := range r.Workloads[i].bars() {
			longestMs = max(longestMs, b.MeanMs)
		}
	}
	chart := Chart{Title: "Mean latency on a live cluster; shorter is better"}
	for _, kind := range chartKinds {
		chart.Legend = append(chart.Legend, Bar{Label: kind.name, Color: kind.color})
	}
	for i := range r.Workloads {
		wl := &r.Workloads[i]
		group := BarGroup{Title: wl.Name + ": " + wl.About}
		if slices.Contains(r.busy, wl.Name) {
			group.Title += " (not valid: host too busy)"
		}
		for _, b := range wl.bars() {
			label := fmt.Sprintf("%.0f ms, %s", b.MeanMs, b.Name)
			if b.Name == ours && wl.Verdict != "" {
				label = fmt.Sprintf("%.0f ms, %s (%+.0f %% vs. the best proxy)", b.MeanMs, wl.Verdict, 100*wl.Difference)
			}
			group.Bars = append(group.Bars, Bar{label, b.color, b.MeanMs / longestMs})
		}
		chart.Groups = append(chart.Groups, group)
	}
	return chart.WriteSVG(w)
}
