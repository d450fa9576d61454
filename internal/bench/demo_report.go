package bench

import (
	"bufio"
	"encoding/csv"
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/rubato-faas/rubato/internal/base/stats"
)

// summarise evaluates the scenes and builds the table of policies, in which fixed-delay has its best wait over all
// calls.
func (d *demo) summarise(res *DemoResult, cpu HostCPU) {
	f := &res.Fairness
	f.Rate, f.HostCPU, f.RemoteRatio, f.Notes = d.o.Rate, map[string]float64{}, map[string]float64{}, demoNotes
	f.OthersCPU = d.othersCPU
	var all []Call
	var best *run
	for _, r := range d.runs {
		all = append(all, r.calls...)
		f.HostCPU[r.name()] = cpu.Share()
		if r.wait == 0 {
			continue
		}
		waitMs, meanMs := float64(r.wait)/float64(time.Millisecond), r.row(r.calls, "all", "").MeanMs
		if best == nil || meanMs < slices.Min(f.FixedMeansMs) {
			best, f.BestWaitMs = r, waitMs
		}
		f.FixedWaitsMs, f.FixedMeansMs = append(f.FixedWaitsMs, waitMs), append(f.FixedMeansMs, meanMs)
	}
	for _, s := range d.scenes {
		res.Scenes = append(res.Scenes, d.compare(&s, s.name, s.about, ""))
		if len(s.routes) == 1 {
			continue
		}
		for _, route := range s.routes {
			about := fmt.Sprintf("only the calls of %g ms", route.ms)
			res.Scenes = append(res.Scenes, d.compare(&s, s.name+" "+route.path, about, route.path))
		}
	}
	for _, r := range d.runs {
		if r.wait > 0 && r != best {
			continue
		}
		if r.slotFactor == 0 {
			total := r.row(r.calls, "all", "")
			total.Prewarms = r.prewarms
			res.Policies = append(res.Policies, total)
		}
		for _, s := range d.scenes {
			if slices.Contains(d.runsOf(&s), r) {
				res.Policies = append(res.Policies, r.row(inScene(r.calls, s.name), s.name, s.about))
			}
		}
	}
	f.Breaches = breaches(res.Scenes, all, cpu)
}

// compare evaluates a scene's calls to one path, or all of them if path is empty.
func (d *demo) compare(s *scene, name, about, path string) Comparison {
	var names []string
	var calls [][]Call
	isOther := func(c Call) bool { return path != "" && c.Arrival.Path != path }
	for _, r := range d.runsOf(s) {
		names = append(names, r.name())
		calls = append(calls, slices.DeleteFunc(inScene(r.calls, s.name), isOther))
	}
	return compare(name, about, names, calls)
}

const coresNote = "In routes, calls slow each other down as on shared cores; 2x and 4x have that many times the slots."

var demoNotes = []string{
	"functions run in real sandboxes, but their expensive steps wait instead of computing",
	"in routes, a node's calls share its emulated cores equally, and only rubato runs express calls",
	"least-loaded 2x and 4x play only routes, with that many times the slots, and the same cores and memory",
	"each policy has a zone with equal nodes; all get the same calls at the same time, with their routes and keys",
	"calls arrive open-loop (Poisson), and latency is measured from the scheduled arrival",
	"rubato starts untrained; calls during the warm-up are excluded for all policies",
	"fixed-delay runs with two delays, and waits for a warm sandbox or for the one with the customer's state",
	"only the control scene sets min_warm; of all policies, only rubato starts sandboxes to hold more customers' state",
	"edge or data center has a site and a link for each choice; by hand, requests below 60 KB go to the hub",
}

func inScene(calls []Call, name string) []Call {
	return slices.DeleteFunc(slices.Clone(calls), func(c Call) bool { return c.Arrival.Load.scene.name != name })
}

func (r *run) row(calls []Call, name, about string) PolicyRow {
	row := Summarise(calls, "all", func(c *Call) float64 { return c.E2EMs })
	row.Policy, row.Function, row.Role = r.policy, name, about
	if r.slotFactor > 0 {
		row.Policy = r.name()
	}
	return row
}

// Limits of a valid comparison. Beyond them, the results reflect the host's CPU scheduler.
const (
	// MaxHostCPU is the share of the time in which the cores may be busy.
	MaxHostCPU = .85
	// maxOverheadMs is how much longer than its work the median call of the control scene may take. The check needs
	// minControlCalls calls.
	maxOverheadMs, minControlCalls = 20, 50
)

// slowControl returns a message if the calls of the control scene were too slow, and otherwise "".
func slowControl(calls []Call) string {
	var overheads []float64
	for _, c := range inScene(calls, control) {
		overheads = append(overheads, c.E2EMs-c.Arrival.workMs)
	}
	if ms := stats.Median(overheads); len(overheads) >= minControlCalls && ms > maxOverheadMs {
		return fmt.Sprintf("warm calls took %.0f ms longer than their work, and the limit is %d ms", ms, maxOverheadMs)
	}
	return ""
}

// controlDiffers is the only breach that can occur by chance, at any load.
const controlDiffers = "the policies differ in the control scene"

// breaches returns the reasons why a comparison is not valid.
func breaches(scenes []Comparison, calls []Call, cpu HostCPU) []string {
	out := []string{}
	if cpu.Share() > MaxHostCPU {
		out = append(out, fmt.Sprintf("the machine's cores were %.0f %% busy, and the limit is %.0f %%", 100*cpu.Share(),
			100*MaxHostCPU))
	}
	if slow := slowControl(calls); slow != "" {
		out = append(out, slow)
	}
	for _, s := range scenes {
		if s.Name == control && (s.Verdict == "faster" || s.Verdict == "slower") {
			out = append(out, controlDiffers)
		}
	}
	return out
}

// advice says how to get a comparison without the breaches.
func (f *Fairness) advice() string {
	switch {
	case f.OthersCPU > maxOthersCPU:
		return "Run the demo again on an idle machine."
	case slices.Equal(f.Breaches, []string{controlDiffers}):
		return "Run the demo again with another --seed."
	}
	return fmt.Sprintf("The machine was idle before, so the demo's own load may be too high for it: try --rate %g.",
		f.Rate/2)
}

// writeCalls writes the measured calls as CSV.
func writeCalls(w io.Writer, runs []*run) error {
	cw := csv.NewWriter(w)
	_ = cw.Write([]string{"policy", "at_ms", "zone", "function", "id", "status", "decision", "start", "node", "e2e_ms",
		"queue_ms", "delay_ms", "fetch_ms", "init_ms", "run_ms", "fetched_bytes", "input", "error"})
	num := func(x float64) string { return strconv.FormatFloat(x, 'f', 3, 64) }
	for _, r := range runs {
		for i := range r.calls {
			c := &r.calls[i]
			a := c.Arrival
			_ = cw.Write([]string{r.name(), num(float64(a.At) / 1e6), strconv.Itoa(a.zone), a.Load.Function, c.id,
				strconv.Itoa(c.Status), c.decision, c.Start, c.node,
				num(c.E2EMs), num(c.QueueMs), num(c.DelayMs), num(c.FetchMs), num(c.InitMs), num(c.RunMs),
				strconv.FormatInt(c.Fetched, 10), a.Input, c.Body})
		}
	}
	cw.Flush()
	return cw.Error()
}

// WriteText prints a short chart and the verdict of each scene. It labels unreliable results.
func (res *DemoResult) WriteText(w io.Writer) error {
	out := bufio.NewWriter(w) // Flush returns the first error
	fmt.Fprintln(out, "Mean latency of the same calls. Sandboxes are real; their expensive steps wait.")
	fmt.Fprintln(out, coresNote)
	for i := range res.Scenes {
		s := &res.Scenes[i]
		s.writeChart(out, func(x *Contender) bool {
			return s.Rival == "" || s.Name == edgeSceneName || x.Name == ours || x.Name == s.Rival || x.Name == "least-loaded"
		})
	}
	fmt.Fprintln(out, "Verdicts are against the best other policy. For details, add -v.")
	if b := res.Fairness.Breaches; len(b) > 0 {
		fmt.Fprintf(out, "These figures are UNRELIABLE: %s. %s\n", strings.Join(b, "; "), res.Fairness.advice())
	}
	return out.Flush()
}

// WriteDetails prints all results and conditions.
func (res *DemoResult) WriteDetails(w io.Writer) error {
	out := bufio.NewWriter(w) // Flush returns the first error
	p := func(format string, args ...any) { fmt.Fprintf(out, format, args...) }
	for i := range res.Scenes {
		res.Scenes[i].writeChart(out, showAll)
		p("\n")
		if slices.ContainsFunc(res.Policies, func(r PolicyRow) bool { return r.Function == res.Scenes[i].Name }) {
			res.writeTable(out, res.Scenes[i].Name)
			p("\n")
		}
	}
	f := &res.Fairness
	p("Conditions of the comparison\n")
	for _, n := range f.Notes {
		p("  - %s\n", n)
	}
	if f.BestWaitMs > 0 {
		p("  - the tables show fixed-delay with %.0f ms, its best delay over all scenes\n", f.BestWaitMs)
	}
	prewarms := map[string]uint64{}
	for _, r := range res.Policies {
		if r.Function == "all" {
			prewarms[r.Policy] = r.Prewarms
		}
	}
	p("  - prewarms, which are starts without a call, including the warm-up: %s\n", list("%s %d", prewarms))
	p("  - the machine's cores were %.0f %% busy\n", 100*slices.Max(slices.Collect(maps.Values(f.HostCPU))))
	for _, b := range f.Breaches {
		p("  - NOT FAIR: %s\n", b)
	}
	if res.Explain == "" {
		return out.Flush()
	}
	p("\nThe predictor\n  %d samples learned; the coordinator merged %d versions of the shared model\n",
		res.Predictor.Samples, res.Predictor.MergedVersions)
	for _, z := range res.Predictor.Zones {
		p("  zone %s: %d samples, uses version %d, error over averages %.2f\n", z.Zone, z.Samples, z.Version,
			z.ErrorOverAverages)
	}
	p("\nOne delayed call, explained (rubato explain ID)\n")
	for line := range strings.SplitSeq(strings.TrimSpace(res.Explain), "\n") {
		p("  %s\n", line)
	}
	return out.Flush()
}

// writeTable prints the results of a scene under all policies.
func (res *DemoResult) writeTable(out *bufio.Writer, function string) {
	tw := tabwriter.NewWriter(out, 0, 0, 2, ' ', tabwriter.AlignRight)
	fmt.Fprint(tw, "policy\tmean ms\tp50\tp95\tp99\texec mean\tdelay mean\tqueue mean\tcold starts\tsucceeded\t\n")
	for _, r := range res.Policies {
		if r.Function == function {
			fmt.Fprintf(tw, "%s\t%.1f\t%.1f\t%.1f\t%.1f\t%.1f\t%.1f\t%.1f\t%d\t%d/%d\t\n", r.Policy, r.MeanMs, r.P50Ms,
				r.P95Ms, r.P99Ms, r.ExecMeanMs, r.DelayMeanMs, r.QueueMeanMs, r.ColdStarts, r.Succeeded, r.Calls)
		}
	}
	_ = tw.Flush() // out keeps the error
}

// list formats each key of m with its value, in the order of the keys.
func list[V any](format string, m map[string]V) string {
	var out []string
	for _, k := range slices.Sorted(maps.Keys(m)) {
		out = append(out, fmt.Sprintf(format, k, m[k]))
	}
	return strings.Join(out, ", ")
}
