package main

import (
	"regexp"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// decimal is an integer flag for which 010 is ten. pflag reads it as octal.
type decimal struct{ pflag.Value }

var leadingZeros = regexp.MustCompile(`^([+-]?)0[0_]*(\d)`)

func (d decimal) Set(s string) error { return d.Value.Set(leadingZeros.ReplaceAllString(s, "$1$2")) }

// useDecimal makes the integer flags of a command decimal.
func useDecimal(cmd *cobra.Command) {
	cmd.Flags().VisitAll(func(f *pflag.Flag) {
		if kind := strings.TrimPrefix(f.Value.Type(), "u"); kind == "int" || kind == "int64" {
			f.Value = decimal{f.Value}
		}
	})
}
