// Package dev is the loop of "rubato dev": it watches an application or the code of one function, deploys what has
// changed, and prints what the functions write. The command finds or starts the cluster. Only an Output is safe for
// concurrent use.
package dev

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/cli/deploy"
	"github.com/rubato-faas/rubato/internal/cli/input"
	"github.com/rubato-faas/rubato/internal/cli/manifest"
	"github.com/rubato-faas/rubato/internal/cli/watch"
)

// retryInterval is the pause before a retry of what failed because of the cluster, such as for a missing secret.
const retryInterval = 2 * time.Second

// Deps are what the loop needs from its command.
type Deps struct {
	Deployer *deploy.Deployer
	Out      *Output
	// Describe formats an error for the user.
	Describe func(error) string
}

// loop is one call of Run.
type loop struct {
	*Project
	Deps
	watcher watch.Watcher
	packed  map[string]*packed // by function
	logs    *logs
	// said are the notices that were printed, and lastErr is the error of the last attempt. Neither is repeated.
	said    map[string]bool
	lastErr string
}

// Run keeps the cluster equal to a project that has been located, until ctx is done.
func Run(ctx context.Context, p *Project, deps Deps) {
	l := &loop{Project: p, Deps: deps, packed: map[string]*packed{}, said: map[string]bool{}}
	l.logs = newLogs(deps.Deployer.Client, deps.Out)
	defer l.logs.follow(ctx, nil)
	defer l.retain(nil)

	retry := l.attempt(ctx)
	l.Out.Printf("watching %s for changes; press Ctrl-C to stop", l.Path)
	for {
		changed := l.wait(ctx, retry)
		if ctx.Err() != nil {
			return
		}
		if len(changed) > 1 {
			changed[0] += fmt.Sprintf(" and %d more", len(changed)-1)
		}
		if len(changed) > 0 {
			l.Out.Printf("changed: %s", changed[0])
			l.lastErr = ""
		}
		retry = l.attempt(ctx)
	}
}

// wait returns the changed files, or none when it is time for a retry.
func (l *loop) wait(ctx context.Context, retry bool) []string {
	if retry {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, retryInterval)
		defer cancel()
	}
	return l.watcher.Wait(ctx)
}

// attempt makes the cluster match the files, and prints what fails. retry: it may succeed without a change to them.
func (l *loop) attempt(ctx context.Context) (retry bool) {
	start := time.Now()
	file, err := l.load(ctx)
	if err == nil {
		err = file.Err()
	}
	if err == nil {
		l.track(ctx, file)
		retry, err = l.reconcile(ctx, file, start)
	}
	text := ""
	if err != nil && ctx.Err() == nil {
		text = l.Describe(err)
	}
	if text != "" && text != l.lastErr {
		l.Out.Printf("error: %s", text)
	}
	l.lastErr = text
	return retry
}

// track adjusts what is watched, cached and followed to a valid file.
func (l *loop) track(ctx context.Context, file *manifest.File) {
	var names []string
	for _, fn := range file.Functions {
		names = append(names, fn.Name)
	}
	l.watcher.Prune()
	l.retain(names)
	l.logs.follow(ctx, names)
}

// retain releases the builds of all other functions.
func (l *loop) retain(names []string) {
	for name, p := range l.packed {
		if !slices.Contains(names, name) {
			p.Close()
			delete(l.packed, name)
		}
	}
}

// reconcile carries out the file's plan. Unlike apply it continues after a failure, so that one broken function does
// not block the work on others.
func (l *loop) reconcile(ctx context.Context, file *manifest.File, start time.Time) (retry bool, _ error) {
	plan, _, err := l.Deployer.Plan(ctx, file, l.Prune)
	if err != nil {
		return true, err
	}
	for _, c := range plan.Prunable {
		l.notice("", fmt.Sprintf("%s %s is no longer in the file: --prune would delete it", c.Kind, c.Name))
	}
	for _, w := range plan.Warnings {
		l.notice("", "warning: "+w)
	}
	var errs []error
	for _, c := range plan.Changes {
		if c.Action == manifest.Adopt && file.App == "" {
			c.Action = manifest.Update
		}
		if err := l.change(ctx, &c, start); err != nil {
			errs = append(errs, fmt.Errorf("%v: %w", &c, err))
			retry = retry || errors.Is(err, api.ErrUnavailable) || errors.Is(err, api.ErrOverloaded)
		}
	}
	return retry, errors.Join(append(errs, l.Deployer.Step(ctx, l.printURLs))...)
}

func (l *loop) change(ctx context.Context, c *manifest.Change, start time.Time) error {
	if c.Deploy {
		if err := l.deploy(ctx, c.Function, start); err != nil {
			return err
		}
	}
	err := l.Deployer.Configure(ctx, c)
	if err == nil && !c.Deploy {
		l.Out.Printf("done: %v", c)
	}
	return err
}

var errStillRejected = errors.New("it did not start, and its files have not changed since")

// deploy has no condition, because the files replace whatever the local cluster has.
func (l *loop) deploy(ctx context.Context, fn *manifest.Function, start time.Time) error {
	p := l.packed[fn.Name]
	if p.rejected {
		return errStillRejected
	}
	for _, note := range p.Notes {
		l.notice(fn.Name, note.Brief())
	}
	if err := p.Build.Objection(true); err != nil { // nothing leaves this machine
		l.notice(fn.Name, "warning: rubato deploy would reject this: "+input.Message(err))
	}
	check := deploy.FastCheck // also of a first version: its errors appear at once, and its first call is warm
	if p.NoCheck {
		check = deploy.NoCheck
	}
	deployer := *l.Deployer
	deployer.Stderr = l.Out.of(fn.Name)
	f, err := deployer.Version(ctx, fn.Spec, p.Build, check)
	if reason, ok := errors.AsType[deploy.NotStartedError](err); ok {
		p.rejected = true
		return p.Build.Explain(errors.New(string(reason)), manifest.Stored(&fn.Spec))
	} else if err == nil {
		l.Out.Printf("deployed %s, version %d, in %.2f s", fn.Name, f.Version, time.Since(start).Seconds())
	}
	return err
}

// printURLs prints the URLs that are new, also of functions that an earlier run has deployed.
func (l *loop) printURLs(ctx context.Context) error {
	for _, name := range slices.Sorted(maps.Keys(l.packed)) {
		f, err := l.Deployer.Client.Function(ctx, name)
		if err == nil {
			l.notice("", fmt.Sprintf("%s is at %s", name, f.URL))
		} else if !errors.Is(err, api.ErrNotFound) {
			return err
		}
	}
	return nil
}

// notice prints a text once, although each save may cause it.
func (l *loop) notice(function, text string) {
	if key := function + " " + text; !l.said[key] {
		l.said[key] = true
		l.Out.print(function, text)
	}
}
