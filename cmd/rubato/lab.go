//go:build linux

package main

import (
	"io"

	"github.com/spf13/cobra"

	"github.com/rubato-faas/rubato/internal/bench"
	"github.com/rubato-faas/rubato/internal/cli/lab"
)

// addLab adds the commands for developers of Rubato.
func addLab(root *cobra.Command) {
	progress := func(w io.Writer) (bench.Progress, func(ok bool)) { return showProgress(w) }
	lab.Add(root, lab.Host{
		Usage: usage, Complete: complete, Progress: progress, Measure: measure[*bench.Report],
		BeforeSimulation: reduceGC, Functions: functionsDir(), Policies: policies,
	})
}
