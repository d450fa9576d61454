package experiments

import (
	"cmp"
	"fmt"
	"io"
	"math"
	"path"
	"regexp"
	"slices"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/rubato-faas/rubato/internal/sim/scenario"
)

// tieShare is the relative difference up to which two latencies count as equal.
const tieShare = .02

// leastLoaded is the policy that every page compares with besides the best: that of a platform that only considers free
// slots.
const leastLoaded = "least-loaded"

// WorkloadsPage names the page of WriteWorkloads.
const WorkloadsPage = "workloads"

// WriteWorkloads writes one page with a section for each experiment.
func WriteWorkloads(w io.Writer, p *Plan, all []Results) error {
	var b strings.Builder
	fmt.Fprintf(&b, "# Workloads\n\n%s\n", fill("The [summary](README.md) has the method. Every policy receives the same "+
		"calls, on "+p.seeds()+". Tables show latency in ms, mean / p99. Unserved calls were rejected, failed or did not "+
		"complete; latencies exclude them."))
	for i := range all {
		if err := writeSection(&b, &all[i]); err != nil {
			return err
		}
	}
	_, err := io.WriteString(w, b.String())
	return err
}

// notInAnchor matches what Markdown leaves out of the anchor of a heading.
var notInAnchor = regexp.MustCompile(`[^\pL\pN _-]`)

// link returns the target of a link to the experiment's section.
func (e *Experiment) link() string {
	return WorkloadsPage + ".md#" + strings.ReplaceAll(notInAnchor.ReplaceAllString(strings.ToLower(e.Title), ""), " ", "-")
}

// writeSection writes an experiment's question, setup and tables.
func writeSection(b *strings.Builder, r *Results) error {
	s, err := r.World(r.Scene)
	if err != nil {
		return err
	}
	setup := fmt.Sprintf("**Setup.** [%s](../../scenarios/%s): %s. %g s of simulated time, including %g s of "+
		"unmeasured warm-up.", path.Base(r.Scenario), r.Scenario, s.About, time.Duration(s.Duration).Seconds(),
		time.Duration(s.Warmup).Seconds())
	if r.Declared {
		setup += " Usage-based accounting (" + byUseLink + ") is **off**, although `rubato up` and `rubato init` " +
			"enable it. So the summary leaves these figures out."
	}
	fmt.Fprintf(b, "\n## %s\n\n%s\n\n%s\n\n", upper(r.Title), fill(r.Question), fill(setup))
	writeTable(b, r)
	writeRoutes(b, r)
	return nil
}

const byUseLink = "[`by_use`](../reference/settings.md)"

// accounting returns the sentences about usage-based accounting, after a space, or nothing if u is not set.
func accounting(u scenario.Uses) string {
	if u == (scenario.Uses{}) {
		return ""
	}
	return fmt.Sprintf(" Nodes have usage-based accounting (%s), as with `rubato up` and `rubato init`. Idle sandboxes "+
		"are assumed to use %.0f %% of their declared memory, and busy ones %.0f %%.", byUseLink, 100*u.Held, 100*u.Peak)
}

// accountingLink replaces accounting on pages other than the summary.
func accountingLink(u scenario.Uses) string {
	if u == (scenario.Uses{}) {
		return ""
	}
	return " Nodes have usage-based accounting, as in the [summary](README.md)."
}

// headline returns the experiments that the summary includes.
func headline(all []Results) []Results {
	return slices.DeleteFunc(slices.Clone(all), func(r Results) bool { return r.Declared })
}

// writeTable writes times at each load, and cold starts, prewarms and missed deadlines at the main one, the fastest
// policy first.
func writeTable(b *strings.Builder, r *Results) {
	main := r.main()
	rows := main.rows()
	names := map[string]string{
		rows[0].Policy: "**" + rows[0].Policy + "**",
		noForest:       "rubato without the forest (`averages`)",
		oracle:         "rubato with perfect predictions (`oracle`)",
	}
	deadlines := rows[0].Deadlines > rows[0].Rejected // rejected calls count as calls with a deadline
	head := []string{"policy"}
	for _, c := range r.Cells {
		head = append(head, fmt.Sprintf("load %g", c.Load))
	}
	at := ""
	if len(r.Cells) > 1 {
		at = fmt.Sprintf(" at %g", main.Load)
	}
	head = append(head, "cold starts"+at, "prewarms"+at)
	if deadlines {
		head = append(head, "missed deadlines"+at)
	}
	fmt.Fprintf(b, "| %s |\n|%s\n", strings.Join(head, " | "), strings.Repeat("---|", len(head)))
	slices.SortStableFunc(rows, func(x, y scenario.Row) int {
		if v, w := isVariant(x.Policy), isVariant(y.Policy); v != w {
			return map[bool]int{true: 1, false: -1}[v]
		}
		return cmp.Compare(x.MeanMs, y.MeanMs)
	})
	for i := range rows {
		x := &rows[i]
		fmt.Fprintf(b, "| %s |", cmp.Or(names[x.Policy], x.Policy))
		for k := range r.Cells {
			fmt.Fprintf(b, " %s |", times(r.Cells[k].row(x.Policy)))
		}
		fmt.Fprintf(b, " %d | %d |", x.ColdStarts, x.Prewarms)
		if deadlines {
			fmt.Fprintf(b, " %s %% |", ms(100*x.MissShare))
		}
		b.WriteString("\n")
	}
}

// unservedSuffix follows the percentage of calls without a result.
const unservedSuffix = " % unserved"

// times returns a row's mean and p99, and its share of calls without a result if that matters.
func times(x *scenario.Row) string {
	text := ms(x.MeanMs) + " / " + ms(x.P99Ms)
	if lost := unserved(x); lost > maxUnserved {
		text += fmt.Sprintf(", %.0f%s", 100*lost, unservedSuffix)
	}
	return text
}

// writeRoutes writes the times of each route under Rubato's policy and the best baseline, if there are routes.
func writeRoutes(b *strings.Builder, r *Results) {
	var lines []string
	for i := range r.Cells {
		c := &r.Cells[i]
		for _, policy := range []string{c.rows()[0].Policy, c.best().Policy} {
			for k := range c.Result.Rows {
				if x := &c.Result.Rows[k]; x.Policy == policy && strings.Contains(x.Function, "/") {
					lines = append(lines, fmt.Sprintf("| %g | %s | %s | %s |\n", c.Load, x.Function, policy, times(x)))
				}
			}
		}
	}
	if len(lines) > 0 {
		fmt.Fprintf(b, "\nLatency by route, for Rubato and the best baseline at each load:\n\n"+
			"| load | route | policy | mean / p99 |\n|---|---|---|---|\n%s", strings.Join(lines, ""))
	}
}

// loss says by how much Rubato is slower than the best baseline, or returns "". The p99 depends on few calls, so its
// threshold is five times as large.
func (c *Cell) loss() string {
	ours, best := c.rows()[0], c.best()
	var all []string
	if ours.MeanMs > (1+tieShare)*best.MeanMs {
		all = append(all, "mean "+change(ours.MeanMs, best.MeanMs))
	}
	if ours.P99Ms > (1+5*tieShare)*best.P99Ms {
		all = append(all, "p99 "+change(ours.P99Ms, best.P99Ms))
	}
	if len(all) == 0 {
		return ""
	}
	return strings.Join(all, ", ") + " vs. `" + best.Policy + "`"
}

// overloaded reports whether a policy cannot keep up with a load that Rubato sustains.
func overloaded(x, ours *scenario.Row) bool {
	return unserved(x) > maxUnserved || x.MeanMs > 10*ours.MeanMs
}

// WriteSummary writes the page of all experiments.
func WriteSummary(w io.Writer, p *Plan, all []Results) error {
	var b strings.Builder
	var declared []string
	runs := 0
	for i := range all {
		runs += len(all[i].Cells) * len(all[i].main().rows()) * p.Seeds
		if all[i].Declared {
			declared = append(declared, fmt.Sprintf("[%s](%s)", all[i].Title, all[i].link()))
		}
	}
	all = headline(all)
	fmt.Fprintf(&b, "# Experiments\n\n%s\n", fill(fmt.Sprintf("These pages compare Rubato's policy with "+
		"[baseline policies](../evidence/baselines.md) in the [simulator](../reference/simulator.md), which runs the "+
		"production scheduler. Every policy receives the same calls. `make experiments` generates the pages from %d runs, "+
		"%s. The policies were tuned on %s.%s", runs, p.seeds(), p.TunedOn, accounting(p.Uses))))
	b.WriteString(`
| workload | Rubato, mean | best baseline, mean | mean vs. best | p99 vs. best | mean vs. ` +
		"`" + leastLoaded + "`" + ` |
|---|---|---|---|---|---|
`)
	for i := range all {
		c := all[i].main()
		ours, best, free := c.rows()[0], c.best(), ""
		if x := c.row(leastLoaded); x != nil && overloaded(x, &ours) {
			free = "overloaded"
		} else if x != nil {
			free = change(ours.MeanMs, x.MeanMs)
		}
		fmt.Fprintf(&b, "| [%s](%s) | %s ms | %s ms (%s) | %s | %s | %s |\n", upper(all[i].Title), all[i].link(),
			ms(ours.MeanMs), ms(best.MeanMs), best.Policy, change(ours.MeanMs, best.MeanMs), change(ours.P99Ms, best.P99Ms),
			free)
	}
	fmt.Fprintf(&b, "\n%s\n\n![Latency reduction vs. the best baseline and least-loaded](gains.svg)\n\n",
		fill("The best baseline is the one with the lowest mean latency, chosen per workload in hindsight. A negative "+
			"difference means that Rubato is faster. \"Overloaded\" means that the zone cannot sustain the load with that "+
			"policy. Load is the slot utilization that the calls would cause with warm sandboxes and cached inputs; the "+
			"table uses each workload's load nearest to 0.6."))
	writeWhere(&b, all)
	if len(declared) > 0 {
		fmt.Fprintf(&b, "%s\n\n", fill("**Not counted**, because `by_use` is off: "+list(declared)+"."))
	}
	b.WriteString("Not all of these gains come from waiting: see\n" +
		"[their causes](../concepts/scheduling.md#where-the-gain-comes-from).\n\n")
	writeForest(&b, all)
	writeOtherPages(&b, p)
	_, err := io.WriteString(w, b.String())
	return err
}

// writeOtherPages lists the plan's pages besides that of the workloads.
func writeOtherPages(b *strings.Builder, p *Plan) {
	var items []string
	for _, page := range []struct{ dir, about string }{
		{p.Retention, "[Keeping sandboxes warm](retention.md) compares the forecast with keep-alive and cache policies."},
		{p.Models, "[Model servers](models.md) compares Rubato with routers on fleets of unequal GPU machines."},
		{p.S3, "[Functions that read from S3](s3.md) measures what placement adds to a cache."},
		{p.Federation, "[Federation](federation.md) measures what a new zone gains from the shared model."},
		{p.Disasters, "[Disasters](disasters.md) shows how Rubato handles the known failure modes of delay scheduling."},
	} {
		if page.dir != "" {
			items = append(items, page.about)
		}
	}
	if len(items) > 0 {
		fmt.Fprintf(b, "\n## Other experiments\n\n- %s\n", strings.Join(items, "\n- "))
	}
}

// writeWhere says where Rubato is faster, where it makes no difference, and where it is slower.
func writeWhere(b *strings.Builder, all []Results) {
	var faster, level, slower []string
	for i := range all {
		r := &all[i]
		c := r.main()
		switch d := math.Round(100*(c.rows()[0].MeanMs/c.best().MeanMs-1)) / 100; { // as the table shows it
		case d < -tieShare:
			faster = append(faster, r.Title)
		case d <= tieShare:
			level = append(level, r.Title)
		}
		for k := range r.Cells {
			if l := r.Cells[k].loss(); l != "" {
				at := ""
				if len(r.Cells) > 1 {
					at = fmt.Sprintf(" at load %g", r.Cells[k].Load)
				}
				slower = append(slower, r.Title+at+": "+l)
			}
		}
	}
	if len(faster) > 0 {
		fmt.Fprintf(b, "%s\n\n", fill("**Faster:** "+list(faster)+"."))
	}
	if len(level) > 0 {
		fmt.Fprintf(b, "%s\n\n", fill("**No difference** (within 2 %): "+list(level)+"."))
	}
	if len(slower) > 0 {
		fmt.Fprintf(b, "**Slower** in mean or p99 latency:\n\n- %s\n\n",
			strings.Join(slower, "\n- "))
	}
}

// writeForest writes the effect of the forest and of perfect predictions.
func writeForest(b *strings.Builder, all []Results) {
	without, known, n := 0., 0., 0
	for i := range all {
		c := all[i].main()
		a, o := c.row(noForest), c.row(oracle)
		if a == nil || o == nil {
			continue
		}
		ours := c.rows()[0].MeanMs
		without, known, n = without+math.Log(a.MeanMs/ours), known+math.Log(o.MeanMs/ours), n+1
	}
	if n == 0 {
		return
	}
	average := func(sum float64) string { return factorText(math.Exp(sum / float64(n))) }
	fmt.Fprintf(b, "## Effect of the forest\n\n%s\n\n"+
		"![Latency without the forest and with perfect predictions](forest.svg)\n",
		fill(fmt.Sprintf("With averages in place of the random forest, mean latency is %s (geometric mean over the "+
			"workloads). With perfect predictions, which no model can achieve, it is %s.",
			average(without), average(known))))
}

// factorText describes a latency factor as a percentage.
func factorText(by float64) string {
	switch d := math.Round(100 * (by - 1)); {
	case d > 0:
		return fmt.Sprintf("%.0f %% higher", d)
	case d < 0:
		return fmt.Sprintf("%.0f %% lower", -d)
	}
	return "unchanged"
}

func (p *Plan) seeds() string {
	if p.Seeds == 1 {
		return fmt.Sprintf("seed %d", p.FirstSeed)
	}
	return fmt.Sprintf("seeds %d-%d", p.FirstSeed, p.FirstSeed+uint64(p.Seeds)-1)
}

// ms prints milliseconds with their significant digits only.
func ms(x float64) string {
	if x < 10 {
		return fmt.Sprintf("%.1f", x)
	}
	return fmt.Sprintf("%.0f", x)
}

// change is how far x is from y, in percent.
func change(x, y float64) string {
	d := math.Round(100 * (x/y - 1))
	if d == 0 {
		return "0 %" // not -0
	}
	return fmt.Sprintf("%+.0f %%", d)
}

// list joins phrases as a sentence does.
func list(all []string) string {
	if len(all) < 2 {
		return strings.Join(all, "")
	}
	return strings.Join(all[:len(all)-1], ", ") + " and " + all[len(all)-1]
}

// unbreakable matches what must stay on one line: code, and a number with its %.
var unbreakable = regexp.MustCompile("`[^`]*`|[0-9] %")

// fill breaks a paragraph into lines.
func fill(text string) string {
	const width, space = 100, "\u00a0"
	text = unbreakable.ReplaceAllStringFunc(text, func(s string) string { return strings.ReplaceAll(s, " ", space) })
	var b strings.Builder
	at := 0
	for i, word := range strings.Split(text, " ") {
		word = strings.ReplaceAll(word, space, " ")
		n := utf8.RuneCountInString(word)
		switch {
		case i == 0:
		case at+1+n > width:
			b.WriteByte('\n')
			at = 0
		default:
			b.WriteByte(' ')
			at++
		}
		b.WriteString(word)
		at += n
	}
	return b.String()
}

// upper begins a phrase with a capital letter.
func upper(s string) string {
	r := []rune(s)
	r[0] = unicode.ToUpper(r[0])
	return string(r)
}
