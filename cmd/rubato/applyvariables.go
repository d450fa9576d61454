package main

import (
	"io"
	"slices"

	"github.com/spf13/cobra"

	"github.com/rubato-faas/rubato/internal/cli/manifest"
)

// variableFlags set the variables that an application's file declares.
type variableFlags struct{ args, files []string }

func (v *variableFlags) add(cmd *cobra.Command) {
	cmd.Flags().StringArrayVar(&v.args, "var", nil,
		"value of a variable that the file declares, as NAME=VALUE; overrides --var-file (repeatable)")
	cmd.Flags().StringArrayVar(&v.files, "var-file", nil,
		"file with a NAME=VALUE on each line, as for deploy --env-file (repeatable; -: standard input)")
}

// read returns the values for the application in this file. A later one replaces an earlier one.
func (v *variableFlags) read(stdin io.Reader, file string) (map[string]manifest.Value, error) {
	if file == stdio && slices.Contains(v.files, stdio) {
		return nil, usage("only one of --file and --var-file can read standard input")
	}
	values := map[string]manifest.Value{}
	add := func(source string, files, args []string) error {
		found, err := assignments("--var", stdin, files, args)
		for name, text := range found {
			values[name] = manifest.Value{Text: text, Source: source}
		}
		return err
	}
	for _, path := range v.files {
		if err := add("--var-file "+path, []string{path}, nil); err != nil {
			return nil, err
		}
	}
	return values, add("--var", nil, v.args)
}
