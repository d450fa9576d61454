package main

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/rubato-faas/rubato/internal/base/console"
	"github.com/rubato-faas/rubato/internal/cli/deploy"
	"github.com/rubato-faas/rubato/internal/cli/manifest"
)

func newApply(g *globals) *cobra.Command {
	var o planFlags
	var keepAliases bool
	var source deploy.Source
	var staging deploy.Staging
	var prune, schema bool
	cmd := &cobra.Command{
		Use: "apply [-f FILE]", Short: "Make functions, schedules and sources match a file", Args: cobra.NoArgs,
		Long: `Deploy an application that one YAML file describes. A function's keys are the flags of "rubato
deploy", and path is its code. Paths are relative to the file.

  app: shop
  functions:
    charge:
      path: ./charge
      memory: 256MB
      secret: PAYMENT_KEY
      retries: 2
  schedules:
    nightly:
      cron: "0 3 * * *"
      function: charge
  sources:
    orders:
      broker: events
      topic: orders
      function: charge

A top-level "variables" block declares names with their defaults, and ${NAME} in a value stands for one. A name
without a default is required. --var and --var-file set them. A top-level "rollout" block can have the keys
waves, bake, atomic, slow-margin and ignore-zone, which are the defaults of those flags.

The command validates the file, prints its plan and, on a terminal, asks for confirmation. Settings that the
file does not name are reset to their defaults. Nothing is deleted without --prune. After a failure, run it
again to complete the plan. "rubato rollback --app APP" undoes it. --timeout applies to each step.`,
		Example: "  rubato apply -f app.yaml\n  rubato apply --dry-run\n  rubato apply --prune --yes\n" +
			"  rubato apply --var-file production.env --var MEMORY=1GB\n  rubato apply --schema >app.schema.json",
		RunE: func(cmd *cobra.Command, _ []string) error {
			if schema {
				return printSchema(cmd.OutOrStdout())
			}
			source.Default = !cmd.Flags().Changed("file")
			return o.run(cmd, g, func(a *deploy.Applier) (*manifest.Plan, error) {
				a.Staging = staging
				a.KeepAliases = keepAliases
				return a.Apply(cmd.Context(), source, prune)
			})
		},
	}
	fl := cmd.Flags()
	fl.StringVarP(&source.File, "file", "f", deploy.AppFile,
		"the application's file, or its directory (-: standard input)")
	fl.BoolVar(&o.dryRun, "dry-run", false, "print the plan and change nothing")
	fl.BoolVarP(&o.yes, "yes", "y", false, "do not ask for confirmation")
	fl.BoolVar(&schema, "schema", false, "print the file's JSON Schema, for editors")
	addApplicationFlags(cmd, &source, &prune, "repeatable; -: standard input")
	addWaveFlags(cmd, &staging)
	addKeepAliases(cmd, &keepAliases)
	addNoCheck(cmd, &o.noCheck)
	return cmd
}

// addApplicationFlags adds those that apply and dev share. files ends the help of --var-file.
func addApplicationFlags(cmd *cobra.Command, s *deploy.Source, prune *bool, files string) {
	fl := cmd.Flags()
	fl.BoolVar(prune, "prune", false,
		"delete the application's functions, schedules and sources that are no longer in the file")
	fl.StringArrayVar(&s.Vars, "var", nil,
		"value of a variable that the file declares, as NAME=VALUE; overrides --var-file (repeatable)")
	fl.StringArrayVar(&s.VarFiles, "var-file", nil,
		"file with a NAME=VALUE on each line, as for deploy --env-file ("+files+")")
}

func printSchema(w io.Writer) error {
	schema, err := manifest.Schema()
	if err == nil {
		_, err = w.Write(schema)
	}
	return err
}

// planFlags are those of the commands that carry out a plan.
type planFlags struct{ dryRun, yes, noCheck bool }

// run prints the plan of do as text while it runs. With -o json, that goes to standard error, and the JSON follows.
func (o *planFlags) run(cmd *cobra.Command, g *globals, do func(*deploy.Applier) (*manifest.Plan, error)) error {
	d, err := g.deployer(cmd)
	if err != nil {
		return err
	}
	a := &deploy.Applier{
		Deployer: d, Out: cmd.OutOrStdout(), DryRun: o.dryRun, NoCheck: o.noCheck,
		Confirm: func() error { return o.confirm(cmd) },
	}
	if g.output == "json" {
		a.Out = cmd.ErrOrStderr()
	}
	plan, err := do(a)
	if plan != nil && g.output == "json" {
		err = errors.Join(err, writeJSON(cmd.OutOrStdout(), plan))
	}
	return err
}

// confirm asks the user, if there is one.
func (o *planFlags) confirm(cmd *cobra.Command) error {
	if in, ok := cmd.InOrStdin().(*os.File); o.yes || !ok || !console.IsTerminal(in) {
		return nil
	}
	return askConsent(cmd, "Apply this plan?")
}

// askConsent fails unless the user agrees on a terminal.
func askConsent(cmd *cobra.Command, question string) error {
	in, ok := cmd.InOrStdin().(*os.File)
	if !ok || !console.IsTerminal(in) {
		return usage("nothing was changed: confirm with --yes")
	}
	fmt.Fprint(cmd.ErrOrStderr(), question+" [y/N] ")
	if _, err := readable(cmd.Context(), in, math.MaxInt64); err != nil { // an interrupt does not abort a read
		return err
	}
	line, _ := bufio.NewReader(in).ReadString('\n') // an error is no consent
	if !slices.Contains([]string{"y", "yes"}, strings.ToLower(strings.TrimSpace(line))) {
		return errors.New("canceled; nothing was changed")
	}
	return nil
}
