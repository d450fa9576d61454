package deploy

import (
	"context"
	"fmt"
	"io"
	"strings"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/client"
	"github.com/rubato-faas/rubato/internal/base/console"
	"github.com/rubato-faas/rubato/internal/cli/input"
	"github.com/rubato-faas/rubato/internal/setting"
)

// CheckControls rejects those of a patch before anything is changed.
func CheckControls(p *setting.Patch) error {
	if err := new(p.Controls(api.Controls{})).Validate(); err != nil {
		return input.Usage("%v", err)
	}
	return nil
}

// setControls stores those of a patch after a deployment, and updates f. That has already set a limit, but not removed
// one.
func (d *Deployer) setControls(ctx context.Context, f *client.Function, p *setting.Patch) error {
	if f.Controls = p.Controls(f.Controls); p.Has("max-running") {
		if err := d.setLimit(ctx, f.Name, f.Controls.MaxRunning); err != nil {
			return fmt.Errorf("%s was deployed, but --max-running may not be in effect: %w", f.Name, err)
		}
	}
	for _, mark := range setting.Marks {
		if !p.Has(mark.Key) {
			continue
		}
		err := d.setMark(ctx, f.Name, mark, mark.IsOn(&f.Controls))
		if err != nil {
			return fmt.Errorf("version %d is deployed, but --%s is not in effect: %w", f.Version, mark.Key, err)
		}
	}
	err := d.Step(ctx, func(ctx context.Context) error { return PatchAsync(ctx, d.Client, f.Name, p, d.Stderr) })
	if err != nil {
		return fmt.Errorf("version %d is deployed, but its retries and destinations are unchanged: %w", f.Version, err)
	}
	return nil
}

// PatchAsync stores the patch's settings for asynchronous calls, if it has any.
func PatchAsync(ctx context.Context, c *client.Client, name string, p *setting.Patch, stderr io.Writer) error {
	if !p.HasAny(setting.Async) {
		return nil
	}
	before, err := c.Controls(ctx, name)
	if err != nil {
		return err
	}
	warnings, err := c.SetAsyncWithWarnings(ctx, name, p.Controls(before).Async)
	warn(stderr, warnings...)
	return err
}

func (d *Deployer) setAsync(ctx context.Context, name string, policy api.AsyncPolicy) error {
	return d.Step(ctx, func(ctx context.Context) error {
		warnings, err := d.Client.SetAsyncWithWarnings(ctx, name, policy)
		warn(d.Stderr, warnings...)
		return err
	})
}

// setMark sends no request for what the function already has.
func (d *Deployer) setMark(ctx context.Context, name string, mark *setting.Setting, on bool) error {
	return d.Step(ctx, func(ctx context.Context) error {
		current, err := d.Client.Controls(ctx, name)
		if err != nil || mark.IsOn(&current) == on {
			return err
		}
		return d.Client.SetMark(ctx, name, mark.Key, on)
	})
}

func (d *Deployer) setLimit(ctx context.Context, name string, maxRunning *int) error {
	return d.Step(ctx, func(ctx context.Context) error {
		limit, err := d.Client.SetMaxRunning(ctx, name, maxRunning)
		if err == nil {
			WarnLimit(d.Stderr, &limit)
			PrintLimit(d.Stderr, &limit)
		}
		return err
	})
}

// WarnLimit prints why a concurrency limit may not do what its owner expects.
func WarnLimit(w io.Writer, l *client.Limit) {
	warn(w, l.Warnings...)
	if l.MaxRunning != nil && len(l.Silent) > 0 {
		fmt.Fprintf(w, "warning: no response from %s: the limit may not be in effect everywhere yet\n",
			strings.Join(l.Silent, ", "))
	}
}

// PrintLimit says what a concurrency limit means in all zones together.
func PrintLimit(w io.Writer, l *client.Limit) {
	var text string
	switch {
	case l.MaxRunning == nil:
		text = "none."
	case *l.MaxRunning == 0:
		text = "0. Synchronous calls are rejected, and asynchronous calls stay queued."
	case len(l.Zones) == 0:
		text = fmt.Sprintf("%d per zone.", *l.MaxRunning)
	case len(l.Zones) == 1:
		text = fmt.Sprintf("%d in total (zone %s).", l.Total, l.Zones[0])
	default:
		text = fmt.Sprintf("%d per zone, %d in total (zones %s). For a strict limit of %[1]d, deploy with one --only-zone.",
			*l.MaxRunning, l.Total, strings.Join(l.Zones, ", "))
	}
	fmt.Fprintln(w, strings.Join(console.Wrap("Concurrency limit: "+text, console.DefaultWidth), "\n"))
}
