package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/client"
	"github.com/rubato-faas/rubato/internal/base/console"
	"github.com/rubato-faas/rubato/internal/base/cron"
	"github.com/rubato-faas/rubato/internal/cli/input"
)

func newSchedule(g *globals) *cobra.Command {
	cmd := &cobra.Command{
		Use: "schedule", Short: "Call a function at fixed times",
		Long:    `Add, list, run, pause, resume or delete schedules.`,
		Example: "  rubato schedule add cleanup \"*/5 * * * *\" --function sweep\n  rubato schedule delete cleanup",
	}
	list := newSchedules(g)
	list.Use, list.Aliases, list.Example = "list [NAME]", []string{"ls"}, "  rubato schedule list"
	list.Long = `The same as "rubato schedules".`
	cmd.AddCommand(newScheduleAdd(g), list, newScheduleRun(g), newSchedulePause(g), newScheduleResume(g), &cobra.Command{
		Use: "delete NAME", Aliases: []string{"rm"}, Short: "Delete a schedule", Args: cobra.ExactArgs(1),
		Long:    "Delete a schedule. Calls that it has already queued still run.",
		Example: "  rubato schedule delete cleanup", ValidArgsFunction: g.scheduleNames,
		RunE: g.run(func(ctx context.Context, _ *cobra.Command, c *client.Client, a []string) error {
			return c.DeleteSchedule(ctx, a[0])
		}),
	})
	return cmd
}

func newScheduleAdd(g *globals) *cobra.Command {
	var s api.Schedule
	var file string
	cmd := &cobra.Command{
		Use: "add NAME EXPRESSION --function FUNCTION", Short: "Add or replace a schedule",
		Long: `Call a function asynchronously at the times of a cron expression, and print the next three ticks. A
schedule with the same name is replaced. EXPRESSION is one of:

  "MINUTE HOUR DAY MONTH WEEKDAY"   with *, lists, ranges, steps and names
  @hourly, @daily, @weekly, @monthly, @yearly
  "@every 30s"                      a fixed interval of at least 1s

A tick is skipped if the previous run has not completed, unless --overlap is set. After an outage, the missed
ticks run if none is more than 5 minutes late; otherwise only the latest runs.

Without a payload, the function receives an EventBridge scheduled event. In a payload,
<aws.scheduler.scheduled-time> is replaced by the time of the tick.

With --path, each tick is an HTTP request to a web server, with the payload as its body. It fails unless the
status is 2xx.

A paused schedule stays paused when it is replaced.`,
		Example: "  rubato schedule add cleanup \"*/5 * * * *\" --function sweep\n" +
			"  rubato schedule add report \"0 9 * * MON-FRI\" --function mail:live \\\n" +
			"    --time-zone Europe/Berlin --payload '{\"to\": \"sales\"}'\n" +
			"  rubato schedule add digest @daily --function site --path /jobs/digest",
		ValidArgsFunction: cobra.NoFileCompletions,
		Args: func(cmd *cobra.Command, a []string) error {
			if len(a) > 2 {
				return usage(`got %d arguments: put the expression in quotes, such as "*/5 * * * *"`, len(a))
			}
			return cobra.ExactArgs(2)(cmd, a)
		},
		RunE: func(cmd *cobra.Command, a []string) (err error) {
			if s.Cron = a[1]; s.Function == "" {
				return usage("--function is required: the function to call")
			}
			s.Method = strings.ToUpper(s.Method)
			if s.Payload, err = input.Payload(cmd.InOrStdin(), s.Payload, file); err != nil {
				return err
			}
			return g.withClient(cmd, func(ctx context.Context, c *client.Client) error {
				added, err := c.PutSchedule(ctx, a[0], s)
				if err != nil {
					return err
				}
				return showChanged(cmd, g.output, &added, fmt.Sprintf("Schedule %s calls %s in zone %s.\n%s",
					added.Name, scheduleTarget(&added), added.Zone, nextTicks(&added)))
			})
		},
	}
	f := cmd.Flags()
	f.StringVar(&s.Function, "function", "", "function to call: NAME, NAME:VERSION or NAME:ALIAS")
	f.StringVar(&s.TimeZone, "time-zone", "", "IANA time zone, such as Europe/Berlin (default UTC)")
	f.StringVar(&s.Payload, "payload", "", "payload of each call, up to 16 KiB of text")
	f.StringVar(&file, "payload-file", "", `read the payload from a file ("-": standard input)`)
	f.StringVar(&s.Path, "path", "", "path to request from a web server, such as /jobs/cleanup?days=7")
	f.StringVar(&s.Method, "method", "", "HTTP method of the request to --path (default POST)")
	f.BoolVar(&s.Overlap, "overlap", false, "start a run even if the previous one has not completed")
	f.BoolVar(&s.RepeatTicks, "repeat-ticks", false, "if the clock goes back, run ticks again instead of waiting")
	f.StringVar(&s.Zone, "zone", "",
		"zone that fires it, or a pattern like 'shop-*' for many (default: the function's only zone, or the gateway's)")
	f.SetNormalizeFunc(func(_ *pflag.FlagSet, name string) pflag.NormalizedName {
		if name == "timezone" || name == "tz" {
			name = "time-zone"
		}
		return pflag.NormalizedName(name)
	})
	_ = cmd.RegisterFlagCompletionFunc("zone", g.zoneNames) // the flags exist
	_ = cmd.RegisterFlagCompletionFunc("function", forFlag(g.functionNames))
	return cmd
}

// showChanged prints the response to a change of a schedule, with its warnings.
func showChanged(cmd *cobra.Command, output string, s *client.Schedule, text string) error {
	for _, w := range s.Warnings {
		fmt.Fprintln(cmd.ErrOrStderr(), "warning:", console.OneLine(w))
	}
	return showText(cmd, output, s, text)
}

func newSchedules(g *globals) *cobra.Command {
	return &cobra.Command{
		Use: "schedules [NAME]", Short: "List schedules with their last result and next tick",
		Args: cobra.MaximumNArgs(1), ValidArgsFunction: g.scheduleNames,
		Long: `List the schedules of all zones. Times are in each schedule's time zone. Columns include:

  LAST TICK  the tick of the last completed run
  RESULT     its result: ok or an error code; "?" if the zone did not reply
  SKIPPED    ticks missed in a long outage, and ticks that would have
             overlapped the previous run

With NAME, also show the payload, and the last 20 ticks with their results and calls.
"rubato logs --call ID" prints the output of a call.`,
		Example: "  rubato schedules\n  rubato schedules cleanup",
		RunE: g.run(func(ctx context.Context, cmd *cobra.Command, c *client.Client, a []string) error {
			if len(a) == 0 {
				all, err := c.Schedules(ctx)
				if err != nil {
					return err
				}
				return showSchedules(cmd, g.output, all, all...)
			}
			s, err := c.Schedule(ctx, a[0])
			if err != nil {
				return err
			}
			if err = showSchedules(cmd, g.output, s, s); err != nil || g.output != "table" {
				return err
			}
			return printSchedule(cmd.OutOrStdout(), &s)
		}),
	}
}

func (g *globals) scheduleNames(cmd *cobra.Command, a []string, _ string) ([]string, cobra.ShellCompDirective) {
	return offer(g, cmd, a, "schedules", func(all []client.Schedule) (names []string) {
		for i := range all {
			names = append(names, all[i].Name)
		}
		return names
	})
}

func tickTime(t time.Time) string { return t.Format("2006-01-02 15:04:05 -07:00") }

// showSchedules prints v as JSON, or all as a table.
func showSchedules(cmd *cobra.Command, output string, v any, all ...client.Schedule) error {
	var notes []string
	heading := "SCHEDULE\tEXPRESSION\tTIME ZONE\tFUNCTION\tZONE\tLAST TICK\tRESULT\tSKIPPED\tNEXT TICK"
	err := show(cmd, output, v, heading, func(row func(...any)) {
		for i := range all {
			s := &all[i]
			last, result, skipped := scheduleState(s)
			next := "-"
			if s.Paused {
				next = "paused"
			} else if len(s.Next) > 0 {
				next = s.Next[0].Format(time.DateTime)
			}
			row(s.Name, oneLine(s.Cron), cmp.Or(s.TimeZone, "UTC"), s.Function, s.Zone, last, result, skipped, next)
			if s.Problem != "" {
				notes = append(notes, fmt.Sprintf("schedule %s cannot run: %s", s.Name, s.Problem))
			}
			for _, w := range append(cron.Warnings(s.Cron), s.Notes...) {
				notes = append(notes, fmt.Sprintf("schedule %s: %s", s.Name, w))
			}
			note := fmt.Sprintf("results in zone %s are unknown: %s", s.Zone, s.StateError)
			if s.StateError != "" && !slices.Contains(notes, note) {
				notes = append(notes, note)
			}
		}
	})
	for _, note := range notes {
		fmt.Fprintln(cmd.ErrOrStderr(), "warning:", console.OneLine(note))
	}
	return err
}

func oneLine(s string) string { return strings.Join(strings.Fields(s), " ") }

// scheduleState returns the cells that the schedule's leader knows.
func scheduleState(s *client.Schedule) (last, result, skipped string) {
	if s.StateError != "" {
		return "?", "?", "?"
	}
	last, result = "-", "-"
	switch {
	case s.Last != nil:
		if last, result = s.Last.Tick.Format(time.DateTime), s.Last.Result; s.Running != nil {
			result += " (next running)"
		}
	case s.Running != nil:
		last, result = s.Running.Tick.Format(time.DateTime), "running"
	}
	var counts []string
	if s.Missed > 0 {
		counts = append(counts, fmt.Sprint(s.Missed, " missed"))
	}
	if s.Overlapped > 0 {
		counts = append(counts, fmt.Sprint(s.Overlapped, " overlapped"))
	}
	return last, result, cmp.Or(strings.Join(counts, ", "), "0")
}

// scheduleTarget returns the function, and the request if there is one.
func scheduleTarget(s *client.Schedule) string {
	if s.Path == "" {
		return s.Function
	}
	return fmt.Sprintf("%s (%s %s)", s.Function, cmp.Or(s.Method, "POST"), s.Path)
}

func printSchedule(w io.Writer, s *client.Schedule) error {
	fmt.Fprintln(w)
	if s.Path != "" {
		fmt.Fprintln(w, "Request:", cmp.Or(s.Method, "POST"), s.Path)
	}
	if s.Payload != "" {
		fmt.Fprintln(w, "Payload:", strings.TrimSpace(s.Payload))
	}
	if s.Overlap {
		fmt.Fprintln(w, "Runs may overlap.")
	}
	if s.RepeatTicks {
		fmt.Fprintln(w, "Ticks repeat if the clock goes back.")
	}
	if s.FailedLastDay > 0 {
		fmt.Fprintln(w, "Failed runs in the last day:", s.FailedLastDay)
	}
	fmt.Fprint(w, nextTicks(s))
	if len(s.Zones) > 0 {
		fmt.Fprintln(w)
		return table(w, "ZONE\tSTATE", func(row func(...any)) {
			for _, zone := range slices.Sorted(maps.Keys(s.Zones)) {
				row(zone, oneLine(s.Zones[zone]))
			}
		})
	}
	ticks := s.Recent
	if ticks == nil {
		return nil
	}
	fmt.Fprintln(w)
	return table(w, "TICK\tRESULT\tCALL\tDETAILS", func(row func(...any)) {
		for i := range ticks {
			r := &ticks[i]
			row(r.Tick.Format(time.DateTime), cmp.Or(r.Result, "running"), cmp.Or(r.ID, "-"), runDetails(r))
		}
	})
}

func runDetails(r *client.ScheduleRun) string {
	switch {
	case r.Skipped > 0:
		return fmt.Sprint(r.Skipped, " skipped")
	case r.Manual:
		return strings.TrimSuffix("manual run: "+oneLine(r.Message), ": ")
	}
	return cmp.Or(oneLine(r.Message), "-")
}

func nextTicks(s *client.Schedule) string {
	if s.Paused {
		return fmt.Sprintf("It is paused. To resume it: rubato schedule resume %s\n", s.Name)
	}
	var text strings.Builder
	fmt.Fprintf(&text, "Next ticks (%s):\n", cmp.Or(s.TimeZone, "UTC"))
	for _, t := range s.Next {
		fmt.Fprintf(&text, "  %s %s\n", t.Format("Mon"), tickTime(t))
	}
	return text.String()
}

// printSchedulesOf names the schedules that call a function.
func printSchedulesOf(ctx context.Context, cmd *cobra.Command, c *client.Client, function string) {
	all, err := c.Schedules(ctx)
	if err != nil && !errors.Is(err, api.ErrNotFound) {
		fmt.Fprintf(cmd.ErrOrStderr(), "schedules are unavailable: %v\n", err)
	}
	var found []string
	for i := range all {
		if name, _, _ := strings.Cut(all[i].Function, ":"); name == function {
			when := oneLine(all[i].Cron)
			if all[i].Paused {
				when += ", paused"
			}
			found = append(found, fmt.Sprintf("%s (%s)", all[i].Name, when))
		}
	}
	if found != nil {
		fmt.Fprintf(cmd.OutOrStdout(), "\nSchedules: %s\n", strings.Join(found, ", "))
	}
}
