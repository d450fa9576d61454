package main

import (
	"fmt"

	"github.com/spf13/cobra"
)

// linuxCommands returns what other systems have in place of the commands that need Linux. Each fails with one line,
// whatever its arguments are.
func linuxCommands() (cmds []*cobra.Command) {
	for _, c := range [][2]string{
		{"up", "Start a local cluster in one process"},
		{"init", "Generate configuration and certificates for a cluster"},
		{"site", "Run all of this machine's daemons in one process"},
		{"revoke", "Lock a lost site or machine out of the cluster"},
		{"backup", "Back up a cluster's functions, objects and keys to a file"},
		{"restore", "Restore a backup into a running cluster"},
		{"demo", "Compare four policies on a live cluster"},
		{"bench", "Run benchmarks on this machine"},
		{"lab", "Run experiments and benchmarks for Rubato's developers"},
		{"global", "Run a coordinator"},
		{"zone", "Run a zone scheduler and its gateway"},
		{"node", "Run a node, which executes functions for a zone"},
	} {
		cmds = append(cmds, &cobra.Command{
			Use: c[0], Short: c[1] + " (needs Linux)", DisableFlagParsing: true,
			RunE: func(cmd *cobra.Command, _ []string) error {
				return fmt.Errorf("%q needs Linux: run it in WSL 2, in a VM or on another machine", cmd.CommandPath())
			},
		})
	}
	return cmds
}
