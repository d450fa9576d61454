package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/client"
	"github.com/rubato-faas/rubato/internal/base/console"
	"github.com/rubato-faas/rubato/internal/base/cron"
	"github.com/rubato-faas/rubato/internal/cli/manifest"
)

// appFile is the file that apply reads by default, and in a directory.
const appFile = "app.yaml"

// applier is one run of "rubato apply" or "rubato rollback --app".
type applier struct {
	g                                   *globals
	file                                string
	dryRun, prune, yes, noCheck, schema bool
	variables                           variableFlags

	cmd    *cobra.Command
	client *client.Client
	builds map[string]*build // by function; none in a rollback
	state  *manifest.State   // of the last plan
}

func newApply(g *globals) *cobra.Command {
	a := &applier{g: g, builds: map[string]*build{}}
	cmd := &cobra.Command{
		Use: "apply [-f FILE]", Short: "Make functions and schedules match a file", Args: cobra.NoArgs,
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

A top-level "variables" block declares names with their defaults, and ${NAME} in a value stands for one. A name
without a default is required. --var and --var-file set them.

The command validates the file, prints its plan and, on a terminal, asks for confirmation. Settings that the
file does not name are reset to their defaults. Nothing is deleted without --prune. After a failure, run it
again to complete the plan. "rubato rollback --app APP" undoes it. --timeout applies to each step.`,
		Example: "  rubato apply -f app.yaml\n  rubato apply --dry-run\n  rubato apply --prune --yes\n" +
			"  rubato apply --var-file production.env --var MEMORY=1GB\n  rubato apply --schema >app.schema.json",
		RunE: func(cmd *cobra.Command, _ []string) error {
			a.cmd = cmd
			if a.schema {
				return printSchema(cmd.OutOrStdout(), g)
			}
			return a.run()
		},
	}
	fl := cmd.Flags()
	fl.StringVarP(&a.file, "file", "f", appFile, "the application's file, or its directory (-: standard input)")
	fl.BoolVar(&a.dryRun, "dry-run", false, "print the plan and change nothing")
	fl.BoolVar(&a.prune, "prune", false,
		"delete the application's functions and schedules that are no longer in the file")
	fl.BoolVarP(&a.yes, "yes", "y", false, "do not ask for confirmation")
	fl.BoolVar(&a.schema, "schema", false, "print the file's JSON Schema, for editors")
	a.variables.add(cmd)
	addNoCheck(cmd, &a.noCheck)
	return cmd
}

func printSchema(w io.Writer, g *globals) error {
	schema, err := manifest.Schema(newDeploy(g).Flags())
	if err == nil {
		_, err = w.Write(schema)
	}
	return err
}

func (a *applier) run() (err error) {
	if a.client, err = a.g.client(); err != nil {
		return err
	}
	defer func() {
		for _, b := range a.builds {
			b.close()
		}
	}()
	file, err := a.read(newBuild)
	if err != nil {
		return err
	}
	plan, err := a.plan(file)
	if err != nil {
		return err
	}
	return a.present(plan, func() error {
		planned := true
		return untilCurrent(a.cmd, "planning again", func() error {
			if !planned {
				next, err := a.plan(file)
				if err != nil {
					return err
				}
				*plan = *next
				fmt.Fprint(a.progress(), plan)
			}
			planned = false
			return a.execute(plan)
		})
	})
}

// execute carries out a plan if the user agrees. Each function must still have the version that it was planned with.
func (a *applier) execute(plan *manifest.Plan) error {
	if a.printNotes(plan); a.dryRun {
		return nil
	}
	if err := a.confirm(plan); err != nil {
		return err
	}
	for _, c := range plan.Changes {
		if c.Deploy {
			c.Function.Spec.IfVersion = new(a.state.Functions[c.Name].Version)
		}
	}
	return a.recorded(plan, func() error { return a.carryOut(plan) })
}

// printNotes prints the warnings about the code that a plan would upload, while the user can still decline.
func (a *applier) printNotes(plan *manifest.Plan) {
	for i := range plan.Changes {
		c := &plan.Changes[i]
		if !c.Deploy {
			continue
		}
		for note := range strings.Lines(a.builds[c.Name].notes.String()) {
			if !strings.Contains(note, "override with") { // the plan shows what was detected
				fmt.Fprintf(a.cmd.ErrOrStderr(), "%s: %s", c.Name, strings.TrimPrefix(note, c.Name+": "))
			}
		}
	}
}

// progress is where the plan and its steps are printed.
func (a *applier) progress() io.Writer {
	if a.g.output == "json" {
		return a.cmd.ErrOrStderr()
	}
	return a.cmd.OutOrStdout()
}

// present prints a plan before act, and its JSON afterwards, with what is done.
func (a *applier) present(plan *manifest.Plan, act func() error) error {
	_, err := fmt.Fprint(a.progress(), plan)
	if err == nil {
		err = act()
	}
	if a.g.output == "json" {
		err = errors.Join(err, writeJSON(a.cmd.OutOrStdout(), plan))
	}
	return err
}

func (a *applier) carryOut(plan *manifest.Plan) error {
	for i := range plan.Changes {
		c := &plan.Changes[i]
		if err := a.applyChange(c); err != nil {
			return fmt.Errorf("%v: %w\n%s\nrun the command again to complete the plan", c, err, plan.Progress())
		}
		c.Done = true
		fmt.Fprintf(a.progress(), "done: %v\n", c)
	}
	return nil
}

// step runs f with the time limit of --timeout.
func (a *applier) step(f func(context.Context) error) error { return a.g.within(a.cmd, f) }

// buildFunc is the type of newBuild.
type buildFunc func(context.Context, *globals, string, []fs.FileInfo, *manifest.File, *manifest.Function) *build

// read parses the file and packs its functions. Errors in the file are left in it.
func (a *applier) read(pack buildFunc) (*manifest.File, error) {
	name := a.file
	if info, err := os.Stat(name); err == nil && info.IsDir() && name != stdio {
		name = filepath.Join(name, appFile)
	}
	variables, err := a.variables.read(a.cmd.InOrStdin(), name)
	if err != nil {
		return nil, err
	}
	content, err := readFile(a.cmd.InOrStdin(), name, manifest.MaxBytes)
	if errors.Is(err, os.ErrNotExist) && !a.cmd.Flags().Changed("file") {
		return nil, usage("no %s in this directory: name a file with -f (see rubato apply --help)", appFile)
	} else if err != nil {
		return nil, err
	}
	dir, own := filepath.Dir(name), a.identify(name)
	for _, path := range a.variables.files {
		own = append(own, a.identify(path)...)
	}
	if name == stdio {
		name = "stdin"
	}
	file := manifest.Parse(name, content, newDeploy(a.g).Flags(), variables)
	packages := map[string][]byte{}
	for _, fn := range file.Functions {
		if err := a.cmd.Context().Err(); err != nil {
			return nil, err
		}
		a.builds[fn.Name] = pack(a.cmd.Context(), a.g, dir, own, file, fn)
		a.builds[fn.Name].share(packages, fn.Spec.Artifact)
	}
	for _, s := range file.Schedules {
		path := located(dir, "payload-file", s.Value("payload-file"))
		if s.Spec.Payload, err = schedulePayload(nil, s.Spec.Payload, path); err != nil {
			file.Reject(&s.Entry, s.LineOf("payload-file", "payload"), "%s", withoutKind(err))
		}
	}
	file.Check()
	return file, nil
}

// identify returns a file that apply reads, and the link to it if name is one. They are not packed, or else each change
// of a schedule would change the code of a function with "path: .".
func (a *applier) identify(name string) (found []fs.FileInfo) {
	add := func(info fs.FileInfo, err error) {
		if err == nil {
			found = append(found, info)
		}
	}
	if name != stdio {
		add(os.Stat(name))
		add(os.Lstat(name))
	} else if in, ok := a.cmd.InOrStdin().(*os.File); ok {
		add(in.Stat())
	}
	return found
}

// stateTimeout limits the search for more errors in a file that already has some. It lets people validate a file
// without a cluster.
const stateTimeout = 2 * time.Second

func (a *applier) plan(file *manifest.File) (*manifest.Plan, error) {
	invalid := file.Err()
	err := a.step(func(ctx context.Context) (err error) {
		if invalid != nil {
			var cancel context.CancelFunc
			ctx, cancel = context.WithTimeout(ctx, stateTimeout)
			defer cancel()
		}
		a.state, err = readState(ctx, a.client)
		return err
	})
	switch {
	case err == nil:
		return file.Plan(a.state, a.prune)
	case invalid != nil:
		return nil, invalid
	}
	return nil, err
}

func readState(ctx context.Context, c *client.Client) (*manifest.State, error) {
	s := &manifest.State{Functions: map[string]client.Function{}, Schedules: map[string]api.Schedule{}}
	functions, err := c.Functions(ctx)
	if err != nil {
		return nil, err
	}
	for _, f := range functions {
		s.Functions[f.Name] = f
	}
	schedules, err := c.Schedules(ctx)
	if err != nil {
		return nil, err
	}
	for _, sc := range schedules {
		s.Schedules[sc.Name] = sc.Schedule
	}
	secrets, err := c.Secrets(ctx)
	for _, secret := range secrets {
		s.Secrets = append(s.Secrets, secret.Name)
	}
	return s, err
}

// confirm asks the user, if there is one.
func (a *applier) confirm(plan *manifest.Plan) error {
	in, ok := a.cmd.InOrStdin().(*os.File)
	if a.yes || len(plan.Changes) == 0 || !ok || !console.IsTerminal(in) {
		return nil
	}
	fmt.Fprint(a.cmd.ErrOrStderr(), "Apply this plan? [y/N] ")
	if _, err := readable(a.cmd.Context(), in, math.MaxInt64); err != nil { // an interrupt does not abort a read
		return err
	}
	line, _ := bufio.NewReader(in).ReadString('\n') // an error is no consent
	if !slices.Contains([]string{"y", "yes"}, strings.ToLower(strings.TrimSpace(line))) {
		return errors.New("canceled; nothing was changed")
	}
	return nil
}

func (a *applier) applyChange(c *manifest.Change) error {
	if c.Function != nil {
		return a.applyFunction(c)
	}
	return a.step(func(ctx context.Context) error {
		if c.Schedule != nil {
			stored, err := a.client.PutSchedule(ctx, c.Name, c.Schedule.Spec)
			planned := cron.Warnings(stored.Cron) // the plan has shown them
			a.warn(slices.DeleteFunc(stored.Warnings, func(w string) bool { return slices.Contains(planned, w) }))
			return err
		}
		remove := a.client.Delete
		if c.Kind == manifest.KindSchedule {
			remove = a.client.DeleteSchedule
		}
		if err := remove(ctx, c.Name); !errors.Is(err, api.ErrNotFound) { // or somebody else was faster
			return err
		}
		return nil
	})
}

func (a *applier) applyFunction(c *manifest.Change) (err error) {
	fn, stderr := c.Function, a.cmd.ErrOrStderr()
	if c.Deploy {
		err = a.step(func(ctx context.Context) error { return a.deploy(ctx, c) })
	}
	if err == nil && c.SetMaxRunning {
		err = a.step(func(ctx context.Context) error {
			limit, err := a.client.SetMaxRunning(ctx, fn.Name, fn.Controls.MaxRunning)
			if err == nil {
				warnLimit(stderr, &limit)
				printLimit(stderr, &limit)
			}
			return err
		})
	}
	if err == nil && c.SetAsync {
		err = a.step(func(ctx context.Context) error {
			warnings, err := a.client.SetAsyncWithWarnings(ctx, fn.Name, fn.Controls.Async)
			a.warn(warnings)
			return err
		})
	}
	return err
}

func (a *applier) deploy(ctx context.Context, c *manifest.Change) error {
	b := a.builds[c.Name]
	if b == nil { // a rollback: the cluster has the code
		check := !a.noCheck && (c.Action != manifest.Create || c.Function.Spec.Web != nil)
		_, err := deployVersion(ctx, a.cmd, a.client, c.Function.Spec, check)
		return err
	}
	b.noCheck = b.noCheck || a.noCheck
	f, err := b.deploy(ctx, a.cmd, a.client, c.Function.Spec, c.Action != manifest.Create)
	if err == nil && (f.Web != nil || f.HTTP != nil) {
		printFunctionURL(a.cmd, a.g, &f)
	}
	return err
}

func (a *applier) warn(warnings []string) {
	for _, w := range warnings {
		fmt.Fprintln(a.cmd.ErrOrStderr(), "warning:", w)
	}
}
