package lab

import (
	"context"
	"time"

	"github.com/spf13/cobra"

	"github.com/rubato-faas/rubato/bench"
	"github.com/rubato-faas/rubato/lab/forest"
	"github.com/rubato-faas/rubato/lab/simulator"
)

func newLearn(h Host) *cobra.Command {
	o := forest.DefaultLearnOptions()
	cmd := &cobra.Command{
		Use: "learn", Short: "How well and how fast the forest learns a stream",
		Long: `learn predicts each row of a stream before it learns the row's label, with the settings that a zone uses.
A stream is a CSV file without a header (.csv or .csv.gz) whose last column is the target. A file <stream>.json
beside it may say what columns mean, numbered from 0: {"function": 0, "node": 4, "zone": 5, "node_side": [4, 6],
"ln_ms": true}.

Without --data and --stream it generates streams: Friedman's function with abrupt and with gradual drift, and a
serverless zone with deployments and throttled nodes.

--peers also runs scikit-learn's forest (48 trees, trained anew every 1,000 rows). It needs python3 with
scikit-learn, and takes minutes on long streams.
--ablation learns every stream again without each part of the forest.`,
		Example: "  rubato lab learn\n  rubato lab learn --data streams/ -o json\n" +
			"  rubato lab learn --stream bike.csv --late",
		Args: cobra.NoArgs,
	}
	h.Measure(cmd, &o.Progress, o.Validate,
		func(ctx context.Context) (*bench.Report, error) { return forest.Learn(ctx, o) })
	f := cmd.Flags()
	f.StringVar(&o.Data, "data", "", "folder of CSV streams")
	f.StringVar(&o.Stream, "stream", "", "a single CSV stream")
	f.BoolVar(&o.Late, "late", false, "labels arrive after their own time; prints what that costs (late_cost)")
	f.Float64Var(&o.Outstanding, "outstanding", o.Outstanding, "labels on their way on average, with --late")
	f.UintVar(&o.Rows, "rows", 0, "rows of each stream, for a short run (0: all)")
	f.Uint64Var(&o.Seed, "seed", o.Seed, "seed of the forest and of generated streams")
	f.BoolVar(&o.Peers, "peers", false, "also run scikit-learn's forest (Debian's python3-sklearn)")
	f.BoolVar(&o.Ablation, "ablation", false, "also learn without each part of the forest")
	return cmd
}

func newScore(h Host) *cobra.Command {
	o := forest.DefaultScoreOptions()
	cmd := &cobra.Command{
		Use: "score", Short: "Nanoseconds to score a candidate node with a full forest",
		Long: `score grows a full forest and scores 11 to 64 candidates of one request. From 12 candidates on, all go through
each tree together.`,
		Example: "  rubato lab score\n  rubato lab score -o json",
		Args:    cobra.NoArgs,
	}
	h.Measure(cmd, &o.Progress, o.Validate,
		func(ctx context.Context) (*bench.Report, error) { return forest.Score(ctx, o) })
	f := cmd.Flags()
	f.IntVar(&o.Samples, "samples", o.Samples, "samples to learn first")
	f.Uint64Var(&o.Seed, "seed", o.Seed, "seed of the forest and of the candidates")
	return cmd
}

func newBound(h Host) *cobra.Command {
	o := forest.DefaultLearnOptions()
	cmd := &cobra.Command{
		Use: "bound", Short: "How often run times exceed the forest's calibrated bound",
		Long: `bound predicts an upper bound for each row of a stream and counts how often the outcome exceeds it, at
alpha .05 and .01: over all rows, in the worst 500 rows, and for the worst function. The target is ln ms. Streams
are as for "rubato lab learn".`,
		Example: "  rubato lab bound\n  rubato lab bound --data streams/ --seed 7 -o json",
		Args:    cobra.NoArgs,
	}
	h.Measure(cmd, &o.Progress, o.Validate,
		func(ctx context.Context) (*bench.Report, error) { return forest.Bound(ctx, o) })
	f := cmd.Flags()
	f.StringVar(&o.Data, "data", "", "folder of CSV streams")
	f.StringVar(&o.Stream, "stream", "", "a single CSV stream")
	f.UintVar(&o.Rows, "rows", 0, "rows of each stream, for a short run (0: all)")
	f.Uint64Var(&o.Seed, "seed", o.Seed, "seed of the forest and of generated streams")
	return cmd
}

func newFederate(h Host) *cobra.Command {
	o := forest.DefaultFederateOptions()
	cmd := &cobra.Command{
		Use: "federate", Short: "What zones gain by exchanging trees",
		Long: `federate compares models for zones that differ: a model of each zone's own, the union of all trees, one
model of all raw data, the same with residual trees of each zone, and the pool from which each zone picks. It also
shows what happens if a third of the zones send harmful trees, and what a zone gains that joins with 100 rows.

--data has a CSV file for each zone, without a header, the last column the target. Of the last 2,500 rows 500
choose trees and 2,000 test. Without --data it generates 16 zones.`,
		Example: "  rubato lab federate\n  rubato lab federate --data zones/ --seed 3 -o json",
		Args:    cobra.NoArgs,
	}
	h.Measure(cmd, &o.Progress, func() error { return nil },
		func(ctx context.Context) (*bench.Report, error) { return forest.Federate(ctx, o) })
	f := cmd.Flags()
	f.StringVar(&o.Data, "data", "", "folder with one CSV a zone")
	f.UintVar(&o.Rows, "rows", 0, "rows that each zone learns, for a short run (0: all; at least 100)")
	f.Uint64Var(&o.Seed, "seed", o.Seed, "seed of the forests and of generated zones")
	return cmd
}

func newSimVsLive(h Host) *cobra.Command {
	o := simulator.DefaultLiveOptions()
	var short bool
	cmd := &cobra.Command{
		Use: "sim-vs-live", Short: "How far the simulator is from a live cluster on the same calls",
		Long: `sim-vs-live runs one workload on a live cluster, like that of "rubato up --zones 1", and in the
simulator. For each policy it prints both results and the gap in percent of the live one, for all calls and for
each function. Times are from arrival at the zone to its answer.

The model's parameters (run times by input size, cold starts, messages, cores) are measured with separate calls.
Other load on the host increases the gap; others_cpu shows it.`,
		Example: "  rubato lab sim-vs-live\n  rubato lab sim-vs-live --seed 7 -o json",
		Args:    cobra.NoArgs,
		PreRun: func(*cobra.Command, []string) {
			if short {
				o.Warmup, o.Measure, o.Alone, o.Cold, o.Repeats, o.SimSeeds = time.Second, 3*time.Second, 4, 1, 1, 2
			}
		},
	}
	h.Measure(cmd, &o.Progress, o.Validate,
		func(ctx context.Context) (*bench.Report, error) { return simulator.Live(ctx, o) })
	f := cmd.Flags()
	f.StringVar(&o.Functions, "functions", h.Functions, "folder with the built example functions")
	f.StringSliceVar(&o.Policies, "policies", o.Policies, "policies to compare under")
	h.Complete(cmd, "policies", h.Policies...)
	f.DurationVar(&o.Measure, "measure", o.Measure, "how long is measured under each policy, after the warm-up")
	f.DurationVar(&o.Warmup, "warmup", o.Warmup, "how long calls are made before, without being counted")
	f.IntVar(&o.Repeats, "repeats", o.Repeats, "how often is measured, each time with other arrivals on an empty cluster")
	f.Float64Var(&o.Use, "use", o.Use, "part of the host's cores that functions are to keep busy")
	f.BoolVar(&short, "short", false, "a few seconds only: shows that it works, not how far the model is off")
	f.Uint64Var(&o.Seed, "seed", o.Seed, "seed of arrivals and of the simulator's noise")
	return cmd
}

func newSim(h Host) *cobra.Command {
	o := simulator.DefaultSpeedOptions()
	cmd := &cobra.Command{
		Use: "sim", Short: "How fast the simulator is",
		Long: `sim simulates a large world (10,000 nodes in zones of at most 500, 100,000 calls a second, 60 virtual
seconds, full forests that learn) and a small one in turns. It prints events a second, wall time, memory, and what
an event costs in the large world against the small one.`,
		Example: "  rubato lab sim -o json\n  rubato lab sim --nodes 1000 --rate 10000 --seconds 10",
		Args:    cobra.NoArgs,
		PreRun:  func(*cobra.Command, []string) { h.BeforeSimulation() },
	}
	h.Measure(cmd, &o.Progress, o.Validate,
		func(ctx context.Context) (*bench.Report, error) { return simulator.Speed(ctx, o) })
	f := cmd.Flags()
	f.IntVar(&o.Nodes, "nodes", o.Nodes, "nodes in all")
	f.IntVar(&o.ZoneNodes, "zone-nodes", o.ZoneNodes, "nodes of a zone at most")
	f.Float64Var(&o.Rate, "rate", o.Rate, "calls a second in all")
	f.IntVar(&o.Seconds, "seconds", o.Seconds, "virtual seconds")
	f.IntVar(&o.Functions, "functions", o.Functions, "functions")
	f.IntVar(&o.Learn, "learn", o.Learn, "learn one of so many samples, once forests are warm")
	f.IntVar(&o.Small, "small", o.Small, "nodes of the world to compare with")
	f.StringVar(&o.Policy, "policy", o.Policy, "policy")
	h.Complete(cmd, "policy", h.Policies...)
	f.Uint64Var(&o.Seed, "seed", o.Seed, "seed")
	return cmd
}
