package experiments

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/rubato-faas/rubato/internal/sim/scenario"
)

// modelColumns are the columns of the page on model servers. A column with several policies shows the best of them.
var modelColumns = []struct {
	title    string
	policies []string
}{
	{"**rubato**", []string{"rubato"}},
	{"least connections", []string{"least-connections"}},
	{"prefer loaded", []string{"prefer-loaded"}},
	{"best fixed wait", []string{"fixed-delay=1s", "fixed-delay=5s", "fixed-delay=20s"}},
	{"tuned weighted router", []string{"weighted=1", "weighted=2", "weighted=3", "weighted=4", "weighted=6",
		"weighted=8"}},
	{"static placement", []string{"static=0.6", "static=1", "static=1.6"}},
}

// The columns that the page compares Rubato with.
const (
	weightedColumn = 4
	staticColumn   = 5
)

// Fleet is the result of one scenario with model servers.
type Fleet struct {
	// File is the scenario, relative to the directory of scenarios.
	File, About string
	Servers     int
	Shifts      bool           // rates change during the run
	Rows        []scenario.Row // of all functions, one for each policy
}

// RunFleet runs a scenario with model servers under all policies of modelColumns.
func RunFleet(ctx context.Context, file string, s *scenario.Scenario, seeds []uint64) (Fleet, error) {
	f := Fleet{File: file, About: s.About}
	f.Shifts = slices.ContainsFunc(s.Changes, func(c scenario.Change) bool { return c.Rate > 0 })
	for _, z := range s.Zones {
		for _, n := range z.Nodes {
			f.Servers += n.Count
		}
	}
	var policies []string
	for _, c := range modelColumns {
		policies = append(policies, c.policies...)
	}
	var err error
	if f.Rows, err = overall(ctx, s, policies, seeds); err != nil {
		return f, fmt.Errorf("%s: %w", file, err)
	}
	return f, nil
}

// best returns the row of a column with the lowest mean, but with the lowest p99 of all its policies.
func (f *Fleet) best(column int) scenario.Row {
	rows := slices.DeleteFunc(slices.Clone(f.Rows), func(r scenario.Row) bool {
		return !slices.Contains(modelColumns[column].policies, r.Policy)
	})
	best := slices.MinFunc(rows, byMean)
	best.P99Ms = slices.MinFunc(rows, func(a, b scenario.Row) int { return cmp.Compare(a.P99Ms, b.P99Ms) }).P99Ms
	return best
}

// WriteFleets writes the page on model servers.
func WriteFleets(w io.Writer, p *Plan, all []Fleet) error {
	all = slices.Clone(all)
	slices.SortStableFunc(all, func(a, b Fleet) int {
		return cmp.Or(cmp.Compare(a.Servers, b.Servers), cmp.Compare(a.About, b.About))
	})
	var b strings.Builder
	fmt.Fprintf(&b, "# Model servers\n\n%s\n\n%s\n\n%s\n",
		fill("Unequal GPU machines serve more models than fit into their memory. How does Rubato, with its default "+
			"settings, compare with the routers that people put in front of them, and with models placed by hand?"),
		fill(fmt.Sprintf("**Setup.** The hardware is simulated; no GPU was measured. Models of 3 to 40 GB load in "+
			"4 to 40 s. Loaded models take turns on the GPU, and each further call in one model takes 0.25 of a turn. "+
			"Rubato assumes the same, so one fleet has a batch cost of 0.8 instead. Every policy receives the same calls. "+
			"`make experiments` generates this page, with %s.", p.seeds())),
		fill("The [routers](../evidence/baselines.md#routers-for-model-servers) know at once what is loaded where, "+
			"and the weighted one also knows the true speeds, which Rubato has to learn. Static placement is the weighted "+
			"router with each model assigned to fixed servers, optimized for the true initial rates. The fixed wait, the "+
			"weighted router's penalty and the placement are the best of several for each fleet, in hindsight, and "+
			"separately for mean and p99. A p99 rests on a few dozen calls per seed, so differences of a few percent may be "+
			"noise."))
	writeFleetTable(&b, "Constant popularity", slices.DeleteFunc(slices.Clone(all), func(f Fleet) bool { return f.Shifts }))
	writeFleetTable(&b, "Shifting popularity", slices.DeleteFunc(all, func(f Fleet) bool { return !f.Shifts }))
	_, err := io.WriteString(w, b.String())
	return err
}

// writeFleetTable writes a section of the page, unless it has no fleets.
func writeFleetTable(b *strings.Builder, title string, fleets []Fleet) {
	if len(fleets) == 0 {
		return
	}
	fmt.Fprintf(b, "\n## %s\n\nLatency in seconds, mean / p99:\n\n| fleet |", title)
	for _, c := range modelColumns {
		fmt.Fprintf(b, " %s |", c.title)
	}
	fmt.Fprintf(b, " vs. weighted | vs. static |\n|---|---|---|%s\n", strings.Repeat("---|", len(modelColumns)))
	for i := range fleets {
		f := &fleets[i]
		fmt.Fprintf(b, "| [%s](../../scenarios/%s) |", f.About, f.File)
		for c := range modelColumns {
			row := f.best(c)
			row.MeanMs, row.P99Ms = row.MeanMs/1000, row.P99Ms/1000
			fmt.Fprintf(b, " %s |", times(&row))
		}
		for _, c := range []int{weightedColumn, staticColumn} {
			ours, theirs := f.best(0), f.best(c)
			fmt.Fprintf(b, " %s / %s |", change(ours.MeanMs, theirs.MeanMs), change(ours.P99Ms, theirs.P99Ms))
		}
		b.WriteString("\n")
	}
	for _, c := range []int{weightedColumn, staticColumn} {
		fmt.Fprintf(b, "\n%s\n", fill(fleetVerdict(fleets, c)))
	}
}

// fleetVerdict says where Rubato is slower than a column.
func fleetVerdict(fleets []Fleet, column int) string {
	var means, tails []string
	for i := range fleets {
		f := &fleets[i]
		ours, theirs := f.best(0), f.best(column)
		if ours.MeanMs > theirs.MeanMs {
			means = append(means, fmt.Sprintf("%s (%s)", f.About, change(ours.MeanMs, theirs.MeanMs)))
		}
		if ours.P99Ms > theirs.P99Ms {
			tails = append(tails, fmt.Sprintf("%s (%s)", f.About, change(ours.P99Ms, theirs.P99Ms)))
		}
	}
	where := func(behind []string) string {
		if len(behind) == 0 {
			return "lower in every fleet"
		}
		return fmt.Sprintf("higher in %d of %d fleets: %s", len(behind), len(fleets), strings.Join(behind, "; "))
	}
	return fmt.Sprintf("**Rubato vs. %s.** Its mean is %s. Its p99 is %s.", modelColumns[column].title, where(means),
		where(tails))
}
