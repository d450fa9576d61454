//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/rubato-faas/rubato/internal/bench/testbed"
	"github.com/rubato-faas/rubato/zonesched/baseline"
)

func newBenchReal() *cobra.Command {
	o := testbed.DefaultOptions()
	o.WorkArgs = []string{"bench", "real", "--worker"}
	cmd := &cobra.Command{
		Use: "real", Short: "Compare policies on real functions and links (needs root)",
		Long: `Run functions that use SQLite, Pillow, pandas and boto3 on nodes with CPU quotas and shaped links,
with their data in MinIO. Each policy gets a new cluster and the same calls. Everything runs in private
namespaces without a route out, and is removed afterward.

One run takes about a minute, and the full comparison over six hours. Results are saved in --state, so an
interrupted command resumes. The command lists what this machine lacks. See docs/evidence/testbed.md.`,
		Example: "  rubato bench real --chart real.svg\n" +
			"  rubato bench real --scenes mix --policies rubato,fixed-delay=500ms --seeds 1",
		Args: cobra.NoArgs,
	}
	f := cmd.Flags()
	chart := f.String("chart", "", "also write the mean latencies as a chart to this SVG file")
	worker := f.Bool("worker", false, "run one trial inside the namespaces")
	f.Lookup("worker").Hidden = true
	addTestbedFlags(cmd, &o)
	validate := func() error { return errors.Join(o.Validate(), checkChart(*chart)) }
	measure(cmd, &o.Progress, validate, func(ctx context.Context) (*testbed.Result, error) {
		r, err := testbed.Compare(ctx, o)
		if err == nil {
			writeChart(*chart, r.WriteSVG, &r.Report)
		}
		return r, err
	})
	compare := cmd.RunE
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if *worker {
			return testbed.Work(cmd.Context(), cmd.InOrStdin(), cmd.OutOrStdout())
		}
		return compare(cmd, args)
	}
	return cmd
}

func addTestbedFlags(cmd *cobra.Command, o *testbed.Options) {
	f := cmd.Flags()
	f.StringSliceVar(&o.Scenes, "scenes", o.Scenes, "scenes to run")
	complete(cmd, "scenes", testbed.Scenes()...)
	f.StringSliceVar(&o.Policies, "policies", o.Policies,
		"policies, such as averages or fixed-delay=500ms; fixed-delay alone gets the best of --delays")
	complete(cmd, "policies", baseline.Names()...)
	f.DurationSliceVar(&o.Delays, "delays", o.Delays, "fixed delays to choose from")
	f.Uint64Var(&o.TuneSeed, "tune-seed", o.TuneSeed, "random seed on which each scene's delay is chosen")
	f.Uint64Var(&o.Seed, "seed", o.Seed, "random seed of the first run")
	f.IntVar(&o.Seeds, "seeds", o.Seeds, "runs of each policy, on consecutive seeds")
	f.IntVar(&o.RivalSeeds, "rival-seeds", o.RivalSeeds, "runs after which a rival stops if it is far behind the best")
	f.Float64Var(&o.Rate, "rate", 0, "jobs per second (default: the scene's)")
	f.Float64SliceVar(&o.Links, "links", nil, "`Mbit/s` of each node, or one value for all (default: the scene's)")
	f.Float64SliceVar(&o.Quotas, "quotas", o.Quotas, "CPU quota of each node, in `cores`")
	f.Lookup("quotas").DefValue = strings.ReplaceAll(fmt.Sprint(o.Quotas), " ", ",") // pflag prints six decimals
	f.IntVar(&o.Slots, "slots", o.Slots, "slots of each node")
	f.IntVar(&o.CacheMiB, "cache-mib", 0, "cache size of each node (default: the scene's)")
	f.IntVar(&o.MemoryMB, "memory-mb", 0, "memory of each node (default: the scene's)")
	f.DurationVar(&o.Warmup, "warmup", o.Warmup, "unmeasured load before each run, except in the scene deploy")
	f.DurationVar(&o.Duration, "duration", 0, "measured time of each run (default: 30s; 20s in the scene deploy)")
	f.DurationVar(&o.Timeout, "job-timeout", 0, "time until a job fails (default: 20s; 1m in the scene burst)")
	f.DurationVar(&o.PolicyTrial, "trial", 0, "also compare the policies in one run of this length, by a policy trial")
	f.DurationVar(&o.TrialPeriod, "trial-period", o.TrialPeriod, "period of that trial")
	f.StringVar(&o.Binary, "binary", "", "rubato binary for the cluster's daemons (default: this one)")
	f.StringVar(&o.MinIO, "minio", o.MinIO, "MinIO server binary")
	f.StringVar(&o.State, "state", "", "directory for generated data and results (default: ~/.cache/rubato/testbed)")
	f.BoolVar(&o.Fresh, "fresh", false, "measure again and replace saved results")
	f.BoolVar(&o.RedoInvalid, "redo-invalid", false, "measure again the saved runs during which the host was busy")
	f.StringVar(&o.Keep, "keep", "", "directory for each run's calls, explain records, recording and logs")
}
