package main

import (
	"io"
	"os"

	"github.com/spf13/cobra"
)

// stdio is the file name for standard input or standard output. "./-" names a file.
const stdio = "-"

// readFile reads a file, or stdin if name is stdio.
func readFile(stdin io.Reader, name string) ([]byte, error) {
	if name == stdio {
		return io.ReadAll(stdin)
	}
	return os.ReadFile(name)
}

// takeStdout returns standard output for a command that writes a file to it. What the command prints afterwards, such
// as its summary, goes to standard error.
func takeStdout(cmd *cobra.Command) io.Writer {
	stdout := cmd.OutOrStdout()
	cmd.SetOut(cmd.ErrOrStderr())
	return stdout
}
