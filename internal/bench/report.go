package bench

import (
	"errors"
	"fmt"
	"io"
	"math"
	"text/tabwriter"
)

// Progress receives how much of a run is done, and the name of its current step.
type Progress func(done, total int, doing string)

// NoProgress is a Progress that shows nothing.
func NoProgress(int, int, string) {}

// Result is one value of a benchmark.
type Result struct {
	Name  string  `json:"name"`
	Value float64 `json:"value"`
	Unit  string  `json:"unit"`
}

// Report is the document that `rubato bench NAME -o json` prints.
type Report struct {
	Bench   string         `json:"bench"`
	Results []Result       `json:"results"`
	Env     map[string]any `json:"env"`
	// Notes explain the results in prose.
	Notes []string `json:"notes,omitempty"`
}

// ErrFailedRun marks the error of a run whose results so far are worth printing.
var ErrFailedRun = errors.New("the run failed")

// Add adds one result.
func (r *Report) Add(name string, value float64, unit string) {
	r.Results = append(r.Results, Result{name, value, unit})
}

// Note adds a note.
func (r *Report) Note(format string, args ...any) {
	r.Notes = append(r.Notes, fmt.Sprintf(format, args...))
}

// WriteText prints the report as a table.
func (r *Report) WriteText(w io.Writer) error {
	tw := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	fmt.Fprintf(tw, "bench %s\tvalue\tunit\n", r.Bench)
	for _, x := range r.Results {
		fmt.Fprintf(tw, "%s\t%s\t%s\n", x.Name, rounded(x.Value), x.Unit)
	}
	for _, n := range r.Notes {
		fmt.Fprintf(tw, "%s\n", n)
	}
	return tw.Flush()
}

// rounded prints four digits, and large numbers in full.
func rounded(v float64) string {
	if math.Abs(v) >= 1000 {
		return fmt.Sprintf("%.0f", v)
	}
	return fmt.Sprintf("%.4g", v)
}
