package main

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/client"
	"github.com/rubato-faas/rubato/internal/base/console"
	"github.com/rubato-faas/rubato/internal/broker"
)

func newSource(g *globals) *cobra.Command {
	cmd := &cobra.Command{
		Use: "source", Short: "Call a function with the messages of MQTT, Kafka or NATS",
		Long: `Add, list, pause, resume or remove sources. A source calls a function with the messages of a broker: at
least once, in batches, and in order per key. Operators name the brokers.`,
		Example: "  rubato source brokers\n" +
			"  rubato source add readings --broker plant --topic 'sensors/+' \\\n    --function detect\n" +
			"  rubato source list",
	}
	cmd.AddCommand(newSourceAdd(g), newSourceList(g), newSourceShow(g), newSourcePause(g), newSourceResume(g),
		newSourceSkip(g), newSourceRemove(g), newSourceBrokers(g))
	return cmd
}

func newSourceAdd(g *globals) *cobra.Command {
	var s api.EventSource
	var allZones bool
	cmd := &cobra.Command{
		Use: "add NAME --broker NAME --topic TOPIC --function NAME", Short: "Add or replace a source",
		Args: cobra.ExactArgs(1), ValidArgsFunction: cobra.NoFileCompletions,
		Long: `Call a function with the messages of a broker. A topic is an MQTT topic filter, a Kafka topic, or a
subject of a JetStream stream. If the broker rejects a topic or the credentials, nothing is added. Unless there
is a warning, no message that is published after this command is missed.

--order says which messages arrive in the broker's order:

  key        those with the same Kafka key, MQTT topic or NATS subject
  partition  those of a Kafka partition; all of an MQTT or NATS source
  none       none

--retry-for says how long a failing message holds up its key. After that it becomes a dead letter, if other
messages succeed. Use forever where none may be left out, as with orders, and 0s for readings of sensors.

A source with the same name is replaced: flags that you omit return to their defaults. It keeps its position,
and stays paused if it is. To change its broker or its zone, remove it first.`,
		Example: "  rubato source add readings --broker plant --topic 'sensors/+' \\\n    --function detect\n" +
			"  rubato source add orders --broker events --topic orders --topic refunds \\\n" +
			"    --function book:live --start earliest --secret KAFKA_LOGIN\n" +
			"  rubato source add tills --broker shop --topic 'tills/#' \\\n    --function count --all-zones",
		RunE: func(cmd *cobra.Command, a []string) error {
			switch {
			case s.Broker == "":
				return usage(`--broker is required: "rubato source brokers" lists them`)
			case len(s.Topics) == 0:
				return usage("--topic is required: what to consume, such as 'sensors/+'")
			case s.Function == "":
				return usage("--function is required: the function to call")
			case cmd.Flags().Changed("batch-size") && (s.BatchSize < 1 || s.BatchSize > api.MaxBatchSize):
				return usage("--batch-size %d: want 1-%d", s.BatchSize, api.MaxBatchSize)
			case allZones && s.Zone != "":
				return usage("use either --zone or --all-zones")
			case allZones:
				s.Zone = api.AllZones
			}
			return g.withClient(cmd, func(ctx context.Context, c *client.Client) error {
				added, err := c.PutSource(ctx, a[0], s)
				if err != nil {
					return err
				}
				text := fmt.Sprintf("Source %s calls %s with the messages of broker %s in %s.\n",
					added.Name, added.Function, added.Broker, sourcePlace(&added))
				text += describeRetries(&added.EventSource)
				if added.Paused {
					text += fmt.Sprintf("It is paused. To resume it: rubato source resume %s\n", added.Name)
				} else if s.Paused {
					added.Warnings = append(added.Warnings,
						"--paused applies only to a new source. To pause this one: rubato source pause "+added.Name)
				}
				return showChangedSource(cmd, g.output, &added, text)
			})
		},
	}
	f := cmd.Flags()
	f.StringVar(&s.Broker, "broker", "", `broker to consume, from "rubato source brokers"`)
	f.StringArrayVar(&s.Topics, "topic", nil, "topic to consume (repeatable; a comma is part of the topic)")
	f.StringVar(&s.Function, "function", "", "function to call: NAME, NAME:VERSION or NAME:ALIAS")
	f.StringVar(&s.Zone, "zone", "",
		"zone whose leader consumes (default: unchanged, the gateway's, or the first that has the broker)")
	f.BoolVar(&allZones, "all-zones", false, "consume in every zone that has a broker of this name")
	f.StringVar(&s.Order, "order", "", "order of delivery: key, partition or none (default key)")
	f.StringVar(&s.Start, "start", "",
		"where a new source starts: latest, or earliest to include what the broker has (default latest)")
	f.IntVar(&s.BatchSize, "batch-size", 0,
		fmt.Sprintf("most messages in one call (default %d, within %d KiB)", api.DefaultBatchSize, api.InlineBytes>>10))
	f.StringVar(&s.RetryFor, "retry-for", "",
		"how long to retry a failing message: a duration, or forever (default "+api.DefaultRetryFor+")")
	f.StringVar(&s.Secret, "secret", "", "secret with USER:PASSWORD for the broker (default: the operator's credentials)")
	f.BoolVar(&s.Paused, "paused", false, "add it paused")
	complete(cmd, "order", api.OrderKey, api.OrderPartition, api.OrderNone)
	complete(cmd, "start", api.StartLatest, api.StartEarliest)
	_ = cmd.RegisterFlagCompletionFunc("zone", g.zoneNames) // the flags exist
	_ = cmd.RegisterFlagCompletionFunc("broker", g.brokerNames)
	_ = cmd.RegisterFlagCompletionFunc("function", forFlag(g.functionNames))
	_ = cmd.RegisterFlagCompletionFunc("secret", forFlag(g.secretNames))
	return cmd
}

func describeRetries(s *api.EventSource) string {
	if s.RetryFor == api.RetryForever {
		return "A failing message is retried forever, and its key waits.\n"
	}
	return fmt.Sprintf("A failing message can become a dead letter after %s (--retry-for).\n",
		cmp.Or(s.RetryFor, api.DefaultRetryFor))
}

// forFlag makes the completion of a first argument complete a flag's value.
func forFlag(first cobra.CompletionFunc) cobra.CompletionFunc {
	return func(cmd *cobra.Command, _ []string, begun string) ([]string, cobra.ShellCompDirective) {
		return first(cmd, nil, begun)
	}
}

func (g *globals) sourceNames(cmd *cobra.Command, a []string, _ string) ([]string, cobra.ShellCompDirective) {
	return offer(g, cmd, a, "sources", func(all []client.Source) (names []string) {
		for i := range all {
			names = append(names, all[i].Name)
		}
		return names
	})
}

func (g *globals) brokerNames(cmd *cobra.Command, _ []string, _ string) ([]string, cobra.ShellCompDirective) {
	return offer(g, cmd, nil, "brokers", func(all []api.Broker) (names []string) {
		for _, b := range all {
			names = append(names, b.Name)
		}
		return slices.Compact(names)
	})
}

// showChangedSource prints the response to a change of a source, with its warnings.
func showChangedSource(cmd *cobra.Command, output string, s *client.Source, text string) error {
	for _, w := range s.Warnings {
		fmt.Fprintln(cmd.ErrOrStderr(), "warning:", console.OneLine(w))
	}
	return showText(cmd, output, s, text)
}

func newSourcePause(g *globals) *cobra.Command {
	return &cobra.Command{
		Use: "pause NAME", Short: "Stop a source's calls until it is resumed", Args: cobra.ExactArgs(1),
		Long: `Stop a source's calls. Running calls complete, and messages wait. Only "rubato source resume" ends the
pause: "rubato source add" and "rubato apply" keep it.`,
		Example: "  rubato source pause readings", ValidArgsFunction: g.sourceNames,
		RunE: g.run(func(ctx context.Context, cmd *cobra.Command, c *client.Client, a []string) error {
			s, err := c.PauseSource(ctx, a[0])
			if err != nil {
				return err
			}
			return showChangedSource(cmd, g.output, &s, fmt.Sprintf("Source %s is paused.\n", s.Name))
		}),
	}
}

func newSourceResume(g *globals) *cobra.Command {
	return &cobra.Command{
		Use: "resume NAME", Short: "Resume a paused source", Args: cobra.ExactArgs(1),
		Long:    "Resume a paused source with the messages that have waited.",
		Example: "  rubato source resume readings", ValidArgsFunction: g.sourceNames,
		RunE: g.run(func(ctx context.Context, cmd *cobra.Command, c *client.Client, a []string) error {
			s, err := c.ResumeSource(ctx, a[0])
			if err != nil {
				return err
			}
			return showChangedSource(cmd, g.output, &s, fmt.Sprintf("Source %s is active.\n", s.Name))
		}),
	}
}

func newSourceSkip(g *globals) *cobra.Command {
	var zone string
	var backlog bool
	cmd := &cobra.Command{
		Use: "skip NAME", Short: "Make dead letters of a source's failing messages", Args: cobra.ExactArgs(1),
		Long: `Make dead letters of the messages that have failed and wait for a retry.

A message that keeps failing becomes a dead letter by itself only while other messages succeed. Otherwise the
function may be broken, so the source backs off and keeps everything. Use this command if the messages are
the cause.`,
		Example: "  rubato source skip readings\n  rubato source skip tills --zone shop-12", ValidArgsFunction: g.sourceNames,
		RunE: g.run(func(ctx context.Context, cmd *cobra.Command, c *client.Client, a []string) error {
			skip := c.SkipSource
			if backlog {
				skip = c.SkipSourceBacklog
			}
			n, err := skip(ctx, a[0], zone)
			if err != nil {
				return err
			}
			if zone == "" {
				warnOfUnknownZones(ctx, cmd, c, a[0])
			}
			text := "No message waits for a retry.\n"
			if n > 0 {
				text = fmt.Sprintf("Skipped %s. To list the dead letters: rubato dead-letters list\n", countMessages(int64(n)))
			}
			return showText(cmd, g.output, map[string]int{"skipped": n}, text)
		}),
	}
	cmd.Flags().BoolVar(&backlog, "backlog", false, "also skip the fetched messages that wait behind them, without "+
		"a call")
	cmd.Flags().StringVar(&zone, "zone", "", "skip only in this zone (default: all of the source's zones)")
	_ = cmd.RegisterFlagCompletionFunc("zone", g.zoneNames) // the flag exists
	return cmd
}

// warnOfUnknownZones names the zones of a source that do not reply, and so have probably not skipped anything.
func warnOfUnknownZones(ctx context.Context, cmd *cobra.Command, c *client.Client, name string) {
	s, err := c.Source(ctx, name)
	if err != nil {
		return // the command itself has succeeded
	}
	s.Zones = slices.DeleteFunc(s.Zones, func(z api.SourceStatus) bool { return z.State != api.SourceUnknown })
	printProblems(cmd.ErrOrStderr(), &s, maxProblemsListed)
}

func countMessages(n int64) string {
	if n == 1 {
		return "1 message"
	}
	return fmt.Sprint(n, " messages")
}

// removedSource is the output of "source rm". Unknown is the number of zones for which the counts are incomplete.
type removedSource struct {
	Name      string `json:"name"`
	Discarded int64  `json:"discarded"`
	Left      int64  `json:"left"`
	Unknown   int    `json:"unknown_zones"`
}

func newSourceRemove(g *globals) *cobra.Command {
	return &cobra.Command{
		Use: "rm NAME", Aliases: []string{"delete"}, Short: "Remove a source", Args: cobra.ExactArgs(1),
		Long: `Remove a source and its position at the broker, and print how many messages were waiting. Those of Kafka
and NATS stay at the broker. Those of MQTT are discarded: to keep them, pause the source instead.`,
		Example: "  rubato source rm readings", ValidArgsFunction: g.sourceNames,
		RunE: g.run(func(ctx context.Context, cmd *cobra.Command, c *client.Client, a []string) error {
			s, err := c.Source(ctx, a[0])
			if err != nil {
				return err
			}
			brokers, _ := c.Brokers(ctx) // without them, the counts are unknown
			if err := c.DeleteSource(ctx, a[0]); err != nil {
				return err
			}
			removed := countRemoved(&s, brokers)
			return showText(cmd, g.output, removed, removed.String())
		}),
	}
}

func countRemoved(s *client.Source, brokers []api.Broker) removedSource {
	r := removedSource{Name: s.Name}
	for _, z := range s.Zones {
		switch i := slices.IndexFunc(brokers, func(b api.Broker) bool { return b.Name == s.Broker && b.Zone == z.Zone }); {
		case i < 0 || z.Lag < 0:
			r.Unknown++
		case brokers[i].Kind == string(broker.MQTT):
			if r.Discarded += z.Lag; z.State == api.SourceDisconnected || z.SpoolFull {
				r.Unknown++ // the lag omits what the broker has queued
			}
		default:
			r.Left += z.Lag
		}
	}
	return r
}

func (r removedSource) String() string {
	parts := []string{fmt.Sprintf("Removed source %s.", r.Name)}
	if r.Discarded > 0 {
		parts = append(parts, fmt.Sprintf("Discarded %s that waited.", countMessages(r.Discarded)))
	}
	if r.Left > 0 {
		parts = append(parts, fmt.Sprintf("Left %s undelivered at the broker.", countMessages(r.Left)))
	}
	switch {
	case r.Unknown > 0:
		parts = append(parts, fmt.Sprintf("The number of waiting messages is unknown in %d of its zones.", r.Unknown))
	case len(parts) == 1:
		parts = append(parts, "No message was waiting.")
	}
	return strings.Join(parts, " ") + "\n"
}
