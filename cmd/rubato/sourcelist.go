package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/client"
	"github.com/rubato-faas/rubato/internal/base/console"
)

// Limits of "source list". "source show" prints all.
const (
	maxProblemsListed = 3
	maxCellRunes      = 60
)

func newSourceList(g *globals) *cobra.Command {
	return &cobra.Command{
		Use: "list", Aliases: []string{"ls"}, Short: "List sources with their state, lag and rate", Args: cobra.NoArgs,
		Long: `List the sources of all zones, and their problems. Columns include:

  STATE  the worst of its zones:
           running, starting, paused, suspended (its tenant is)
           unknown       the zone did not reply
           backoff       every call fails; it retries by itself
           disconnected  from the broker; it reconnects by itself
           blocked       a dead letter cannot be stored
  LAG    messages that wait or are in progress; "+" if a zone's are unknown
  RATE   messages delivered per second, over the last 10 seconds`,
		Example: "  rubato source list",
		RunE: g.run(func(ctx context.Context, cmd *cobra.Command, c *client.Client, _ []string) error {
			all, err := c.Sources(ctx)
			if err != nil {
				return err
			}
			const heading = "SOURCE\tBROKER\tTOPICS\tFUNCTION\tZONE\tSTATE\tLAG\tRATE\tLAST ERROR"
			err = show(cmd, g.output, all, heading, func(row func(...any)) {
				for i := range all {
					row(sourceRow(&all[i])...)
				}
			})
			for i := range all {
				printProblems(cmd.ErrOrStderr(), &all[i], maxProblemsListed)
			}
			return err
		}),
	}
}

// statesByUrgency has the worst last. A state of a newer release counts as worse than all.
var statesByUrgency = []api.SourceState{
	api.SourceRunning, api.SourceStarting, api.SourcePaused, api.SourceSuspended, api.SourceUnknown, api.SourceBackoff,
	api.SourceDisconnected, api.SourceBlocked,
}

func urgency(state api.SourceState) int {
	if i := slices.Index(statesByUrgency, state); i >= 0 {
		return i
	}
	return len(statesByUrgency)
}

// sourceRow sums up a source's zones.
func sourceRow(s *client.Source) []any {
	var sum api.SourceStatus
	inState, knownLags := 0, 0
	for i, z := range s.Zones {
		if i == 0 || urgency(z.State) > urgency(sum.State) {
			sum.State, inState = z.State, 0
		}
		if z.State == sum.State {
			inState++
		}
		if z.Lag >= 0 {
			sum.Lag, knownLags = sum.Lag+z.Lag, knownLags+1
		}
		if sum.Rate += z.Rate; z.LastError != "" && z.LastErrorMs >= sum.LastErrorMs {
			sum.LastError, sum.LastErrorMs = z.LastError, z.LastErrorMs
		}
	}
	state, lag, rate := string(sum.State), strconv.FormatInt(sum.Lag, 10), sourceRate(sum.Rate)
	if inState < len(s.Zones) {
		state += fmt.Sprintf(" (%d of %d)", inState, len(s.Zones))
	} else if sum.State == api.SourceUnknown {
		rate = "?"
	}
	if knownLags == 0 {
		lag = "?"
	} else if knownLags < len(s.Zones) {
		lag += "+"
	}
	zone := s.Zone
	if zone == api.AllZones {
		zone = "all"
	}
	return []any{
		s.Name, s.Broker, shortCell(strings.Join(s.Topics, " ")), s.Function, zone, state, lag, rate,
		shortCell(lastError(&sum)),
	}
}

func sourceRate(perSecond float64) string { return fmt.Sprintf("%.1f/s", perSecond) }

// lastError has the error's age, since it stays after the source has recovered.
func lastError(z *api.SourceStatus) string {
	if z.LastError == "" {
		return "-"
	}
	age := max(time.Since(time.UnixMilli(z.LastErrorMs)), 0)
	return fmt.Sprintf("%v ago: %s", age.Round(time.Second), console.OneLine(z.LastError))
}

func shortCell(text string) string {
	if text = console.OneLine(text); utf8.RuneCountInString(text) > maxCellRunes {
		return fmt.Sprintf("%.*s...", maxCellRunes-len("..."), text)
	}
	return text
}

// sourcePlace says where a source is consumed.
func sourcePlace(s *client.Source) string {
	if s.Zone == api.AllZones {
		return "every zone that has it"
	}
	return "zone " + s.Zone
}

// printProblems prints the problems of a source's zones, up to limit of them.
func printProblems(w io.Writer, s *client.Source, limit int) {
	n := 0
	for _, z := range s.Zones {
		if z.Problem == "" {
			continue
		}
		where := " in zone " + z.Zone
		if z.Zone == api.AllZones && len(s.Zones) > 1 {
			where = " in other zones"
		} else if z.Zone == api.AllZones {
			where = ""
		}
		if n++; n <= limit {
			fmt.Fprintf(w, "warning: source %s%s: %s\n", s.Name, where, console.OneLine(z.Problem))
		}
	}
	if n > limit {
		fmt.Fprintf(w, "warning: source %s has problems in %d more of its zones: rubato source show %[1]s\n", s.Name, n-limit)
	}
}

func newSourceShow(g *globals) *cobra.Command {
	return &cobra.Command{
		Use: "show NAME", Short: "Show a source's settings, and its state in each zone", Args: cobra.ExactArgs(1),
		Long: `Show a source's settings, and its state in each zone. Counts start at 0 when a zone gets a new leader.
Columns are those of "rubato source list", and:

  FAILED CALLS  calls that failed for some or all of their messages
  FAILING KEYS  keys that wait for the retry of a message
  SPOOL         size of the MQTT messages that the zone has stored`,
		Example: "  rubato source show readings", ValidArgsFunction: g.sourceNames,
		RunE: g.run(func(ctx context.Context, cmd *cobra.Command, c *client.Client, a []string) error {
			s, err := c.Source(ctx, a[0])
			if err != nil {
				return err
			}
			if g.output == "json" {
				err = writeJSON(cmd.OutOrStdout(), s)
			} else {
				err = printSource(cmd.OutOrStdout(), &s)
			}
			printProblems(cmd.ErrOrStderr(), &s, len(s.Zones))
			return err
		}),
	}
}

func printSource(w io.Writer, s *client.Source) error {
	fmt.Fprintf(w, "Source %s calls %s with the messages of broker %s in %s.\n\n",
		s.Name, s.Function, s.Broker, sourcePlace(s))
	for _, topic := range s.Topics {
		fmt.Fprintln(w, "Topic:", console.OneLine(topic))
	}
	fmt.Fprintf(w, "Order: %s\nStart: %s\nBatch size: %d\nRetry for: %s\n",
		cmp.Or(s.Order, api.OrderKey), cmp.Or(s.Start, api.StartLatest), s.Batch(),
		cmp.Or(s.RetryFor, api.DefaultRetryFor))
	if s.Secret != "" {
		fmt.Fprintln(w, "Secret:", s.Secret)
	}
	if s.App != "" {
		fmt.Fprintln(w, "Application:", s.App)
	}
	if s.Paused {
		fmt.Fprintln(w, "It is paused. To resume it: rubato source resume", s.Name)
	}
	fmt.Fprintln(w)
	const heading = "ZONE\tSTATE\tLAG\tRATE\tDELIVERED\tFAILED CALLS\tFAILING KEYS\tDEAD LETTERS\tSPOOL"
	err := table(w, heading, func(row func(...any)) {
		for i := range s.Zones {
			row(sourceZoneRow(&s.Zones[i])...)
		}
	})
	separator := "\n"
	for i := range s.Zones {
		if z := &s.Zones[i]; z.LastError != "" {
			fmt.Fprintf(w, "%sLast error in zone %s, %s\n", separator, z.Zone, lastError(z))
			separator = ""
		}
	}
	return err
}

func sourceZoneRow(z *api.SourceStatus) []any {
	if z.State == api.SourceUnknown {
		return []any{z.Zone, z.State, "?", "?", "?", "?", "?", "?", "?"}
	}
	lag, spool := "?", "-"
	if z.Lag >= 0 {
		lag = strconv.FormatInt(z.Lag, 10)
	}
	if z.SpoolBytes > 0 {
		spool = console.Size(z.SpoolBytes)
	}
	if z.SpoolFull {
		spool += " (full)"
	}
	return []any{z.Zone, z.State, lag, sourceRate(z.Rate), z.Delivered, z.FailedCalls, z.FailingKeys, z.DeadLetters, spool}
}

func newSourceBrokers(g *globals) *cobra.Command {
	return &cobra.Command{
		Use: "brokers", Short: "List the brokers that sources can consume", Args: cobra.NoArgs,
		Long: `List the brokers that operators have named for this tenant, in the zones that reply. Columns include:

  TOPIC PREFIXES  what a source's topics must begin with; "-" allows all
  NEEDS SECRET    whether a source must have its own credentials (--secret)`,
		Example: "  rubato source brokers",
		RunE: g.run(func(ctx context.Context, cmd *cobra.Command, c *client.Client, _ []string) error {
			all, err := c.Brokers(ctx)
			if err != nil {
				return err
			}
			err = show(cmd, g.output, all, "BROKER\tZONE\tKIND\tTOPIC PREFIXES\tNEEDS SECRET", func(row func(...any)) {
				for _, b := range all {
					needs := "no"
					if b.NeedsSecret {
						needs = "yes"
					}
					row(b.Name, b.Zone, b.Kind, cmp.Or(console.OneLine(strings.Join(b.TopicPrefixes, " ")), "-"), needs)
				}
			})
			if len(all) == 0 {
				fmt.Fprintln(cmd.ErrOrStderr(),
					`An operator adds brokers to the schedulers' setting "brokers", or with "rubato up --broker".`)
			}
			return err
		}),
	}
}

// printSourcesOf names the sources that call a function.
func printSourcesOf(ctx context.Context, cmd *cobra.Command, c *client.Client, function string) {
	all, err := c.Sources(ctx)
	if err != nil {
		fmt.Fprintf(cmd.ErrOrStderr(), "sources are unavailable: %v\n", err)
	}
	var found []string
	for i := range all {
		if name, _, _ := strings.Cut(all[i].Function, ":"); name == function {
			from := "broker " + all[i].Broker
			if all[i].Paused {
				from += ", paused"
			}
			found = append(found, fmt.Sprintf("%s (%s)", all[i].Name, from))
		}
	}
	if found != nil {
		fmt.Fprintf(cmd.OutOrStdout(), "\nSources: %s\n", strings.Join(found, ", "))
	}
}
