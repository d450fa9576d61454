//go:build linux

package main

import (
	"context"
	"strings"

	"github.com/spf13/cobra"

	"github.com/rubato-faas/rubato/internal/bench"
)

func newBenchBasics() *cobra.Command {
	o := bench.DefaultBasicsOptions()
	cmd := &cobra.Command{
		Use: "basics", Short: "Compare policies on small cases with an obvious best node",
		Long: `Run small workloads in which the best node for each call is obvious, such as one caller of one
function, three alternating inputs, a node that joins, or a saturated edge zone next to an idle core zone.
Each policy gets the same calls on an empty cluster.

Live clusters run in this process. Simulated clusters come in several sizes, and only they cover nodes that
join or leave. A full run takes about 25 minutes, mostly for the live clusters.

grow-* and full-* are closed-loop load tests with fixed cluster sizes: the number of callers grows, or another
function saturates the cluster. In in-turn-60, waiting-60 and computing*, functions use far less memory and
CPU than they declare. These run only the first policy, with usage-based accounting and without it ("as
declared").

The table shows calls, mean latency, cold starts, prewarms, bytes fetched and bad choices: calls placed on a
free node although another free node had a warm sandbox and all inputs. The last column shows where the first
policy is worse than the best of the others.`,
		Example: "  rubato bench basics\n  rubato bench basics --live 0 --simulated 50\n" +
			"  rubato bench basics --only one-caller,burst --policies rubato,hiku -o json",
		Args: cobra.NoArgs,
	}
	measure(cmd, &o.Progress, o.Validate,
		func(ctx context.Context) (*bench.BasicsResult, error) { return bench.Basics(ctx, o) })
	f := cmd.Flags()
	f.IntVar(&o.Live, "live", o.Live, "nodes per live cluster (0: no live clusters)")
	f.IntSliceVar(&o.Simulated, "simulated", o.Simulated, "node counts of the simulated clusters")
	f.StringSliceVar(&o.Policies, "policies", o.Policies,
		"policies to compare; the first is evaluated against the others")
	f.StringSliceVar(&o.Only, "only", nil,
		"run only these situations: "+strings.Join(bench.SituationNames(), ", ")+" (default: all)")
	f.IntVar(&o.Seeds, "seeds", o.Seeds, "seeds per simulated situation")
	f.StringVar(&o.Functions, "functions", builtFunctions(),
		"directory of built example functions; if empty, the built-in ones are used")
	complete(cmd, "policies", policies...)
	complete(cmd, "only", bench.SituationNames()...)
	return cmd
}
