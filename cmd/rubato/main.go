// Command rubato is the command line of Rubato. It starts a cluster, deploys and calls functions, shows decisions of
// the scheduler, and runs the simulator.
package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"github.com/rubato-faas/rubato/internal/base/console"
	"github.com/rubato-faas/rubato/internal/base/ops"
)

func main() {
	if code, done := serveOrSupervise(); done {
		os.Exit(code)
	}
	os.Exit(run(context.Background(), os.Args[1:], os.Getenv, os.Stdin, os.Stdout, os.Stderr))
}

// run executes a command line and returns the exit code: 0 for success, 1 for an error, 2 for wrong usage, 3 if the
// called function failed. Arguments, environment and streams are parameters, so that tests can run many command lines
// at once.
func run(
	ctx context.Context, args []string, getenv func(string) string, stdin io.Reader, stdout, stderr io.Writer,
) int {
	soft, hard, stop := ops.SignalContext(ctx)
	defer stop()
	stdout, endOut := console.Escape(stdout)
	defer endOut()
	stderr, endErr := console.Escape(stderr)
	defer endErr()
	root := newRoot(getenv)
	root.SetArgs(args)
	root.SetIn(stdin)
	root.SetOut(stdout)
	root.SetErr(stderr)
	strict(root) // after the streams are set, because cobra's completion command keeps the stream that it finds here
	done := make(chan error, 1)
	go func() { done <- root.ExecuteContext(soft) }()
	var err error
	select {
	case err = <-done:
	case <-hard.Done():
		err = fmt.Errorf("forced shutdown on second signal")
	}
	if err == nil {
		return 0
	}
	fmt.Fprintf(stderr, "rubato: %s\n", failure(err))
	return exitCode(err)
}

func newRoot(getenv func(string) string) *cobra.Command {
	root := &cobra.Command{
		Use:   "rubato",
		Short: "A predictive delay scheduler for serverless functions",
		Long: `Rubato runs serverless functions on your own machines. It predicts the latency of each call on
every node. If a busy node is expected to respond clearly sooner than a free one, and the deadline allows it,
the call waits for that node.

Run "rubato up" to start a local cluster, or "rubato demo" to compare scheduling policies (about 80 seconds).

Exit codes: 0 success, 1 error, 2 usage error (unknown command, invalid flag or argument), 3 the called
function failed.`,
		Example: "  rubato up\n  rubato deploy --example wordcount\n" +
			"  rubato put books/one.txt README.md\n  rubato invoke wordcount --input books/one.txt -v",
		Version:      ops.CurrentBuild().String(),
		SilenceUsage: true, SilenceErrors: true,
	}
	root.SetHelpFunc(help)
	root.AddCommand(newSim(), newVersion())
	addLinuxCommands(root, getenv)
	addClientCommands(root, getenv)
	each(root, useNumberSyntax)
	group(root)
	return root
}

// groupOnly marks commands that only have others below them. Alone, they print their help.
const groupOnly = "group"

// strict makes wrong usage of every command exit with 2. By default, cobra treats it like any other error. For an
// unknown name below a command group, it even prints help and exits with 0.
func strict(root *cobra.Command) {
	root.SetFlagErrorFunc(func(cmd *cobra.Command, err error) error {
		return usage(
			"%v (see %s --help)", err, cmd.CommandPath(),
		)
	})
	root.InitDefaultHelpCmd()
	root.InitDefaultCompletionCmd()
	each(root, func(cmd *cobra.Command) {
		switch {
		case cmd.HasSubCommands() && !cmd.Runnable():
			cmd.Args, cmd.RunE = known, func(cmd *cobra.Command, _ []string) error { return cmd.Help() }
			cmd.Annotations = map[string]string{groupOnly: ""}
		case cmd.Name() == "help":
			cmd.Args = topic
		case cmd.Args != nil:
			cmd.Args = args(cmd.Args)
		}
	})
}

// each calls f for a command and for all commands below it.
func each(cmd *cobra.Command, f func(*cobra.Command)) {
	f(cmd)
	for _, sub := range cmd.Commands() {
		each(sub, f)
	}
}

// args wraps an argument check of cobra, so that it fails with errUsage and shows which arguments the command takes. A
// check of our own says more, and returns errUsage itself.
func args(check cobra.PositionalArgs) cobra.PositionalArgs {
	return func(cmd *cobra.Command, a []string) error {
		err := check(cmd, a)
		if err == nil || errors.Is(err, errUsage) {
			return err
		}
		return usage("want %q, got %q (see %s --help)", strings.TrimSuffix(cmd.UseLine(), " [flags]"),
			strings.Join(append([]string{cmd.CommandPath()}, a...), " "), cmd.CommandPath())
	}
}

// known rejects an unknown name below a command group.
func known(cmd *cobra.Command, a []string) error {
	if len(a) == 0 {
		return nil
	}
	hint := fmt.Sprintf("see %s --help", cmd.CommandPath())
	cmd.SuggestionsMinimumDistance = 2
	if len(a[0]) < 4 { // almost every short name is that close to another one
		cmd.SuggestionsMinimumDistance = 1
	}
	s := cmd.SuggestionsFor(a[0])
	if name := foreignCommands[a[0]]; name != "" && !cmd.HasParent() {
		s = []string{name}
	}
	if len(s) > 0 {
		hint = fmt.Sprintf("did you mean %s?", strings.Join(s, " or "))
	}
	return usage("unknown command %q for %q (%s)", a[0], cmd.CommandPath(), hint)
}

// topic rejects "help NAME" for a command that does not exist.
func topic(cmd *cobra.Command, a []string) error {
	found, rest, err := cmd.Root().Find(a)
	if err != nil {
		return usage("%v", err)
	}
	return known(found, rest)
}
