package main

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/rubato-faas/rubato/internal/ops"
)

func newVersion() *cobra.Command {
	var output string
	cmd := &cobra.Command{
		Use: "version", Short: "Show the version of this program", Args: cobra.NoArgs,
		Long: `version shows the version of this program, the revision of its source, and the Go toolchain that built it.
It prints the same line as rubato --version.`,
		Example: "  rubato version\n  rubato version -o json",
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := checkOutput(output); err != nil {
				return err
			}
			b := ops.CurrentBuild()
			return showText(cmd, output, b, fmt.Sprintf("rubato version %s\n", b)) // the same text as cobra's --version
		},
	}
	addOutput(cmd, &output)
	return cmd
}
