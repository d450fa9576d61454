//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/bench"
)

func newBenchEvents() *cobra.Command {
	o := bench.DefaultEventsOptions()
	cmd := &cobra.Command{
		Use: "events", Short: "Compare sources with plain consumers of a broker (about 3 minutes per broker)",
		Long: `Start "rubato up" and compare a source with a plain consumer that uses the same client library.
Measure how fast each drains a backlog, the latency from publish to handler at a low rate, and how much a
backlog slows down HTTP calls to another function. The command fails if a message is lost, or if those of a key
arrive out of order.

NATS runs in this process. MQTT needs mosquitto in PATH, and Kafka needs --broker. A broker that you name must
accept connections without TLS or credentials, and queue a whole backlog. It gets a heavy load on topics that
start with "rubato-bench-", which are deleted afterward.`,
		Example: "  rubato bench events\n  rubato bench events --only kafka --broker kafka://127.0.0.1:9092 -o json",
		Args:    cobra.NoArgs,
	}
	f := cmd.Flags()
	short := f.Bool("short", false, "run a smoke test of a few seconds per broker, too short to measure")
	f.StringArrayVar(&o.Brokers, "broker", nil, "`URL` of an existing broker, such as kafka://HOST:PORT; repeatable")
	f.StringSliceVar(&o.Only, "only", nil,
		"measure only these brokers: "+strings.Join(bench.EventBrokers(), ", ")+" (default: all that are available)")
	complete(cmd, "only", bench.EventBrokers()...)
	f.IntVar(&o.Messages, "messages", 0, "size of a backlog (default: 50,000 to 500,000, depending on the broker)")
	f.IntVar(&o.BatchSize, "batch-size", api.DefaultBatchSize, "most messages in one call of a source")
	f.IntVar(&o.Rounds, "rounds", o.Rounds, "repetitions of each measurement, in alternating order")
	f.DurationVar(&o.Duration, "duration", o.Duration, "measured time of each latency run")
	validate := func() error {
		if *short && slices.ContainsFunc([]string{"messages", "rounds", "duration"}, f.Changed) {
			return errors.New("--short replaces --messages, --rounds and --duration")
		}
		if o.BatchSize < 1 || o.BatchSize > api.MaxBatchSize {
			return fmt.Errorf("--batch-size %d: want 1-%d", o.BatchSize, api.MaxBatchSize)
		}
		return o.Validate()
	}
	measure(cmd, &o.Progress, validate, func(ctx context.Context) (*bench.EventsResult, error) {
		if *short {
			o.Shorten()
		}
		return bench.Events(ctx, o)
	})
	return cmd
}
