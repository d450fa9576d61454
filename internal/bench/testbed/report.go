package testbed

import (
	"fmt"
	"io"
	"slices"
	"text/tabwriter"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/bench"
)

// maxForeignCPU is the share of the host's cores that other programs may use during a valid run.
const maxForeignCPU = 0.15

func disturbed(r *Run) bool { return r.ForeignCPU > maxForeignCPU }

// count returns how many of the scene's runs match.
func (s *SceneResult) count(match func(*Run) bool) (n int) {
	for _, row := range slices.Concat(s.Tuning, s.Rows) {
		for i := range row.Runs {
			if match(&row.Runs[i]) {
				n++
			}
		}
	}
	if s.PolicyTrial != nil && match(s.PolicyTrial) {
		n++
	}
	return n
}

func (r *Result) addScene(s *SceneResult) {
	r.Scenes = append(r.Scenes, *s)
	for _, row := range s.Rows {
		r.Add(s.Name+"."+row.Policy+".mean", row.MeanMs.Value, "ms")
		r.Add(s.Name+"."+row.Policy+".throughput", row.Throughput.Value, "jobs/s")
	}
	if n := s.count(func(r *Run) bool { return r.Resumed }); n > 0 {
		r.Note("%s: an earlier command measured %d of the runs; --fresh measures again.", s.Name, n)
	}
	if n := s.count(disturbed); n > 0 {
		r.Note("%s: not valid: other programs used over %.0f %% of the cores in %d of the runs; see --redo-invalid.",
			s.Name, 100*maxForeignCPU, n)
	}
}

// writeVerdict prints a policy trial. Its latencies are those of calls within the zone, not of jobs.
func writeVerdict(w io.Writer, t *api.Trial) {
	fmt.Fprintf(w, "  Trial, %d rounds. %s\n", t.Rounds, t.Summary)
	for _, a := range t.Arms {
		if m := a.LatencyMs; a.Dropped != "" {
			fmt.Fprintf(w, "  => %s: dropped: %s\n", a.Policy, a.Dropped)
		} else {
			fmt.Fprintf(w, "  => %s: %.0f ms for a call (%+.0f to %+.0f ms), %.1f %% missed\n", a.Policy, m.Value, m.Low,
				m.High, 100*a.Missed.Value)
		}
	}
}

// WriteText prints a table for each scene.
func (r *Result) WriteText(w io.Writer) error {
	tw := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	for _, s := range r.Scenes {
		t := s.Rows[0].Runs[0].Trial
		fmt.Fprintf(tw, "%s: %s; %v jobs/s, links %v Mbit/s, quotas %v\n", s.Name, s.About, t.Rate, t.LinksMbps, t.Quotas)
		fmt.Fprintln(tw, "  policy\tseeds\tmean ms\tgeo. mean\tp99 ms\tlate %\tfailed %\tjobs/s\tMB/job\tcold starts")
		for i, x := range slices.Concat(s.Rows, s.Tuning) {
			seeds := fmt.Sprint(len(x.Runs))
			if i >= len(s.Rows) {
				seeds = "tuning"
			}
			fmt.Fprintf(tw, "  %s\t%s\t%s\t%s\t%s\t%s\t%s\t%s\t%s\t%s\n", x.Policy, seeds, x.MeanMs.text(0),
				x.GeoMeanMs.text(1), x.P99Ms.text(0), x.LatePercent.text(1), x.FailedPercent.text(1), x.Throughput.text(1),
				x.MovedMBPerJob.text(2), x.ColdStarts.text(0))
		}
		if hasFault(s.Name) {
			for _, x := range s.Rows {
				fmt.Fprintf(tw, "  => %s: the node got %s %% of the calls during its fault\n", x.Policy,
					x.FaultyNodePercent.text(1))
			}
		}
		for _, d := range s.Differences {
			fmt.Fprintf(tw, "  => %s against %s: mean %s", d.Policy, d.Rival, d.Mean.percent())
			if t.Burst > 0 {
				fmt.Fprintf(tw, ", throughput %s", d.Throughput.percent())
			}
			fmt.Fprintf(tw, ", geometric mean %s\n", d.GeoMean.percent())
		}
		fmt.Fprintf(tw, "  => floor: about %.0f ms without queues, cold starts and duplicate downloads\n", s.FloorMs)
		if s.PolicyTrial != nil {
			writeVerdict(tw, s.PolicyTrial.Verdict)
		}
		fmt.Fprintln(tw)
	}
	fmt.Fprintln(tw, "Ranges are 95 % confidence intervals over seeds. A failed job counts as its whole timeout.")
	for _, note := range r.Notes {
		fmt.Fprintln(tw, note)
	}
	return tw.Flush()
}

func (e *Estimate) text(decimals int) string {
	if e.Interval == nil {
		return fmt.Sprintf("%.*f", decimals, e.Value)
	}
	return fmt.Sprintf("%.*f ±%.*f", decimals, e.Value, decimals, e.Interval[1]-e.Value)
}

// percent formats a result of paired.
func (e *Estimate) percent() string {
	switch {
	case e == nil:
		return "undefined"
	case e.Interval == nil:
		return fmt.Sprintf("%+.0f %% (one seed)", 100*e.Value)
	}
	return fmt.Sprintf("%+.0f %% (%+.0f to %+.0f)", 100*e.Value, 100*e.Interval[0], 100*e.Interval[1])
}

// WriteSVG draws the mean latencies of each scene as labelled bars.
func (r *Result) WriteSVG(w io.Writer) error {
	chart := bench.Chart{
		Title: "Mean latency of real functions, with 95 % intervals; shorter is better; each scene has its own scale",
		Legend: []bench.Bar{
			{Label: "Rubato", Color: bench.OwnColor},
			{Label: "best rival", Color: bench.RivalColor},
			{Label: "other policies", Color: bench.OtherColor},
		},
	}
	for i := range r.Scenes {
		chart.Groups = append(chart.Groups, r.Scenes[i].bars())
	}
	return chart.WriteSVG(w)
}

func (s *SceneResult) bars() bench.BarGroup {
	const longest = 0.7 // leaves space for the labels
	g, scaleMs := bench.BarGroup{Title: s.Name + ": " + s.About}, s.scaleMs()
	for _, d := range s.Differences {
		if d.Policy == ours && d.Rival == s.BestRival {
			g.Title += "; " + d.Mean.percent() + " vs. the best rival"
		}
	}
	if s.count(disturbed) > 0 {
		g.Title += " (not valid: host too busy)"
	}
	for _, x := range s.Rows {
		name := x.Policy
		if name == hashing { // readers of a chart do not know that abbreviation
			name = "hashing"
		}
		b := bench.Bar{
			Label: x.MeanMs.text(0) + " ms, " + name, Color: bench.OtherColor,
			Length: longest * min(x.MeanMs.Value/scaleMs, 1),
		}
		switch x.Policy {
		case ours:
			b.Color = bench.OwnColor
		case s.BestRival:
			b.Color = bench.RivalColor
		}
		if x.Runs[0].Burst > 0 {
			b.Label += ", " + x.Throughput.text(1) + " jobs/s"
		}
		if x.FailedPercent.Value > 0 {
			b.Label += fmt.Sprintf(", %.1f %% failed", x.FailedPercent.Value)
		}
		if x.MeanMs.Value > scaleMs {
			b.Label += " (bar truncated)"
		}
		g.Bars = append(g.Bars, b)
	}
	return g
}

// scaleMs returns the latency of the longest bar. An overloaded policy must not shrink those of Rubato and its best
// rival until they look equal.
func (s *SceneResult) scaleMs() float64 {
	const maxRatio = 4
	var slowest, slowestMain float64
	for _, x := range s.Rows {
		if slowest = max(slowest, x.MeanMs.Value); x.Policy == ours || x.Policy == s.BestRival {
			slowestMain = max(slowestMain, x.MeanMs.Value)
		}
	}
	if slowestMain == 0 {
		return slowest
	}
	return min(slowest, maxRatio*slowestMain)
}
