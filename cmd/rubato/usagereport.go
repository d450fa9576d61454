package main

import (
	"cmp"
	"context"
	"encoding/csv"
	"errors"
	"fmt"
	"io"
	"regexp"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/client"
	"github.com/rubato-faas/rubato/internal/base/console"
	"github.com/rubato-faas/rubato/internal/meter"
)

// withCSV marks commands whose -o also takes csv.
const withCSV = "csv"

func newUsage(g *globals) *cobra.Command {
	var month, by string
	var wide bool
	cmd := &cobra.Command{
		Use: "usage", Short: "Show calls, run time and stored bytes of a month, for billing", Args: cobra.NoArgs,
		Long: `Show what tenants have used in a month (UTC): calls, run seconds and GB-seconds for each function
and zone, and stored bytes for each site. An operator sees all tenants, or the one in --tenant. Others see their own.

CALLS counts executions, including retries and failed or canceled calls. STORED is the mean over the month so far,
and PEAK the largest sample.

Standard error says until when each zone is included. If a zone is missing, the command prints what it has, names
the zone, and exits with 1. Use a gateway of the hub: an edge site knows only its own zones.`,
		Example: "  rubato usage\n  rubato usage --month 2026-12 -o csv > 2026-12.csv\n" +
			"  rubato usage --tenant acme --by tenant -o json",
		Annotations: map[string]string{anyTenant: "yes", withCSV: "yes"},
		RunE: func(cmd *cobra.Command, _ []string) error {
			q := client.UsageQuery{Month: month, ByTenant: by == "tenant"}
			if cmd.Flags().Changed("tenant") { // RUBATO_TENANT must not silently narrow a bill
				if err := api.CheckName("tenant", g.tenant); err != nil { // an empty one must not mean all
					return asUsage(err)
				}
				q.Tenant = g.tenant
			}
			if _, err := meter.ParseMonth(month); err != nil && cmd.Flags().Changed("month") {
				return asUsage(err)
			}
			if by != "function" && by != "tenant" {
				return usage("--by %q: want function or tenant", by)
			}
			output := g.output
			if output == "csv" {
				g.output = "table" // the client's check knows no csv
			} else if checkOutput(output) != nil {
				return usage("--output %q: want table, json or csv", output)
			}
			return g.withClient(cmd, func(ctx context.Context, c *client.Client) error {
				r, err := c.Usage(ctx, q)
				if err != nil {
					return asUsage(err)
				}
				if output == "csv" {
					err = writeUsageCSV(cmd.OutOrStdout(), &r, wide)
				} else {
					err = showUsage(cmd, output, &r, wide)
				}
				return errors.Join(err, explainUsage(cmd.ErrOrStderr(), &r))
			})
		},
	}
	cmd.Flags().StringVar(&month, "month", "", "month in UTC, such as 2026-12 (default: the current one)")
	cmd.Flags().StringVar(&by, "by", "function", "one row for each function and zone (function), or each tenant (tenant)")
	cmd.Flags().BoolVar(&wide, "wide", false, "add columns for CPU time, starts and warm sandboxes; JSON always has "+
		"them")
	complete(cmd, "by", "function", "tenant")
	return cmd
}

// wideColumns are those of --wide, and wideValues their values.
var wideColumns = []string{"cpu_seconds", "start_seconds", "start_gb_seconds", "warm_gb_seconds"}

func wideValues(u *api.UsageRow, wide bool) []float64 {
	if !wide {
		return nil
	}
	return []float64{u.CPUSeconds, u.StartSeconds, u.StartGBSeconds, u.WarmGBSeconds}
}

func showUsage(cmd *cobra.Command, output string, r *api.UsageReport, wide bool) error {
	heading := "TENANT\tFUNCTION\tZONE\tSITE\tCALLS\tRUN SECONDS\tGB-SECONDS\tSTORED\tPEAK"
	if wide {
		heading += "\tCPU SECONDS\tSTART SECONDS\tSTART GB-SECONDS\tWARM GB-SECONDS"
	}
	return show(cmd, output, r, heading, func(row func(...any)) {
		for _, u := range r.Rows {
			cells := []any{
				u.Tenant, cmp.Or(u.Function, "-"), cmp.Or(u.Zone, "-"), cmp.Or(u.Site, "-"), u.Calls,
				fmt.Sprintf("%.3f", u.RunSeconds), fmt.Sprintf("%.3f", u.GBSeconds), console.Size(u.StoredBytes),
				console.Size(u.PeakStoredBytes),
			}
			for _, v := range wideValues(&u, wide) {
				cells = append(cells, fmt.Sprintf("%.3f", v))
			}
			row(cells...)
		}
	})
}

func writeUsageCSV(w io.Writer, r *api.UsageReport, wide bool) error {
	records := [][]string{{
		"month", "tenant", "function", "zone", "site", "calls", "run_seconds", "gb_seconds", "stored_bytes",
		"peak_stored_bytes",
	}}
	if wide {
		records[0] = append(records[0], wideColumns...)
	}
	for _, u := range r.Rows {
		record := []string{
			r.Month, cellText(u.Tenant), cellText(u.Function), cellText(u.Zone), cellText(u.Site),
			strconv.FormatInt(u.Calls, 10), strconv.FormatFloat(u.RunSeconds, 'f', -1, 64),
			strconv.FormatFloat(u.GBSeconds, 'f', -1, 64), strconv.FormatInt(u.StoredBytes, 10),
			strconv.FormatInt(u.PeakStoredBytes, 10),
		}
		for _, v := range wideValues(&u, wide) {
			record = append(record, strconv.FormatFloat(v, 'f', -1, 64))
		}
		records = append(records, record)
	}
	return csv.NewWriter(w).WriteAll(records)
}

// notText matches what spreadsheets may read as a formula, number, truth value or date.
var notText = regexp.MustCompile(`(?i)^([^a-z(]|(true|false)$|(jan(uary)?|feb(ruary)?|mar(ch)?|apr(il)?|may|june?|` +
	`july?|aug(ust)?|sep(t|tember)?|oct(ober)?|nov(ember)?|dec(ember)?)[-\d]+$)`)

// cellText keeps a name text in a spreadsheet, with an apostrophe where that is needed. No name begins with one.
// Spreadsheets of many locales split cells at semicolons, so what follows one in a model's name gets an apostrophe too.
func cellText(name string) string {
	parts := strings.Split(name, ";")
	for i, part := range parts {
		if notText.MatchString(part) {
			parts[i] = "'" + part
		}
	}
	return strings.Join(parts, ";")
}

// explainUsage prints what a report includes, and returns what it lacks.
func explainUsage(w io.Writer, r *api.UsageReport) error {
	for _, p := range r.Included {
		fmt.Fprintf(w, "%v: included from %s until %s\n", meter.Place{Zone: p.Zone, Site: p.Site},
			meter.FormatMs(p.SinceMs), meter.FormatMs(p.UntilMs))
	}
	for _, note := range r.Notes {
		fmt.Fprintln(w, "note:", note)
	}
	if len(r.Missing) == 0 {
		return nil
	}
	var gaps []string
	for _, gap := range r.Missing {
		gaps = append(gaps, gap.Message)
	}
	return fmt.Errorf("the usage of %s is incomplete: %s", r.Month, strings.Join(gaps, "; "))
}
