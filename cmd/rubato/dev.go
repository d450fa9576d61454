package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/base/tasks"
	"github.com/rubato-faas/rubato/internal/cli/manifest"
	"github.com/rubato-faas/rubato/internal/cli/watch"
	"github.com/rubato-faas/rubato/internal/daemons"
)

// devRetryInterval is the pause before dev retries what failed because of the cluster, such as for a missing secret.
const devRetryInterval = 2 * time.Second

// developer is one run of "rubato dev".
type developer struct {
	applier                  // its file is empty if path is the code of one function
	path, name, listen, data string
	settings                 []manifest.Setting // of that function
	getenv                   func(string) string

	out     *devOutput
	broken  <-chan struct{} // of the cluster, if dev has started it
	watcher watch.Watcher
	packed  map[string]*devBuild // by function
	logs    *devLogs
	// said are the notices that were printed, and lastErr is the error of the last attempt. Neither is repeated.
	said    map[string]bool
	lastErr string
}

func newDev(getenv func(string) string) *cobra.Command {
	d := &developer{getenv: getenv, packed: map[string]*devBuild{}, said: map[string]bool{}}
	// No token and no server come from the environment, which may be that of production.
	d.g = &globals{getenv: func(string) string { return "" }, output: "table", timeout: defaultTimeout}
	d.g.stderr = func() io.Writer { return d.cmd.ErrOrStderr() }
	d.builds = map[string]*build{}
	cmd := &cobra.Command{
		Use: "dev [PATH]", Short: "Run code on a local cluster, and redeploy it on every save",
		Args: cobra.MaximumNArgs(1),
		Long: `Deploy to a local cluster, redeploy the functions whose files change, and print their output, until
interrupted. If a change is invalid or does not start, the previous version keeps serving.

PATH (default: this directory) is an application's YAML file, a directory with an app.yaml, or the code of one
function. That function is named after PATH, and takes the flags of "rubato deploy", such as --env and --command.

If no cluster runs at --listen, the command starts one, and stops it on exit. It deploys only to a cluster on
loopback that requires no token, and ignores RUBATO_SERVER and RUBATO_TOKEN.`,
		Example: "  rubato dev\n  rubato dev shop/app.yaml --prune\n" +
			"  rubato dev ./blog --command \"node server.js\" --env DEBUG=1",
		RunE: func(cmd *cobra.Command, a []string) error {
			d.cmd, d.path = cmd, filepath.Clean(append(a, ".")[0])
			return d.run(cmd.Context())
		},
	}
	fl := cmd.Flags()
	fl.StringVar(&d.name, "name", "", "name of the function, without app.yaml (default: from PATH)")
	fl.StringVar(&d.listen, "listen", defaultUpOptions().listen, "loopback address of the local cluster's gateway")
	fl.StringVar(&d.data, "data", "",
		"data directory of the cluster that it starts (default: one per project in the user's cache directory)")
	fl.StringVar(&d.g.tenant, "tenant", getenv("RUBATO_TENANT"), "tenant (env RUBATO_TENANT)")
	fl.BoolVar(&d.prune, "prune", false,
		"delete the application's functions and schedules that are no longer in the file")
	_ = cmd.MarkFlagDirname("data") // the flag exists
	d.variables.add(cmd)
	cmd.Flags().Lookup("var-file").Usage = "file with a NAME=VALUE on each line, as for deploy --env-file (repeatable)"
	d.addSettingFlags(cmd)
	return cmd
}

func (d *developer) run(ctx context.Context) (err error) {
	if err := errors.Join(checkLoopback(d.listen), d.locate()); err != nil {
		return err
	}
	d.out = &devOutput{w: d.cmd.OutOrStdout()}
	stop, err := d.connect(ctx)
	if err != nil {
		return daemons.UnlessStopped(ctx, err)
	}
	defer func() { err = errors.Join(err, stop()) }()
	ctx, cancel := tasks.CancelOn(ctx, d.broken)
	defer cancel()
	d.cmd.SetContext(ctx)
	d.logs = newDevLogs(d.client, d.out)
	defer d.logs.follow(ctx, nil)
	defer d.retain(nil)

	retry := d.attempt(ctx)
	d.printf("watching %s for changes; press Ctrl-C to stop", d.path)
	for {
		changed := d.wait(ctx, retry)
		if ctx.Err() != nil {
			return nil
		}
		if len(changed) > 1 {
			changed[0] += fmt.Sprintf(" and %d more", len(changed)-1)
		}
		if len(changed) > 0 {
			d.printf("changed: %s", changed[0])
			d.lastErr = ""
		}
		retry = d.attempt(ctx)
	}
}

// wait returns the changed files, or none when it is time for a retry.
func (d *developer) wait(ctx context.Context, retry bool) []string {
	if retry {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, devRetryInterval)
		defer cancel()
	}
	return d.watcher.Wait(ctx)
}

// attempt makes the cluster match the files, and prints what fails. retry: it may succeed without a change to them.
func (d *developer) attempt(ctx context.Context) (retry bool) {
	start := time.Now()
	file, err := d.load()
	if err == nil {
		err = file.Err()
	}
	if err == nil {
		d.track(ctx, file)
		retry, err = d.reconcile(file, start)
	}
	text := ""
	if err != nil && ctx.Err() == nil {
		text = failure(err)
	}
	if text != "" && text != d.lastErr {
		d.printf("error: %s", text)
	}
	d.lastErr = text
	return retry
}

// track adjusts what is watched, cached and followed to a valid file.
func (d *developer) track(ctx context.Context, file *manifest.File) {
	var names []string
	for _, fn := range file.Functions {
		names = append(names, fn.Name)
	}
	d.watcher.Prune()
	d.retain(names)
	d.logs.follow(ctx, names)
}

// retain releases the builds of all other functions.
func (d *developer) retain(names []string) {
	for name, b := range d.packed {
		if !slices.Contains(names, name) {
			b.close()
			delete(d.packed, name)
			delete(d.builds, name)
		}
	}
}

// reconcile carries out the file's plan. Unlike apply it continues after a failure, so that one broken function does
// not block the work on others.
func (d *developer) reconcile(file *manifest.File, start time.Time) (retry bool, _ error) {
	plan, err := d.plan(file)
	if err != nil {
		return true, err
	}
	for _, c := range plan.Prunable {
		d.notice("", fmt.Sprintf("%s %s is no longer in the file: --prune would delete it", c.Kind, c.Name))
	}
	for _, w := range plan.Warnings {
		d.notice("", "warning: "+w)
	}
	var errs []error
	for _, c := range plan.Changes {
		if c.Action == manifest.Adopt && file.App == "" {
			c.Action = manifest.Update
		}
		if err := d.change(c, start); err != nil {
			errs = append(errs, fmt.Errorf("%v: %w", &c, err))
			retry = retry || errors.Is(err, api.ErrUnavailable) || errors.Is(err, api.ErrOverloaded)
		}
	}
	return retry, errors.Join(append(errs, d.step(d.printURLs))...)
}

var errStillRejected = errors.New("it did not start, and its files have not changed since")

func (d *developer) change(c manifest.Change, start time.Time) error {
	deployed := c.Deploy
	if deployed {
		if err := d.deployBuild(&c, start); err != nil {
			return err
		}
		c.Deploy = false
	}
	err := d.applyChange(&c)
	if err == nil && !deployed {
		d.printf("done: %v", &c)
	}
	return err
}

func (d *developer) deployBuild(c *manifest.Change, start time.Time) error {
	b := d.packed[c.Name]
	if b.rejected {
		return errStillRejected
	}
	path := located(filepath.Dir(d.file), manifest.Path, c.Function.Value(manifest.Path))
	for note := range strings.Lines(b.notes.String()) {
		d.notice(c.Name, strings.TrimPrefix(note, path+": "))
	}
	cmd := &cobra.Command{Annotations: map[string]string{fastCheck: "yes"}}
	cmd.SetContext(d.cmd.Context())
	cmd.SetErr(d.out.of(c.Name))
	return d.step(func(ctx context.Context) error {
		// A first version is checked too: its errors appear at once, and its first call is warm.
		f, err := b.deploy(ctx, cmd, d.client, c.Function.Spec, true)
		if reason, ok := errors.AsType[notStartedError](err); ok {
			b.rejected = true
			return b.install.withHint(errors.New(string(reason)), &c.Function.Spec)
		} else if err == nil {
			d.printf("deployed %s, version %d, in %.2f s", c.Name, f.Version, time.Since(start).Seconds())
		}
		return err
	})
}

// printURLs prints the URLs that are new, also of functions that an earlier run has deployed.
func (d *developer) printURLs(ctx context.Context) error {
	for _, name := range slices.Sorted(maps.Keys(d.packed)) {
		f, err := d.client.Function(ctx, name)
		if err == nil {
			d.notice("", fmt.Sprintf("%s is at %s", name, f.URL))
		} else if !errors.Is(err, api.ErrNotFound) {
			return err
		}
	}
	return nil
}

func (d *developer) printf(format string, args ...any) { d.out.print("", fmt.Sprintf(format, args...)) }

// notice prints a text once, although each save may cause it.
func (d *developer) notice(function, text string) {
	if key := function + " " + text; !d.said[key] {
		d.said[key] = true
		d.out.print(function, text)
	}
}
