package experiments

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/rubato-faas/rubato/sim/scenario"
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
}

// Fleet is the result of one scenario with model servers.
type Fleet struct {
	// File is the scenario, relative to the directory of scenarios.
	File, About string
	Servers     int
	Rows        []scenario.Row // of all functions, one for each policy
}

// RunFleet runs a scenario with model servers under all policies of modelColumns.
func RunFleet(ctx context.Context, file string, s *scenario.Scenario, seeds []uint64) (Fleet, error) {
	f := Fleet{File: file, About: s.About}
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
	fmt.Fprintf(&b, "# Model servers\n\n%s\n\n%s\n\n%s\n\nLatency in seconds, mean / p99:\n\n| fleet |",
		fill("Unequal GPU machines serve more models than fit into their memory. How does Rubato, with its default "+
			"settings, compare with the routers that people put in front of them?"),
		fill(fmt.Sprintf("**Setup.** The hardware is simulated; no GPU was measured. Models of 3 to 40 GB load in "+
			"4 to 40 s. Loaded models take turns on the GPU, and each further call in one model takes 0.25 of a turn. "+
			"Rubato assumes the same, so one fleet has a batch cost of 0.8 instead. Every policy receives the same calls. "+
			"`make experiments` generates this page, with %s.", p.seeds())),
		fill("The three [routers](../reference/baselines.md#routers-for-model-servers) know at once what is loaded where, "+
			"and the weighted one also knows the true speeds, which Rubato has to learn. The fixed wait and the weighted "+
			"router's penalty are the best of several for each fleet, in hindsight, and separately for mean and p99."))
	for _, c := range modelColumns {
		fmt.Fprintf(&b, " %s |", c.title)
	}
	fmt.Fprintf(&b, " vs. weighted |\n|---|---|%s\n", strings.Repeat("---|", len(modelColumns)))
	var behind []string
	for i := range all {
		f := &all[i]
		fmt.Fprintf(&b, "| [%s](../../scenarios/%s) |", f.About, f.File)
		for c := range modelColumns {
			row := f.best(c)
			row.MeanMs, row.P99Ms = row.MeanMs/1000, row.P99Ms/1000
			fmt.Fprintf(&b, " %s |", times(&row))
		}
		ours, tuned := f.best(0), f.best(len(modelColumns)-1)
		fmt.Fprintf(&b, " %s / %s |\n", change(ours.MeanMs, tuned.MeanMs), change(ours.P99Ms, tuned.P99Ms))
		if ours.MeanMs > tuned.MeanMs {
			behind = append(behind, fmt.Sprintf("the mean with %s (%s)", f.About, change(ours.MeanMs, tuned.MeanMs)))
		}
		if ours.P99Ms > tuned.P99Ms {
			behind = append(behind, fmt.Sprintf("p99 with %s (%s)", f.About, change(ours.P99Ms, tuned.P99Ms)))
		}
	}
	result := "**Result.** Rubato's mean and p99 are below the tuned weighted router's in every fleet"
	if len(behind) > 0 {
		result += ", except for " + list(behind)
	}
	fmt.Fprintf(&b, "\n%s\n", fill(result+". A p99 rests on a few dozen calls per seed, so differences of a few percent "+
		"may be noise."))
	_, err := io.WriteString(w, b.String())
	return err
}
