package main

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"runtime/debug"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"go.yaml.in/yaml/v3"

	"github.com/rubato-faas/rubato/internal/sim/scenario"
)

func newSim() *cobra.Command {
	cmd := &cobra.Command{
		Use: "sim", Short: "Simulate a cluster and its workload in virtual time",
		Long: `Run the production scheduler, node and learner code in virtual time, without a cluster or
network. A scenario file describes the cluster and the workload (see docs/reference/scenarios.md). Runs are
deterministic for a given scenario, policy and seed.`,
		Example: "  rubato sim run scenarios/small.yaml\n" +
			"  rubato sim compare scenarios/mixed.yaml --policies rubato,least-loaded",
	}
	cmd.PersistentPreRun = func(*cobra.Command, []string) { reduceGC() }
	cmd.AddCommand(newSimRun(), newSimCompare())
	return cmd
}

// reduceGC makes garbage collection rarer, unless GOGC is set: the heap may grow to four times the memory in use,
// instead of twice. This makes simulations 5-8 % faster. They need little memory.
func reduceGC() {
	if os.Getenv("GOGC") == "" {
		debug.SetGCPercent(300)
	}
}

// traceFlags select a recorded workload that replaces the scenario's own.
type traceFlags struct {
	azure2019, azure2021, faasrail, csv string
	minute                              int
	window                              time.Duration
}

func (t *traceFlags) add(cmd *cobra.Command) {
	f := cmd.Flags()
	f.StringVar(&t.azure2019, "azure2019", "",
		"replace the workload with the Azure 2019 trace in this directory (first day)")
	f.IntVar(&t.minute, "minute", 0, "with --azure2019: minute of the day to start at")
	f.StringVar(&t.azure2021, "azure2021", "", "replace the workload with the Azure 2021 trace in this file")
	f.StringVar(&t.faasrail, "faasrail", "",
		"replace the workload with the FaaSRail load specification in this file")
	f.DurationVar(&t.window, "window", time.Minute, "with --faasrail: time window of one column")
	f.StringVar(&t.csv, "csv", "",
		"replace the workload with the calls in this CSV file: at_ms,function,exec_ms[,input_bytes]")
}

// chosen counts the selected traces.
func (t *traceFlags) chosen() int {
	n := 0
	for _, name := range []string{t.azure2019, t.azure2021, t.faasrail, t.csv} {
		if name != "" {
			n++
		}
	}
	return n
}

// apply puts the selected trace, if any, into the scenario.
func (t *traceFlags) apply(s *scenario.Scenario) (*scenario.Scenario, error) {
	until := time.Duration(s.Duration)
	var trace *scenario.Trace
	var err error
	switch {
	case t.minute < 0 || t.minute > 1439:
		return nil, usage("--minute %d: want 0-1439", t.minute)
	case t.window < time.Millisecond:
		return nil, usage("--window %v: want at least 1ms", t.window)
	case t.azure2019 != "":
		if st, e := os.Stat(t.azure2019); e != nil || !st.IsDir() {
			return nil, usage("--azure2019 %q: want a directory with the files of one day", t.azure2019)
		}
		if trace, err = scenario.ReadAzure2019(os.DirFS(t.azure2019), t.minute, until, s.Seed); err != nil {
			err = fmt.Errorf("%s: %w", t.azure2019, err)
		}
	case t.azure2021 != "":
		trace, err = open(t.azure2021, func(r io.Reader) (*scenario.Trace,
			error) {
			return scenario.ReadAzure2021(r, until)
		})
	case t.faasrail != "":
		trace, err = open(t.faasrail,
			func(r io.Reader) (*scenario.Trace, error) { return scenario.ReadFaaSRail(r, t.window, until, s.Seed) })
	case t.csv != "":
		trace, err = open(t.csv, func(r io.Reader) (*scenario.Trace, error) { return scenario.ReadCSV(r, until) })
	default:
		return s, nil
	}
	late := err != nil && strings.Contains(err.Error(), "column at_ms:")
	if err == nil {
		late = len(trace.Calls) == 0
		s, err = s.WithTrace(trace)
	}
	if late && t.csv != "" {
		err = fmt.Errorf("%w; at_ms is relative to the start of the trace: subtract the time of the first call", err)
	}
	return s, err
}

// readWorld reads a scenario whose functions will be replaced, so it needs none.
func readWorld(r io.Reader) (*scenario.Scenario, error) {
	text, err := io.ReadAll(io.LimitReader(r, scenario.MaxScenarioBytes+1))
	if err != nil {
		return nil, err
	}
	var top map[string]any
	if yaml.Unmarshal(text, &top) == nil && len(top) > 0 && !bytes.HasPrefix(bytes.TrimSpace(text), []byte("{")) {
		_, listed := top["functions"]
		_, drawn := top["population"]
		if !listed && !drawn {
			text = append(text, "\nfunctions: [{name: replaced, run: 1ms, calls: {per_s: 1}}]\n"...)
		}
	}
	return scenario.Read(bytes.NewReader(text))
}

// simPolicies are examples for shell completion. fixed-delay takes any wait, like fixed-delay=250ms.
var simPolicies = append(slices.Clone(policies), "fixed-delay=100ms", "fixed-delay=400ms", "oracle", "laws")

// simFlags are the flags that all simulations share.
type simFlags struct {
	traces   traceFlags
	replay   string
	scenario string
	from     time.Duration
	seed     uint64
	duration time.Duration
	output   string
}

func (o *simFlags) add(cmd *cobra.Command) {
	cmd.Flags().StringVarP(&o.output, "output", "o", "table", "output format: table, json or csv")
	complete(cmd, "output", "table", "json", "csv")
	cmd.Flags().Uint64Var(&o.seed, "seed", 0, "seed of the first run (0: the scenario's seed)")
	cmd.Flags().DurationVar(&o.duration, "duration", 0,
		"virtual time during which calls arrive (0: the scenario's duration)")
	cmd.Flags().StringVar(&o.replay, "replay", "",
		"replay this `file` from rubato record instead of a scenario")
	cmd.Flags().StringVar(&o.scenario, "scenario", "",
		"with --replay: use the zones and nodes of this scenario instead of the recorded ones")
	cmd.Flags().DurationVar(&o.from, "from", 0, "with --replay: start at this offset into the recording, such as 19h")
	o.traces.add(cmd)
}

func (o *simFlags) check() error {
	switch {
	case o.output != "table" && o.output != "json" && o.output != "csv":
		return usage("--output %q: want table, json or csv", o.output)
	case o.traces.chosen() > 1 || o.traces.chosen() == 1 && o.replay != "":
		return usage("use only one of --azure2019, --azure2021, --faasrail, --csv and --replay: a run has one workload")
	case o.scenario != "" && o.replay == "":
		return usage("--scenario requires --replay; to run a scenario, pass its file as an argument")
	case o.from < 0 || o.from > 0 && o.replay == "":
		return usage("--from %v: want 0 or more, together with --replay", o.from)
	case o.duration < 0 || o.duration > scenario.MaxDuration:
		return usage("--duration %v: want 0-%v", o.duration, scenario.MaxDuration)
	}
	return nil
}

// fileArgs checks the arguments: scenario files, or nothing with --replay.
func (o *simFlags) fileArgs(otherwise cobra.PositionalArgs) cobra.PositionalArgs {
	return func(cmd *cobra.Command, a []string) error {
		if o.replay == "" {
			return otherwise(cmd, a)
		}
		if len(a) > 0 {
			return usage("%q: --replay takes no scenario argument (use --scenario to replace the recorded zones and "+
				"nodes)", a)
		}
		return nil
	}
}

// loadAll reads the scenarios, or the recording of --replay, and reports all errors.
func (o *simFlags) loadAll(files []string) ([]*scenario.Scenario, error) {
	if o.replay != "" {
		s, err := o.loadReplay()
		return []*scenario.Scenario{s}, err
	}
	var all []*scenario.Scenario
	var errs []error
	for _, name := range files {
		s, err := o.load(name)
		errs = append(errs, err)
		all = append(all, s)
	}
	return all, errors.Join(errs...)
}

func (o *simFlags) loadReplay() (*scenario.Scenario, error) {
	rec, err := open(o.replay, func(r io.Reader) (*scenario.Record, error) { return scenario.ReadRecord(r, o.from) })
	if err != nil {
		return nil, err
	}
	s, err := rec.Replay()
	if err != nil {
		return nil, fmt.Errorf("%s: %w", o.replay, err)
	}
	if o.scenario != "" {
		world, err := open(o.scenario, readWorld)
		if err == nil {
			s, err = world.WithReplay(s)
		}
		if err != nil {
			return nil, err
		}
	}
	if o.duration > 0 {
		if s, err = s.Until(o.duration); err != nil {
			return nil, err
		}
	}
	return s, nil
}

// first returns the seed of the first run. It does not change the scenario's own seed, which determines how functions
// of a group differ. So a seed gives the same run in every command.
func (o *simFlags) first(s *scenario.Scenario) uint64 { return cmp.Or(o.seed, s.Seed) }

// open reads a file. Errors name the file.
func open[T any](name string, read func(io.Reader) (T, error)) (T, error) {
	var zero T
	f, err := os.Open(name)
	if err != nil {
		return zero, err
	}
	defer func() { _ = f.Close() }()
	v, err := read(f)
	if err != nil {
		return zero, fmt.Errorf("%s: %w", name, err)
	}
	return v, nil
}

// load reads a scenario and applies the flags.
func (o *simFlags) load(name string) (*scenario.Scenario, error) {
	read := scenario.Read
	if o.traces.chosen() > 0 {
		read = readWorld
	}
	s, err := open(name, read)
	if err != nil {
		return nil, err
	}
	if o.duration > 0 {
		s.Duration = scenario.Duration(o.duration)
		if s.Warmup >= s.Duration {
			return nil, usage("--duration %v: want more than the scenario's warm-up of %v", o.duration, time.Duration(s.Warmup))
		}
	}
	return o.traces.apply(s)
}

func (o *simFlags) write(w io.Writer, results []*scenario.Result) error {
	switch o.output {
	case "json":
		return writeJSON(w, struct {
			Results []*scenario.Result `json:"results"`
		}{results})
	case "csv":
		return scenario.WriteCSV(w, results)
	}
	return scenario.WriteText(w, results)
}

func newSimRun() *cobra.Command {
	var o simFlags
	var policy string
	var costs bool
	cmd := &cobra.Command{
		Use: "run SCENARIO...", Short: "Run each scenario once",
		Long: `Simulate each scenario once, and print the latencies and errors that callers see, in total and
per function. The same scenario, policy and seed give the same result and trace hash.`,
		Example: "  rubato sim run scenarios/*.yaml\n" +
			"  rubato sim run scenarios/small.yaml --policy least-loaded --seed 7 -o json\n" +
			"  rubato sim run scenarios/mixed.yaml --faasrail spec.csv\n" +
			"  rubato sim run --replay yesterday.jsonl.gz --policy least-loaded",
		Args: o.fileArgs(cobra.MinimumNArgs(1)),
		RunE: func(cmd *cobra.Command, files []string) error {
			if err := o.check(); err != nil {
				return err
			}
			all, err := o.loadAll(files)
			if err != nil {
				return err
			}
			var results []*scenario.Result
			for _, s := range all {
				p, err := scenario.ParsePolicy(cmp.Or(policy, s.Policy))
				if err != nil {
					return usage("--policy: %v", err)
				}
				if costs {
					s.MeasureCosts()
				}
				r, err := compareShown(cmd, s, []scenario.Policy{p}, []uint64{o.first(s)})
				if err != nil {
					return err
				}
				results = append(results, r)
			}
			return o.write(cmd.OutOrStdout(), results)
		},
	}
	o.add(cmd)
	cmd.Flags().StringVar(&policy, "policy", "",
		"scheduling policy (default: the scenario's); oracle is rubato with each call's true run time, and laws is "+
			"rubato with the true distributions")
	cmd.Flags().BoolVar(&costs, "costs", false,
		"also report memory, traffic between zones, and the time that leaders and coordinator need on this machine")
	complete(cmd, "policy", simPolicies...)
	return cmd
}

func newSimCompare() *cobra.Command {
	var o simFlags
	var policies []string
	var seeds int
	var plots, format string
	cmd := &cobra.Command{
		Use: "compare SCENARIO...", Short: "Compare policies on the same calls across several seeds",
		Long: `Run each scenario under every policy and seed. For a given seed, all policies get the same calls
with the same random run times; only cold starts and message latencies can differ. Results are means across
seeds with 95% confidence intervals (Student's t). Differences between policies are paired by seed.`,
		Example: "  rubato sim compare scenarios/mixed.yaml\n  rubato sim compare scenarios/{light,mixed}.yaml -o csv\n" +
			"  rubato sim compare scenarios/data-heavy.yaml --seeds 20 --plot plots\n" +
			"  rubato sim compare --replay yesterday.jsonl.gz --seeds 3",
		Args: o.fileArgs(cobra.MinimumNArgs(1)),
		RunE: func(cmd *cobra.Command, a []string) error {
			if err := o.check(); err != nil {
				return err
			}
			if seeds < 1 || seeds > 10000 {
				return usage("--seeds %d: want 1-10000", seeds)
			}
			if !slices.Contains(scenario.PlotFormats, format) {
				return usage("--plot-format %q: want %s", format, strings.Join(scenario.PlotFormats, " or "))
			}
			var ps []scenario.Policy
			for _, name := range policies {
				p, err := scenario.ParsePolicy(strings.TrimSpace(name))
				if err != nil {
					return usage("--policies: %v", err)
				}
				ps = append(ps, p)
			}
			all, err := o.loadAll(a)
			if err != nil {
				return err
			}
			names := map[string]bool{}
			for _, s := range all {
				if names[s.Name] {
					return usage("two scenarios are named %q: rename one so that their results are distinguishable",
						s.Name)
				}
				names[s.Name] = true
			}
			var results []*scenario.Result
			for _, s := range all {
				var list []uint64
				for i := range seeds {
					list = append(list, o.first(s)+uint64(i))
				}
				r, err := compareShown(cmd, s, ps, list)
				if err != nil {
					return err
				}
				if plots != "" {
					if err := os.MkdirAll(plots, 0o777); err != nil {
						return err
					}
					if err := scenario.Plots(r,
						func(name string) (io.WriteCloser, error) { return os.Create(filepath.Join(plots, name)) }, format); err != nil {
						return err
					}
				}
				results = append(results, r)
			}
			return o.write(cmd.OutOrStdout(), results)
		},
	}
	o.add(cmd)
	cmd.Flags().StringSliceVar(&policies, "policies",
		[]string{"rubato", "least-loaded", "round-robin", "fixed-delay=100ms", "fixed-delay=400ms", "oracle"},
		"policies to compare; the first is the reference")
	complete(cmd, "policies", simPolicies...)
	cmd.Flags().IntVar(&seeds, "seeds", 10, "number of seeds, starting at --seed")
	cmd.Flags().StringVar(&plots, "plot", "", "also write charts to this directory")
	cmd.Flags().StringVar(&format, "plot-format", scenario.PlotFormats[0],
		"chart format: "+strings.Join(scenario.PlotFormats, " or "))
	complete(cmd, "plot-format", scenario.PlotFormats...)
	_ = cmd.MarkFlagDirname("plot") // the flag exists
	return cmd
}

// compareShown runs a comparison and shows its progress on standard error.
func compareShown(cmd *cobra.Command, s *scenario.Scenario, policies []scenario.Policy,
	seeds []uint64) (*scenario.Result, error) {
	show, done := showProgress(cmd.ErrOrStderr())
	r, err := scenario.Compare(cmd.Context(), s, policies, seeds, show)
	done(err == nil)
	return r, err
}
