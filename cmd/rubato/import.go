package main

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"github.com/rubato-faas/rubato/internal/cli/deploy"
	"github.com/rubato-faas/rubato/internal/cli/importer"
)

func newImport() *cobra.Command {
	var o importer.Options
	var parameters []string
	var dryRun bool
	cmd := &cobra.Command{
		Use: "import FILE", Short: "Write an app.yaml from the files of AWS SAM, Wrangler or OpenLambda",
		Args: cobra.ExactArgs(1),
		Long: `Translate an AWS SAM template (YAML or JSON), a Worker's wrangler.toml or wrangler.jsonc, or
OpenLambda's ol.yaml into an app.yaml for "rubato apply", in the same directory. FILE can also be that
directory. The command needs no cluster, and never overwrites a file.

It translates functions, routes, environment variables, schedules, Kafka triggers and limits, and lists the
rest, authorizers first. It makes no function public, and writes neither NoEcho values nor disabled triggers.`,
		Example: "  rubato import template.yaml\n  rubato import template.yaml --parameter Stage=prod --dry-run\n" +
			"  rubato import ./resize/ol.yaml",
		RunE: func(cmd *cobra.Command, args []string) error {
			o.Parameters = map[string]string{}
			for _, p := range parameters {
				name, value, ok := strings.Cut(p, "=")
				if !ok {
					return usage("--parameter: want NAME=VALUE")
				}
				o.Parameters[name] = value
			}
			return runImport(cmd.OutOrStdout(), cmd.ErrOrStderr(), args[0], o, dryRun)
		},
	}
	fl := cmd.Flags()
	fl.StringVar(&o.App, "app", "", "name of the application (default: that of the directory)")
	fl.StringArrayVar(&parameters, "parameter", nil, "value of a template's parameter, as NAME=VALUE (repeatable)")
	fl.BoolVar(&dryRun, "dry-run", false, "print the file instead of writing it")
	return cmd
}

func runImport(stdout, stderr io.Writer, path string, o importer.Options, dryRun bool) error {
	source, err := importer.Find(path)
	if err != nil {
		return err
	}
	r, err := importer.Import(source, o)
	if err != nil {
		return err
	}
	list := ""
	if len(r.Untranslated) > 0 {
		list = "\nnot translated:\n  " + strings.Join(r.Untranslated, "\n  ")
	}
	if r.Content == nil {
		return fmt.Errorf("%s has no function that can be translated%s", source, list)
	}
	if dryRun {
		_, err := stdout.Write(r.Content)
		return err
	}
	target := filepath.Join(filepath.Dir(source), deploy.AppFile)
	if err := createFile(target, r.Content); errors.Is(err, fs.ErrExist) {
		return fmt.Errorf("%s exists: move it away, or print the translation with --dry-run", target)
	} else if err != nil {
		return err
	}
	fmt.Fprintf(stdout, "wrote %s\nfunctions: %s\n", target, strings.Join(r.Functions, ", "))
	if len(r.Schedules) > 0 {
		fmt.Fprintf(stdout, "schedules: %s\n", strings.Join(r.Schedules, ", "))
	}
	if len(r.Sources) > 0 {
		fmt.Fprintf(stdout, "sources: %s\n", strings.Join(r.Sources, ", "))
	}
	if list != "" {
		fmt.Fprintln(stderr, list)
	}
	fmt.Fprintln(stderr, "\nReview the file, then deploy it with rubato apply. No function is public.")
	return nil
}

// createFile writes a file that does not exist. After an error, it leaves none.
func createFile(name string, content []byte) error {
	f, err := os.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o666)
	if err != nil {
		return err
	}
	_, err = f.Write(content)
	if err = errors.Join(err, f.Close()); err != nil {
		return errors.Join(err, os.Remove(name))
	}
	return nil
}
