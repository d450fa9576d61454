package main

import (
	"cmp"
	"context"
	"crypto/tls"
	"io"

	"github.com/spf13/cobra"

	"github.com/rubato-faas/rubato/bench"
)

func newBench(getenv func(string) string) *cobra.Command {
	cmd := &cobra.Command{
		Use: "bench", Short: "Measure Rubato on this machine",
		Long:    "bench runs one benchmark and prints a table, or with -o json one document: {bench, results, env}.",
		Example: "  rubato bench invoke -o json",
	}
	cmd.AddCommand(newBenchBasics(), newBenchInvoke(getenv), newBenchDecide(), newBenchSandbox(), newBenchSwarm())
	return cmd
}

func newBenchInvoke(getenv func(string) string) *cobra.Command {
	o := bench.DefaultInvokeOptions()
	var g globals
	cmd := &cobra.Command{
		Use: "invoke", Short: "Measure the latency that Rubato adds to a call, and the most calls per second",
		Long: `invoke starts "rubato up", and calls functions that do nothing, in WASM and Python: first one call at a time,
then with more callers than there are slots. It compares them with a web server that only answers.

With --server it measures a cluster that exists, and loads it fully for some seconds. It deploys its functions there
under new names that begin with "bench-", and deletes them in the end.`,
		Example: "  rubato bench invoke\n  rubato bench invoke --server http://127.0.0.1:7070 --callers 16 -o json",
		Args:    cobra.NoArgs,
	}
	measure(cmd, &o.Progress, o.Validate, func(ctx context.Context) (*bench.Report, error) {
		if o.Server != "" {
			roots, err := g.roots()
			if err != nil {
				return nil, err
			}
			o.Token, o.TLS = cmp.Or(g.token, getenv("RUBATO_TOKEN")), &tls.Config{RootCAs: roots}
		}
		return bench.Invoke(ctx, o)
	})
	f := cmd.Flags()
	f.StringVar(&o.Functions, "functions", builtFunctions(),
		"folder with the built example functions; without one, a small module of this program is used")
	f.BoolVar(&o.Web, "web", false, "measure a web server as a function, too")
	f.StringVar(&o.Server, "server", "", "URL of a gateway of the cluster to measure (default: a new one on this machine)")
	f.StringVar(&g.token, "token", "", "bearer token for --server (default: RUBATO_TOKEN)")
	f.StringVar(&g.ca, "ca", getenv("RUBATO_CA"), "PEM file of that gateway's certificate authority (RUBATO_CA)")
	f.IntVar(&o.Calls, "calls", o.Calls, "calls to make one after another")
	f.IntVar(&o.Callers, "callers", o.Callers, "concurrent callers of the saturation run")
	f.DurationVar(&o.Saturate, "saturate", o.Saturate, "length of the saturation run")
	return cmd
}

func newBenchDecide() *cobra.Command {
	o := bench.DefaultDecideOptions()
	cmd := &cobra.Command{
		Use: "decide", Short: "Measure the time of one scheduling decision, in zones of 10 to 10,000 nodes",
		Long: `decide fills zones of several sizes with warm sandboxes and objects, and measures one decision: find
candidate nodes, predict the time on each with the full forest, choose, reserve. The forest keeps learning, and a
new one is published every 64 completions.

Pauses of the host make the slowest decisions slower. A loop that only reads the clock measures them:
host.stalls_per_s and host.stall_us.`,
		Example: "  rubato bench decide\n  rubato bench decide --nodes 1000 -o json",
		Args:    cobra.NoArgs,
	}
	measure(cmd, &o.Progress, o.Validate,
		func(ctx context.Context) (*bench.Report, error) { return bench.Decide(ctx, o) })
	f := cmd.Flags()
	f.IntSliceVar(&o.Nodes, "nodes", o.Nodes, "sizes of the zones, in nodes")
	f.IntVar(&o.Decisions, "decisions", o.Decisions, "decisions to measure for each size")
	f.BoolVar(&o.Dense, "dense", o.Dense, "nodes with 128 warm sandboxes and 128 running calls that mostly wait")
	f.Uint64Var(&o.Seed, "seed", o.Seed, "seed for the zones and the calls")
	return cmd
}

func newBenchSandbox() *cobra.Command {
	o := bench.DefaultSandboxOptions()
	cmd := &cobra.Command{
		Use: "sandbox", Short: "Measure how quickly functions start and answer on a node, and how many fit into it",
		Long: `sandbox starts small functions as a node does, with isolation and without: cold (the code must be unpacked or
compiled first), prepared (that is done), and then calls the warm sandbox. The times are medians. The number of
sandboxes in a GiB is that of idle ones, as nodes count their memory.`,
		Example: "  rubato bench sandbox\n  rubato bench sandbox --starts 100 -o json",
		Args:    cobra.NoArgs,
	}
	measure(cmd, &o.Progress, o.Validate,
		func(ctx context.Context) (*bench.Report, error) { return bench.Sandbox(ctx, o) })
	cmd.Flags().IntVar(&o.Starts, "starts", o.Starts, "how often each function is started, in each way")
	return cmd
}

func newBenchSwarm() *cobra.Command {
	o := bench.DefaultSwarmOptions()
	var url string
	cmd := &cobra.Command{
		Use: "swarm", Short: "Measure zones with thousands of nodes",
		Long: `swarm starts a cluster whose daemons have a process each and their default settings, and then many light nodes
at once. These run nothing, but send what real nodes send. It prints how soon all nodes are known, the CPU and memory
of each daemon, the traffic, and how quickly calls are answered: in a quiet cluster, while an operator lists all
nodes, and when a zone's leader is killed. It says so if the machine itself was the limit.`,
		Example: "  rubato bench swarm --nodes 1000\n  rubato bench swarm --nodes 2000 --objects 2000 -o json\n" +
			"  rubato bench swarm --nodes 1000 --zones 100",
		Args: cobra.NoArgs,
	}
	measure(cmd, &o.Progress, o.Validate,
		func(ctx context.Context) (*bench.Report, error) { return bench.Swarm(ctx, o) })
	benchmark := cmd.RunE
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if url != "" && o.Validate() == nil {
			return bench.LightNodes(cmd.Context(), url, o, cmd.OutOrStdout())
		}
		return benchmark(cmd, args)
	}
	f := cmd.Flags()
	f.IntVar(&o.Nodes, "nodes", o.Nodes, "nodes in all zones together")
	f.IntVar(&o.Zones, "zones", o.Zones, "zones, each with a scheduler; the first one also has a standby")
	f.IntVar(&o.Objects, "objects", o.Objects, "objects in the cache of each node")
	f.DurationVar(&o.Heartbeat, "heartbeat", o.Heartbeat, "time between two reports of a node, as node.heartbeat")
	f.Float64Var(&o.Rate, "rate", o.Rate, "calls a second, in all zones together")
	f.DurationVar(&o.For, "for", o.For, "length of each part")
	f.StringVar(&url, "join", "", "run the nodes, with this NATS server")
	if err := f.MarkHidden("join"); err != nil {
		panic(err) // the flag exists
	}
	return cmd
}

// benchResult is the result of a benchmark. It can also be printed as JSON.
type benchResult interface{ WriteText(io.Writer) error }

// measure makes cmd a benchmark with the flag -o. It validates the options, and then calls runBenchmark.
func measure[R benchResult](cmd *cobra.Command, progress *bench.Progress, validate func() error,
	run func(context.Context) (R, error)) {
	var output string
	addOutput(cmd, &output)
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if err := validate(); err != nil {
			return usage("%v", err)
		}
		if err := checkOutput(output); err != nil {
			return err
		}
		return runBenchmark(cmd, output, progress, run)
	}
}

// runBenchmark calls run, shows what that reports to *progress, and prints the result.
func runBenchmark[R benchResult](cmd *cobra.Command, output string, progress *bench.Progress,
	run func(context.Context) (R, error)) error {
	show, done := showProgress(cmd.ErrOrStderr())
	*progress = show
	r, err := run(cmd.Context())
	done(err == nil)
	if err != nil {
		return err
	}
	if output == "json" {
		return writeJSON(cmd.OutOrStdout(), r)
	}
	return r.WriteText(cmd.OutOrStdout())
}
