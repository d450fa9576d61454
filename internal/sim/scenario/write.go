package scenario

import (
	"encoding/csv"
	"fmt"
	"io"
	"reflect"
	"strconv"
	"strings"
	"text/tabwriter"
)

// WriteText prints results as tables. With several seeds, it adds confidence intervals.
func WriteText(w io.Writer, results []*Result) error {
	for i, r := range results {
		if i > 0 {
			fmt.Fprintln(w)
		}
		tw := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
		fmt.Fprintf(tw, "scenario %s, %.4g s", r.Scenario, r.DurationS)
		if r.WarmupS > 0 {
			fmt.Fprintf(tw, " (%.4g of them not counted)", r.WarmupS)
		}
		fmt.Fprintf(
			tw,
			"\npolicy\tfunction\tcalls\tanswered\trefused\tfailed\tmean ms\tp50\tp95\tp99\texec\tdelay\tmissed\tcold starts\t"+
				"prewarms\tfetched MB\n",
		)
		for k := range r.Rows {
			x := &r.Rows[k]
			prewarms := "-"
			if x.Function == "all" {
				prewarms = strconv.FormatUint(x.Prewarms, 10)
			}
			fmt.Fprintf(tw, "%s\t%s\t%d\t%d\t%d\t%d\t%s\t%s\t%s\t%s\t%s\t%s\t%d/%d\t%d\t%s\t%.1f\n", x.Policy, x.Function,
				x.Calls, x.Succeeded, x.Rejected, x.Failed,
				withCI(x.MeanMs, x.MeanCI), withCI(x.P50Ms, x.P50CI), withCI(x.P95Ms, x.P95CI), withCI(x.P99Ms, x.P99CI),
				withCI(x.ExecMeanMs, x.ExecMeanCI), withCI(x.DelayMeanMs, x.DelayMeanCI),
				x.Misses, x.Deadlines, x.ColdStarts, prewarms, float64(x.FetchedBytes)/1e6)
		}
		if err := tw.Flush(); err != nil {
			return err
		}
		for k := range r.Rows {
			if x := &r.Rows[k]; x.Function == "all" && x.Policy != r.Rows[0].Policy {
				fmt.Fprintf(w, "%s: %+.4g ms against %s", x.Policy, x.MeanVsFirst, r.Rows[0].Policy)
				if x.Seeds > 1 {
					fmt.Fprintf(w, " (±%.3g at 95 %%, paired over %d seeds)", x.MeanVsFirstCI, x.Seeds)
				}
				fmt.Fprintln(w)
			}
		}
		writeLinkUse(w, r)
		if len(r.Runs) == 1 {
			run := &r.Runs[0]
			fmt.Fprintf(w, "seed %d, %d events, trace %s; %d samples learned, one of %d\n", run.Seed, run.Events, run.Hash,
				run.Learned, run.LearnOneIn)
		}
		for _, n := range r.Notes {
			fmt.Fprintln(w, n)
		}
	}
	return nil
}

// writeLinkUse prints what has crossed the links between zones under each policy, as sums over the seeds.
func writeLinkUse(w io.Writer, r *Result) {
	bytes := map[string]int64{}
	for i := range r.Runs {
		bytes[r.Runs[i].Policy] += r.Runs[i].LinkBytes
	}
	for i := range r.Rows {
		if x := &r.Rows[i]; x.Function == "all" && x.Forwarded > 0 {
			fmt.Fprintf(w, "%s forwarded %d calls; %.1f MB crossed the links between zones\n", x.Policy, x.Forwarded,
				float64(bytes[x.Policy])/1e6)
		}
	}
}

// withCI formats a number and, if known, its confidence interval.
func withCI(x, ci float64) string {
	if ci == 0 {
		return fmt.Sprintf("%.1f", x)
	}
	return fmt.Sprintf("%.1f±%.1f", x, ci)
}

// WriteCSV prints all rows. The header has the names of the JSON fields.
func WriteCSV(w io.Writer, results []*Result) error {
	c := csv.NewWriter(w)
	t := reflect.TypeFor[Row]()
	var head []string
	for field := range t.Fields() {
		name, _, _ := strings.Cut(field.Tag.Get("json"), ",")
		head = append(head, name)
	}
	if err := c.Write(head); err != nil {
		return err
	}
	for _, r := range results {
		for k := range r.Rows {
			v := reflect.ValueOf(r.Rows[k])
			row := make([]string, v.NumField())
			for i := range row {
				if f := v.Field(i); f.CanFloat() {
					row[i] = strconv.FormatFloat(f.Float(), 'g', 8, 64)
				} else {
					row[i] = fmt.Sprint(f.Interface())
				}
			}
			if err := c.Write(row); err != nil {
				return err
			}
		}
	}
	c.Flush()
	return c.Error()
}
