package bench

import (
	"image/color"
	"io"
	"strings"

	"gonum.org/v1/plot"
	"gonum.org/v1/plot/font"
	"gonum.org/v1/plot/vg"
	"gonum.org/v1/plot/vg/draw"
	"gonum.org/v1/plot/vg/vgsvg"
)

// The colours of Rubato, of its strongest rival and of the others. Colour-blind readers can tell them apart.
var (
	OwnColor   color.Color = color.RGBA{0, 114, 178, 255}
	RivalColor color.Color = color.RGBA{230, 159, 0, 255}
	OtherColor color.Color = color.Gray{150}
)

// Chart is a chart of horizontal bars in groups.
type Chart struct {
	Title  string
	Legend []Bar // their lengths are ignored
	Groups []BarGroup
}

// BarGroup is the part of a Chart for one workload.
type BarGroup struct {
	Title string
	Bars  []Bar
}

// Bar is one labelled value.
type Bar struct {
	Label  string
	Color  color.Color
	Length float64 // from 0 to 1
}

// WriteSVG draws the chart. The background is opaque, so that it is readable on dark pages, too.
func (ch *Chart) WriteSVG(w io.Writer) error {
	const width, margin, line, longestBar, fontSize = 600, 12, 16, 360, 11 // in points
	lines := 2.0
	for _, g := range ch.Groups {
		lines += 1.6 + float64(len(g.Bars))
	}
	height := vg.Length(lines*line + 2*margin)
	svg := vgsvg.New(width, height)
	c := draw.New(svg)
	y := height - margin - line/2 // the middle of the current line
	box := func(fill color.Color, x, y, w, h vg.Length) {
		bottom, top := y-h/2, y+h/2
		c.FillPolygon(fill, []vg.Point{{X: x, Y: bottom}, {X: x + w, Y: bottom}, {X: x + w, Y: top}, {X: x, Y: top}})
	}
	style := draw.TextStyle{
		Color: color.Black, Font: font.Font{Typeface: "Liberation", Variant: "Sans", Size: fontSize},
		YAlign: draw.YCenter, Handler: plot.DefaultTextHandler,
	}
	write := func(x vg.Length, text string) (end vg.Length) {
		c.FillText(style, vg.Point{X: x, Y: y}, text)
		return x + style.Width(text)
	}
	box(color.White, 0, height/2, width, height)
	write(margin, ch.Title)
	y -= line
	x := vg.Length(margin)
	for _, kind := range ch.Legend {
		box(kind.Color, x, y, fontSize, fontSize)
		x = write(x+line, kind.Label) + 2*line
	}
	for _, g := range ch.Groups {
		y -= 1.6 * line
		write(margin, g.Title)
		for _, b := range g.Bars {
			y -= line
			length := vg.Length(longestBar * b.Length)
			box(b.Color, margin, y, length, line-3)
			write(margin+length+5, b.Label)
		}
	}
	var drawn strings.Builder
	_, _ = svg.WriteTo(&drawn) // a Builder does not fail
	// Most browsers lack that font. Arial has the same widths.
	_, err := io.WriteString(w, strings.ReplaceAll(drawn.String(), "Liberation Sans", "Liberation Sans,Arial,sans-serif"))
	return err
}
