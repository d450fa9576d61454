package scenario

import (
	"fmt"
	"image/color"
	"io"
	"slices"
	"strings"

	"gonum.org/v1/plot"
	"gonum.org/v1/plot/plotter"
	"gonum.org/v1/plot/vg"
	"gonum.org/v1/plot/vg/draw"

	"github.com/rubato-faas/rubato/api"
)

// PlotFormats are the file formats that Plots can write, which are also the file extensions.
var PlotFormats = []string{"svg", "png"}

// Plotted are the charts that Plots draws. File names are SCENARIO-CHART.FORMAT.
var Plotted = []string{"mean", "distribution", "cold-and-missed"}

// Plots draws charts of a result: mean latencies with their confidence intervals, the latency distribution, and cold
// starts with prewarms and misses. Without formats it writes SVG. create creates a file with the given name.
func Plots(r *Result, create func(name string) (io.WriteCloser, error), formats ...string) error {
	if len(formats) == 0 {
		formats = PlotFormats[:1]
	}
	for _, f := range formats {
		if !slices.Contains(PlotFormats, f) {
			return fmt.Errorf("%w: plots as %.20q: want %s", api.ErrInvalid, f, strings.Join(PlotFormats, " or "))
		}
	}
	for i, chart := range []func(*Result) (*plot.Plot, error){meanPlot, distributionPlot, countsPlot} {
		p, err := chart(r)
		for _, format := range formats {
			if err == nil {
				err = SavePlot(p, max(16, 3.2*float64(len(r.Curves))), create, r.Scenario+"-"+Plotted[i], format)
			}
		}
		if err != nil {
			return fmt.Errorf("plot %s: %w", Plotted[i], err)
		}
	}
	return nil
}

// SavePlot writes a chart that is width centimetres wide, so that the names on its axis fit.
func SavePlot(p *plot.Plot, width float64, create func(name string) (io.WriteCloser, error), name,
	format string) error {
	drawn, err := p.WriterTo(vg.Length(width)*vg.Centimeter, 10*vg.Centimeter, format)
	if err != nil {
		return err
	}
	f, err := create(name + "." + format)
	if err != nil {
		return err
	}
	if _, err := drawn.WriteTo(f); err != nil {
		f.Close()
		return err
	}
	return f.Close()
}

// palette has the colours of Okabe and Ito, which colour-blind readers can distinguish.
var palette = []color.Color{
	color.RGBA{0, 114, 178, 255}, color.RGBA{230, 159, 0, 255}, color.RGBA{0, 158, 115, 255}, color.RGBA{213, 94, 0, 255},
	color.RGBA{204, 121, 167, 255}, color.RGBA{86, 180, 233, 255}, color.RGBA{0, 0, 0, 255}, color.RGBA{240, 228, 66, 255},
}

// Overall returns the rows for all functions together.
func Overall(r *Result) (rows []Row, names []string) {
	for _, row := range r.Rows {
		if row.Function == "all" {
			rows, names = append(rows, row), append(names, row.Policy)
		}
	}
	return rows, names
}

func meanPlot(r *Result) (*plot.Plot, error) {
	rows, names := Overall(r)
	p := plot.New()
	p.Title.Text, p.Y.Label.Text = "scenario "+r.Scenario, "mean latency, ms"
	values := make(plotter.Values, len(rows))
	bars := points{make(plotter.XYs, len(rows)), make(plotter.YErrors, len(rows))}
	for i, row := range rows {
		values[i] = row.MeanMs
		bars.XYs[i] = plotter.XY{X: float64(i), Y: row.MeanMs}
		bars.YErrors[i].Low, bars.YErrors[i].High = row.MeanCI, row.MeanCI
	}
	c, err := plotter.NewBarChart(values, vg.Points(24))
	if err != nil {
		return nil, err
	}
	c.Color = palette[0]
	e, err := plotter.NewYErrorBars(bars)
	if err != nil {
		return nil, err
	}
	p.Add(c, e)
	p.NominalX(names...)
	p.Y.Min = 0
	return p, nil
}

// points are the tops of bars with their error bars.
type points struct {
	plotter.XYs
	plotter.YErrors
}

func distributionPlot(r *Result) (*plot.Plot, error) {
	p := plot.New()
	p.Title.Text, p.X.Label.Text, p.Y.Label.Text = "scenario "+r.Scenario, "latency, ms",
		"share of calls above"
	p.Legend.Top = true
	for i := range r.Curves {
		c := &r.Curves[i]
		var xy plotter.XYs
		for k, x := range c.Ms {
			if x > 0 { // a logarithmic axis cannot show 0
				xy = append(xy, plotter.XY{X: x, Y: above(k)})
			}
		}
		if err := addLine(p, i, c.Policy, xy); err != nil {
			return nil, err
		}
	}
	logarithmic(&p.X, &p.Y)
	return p, nil
}

// logarithmic makes axes logarithmic, after everything is drawn. It skips empty axes, because gonum would panic.
func logarithmic(axes ...*plot.Axis) {
	for _, a := range axes {
		if a.Min > 0 && a.Min <= a.Max {
			a.Scale, a.Tick.Marker = plot.LogScale{}, plot.LogTicks{Prec: -1}
		}
	}
}

// addLine adds the i-th line, unless it has no points.
func addLine(p *plot.Plot, i int, name string, xy plotter.XYs) error {
	if len(xy) == 0 {
		return nil
	}
	l, err := plotter.NewLine(xy)
	if err != nil {
		return err
	}
	l.Color, l.Width = palette[i%len(palette)], vg.Points(1.5)
	l.Dashes = dashes[i/len(palette)%len(dashes)]
	p.Add(l)
	p.Legend.Add(name, l)
	return nil
}

var dashes = [][]vg.Length{nil, {vg.Points(4), vg.Points(2)}, {vg.Points(1), vg.Points(2)}}

func countsPlot(r *Result) (*plot.Plot, error) {
	rows, names := Overall(r)
	p := plot.New()
	p.Title.Text, p.Y.Label.Text = "scenario "+r.Scenario, "share, %"
	cold := Bars{Name: "cold starts, share of successful calls"}
	prewarms := Bars{Name: "prewarms, per 100 successful calls"}
	missed := Bars{Name: "misses, share of calls with a deadline or rejected"}
	for _, row := range rows {
		cold.Values = append(cold.Values, 100*float64(row.ColdStarts)/float64(max(row.Succeeded, 1)))
		prewarms.Values = append(prewarms.Values, 100*float64(row.Prewarms)/float64(max(row.Succeeded, 1)))
		missed.Values = append(missed.Values, 100*row.MissShare)
	}
	if err := AddBars(p, names, cold, prewarms, missed); err != nil {
		return nil, err
	}
	p.Y.Min, p.Y.Max = 0, 1.3*p.Y.Max // space for the legend
	return p, nil
}

// Bars are bars of one colour, with a value for each name on the axis.
type Bars struct {
	Name   string // text in the legend; empty: no entry
	Values []float64
}

// AddBars adds bars for each name, side by side.
func AddBars(p *plot.Plot, names []string, sets ...Bars) error {
	const width = 14
	for i, set := range sets {
		c, err := plotter.NewBarChart(plotter.Values(set.Values), vg.Points(width))
		if err != nil {
			return err
		}
		c.Color, c.LineStyle = palette[i+1], draw.LineStyle{}
		c.Offset = vg.Points(width * (float64(i) - float64(len(sets)-1)/2))
		p.Add(c)
		if set.Name != "" {
			p.Legend.Add(set.Name, c)
		}
	}
	p.Legend.Top = true
	p.NominalX(names...)
	p.X.Min, p.X.Max = -.5, float64(len(names))-.5
	return nil
}
