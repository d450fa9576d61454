package experiments

import (
	"fmt"
	"io"

	"gonum.org/v1/plot"

	"github.com/rubato-faas/rubato/internal/sim/scenario"
)

// Create creates a file in the directory of the pages.
type Create func(name string) (io.WriteCloser, error)

const pageWidth = 24 // cm

// PlotSummary draws the charts of the page of all experiments.
func PlotSummary(all []Results, create Create) error {
	all = headline(all)
	var names []string
	var best, free, without, known []float64 // in percent
	for i := range all {
		c := all[i].main()
		ours := c.rows()[0].MeanMs
		// over is a policy's latency above Rubato's, and saved the share of that policy's latency that Rubato saves.
		over := func(r *scenario.Row) float64 {
			if r == nil || r.MeanMs == 0 || ours == 0 {
				return 0 // it did not run, or no call succeeded
			}
			return 100 * (r.MeanMs/ours - 1)
		}
		saved := func(r *scenario.Row) float64 { return 100 * over(r) / (100 + over(r)) }
		names = append(names, all[i].Name)
		best, free = append(best, saved(c.best())), append(free, saved(c.row(leastLoaded)))
		without, known = append(without, over(c.row(noForest))), append(known, over(c.row(oracle)))
	}
	for _, f := range []struct {
		file, label string
		bars        []scenario.Bars
	}{
		{"gains", "reduction in mean latency, %",
			[]scenario.Bars{{Name: "vs. the best baseline", Values: best}, {Name: "vs. " + leastLoaded, Values: free}}},
		{"forest", "mean latency vs. Rubato, %",
			[]scenario.Bars{{Name: "without the forest", Values: without},
				{Name: "with perfect predictions", Values: known}}},
	} {
		p := plot.New()
		p.Y.Label.Text, p.Legend.Top = f.label, true
		err := scenario.AddBars(p, names, f.bars...)
		if err == nil {
			err = scenario.SavePlot(p, pageWidth, create, f.file, "svg")
		}
		if err != nil {
			return fmt.Errorf("plot %s: %w", f.file, err)
		}
	}
	return nil
}
