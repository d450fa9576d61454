package main

import (
	"regexp"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/rubato-faas/rubato/internal/base/duration"
)

// decimal is an integer flag for which 010 is ten. pflag reads it as octal.
type decimal struct{ pflag.Value }

var leadingZeros = regexp.MustCompile(`^([+-]?)0[0_]*(\d)`)

func (d decimal) Set(s string) error { return d.Value.Set(leadingZeros.ReplaceAllString(s, "$1$2")) }

// useNumberSyntax makes the integer flags of a command decimal, and lets its duration flags accept days.
func useNumberSyntax(cmd *cobra.Command) {
	cmd.Flags().VisitAll(func(f *pflag.Flag) {
		switch strings.TrimPrefix(f.Value.Type(), "u") {
		case "int", "int64":
			f.Value = decimal{f.Value}
		case "duration":
			f.Value = duration.Flag{Value: f.Value}
		}
	})
}
