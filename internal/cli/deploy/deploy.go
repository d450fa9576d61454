// Package deploy changes the functions, schedules and sources of a tenant: it is "rubato deploy", "apply" and
// "rollback" without their flags. Package setting decides what a new version is, build packs its code, and manifest
// plans. Each change is conditional on the version that it was derived from, and starts over if another one was faster.
// Nothing here is safe for concurrent use.
package deploy

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/url"
	"strings"
	"sync"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/client"
	"github.com/rubato-faas/rubato/internal/cli/build"
	"github.com/rubato-faas/rubato/internal/cli/manifest"
	"github.com/rubato-faas/rubato/internal/cli/rollout"
	"github.com/rubato-faas/rubato/internal/setting"
)

// Deployer is a command's connection to a cluster and to its user.
type Deployer struct {
	Client *client.Client
	Stdin  io.Reader
	// Stderr gets warnings and progress.
	Stderr io.Writer
	// Step runs f with the time limit of --timeout.
	Step func(ctx context.Context, f func(context.Context) error) error
	// TimeoutGiven makes that limit hold for start checks too. Otherwise they get as long as the gateway gives them.
	TimeoutGiven bool
	// HasToken says that the cluster wants one.
	HasToken bool
	// Example finds a built-in example.
	Example func(name string) (build.Example, error)
	Staging Staging
	// KeepAliases confirms that aliases may stay outside a function's new zones.
	KeepAliases bool
	// Rollout is the one that the command has started or found, or nil.
	Rollout *rollout.Group
}

// Function deploys a patch on top of the function's newest version, and returns the stored one.
func (d *Deployer) Function(ctx context.Context, name string, p *setting.Patch) (f client.Function, err error) {
	if err := cmp.Or(CheckControls(p), d.Staging.Check()); err != nil {
		return f, err
	}
	b, err := build.New(name, p, build.Deps{
		Stdin: d.Stdin, Progress: d.Stderr, Platforms: d.platforms, Deployed: d.deployed, Example: d.Example,
		Notify: func(n build.Note) { fmt.Fprintln(d.Stderr, n) }, PrefersWorkerd: true,
	})
	if err != nil {
		return f, err
	}
	defer b.Close()
	attempt := func() (err error) {
		f, err = d.merge(ctx, b, p)
		return err
	}
	err = d.untilCurrent("merging again", attempt)
	if errors.Is(err, api.ErrFunction) && b.ForgetInapplicable(ctx) {
		err = d.untilCurrent("merging again", attempt)
	}
	if err == nil && d.Rollout != nil {
		err = d.Continue(ctx)
	}
	if err != nil {
		return f, err
	}
	if f.App != "" {
		fmt.Fprintf(d.Stderr, "%s belongs to the application %s: rubato apply will reset it to that file\n", f.Name, f.App)
	}
	if err := d.setControls(ctx, &f, p); err != nil {
		return f, err
	}
	d.printURL(&f)
	return f, nil
}

// merge deploys on top of the version that it reads. It reads it late, so that errors in the code need no cluster.
func (d *Deployer) merge(ctx context.Context, b *build.Build, p *setting.Patch) (_ client.Function, err error) {
	var before client.Function
	read := sync.OnceValues(func() (*api.Function, error) {
		err := d.Step(ctx, func(ctx context.Context) (err error) {
			before, err = d.Client.Function(ctx, b.Name())
			return err
		})
		if errors.Is(err, api.ErrNotFound) {
			return nil, nil
		}
		return manifest.Stored(&before), err
	})
	var previous *api.Function
	if b.Inherits() {
		if previous, err = read(); err != nil {
			return before, err
		}
	}
	if err := b.Prepare(ctx, previous); err != nil {
		return before, err
	}
	if previous, err = read(); err != nil {
		return before, err
	}
	resolved, err := b.Resolve(previous)
	if err != nil {
		return before, err
	}
	f := manifest.Spec(&resolved)
	if err := cmp.Or(b.Objection(previous == nil), d.checkPins(ctx, &before, &f)); err != nil {
		return before, err
	}
	f.URL, f.Controls, f.IfVersion = before.URL, before.Controls, &before.Version
	f.WithMaxRunning = p.Controls(api.Controls{}).MaxRunning
	f.Decided = new(p.Has(setting.Anywhere.Key))
	if d.Staging.Waves != nil && previous == nil {
		fmt.Fprintf(d.Stderr, "%s is new, so it reaches all zones at once\n", f.Name)
	} else if d.Staging.Waves != nil {
		plans, err := d.planWaves(ctx, "", []string{f.Name})
		if err != nil {
			return before, err
		}
		f.WithRollout = plans[f.Name]
	}
	if d.Staging.atomic() {
		others, err := d.rolloutsOf(ctx, "", f.Name)
		if err == nil {
			err = d.replace(ctx, others)
		}
		if err != nil {
			return before, err
		}
	}
	d.warnOfEventFormat(&before, &f)
	return d.Version(ctx, f, b, checkFor(&f, previous != nil, p.NoCheck))
}

// maxConflicts limits how often a command starts over because others have changed its functions. In each round, one of
// the concurrent commands succeeds.
const maxConflicts = 50

// untilCurrent calls attempt until what it has read is still current when it writes. again says what it does then.
func (d *Deployer) untilCurrent(again string, attempt func() error) error {
	for conflicts := 0; ; conflicts++ {
		err := attempt()
		metRollout := errors.Is(err, api.ErrExists) && strings.Contains(err.Error(), "a rollout of ")
		if d.Staging.atomic() && conflicts < maxConflicts && (metRollout || errors.Is(err, errReplaced)) {
			continue
		}
		e, ok := errors.AsType[*client.Error](err)
		if !ok || e.Code != api.CodePrecondition || conflicts == maxConflicts {
			return err
		}
		fmt.Fprintf(d.Stderr, "concurrent change: %s; %s\n",
			strings.TrimPrefix(e.Message, api.ErrPrecondition.Error()+": "), again)
	}
}

// platforms returns those of the nodes that can run a version.
func (d *Deployer) platforms(ctx context.Context, f *api.Function) (found api.Platforms, err error) {
	query := url.Values{"zone": f.Sites, "tag": f.Needs.Tags, "accelerator": {f.Needs.Accelerator}}
	err = d.Step(ctx, func(ctx context.Context) error { return d.Client.Look(ctx, "platforms?"+query.Encode(), &found) })
	return found, err
}

// deployed is build.Deps.Deployed.
func (d *Deployer) deployed(ctx context.Context, name string) (*api.Function, error) {
	var f client.Function
	err := d.Step(ctx, func(ctx context.Context) (err error) {
		f, err = d.Client.Function(ctx, name)
		return err
	})
	if errors.Is(err, api.ErrNotFound) {
		return nil, nil
	}
	return manifest.Stored(&f), err
}

// printURL prints the URL of a function that was deployed, and who can call it there.
func (d *Deployer) printURL(f *client.Function) {
	switch {
	case f.URL == "":
	case isPublic(f) && !f.Controls.Private:
		fmt.Fprintf(d.Stderr, "anyone can call it at %s\n", f.URL)
	case d.HasToken:
		fmt.Fprintf(d.Stderr, "with a token, call it at %s\n", f.URL)
	default:
		fmt.Fprintf(d.Stderr, "call it at %s\n", f.URL)
	}
}

func warn(w io.Writer, warnings ...string) {
	for _, text := range warnings {
		fmt.Fprintln(w, "warning:", strings.ReplaceAll(text, "\n", "\n  ")) // no further line may look like our own
	}
}
