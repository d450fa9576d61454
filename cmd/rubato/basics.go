package main

import (
	"context"
	"strings"

	"github.com/spf13/cobra"

	"github.com/rubato-faas/rubato/bench"
)

func newBenchBasics() *cobra.Command {
	o := bench.DefaultBasicsOptions()
	cmd := &cobra.Command{
		Use: "basics", Short: "Compare policies in small situations where the best node is obvious",
		Long: `basics runs small workloads in which the best node for each call is obvious: one caller of one function,
three inputs in turn, a node that joins, a full edge zone beside an idle core zone. Each policy gets the same calls
on an empty cluster. Live clusters run in this process; simulated clusters have several sizes. Situations in which
nodes join or leave are only simulated.

The situations grow-* and full-* are those of a first load test: callers call again as soon as they have an answer,
their number grows, or another function keeps the cluster full. They have clusters of their own size.

In in-turn-60, waiting-60 and computing*, functions use far less memory and cores than they declare. Only the first
policy runs here: on a node that counts by use, and on one that counts by what functions declare ("as declared").

All of it takes about 25 minutes, most of them for live clusters.

The table shows calls, the mean time of a call, cold starts, fetched bytes, and bad choices: calls that ran on a free node
although another free node had a warm sandbox and all inputs. The last column shows where the first policy is worse
than the best of the others.`,
		Example: "  rubato bench basics\n  rubato bench basics --live 0 --simulated 50\n" +
			"  rubato bench basics --only one-caller,burst --policies rubato,hiku -o json",
		Args: cobra.NoArgs,
	}
	measure(cmd, &o.Progress, o.Validate,
		func(ctx context.Context) (*bench.BasicsResult, error) { return bench.Basics(ctx, o) })
	f := cmd.Flags()
	f.IntVar(&o.Live, "live", o.Live, "nodes in each live cluster (0: no live clusters)")
	f.IntSliceVar(&o.Simulated, "simulated", o.Simulated, "sizes of the simulated clusters, in nodes")
	f.StringSliceVar(&o.Policies, "policies", o.Policies, "policies to compare; the first one is judged")
	f.StringSliceVar(&o.Only, "only", nil,
		"run only these situations: "+strings.Join(bench.SituationNames(), ", ")+" (default: all)")
	f.IntVar(&o.Seeds, "seeds", o.Seeds, "number of seeds for each simulated situation")
	f.StringVar(&o.Functions, "functions", builtFunctions(),
		"folder with the built example functions; without one, those in this program are used")
	complete(cmd, "policies", policies...)
	complete(cmd, "only", bench.SituationNames()...)
	return cmd
}
