package ablation

import (
	"fmt"
	"io"
	"math"
	"slices"
	"strings"
)

// WritePage writes the results of a study as Markdown.
func (s *Study) WritePage(w io.Writer, results []Result) error {
	var b strings.Builder
	fmt.Fprintf(&b, `# Ablation

What does each [rule of the decision](../../zonesched/DESIGN.md#the-rule) gain?

**Setup.** `+"`make ablation`"+` turns off one rule at a time, and simulates the same calls with and
without it. The reference is the mean of %d runs with all rules that differ only in the scheduler's
random numbers. `+"`control`"+` is one more such run, so it shows what noise alone finds.

`, shuffles(s.Seeds))
	if len(s.Screening) > 0 {
		fmt.Fprintf(&b, "All %d workloads are screened with other seeds. The table has those that seemed to suffer most:\n"+
			"one in mean or median, one in a share of calls, and one in the tail.\n", len(s.Workloads))
	}
	fmt.Fprintf(&b, `The seeds are %d-%d. A number after @ is the load.

Cells show the change without the rule, so a positive one is the rule's gain. **Bold** changes exceed
%.0f %%, their 95 %% confidence interval, and twice the reference's noise.

| without | workload |`, s.Seeds[0], s.Seeds[len(s.Seeds)-1], 100*minEffect)
	for _, m := range metrics {
		fmt.Fprintf(&b, " %s |", m.name)
	}
	b.WriteString("\n|---|---|" + strings.Repeat("---|", len(metrics)) + "\n")
	var unneeded []string
	for _, r := range results {
		for _, f := range r.Findings {
			fmt.Fprintf(&b, "| %s | %s |", r.Variant, f.Workload)
			for m, e := range f.Effects {
				fmt.Fprintf(&b, " %s |", cell(e, metrics[m].share))
			}
			b.WriteString("\n")
		}
		if !slices.ContainsFunc(r.Findings, func(f Finding) bool { return f.Effects.Needed() }) {
			unneeded = append(unneeded, fmt.Sprintf("- %s (it can change %d workloads)\n", r.Variant, r.Reached))
		}
	}
	if len(unneeded) > 0 {
		b.WriteString("\n**No workload is clearly worse without:**\n\n" + strings.Join(unneeded, ""))
	}
	_, err := io.WriteString(w, b.String())
	return err
}

// cell shows a share by both of its values, and a time by its relative change.
func cell(e Effect, share bool) string {
	text := fmt.Sprintf("%+.0f %%", 100*math.Expm1(e.Change))
	if share {
		with, without := fmt.Sprintf("%.1f", 100*e.With), fmt.Sprintf("%.1f", 100*e.Without)
		if text = with + " to " + without + " %"; with == without {
			return "="
		}
	} else if math.Abs(math.Expm1(e.Change)) < .005 {
		return "="
	}
	if e.Clear() {
		return "**" + text + "**"
	}
	return text
}
