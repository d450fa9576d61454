package deploy

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/base/console"
	"github.com/rubato-faas/rubato/internal/cli/manifest"
	"github.com/rubato-faas/rubato/internal/cli/rollout"
)

// abortGuard is how long after an abort a rollback is taken for a late attempt to abort.
const abortGuard = time.Hour

// errReplaced makes a command start over: it may have taken a replaced candidate for the current version.
var errReplaced = fmt.Errorf("%w: other commands keep starting rollouts", api.ErrExists)

// replace aborts the rollouts of other commands, and then returns errReplaced. Without rollouts it returns nil.
func (d *Deployer) replace(ctx context.Context, others []api.Rollout) error {
	if len(others) == 0 {
		return nil
	}
	for _, r := range others {
		fmt.Fprintf(d.Stderr, "replacing the rollout of version %d of %s, at wave %d\n", r.Candidate, r.Function, r.Wave)
	}
	group := rollout.Group{Cluster: d.Client, Progress: d.Stderr, Rollouts: others}
	if err := group.Abort(context.WithoutCancel(ctx), "replaced by a deployment with --atomic"); err != nil {
		return err
	}
	return errReplaced
}

// Ending is how a function's last rollout has ended. Its Candidate is 0 if none is known.
type Ending struct {
	api.RolloutEnd
	function string
	current  uint64
	age      time.Duration
}

func (e Ending) String() string {
	outcome := "finished"
	if e.Aborted {
		outcome = "was aborted"
	}
	return fmt.Sprintf("the rollout of version %d of %s %s %s ago, at %s", e.Candidate, e.function, outcome,
		console.Age(e.age), e.Detail)
}

// justAborted reports whether a recent abort is the function's last change.
func (e Ending) justAborted() bool { return e.Aborted && e.current < e.Candidate && e.age < abortGuard }

// LastRollout returns the ending of a function.
func (d *Deployer) LastRollout(ctx context.Context, function string) (e Ending, err error) {
	err = d.Step(ctx, func(ctx context.Context) error {
		f, err := d.Client.FunctionZones(ctx, function)
		if last := f.LastRollout; last != nil {
			last.Detail = console.OneLine(last.Detail)
			e = Ending{*last, function, f.Version, time.Duration(f.UnixMs-last.UnixMs) * time.Millisecond}
		}
		return err
	})
	if errors.Is(err, api.ErrNotFound) {
		return e, nil
	}
	return e, err
}

// checkNoAbort rejects a rollback of a function that an abort has just returned to its good version.
func (d *Deployer) checkNoAbort(ctx context.Context, function string, previous uint64) error {
	e, err := d.LastRollout(ctx, function)
	if e.justAborted() {
		return fmt.Errorf("nothing was changed: %v\nall zones have returned to version %d. To go back further, use --to %d",
			e, e.current, previous)
	}
	return err
}

// checkNoAbortSince does the same for an application, unless its record is newer than the abort.
func (a *Applier) checkNoAbortSince(ctx context.Context, record *manifest.Record) error {
	for _, name := range slices.Sorted(maps.Keys(a.state.Functions)) {
		if a.state.Functions[name].App != record.App {
			continue
		}
		e, err := a.LastRollout(ctx, name)
		if err != nil {
			return err
		}
		if e.justAborted() && time.Since(record.Time) > e.age {
			return fmt.Errorf("nothing was changed: %v\nthis plan undoes the apply before that one. If you want that, apply "+
				"the earlier source", e)
		}
	}
	return nil
}
