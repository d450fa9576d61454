package main

import (
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/rubato-faas/rubato/examples/functions"
	"github.com/rubato-faas/rubato/internal/cli/build"
)

func newExamples() *cobra.Command {
	var output string
	cmd := &cobra.Command{
		Use: "examples", Short: "List the built-in example functions", Args: cobra.NoArgs,
		Long: `List the functions that "rubato deploy --example NAME" can deploy, with a sample call for each.
KEY stands for an object uploaded with "rubato put KEY FILE".`,
		Example: "  rubato examples\n  rubato deploy --example sleep\n  rubato invoke sleep '{\"ms\": 100}'",
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := checkOutput(output); err != nil {
				return err
			}
			specs, err := functions.List()
			if err != nil {
				return err
			}
			return show(cmd, output, specs, "EXAMPLE\tCALL\tWHAT IT DOES", func(row func(...any)) {
				for _, s := range specs {
					row(s.Name, exampleCall(&s, s.Name), s.Description)
				}
			})
		},
	}
	addOutput(cmd, &output)
	return cmd
}

// exampleCall returns the command that calls an example function, which can be deployed under another name.
func exampleCall(s *functions.Spec, name string) string {
	return strings.TrimSpace("rubato invoke " + name + " " + s.Call)
}

// minExampleMB is the least memory limit of a built-in example. It runs as this whole program, which needs more than
// the example's own module.
const minExampleMB = 64

func findExample(name string) (e build.Example, err error) {
	s, err := functions.Find(name)
	if err != nil {
		return e, err
	}
	e.Name, e.Script, e.MemoryMB = s.Name, s.Script(), max(s.MemoryMB, minExampleMB)
	e.Timeout = time.Duration(s.TimeoutMs) * time.Millisecond
	e.Objective.Deadline = time.Duration(s.ObjectiveDeadlineMs) * time.Millisecond
	e.Usage = func(name string) string {
		if strings.Contains(s.Call, "KEY") {
			return "call it with " + exampleCall(&s, name) + " (upload an input with rubato put KEY FILE)"
		}
		return "call it with " + exampleCall(&s, name)
	}
	return e, nil
}

// exampleNames completes --example.
func exampleNames() (names []string) {
	specs, _ := functions.List() // a test reads the list
	for _, s := range specs {
		names = append(names, cobra.CompletionWithDesc(s.Name, s.Description))
	}
	return names
}
