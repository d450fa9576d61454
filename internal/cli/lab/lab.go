// Package lab has the commands for developers of Rubato. They run the experiment plan, write docs/experiments, and
// benchmark the learner and the simulator. cmd/rubato adds them as `rubato lab`; nothing else depends on this package.
// The code that they run is in internal/sim and internal/bench.
package lab

import (
	"context"
	"io"

	"github.com/spf13/cobra"

	"github.com/rubato-faas/rubato/internal/bench"
)

// Host is what these commands share with the other commands of the program.
type Host struct {
	// Usage makes the error of a wrong flag or argument.
	Usage func(format string, args ...any) error
	// Complete offers values for a flag.
	Complete func(cmd *cobra.Command, flag string, values ...string)
	// Progress shows on w what show receives, until done is called.
	Progress func(w io.Writer) (show bench.Progress, done func(ok bool))
	// Measure makes cmd a benchmark with the flag -o. It validates the options, sets *progress, calls run, and prints
	// the report.
	Measure func(cmd *cobra.Command, progress *bench.Progress, validate func() error,
		run func(context.Context) (*bench.Report, error))
	// BeforeSimulation tunes the process for a simulation.
	BeforeSimulation func()
	// Functions is the directory with the built example functions, Policies the names of all policies.
	Functions string
	Policies  []string
}

// Add adds the group `lab` to root.
func Add(root *cobra.Command, h Host) {
	group := &cobra.Command{
		Use: "lab", Short: "Run experiments and benchmarks for Rubato's developers",
		Long: `Run the experiments behind docs/experiments, and benchmarks of the learner and the simulator.
These commands are for developers of Rubato.`,
		Example: "  rubato lab learn\n  rubato lab experiments docs/experiments.yaml --short --out /tmp/pages",
	}
	root.AddCommand(group)
	for _, command := range []func(Host) *cobra.Command{
		newExperiments, newLearn, newScore, newBound, newFederate, newSim, newSimVsLive,
	} {
		group.AddCommand(command(h))
	}
}
