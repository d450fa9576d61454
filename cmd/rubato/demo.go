//go:build linux

package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/rubato-faas/rubato/internal/base/ops"
	"github.com/rubato-faas/rubato/internal/bench"
	"github.com/rubato-faas/rubato/internal/cli/input"
)

// functionsDir returns the directory in which `make build` puts the example functions. It is next to this program.
func functionsDir() string {
	exe, err := os.Executable()
	if err != nil {
		return "functions"
	}
	return filepath.Join(filepath.Dir(exe), "functions")
}

// builtFunctions returns that directory if it exists. Without it, demos use the example functions in this program.
func builtFunctions() string {
	if _, err := os.Stat(functionsDir()); err != nil {
		return ""
	}
	return functionsDir()
}

func newDemo() *cobra.Command {
	o := bench.DefaultDemoOptions()
	var short, verbose bool
	var check, output, level, calls string
	cmd := &cobra.Command{
		Use:   "demo",
		Short: "Compare four policies on a live cluster (about 80 seconds)",
		Long: `Start a cluster in this process, with one zone for each policy: round-robin, least-loaded,
fixed-delay (with two different delays) and rubato. Send all of them the same calls at the same time, in four
scenes: slow imports, health checks behind reports, state per customer, and a control that must come out level.
In a fifth scene, edge sites choose between their own nodes and a data center behind a slow link. Each verdict
is against the best other policy.

Functions run in real sandboxes, but their expensive steps wait instead of computing. Health checks and reports
share emulated cores, and there least-loaded also runs with twice and four times the slots. Rubato starts untrained.
If other programs make the warm-up slow, the demo starts over up to twice, except with --short. On a machine
that is too busy or too slow, it completes, and labels its figures as unreliable.

The demo needs about 2 GB of memory, but no root privileges, network access or fixed port. It leaves no files
behind.`,
		Example: "  rubato demo\n  rubato demo -v --seed 2\n  rubato demo -o json > demo.json\n  rubato demo --short",
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) (failure error) {
			if check != "" {
				return checkDemo(cmd.InOrStdin(), cmd.OutOrStdout(), check)
			}
			if err := checkOutput(output); err != nil {
				return err
			}
			if err := o.Validate(); err != nil {
				return usage("%v", err)
			}
			if short {
				o.Duration, o.Retries = min(o.Duration, 12*time.Second), 0
			}
			var err error
			if o.Log, err = ops.NewLogger(cmd.ErrOrStderr(), level, "text"); err != nil {
				return usage("--log: %v", err)
			}
			if calls == input.Stdio {
				return usage("--calls -: want a file, because the results go to standard output")
			}
			if calls != "" {
				f, err := os.Create(calls)
				if err != nil {
					return err
				}
				defer func() { failure = errors.Join(failure, f.Close()) }()
				o.Calls = f
			}
			return runBenchmark(cmd, output, &o.Progress, func(ctx context.Context) (benchResult, error) {
				res, err := bench.Demo(ctx, o)
				if verbose {
					return detailed{res}, err
				}
				return res, err
			})
		},
	}
	addOutput(cmd, &output)
	f := cmd.Flags()
	f.StringVar(&level, "log", "error", "log level of the clusters (stderr): debug, info, warn or error")
	f.BoolVarP(&verbose, "verbose", "v", false,
		"print all policies, the conditions, the predictor and one explained call")
	f.StringVar(&o.Functions, "functions", builtFunctions(),
		"directory of built example functions; if empty, the built-in ones are used")
	f.DurationVar(&o.Duration, "duration", o.Duration, "measured time, after a warm-up of up to 15 s")
	f.Float64Var(&o.Rate, "rate", o.Rate, "multiplier for all arrival rates")
	f.Uint64Var(&o.Seed, "seed", o.Seed, "random seed for arrivals and other choices")
	f.StringSliceVar(&o.Only, "policies", nil,
		"run only these policies: "+strings.Join(bench.DemoPolicies(), ", ")+" (default: all)")
	f.StringVar(&calls, "calls", "", "also write every measured call to this CSV file")
	f.BoolVar(&short, "short", false, "measure for 12 seconds, too short for clear verdicts")
	complete(cmd, "policies", bench.DemoPolicies()...)
	complete(cmd, "log", logLevels...)
	f.StringVar(&check, "check", "",
		"instead of running, verify this output file of demo -o json: all calls succeeded and the merged model was "+
			"used")
	return cmd
}

// detailed is a result that prints its details.
type detailed struct{ *bench.DemoResult }

func (d detailed) WriteText(w io.Writer) error { return d.WriteDetails(w) }

// checkDemo checks what must be true for every demo, also for a short one.
func checkDemo(stdin io.Reader, w io.Writer, path string) error {
	b, err := input.File(stdin, path, input.MaxTextBytes)
	if err != nil {
		return err
	}
	var res bench.DemoResult
	if err := json.Unmarshal(b, &res); err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	var errs []error
	seen := map[string]bool{}
	for _, r := range res.Policies {
		seen[r.Policy] = true
		if r.Calls == 0 || r.Succeeded != r.Calls {
			errs = append(errs, fmt.Errorf("policy %s, function %s: %d of %d calls "+
				"succeeded", r.Policy, r.Function, r.Succeeded,
				r.Calls))
		}
	}
	for _, p := range bench.DemoPolicies() {
		if !seen[p] {
			errs = append(errs, fmt.Errorf("policy %s has no results", p))
		}
	}
	if res.Predictor.Samples == 0 || res.Predictor.MergedVersions == 0 {
		errs = append(errs, fmt.Errorf("%d samples learned, %d model versions merged: want at least one of each",
			res.Predictor.Samples,
			res.Predictor.MergedVersions))
	}
	if len(res.Predictor.Zones) < 2 {
		errs = append(errs, fmt.Errorf("%d zones have a model: want at least two", len(res.Predictor.Zones)))
	}
	for _, z := range res.Predictor.Zones {
		if z.Version == 0 || len(z.Trees) == 0 {
			errs = append(errs, fmt.Errorf("zone %s does not use a merged model", z.Zone))
		}
	}
	if res.Explain == "" {
		errs = append(errs, errors.New("the explanation of a call is missing"))
	}
	if err := errors.Join(errs...); err != nil {
		return err
	}
	_, err = fmt.Fprintf(w,
		"demo: all calls succeeded under every policy; %d samples, %d merged model versions, used in %d zones\n",
		res.Predictor.Samples, res.Predictor.MergedVersions, len(res.Predictor.Zones))
	return err
}
