//go:build largecatalog

package largecatalog

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"
)

// unit is that of a figure. Values below noise say nothing about growth.
type unit struct {
	name  string
	noise float64
}

var (
	elapsedMs = unit{"ms", 100}
	cpuMs     = unit{"ms of CPU time", 2}
	megabytes = unit{"MB", 0.1}
	coreShare = unit{"% of a core", 0.5}
)

// growthTolerance is how much faster than the catalog a figure may grow. With sizes that differ tenfold, it separates
// noise and cache misses from quadratic work.
const growthTolerance = 3

// table has the figures of all sizes.
type table struct {
	sizes []int
	rows  []*row
}

type row struct {
	name   string
	unit   unit
	values map[int]float64 // by size
}

func (t *table) add(size int, name string, u unit, value float64) {
	i := slices.IndexFunc(t.rows, func(r *row) bool { return r.name == name && r.unit == u })
	if i < 0 {
		i = len(t.rows)
		t.rows = append(t.rows, &row{name, u, map[int]float64{}})
	}
	t.rows[i].values[size] = value
}

// String returns the table in Markdown.
func (t *table) String() string {
	var out strings.Builder
	out.WriteString("| functions |")
	for _, size := range t.sizes {
		fmt.Fprintf(&out, " %d |", size)
	}
	fmt.Fprintf(&out, "\n|---|%s\n", strings.Repeat("--:|", len(t.sizes)))
	for _, r := range t.rows {
		fmt.Fprintf(&out, "| %s (%s) |", r.name, r.unit.name)
		for _, size := range t.sizes {
			cell := "-"
			if value, ok := r.values[size]; ok {
				cell = format(value)
			}
			fmt.Fprintf(&out, " %s |", cell)
		}
		out.WriteString("\n")
	}
	return out.String()
}

func format(value float64) string {
	if value < 10 {
		return fmt.Sprintf("%.1f", value)
	}
	return fmt.Sprintf("%.0f", value)
}

// excessiveGrowth describes the figures that grow much faster than the catalog from one size to the next.
func (t *table) excessiveGrowth() (problems []string) {
	for _, r := range t.rows {
		for i, large := range t.sizes[1:] {
			small := t.sizes[i]
			before, measured := r.values[small]
			limit := max(before, r.unit.noise) * growthTolerance * float64(large) / float64(small)
			if measured && r.values[large] > limit {
				problems = append(problems, fmt.Sprintf("%s grows from %s to %s %s between %d and %d functions",
					r.name, format(before), format(r.values[large]), r.unit.name, small, large))
			}
		}
	}
	return problems
}

func median(values []time.Duration) time.Duration {
	return slices.Sorted(slices.Values(values))[len(values)/2]
}

func TestGrowthCheck(t *testing.T) {
	figures := &table{sizes: []int{3000, 30000}}
	for name, values := range map[string][]float64{
		"linear": {500, 7000}, "quadratic": {500, 50000}, "noise": {1, 200},
	} {
		for i, value := range values {
			figures.add(figures.sizes[i], name, elapsedMs, value)
		}
	}
	figures.add(30000, "only at one size", elapsedMs, 1e6)
	problems := figures.excessiveGrowth()
	if len(problems) != 1 || !strings.HasPrefix(problems[0], "quadratic") {
		t.Errorf("got %q, want only the quadratic figure", problems)
	}
}
