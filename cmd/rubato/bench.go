//go:build linux

package main

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/rubato-faas/rubato/internal/bench"
)

func newBench(getenv func(string) string) *cobra.Command {
	cmd := &cobra.Command{
		Use: "bench", Short: "Run benchmarks on this machine",
		Long:    "Run a benchmark and print a table. With -o json, print one document: {bench, results, env}.",
		Example: "  rubato bench invoke -o json",
	}
	cmd.AddCommand(newBenchBasics(), newBenchInvoke(getenv), newBenchDecide(), newBenchEdge(), newBenchEvents(),
		newBenchProxies(), newBenchReal(), newBenchSandbox(), newBenchSwarm())
	return cmd
}

func newBenchInvoke(getenv func(string) string) *cobra.Command {
	o := bench.DefaultInvokeOptions()
	var g globals
	cmd := &cobra.Command{
		Use: "invoke", Short: "Measure per-call overhead and peak throughput",
		Long: `Start "rubato up" and call no-op WASM and Python functions, first sequentially, then with more
callers than slots. A minimal web server is the baseline.

With --web, also call that server as a function, on "rubato up" and on separate daemons, and behind HAProxy and
Caddy if they are installed. Each of these reports its CPU time per call.

With --server, benchmark an existing cluster. This saturates it for several seconds. The functions are
deployed under new names that start with "bench-" and are deleted afterward.`,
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
		"directory of built example functions; if empty, a small built-in module is used")
	f.BoolVar(&o.Web, "web", false, "also benchmark a web server function")
	f.StringVar(&o.Server, "server", "", "gateway URL of the cluster to benchmark (default: start a local cluster)")
	f.StringVar(&g.token, "token", "", "bearer token for --server (env RUBATO_TOKEN)")
	f.StringVar(&g.ca, "ca", getenv("RUBATO_CA"), "CA certificate (PEM) for --server (env RUBATO_CA)")
	f.IntVar(&o.Calls, "calls", o.Calls, "number of sequential calls")
	f.IntVar(&o.Callers, "callers", o.Callers, "concurrent callers in the saturation run")
	f.DurationVar(&o.Saturate, "saturate", o.Saturate, "duration of the saturation run")
	return cmd
}

func newBenchDecide() *cobra.Command {
	o := bench.DefaultDecideOptions()
	cmd := &cobra.Command{
		Use: "decide", Short: "Measure scheduling latency in zones of 10 to 10,000 nodes",
		Long: `Fill zones of several sizes with warm sandboxes and cached objects, and time one scheduling
decision: find candidate nodes, predict the latency on each with the full forest, choose one and reserve it.
The forest keeps training and is republished every 64 completions.

Host stalls inflate the tail latency. A loop that only reads the clock reports them as host.stalls_per_s and
host.stall_us.`,
		Example: "  rubato bench decide\n  rubato bench decide --nodes 1000 -o json",
		Args:    cobra.NoArgs,
	}
	measure(cmd, &o.Progress, o.Validate,
		func(ctx context.Context) (*bench.Report, error) { return bench.Decide(ctx, o) })
	f := cmd.Flags()
	f.IntSliceVar(&o.Nodes, "nodes", o.Nodes, "node counts of the zones")
	f.IntVar(&o.Decisions, "decisions", o.Decisions, "decisions to measure per zone size")
	f.BoolVar(&o.Dense, "dense", o.Dense, "give each node 128 warm sandboxes and 128 I/O-bound calls")
	f.Uint64Var(&o.Seed, "seed", o.Seed, "random seed for zones and calls")
	return cmd
}

func newBenchEdge() *cobra.Command {
	o := bench.DefaultEdgeOptions()
	cmd := &cobra.Command{
		Use: "edge", Short: "Compare choices between edge and data center on slow links (about 8 minutes)",
		Long: `Start a hub and four edge sites in this process. Each site has its own link to the hub, with a round
trip of 40 ms and limited bandwidth. A function takes 50 ms at the hub and 400 ms at a site; it waits instead of
computing. All sites get the same requests at the same time. One leaves the choice to Rubato, one runs every call
itself, one sends every call to the hub, and at the last one a caller who knows the link chooses by hand.

Scenes:
` + bench.DescribeEdgeScenes() + `
Rubato starts untrained, with default settings. No root privileges are needed.

The scene many is different, and runs only when named. Its functions compute, and each contender has three sites
whose nodes have CPU quotas, which needs root. Warm-up and measurement take five minutes each by default.
Its variant late runs the contenders one after another, and measures a fourth site that starts after the warm-up.`,
		Example: "  rubato bench edge\n  rubato bench edge --only fading,cut --seeds 3 -o json",
		Args:    cobra.NoArgs,
	}
	measure(cmd, &o.Progress, o.Validate,
		func(ctx context.Context) (*bench.EdgeResult, error) { return bench.Edge(ctx, o) })
	f := cmd.Flags()
	cmd.PreRun = func(*cobra.Command, []string) {
		for flag, phase := range map[string]*time.Duration{"warmup": &o.WarmUp, "duration": &o.Duration} {
			if slices.ContainsFunc(o.Only, bench.HasSmallSites) && !f.Changed(flag) {
				*phase = bench.ManyPhase
			}
		}
	}
	f.StringVar(&o.Binary, "binary", "", "rubato binary for the scenes many and late (default: this one)")
	f.StringSliceVar(&o.Only, "only", nil,
		"run only these scenes: "+strings.Join(bench.EdgeScenes(), ", ")+" (default: all but many and late)")
	complete(cmd, "only", bench.EdgeScenes()...)
	f.StringVar(&o.Functions, "functions", builtFunctions(),
		"directory of built example functions; if empty, the built-in ones are used")
	f.DurationVar(&o.WarmUp, "warmup", o.WarmUp, "unmeasured load before each run")
	f.DurationVar(&o.Duration, "duration", o.Duration, "measured time of each run")
	f.Uint64Var(&o.Seed, "seed", o.Seed, "random seed of the first run")
	f.IntVar(&o.Seeds, "seeds", o.Seeds, "runs of each scene, with consecutive seeds")
	return cmd
}

func newBenchProxies() *cobra.Command {
	o := bench.DefaultProxiesOptions()
	var chart string
	cmd := &cobra.Command{
		Use: "proxies", Short: "Compare latency with HAProxy and nginx (about 4 minutes)",
		Long: `Run six replicas of a web application behind Rubato, and six more behind each of several
configurations of HAProxy and nginx: common ones, and ones tuned by hand. All get the same requests at the same
time. The replicas wait instead of computing, so that one machine can play all of them.

Rubato runs as separate daemons with their defaults, and starts untrained. It is told the replicas' capacity,
their hardware classes and the header that names the customer. The verdict is against the best proxy.

The workload "spike" runs only if --only names it, and is not in the chart. Its callers hang up and retry. It
counts successes during a spike of half the duration, and up to 30 s after it.

At least one of haproxy and nginx must be installed, and this machine must be able to isolate functions.`,
		Example: "  rubato bench proxies\n  rubato bench proxies --only routes,state --seeds 5 -o json",
		Args:    cobra.NoArgs,
	}
	validate := func() error { return errors.Join(o.Validate(), checkChart(chart)) }
	measure(cmd, &o.Progress, validate, func(ctx context.Context) (*bench.ProxiesResult, error) {
		r, err := bench.Proxies(ctx, o)
		if err == nil {
			writeChart(chart, r.WriteSVG, &r.Report)
		}
		return r, err
	})
	f := cmd.Flags()
	f.StringVar(&chart, "chart", "", "also write the mean latencies as a chart to this SVG file")
	f.StringSliceVar(&o.Only, "only", nil,
		"run only these workloads: "+strings.Join(bench.ProxyWorkloads(), ", ")+" (default: all but spike)")
	complete(cmd, "only", bench.ProxyWorkloads()...)
	f.DurationVar(&o.Duration, "duration", o.Duration, "measured time of each run, after a warm-up of up to 15 s")
	f.Uint64Var(&o.Seed, "seed", o.Seed, "random seed of the first run")
	f.IntVar(&o.Seeds, "seeds", o.Seeds, "runs of each workload, with consecutive seeds")
	f.Float64Var(&o.Rate, "rate", o.Rate, "multiplier for all arrival rates")
	return cmd
}

// checkChart fails before a long run if its chart could not be written afterwards.
func checkChart(file string) error {
	if file == "" {
		return nil
	}
	if dir, err := os.Stat(filepath.Dir(file)); err != nil || !dir.IsDir() || filepath.Ext(file) != ".svg" {
		return fmt.Errorf("--chart %s: want a file NAME.svg in an existing directory", file)
	}
	return nil
}

// writeChart draws into the file, if one is named. A failure becomes a note: an error would lose minutes of results.
func writeChart(file string, draw func(io.Writer) error, r *bench.Report) {
	if file == "" {
		return
	}
	var svg bytes.Buffer
	if err := cmp.Or(draw(&svg), os.WriteFile(file, svg.Bytes(), 0o666)); err != nil {
		r.Note("The chart was not written: %v.", err)
	}
}

func newBenchSandbox() *cobra.Command {
	o := bench.DefaultSandboxOptions()
	cmd := &cobra.Command{
		Use: "sandbox", Short: "Measure sandbox start time, call latency and density",
		Long: `Start small functions as a node does, with and without isolation. Measure a cold start (the code
must be unpacked or compiled), a prepared start (it already is), and a call to the warm sandbox. Times are
medians.

Python and Node.js also start a large package: 3,000 modules, of which the handler imports 300, with an
environment variable. It gets a quarter of the starts. "changed" is its first start after a one-line change.

Sandboxes per GiB counts idle sandboxes, using the node's memory accounting.`,
		Example: "  rubato bench sandbox\n  rubato bench sandbox --starts 100 -o json",
		Args:    cobra.NoArgs,
	}
	measure(cmd, &o.Progress, o.Validate,
		func(ctx context.Context) (*bench.Report, error) { return bench.Sandbox(ctx, o) })
	cmd.Flags().IntVar(&o.Starts, "starts", o.Starts, "starts per function and mode")
	return cmd
}

func newBenchSwarm() *cobra.Command {
	o := bench.DefaultSwarmOptions()
	var url string
	cmd := &cobra.Command{
		Use: "swarm", Short: "Load-test zones with thousands of nodes",
		Long: `Start a cluster with one process per daemon and default settings, then connect many lightweight
nodes at once. These nodes run no functions but send the same messages as real ones.

The report shows the time until all nodes are registered, CPU and memory per daemon, traffic, and call latency
in three phases: steady state, while an operator lists all nodes, and after a zone's leader is killed. It
notes when this machine was the bottleneck.

It also shows the time that the leader's loop spends per call and per node, and computes the zone's limit from them.
A provider's nodes are full of idle sandboxes, which --functions and --sandboxes model. With --virtual, only the
loop is measured, in virtual time, which allows loads that one machine cannot generate.

With --siblings, the zones form one region with home zones. The run then adds a deployment, an operator's commands,
a merge of the zones' models and a lost zone. It fails if a node is lost, or if a call fails that the lost zone
had not been sent.`,
		Example: "  rubato bench swarm --nodes 1000\n  rubato bench swarm --nodes 2000 --objects 2000 -o json\n" +
			"  rubato bench swarm --nodes 1000 --zones 100\n" +
			"  rubato bench swarm --virtual --nodes 100 --functions 10000 --sandboxes 100",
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
	f.IntVar(&o.Nodes, "nodes", o.Nodes, "total number of nodes")
	f.IntVar(&o.Zones, "zones", o.Zones, "number of zones, each with one scheduler; the first also has a standby")
	f.IntVar(&o.Objects, "objects", o.Objects, "cached objects per node")
	f.IntVar(&o.Functions, "functions", o.Functions, "functions to call; their popularity follows Zipf's law")
	f.IntVar(&o.Tenants, "tenants", o.Tenants, "tenants that own the functions")
	f.IntVar(&o.Sandboxes, "sandboxes", o.Sandboxes, "idle sandboxes that fill each node's memory (0: empty nodes)")
	f.IntVar(&o.Queue, "queue", o.Queue, "calls to keep waiting; calls then run for so long that --rate fills all slots")
	f.BoolVar(&o.Siblings, "siblings", o.Siblings, "run the zones as one region, and check that it survives failures")
	f.BoolVar(&o.Virtual, "virtual", o.Virtual, "measure only the leader's loop, in virtual time")
	f.DurationVar(&o.Heartbeat, "heartbeat", o.Heartbeat, "heartbeat interval of the nodes, as in node.heartbeat")
	f.Float64Var(&o.Rate, "rate", o.Rate, "total calls per second")
	f.DurationVar(&o.PhaseDuration, "for", o.PhaseDuration, "duration of each phase")
	f.StringVar(&url, "join", "", "run only the nodes, connected to this NATS server")
	f.Lookup("join").Hidden = true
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
	if err != nil && !errors.Is(err, bench.ErrFailedRun) {
		return err
	}
	if output == "json" {
		return errors.Join(err, writeJSON(cmd.OutOrStdout(), r))
	}
	return errors.Join(err, r.WriteText(cmd.OutOrStdout()))
}
