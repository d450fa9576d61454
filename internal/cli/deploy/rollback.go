package deploy

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/client"
	"github.com/rubato-faas/rubato/internal/cli/input"
	"github.com/rubato-faas/rubato/internal/cli/manifest"
)

// Revert is what a user asks of Previous.
type Revert struct {
	// To is the number of a version, or 0 for the last but one.
	To      uint64
	NoCheck bool
	// Public says whether a public version may open a closed function. With nil, that is an error.
	Public *bool
}

// Previous deploys one of a function's versions again. It has no condition: starting over after a concurrent deployment
// would bring back the version that the user wants to leave.
func (d *Deployer) Previous(
	ctx context.Context, name string, versions []client.Function, r Revert,
) (client.Function, error) {
	to := r.To
	if len(versions) < 2 {
		return client.Function{}, fmt.Errorf("%w: %s has no previous version", api.ErrNotFound, name)
	}
	newest := len(versions) - 1
	if to == 0 {
		to = versions[newest-1].Version
		if err := d.checkNoAbort(ctx, name, to); err != nil {
			return client.Function{}, err
		}
	}
	at := slices.IndexFunc(versions, func(f client.Function) bool { return f.Version == to })
	switch at {
	case -1:
		return client.Function{}, fmt.Errorf("%w: %s has no version %d (rubato versions %[2]s lists those that are kept)",
			api.ErrNotFound, name, to)
	case newest:
		return client.Function{}, input.Usage("--to %d: that is the current version of %s", to, name)
	}
	f := versions[at]
	f.App = versions[newest].App // an application may have adopted the function since
	switch {
	case !isPublic(&f):
	case r.Public == nil && !isPublic(&versions[newest]):
		return f, input.Usage("version %d of %s is public, and the current one is not: add --public to open the "+
			"function, or --public=false to keep it closed", to, name)
	case r.Public != nil:
		f.HTTP.Public = *r.Public
	}
	deployed, err := d.Version(ctx, f, nil, checkFor(&f, true, r.NoCheck).forRollback())
	if errors.Is(err, api.ErrInvalid) && strings.Contains(err.Error(), "put it under /v1/artifacts/") {
		return f, fmt.Errorf("%w: the code of version %d of %s was deleted to free space: deploy it from its source",
			api.ErrNotFound, to, name)
	}
	if err == nil {
		d.warnOfAliases(ctx, name, f.Version, deployed.Version)
	}
	return deployed, err
}

func isPublic(f *client.Function) bool { return f.HTTP != nil && f.HTTP.Public }

// warnOfAliases names the aliases that still use a version that a rollback has undone: one between the restored
// version and its new copy. They are not moved, since their owner has chosen their versions.
func (d *Deployer) warnOfAliases(ctx context.Context, name string, restored, copied uint64) {
	var aliases []api.Alias
	err := d.Step(ctx, func(ctx context.Context) (err error) {
		aliases, err = d.Client.Aliases(ctx, name)
		return err
	})
	if err != nil {
		warn(d.Stderr, fmt.Sprintf("cannot check whether aliases of %s still use the replaced version: %v", name, err))
	}
	for _, a := range aliases {
		report := func(version uint64, permille int) {
			if restored < version && version < copied && permille > 0 {
				warn(d.Stderr, fmt.Sprintf("alias %s:%s still sends %g%% of its calls to version %d; to move it: "+
					"rubato alias %[1]s %[2]s %[5]d", name, a.Name, float64(permille)/10, version, copied))
			}
		}
		report(a.Version, 1000-a.OtherPermille)
		report(a.Other, a.OtherPermille)
	}
}

// Rollback restores what the application's record has, and returns what Apply does. With partial, it leaves out what
// cannot be restored. The record stays, so that it is safe to retry.
func (a *Applier) Rollback(ctx context.Context, app string, partial bool) (*manifest.Plan, error) {
	if err := api.CheckName("app", app); err != nil {
		return nil, input.Usage("%s", input.Message(err))
	}
	var record *manifest.Record
	store := &applyRecords{client: a.Client, app: app}
	return a.converge(func() (plan *manifest.Plan, err error) {
		err = a.Step(ctx, func(ctx context.Context) (err error) {
			if a.state, err = readState(ctx, a.Client); err == nil {
				record, plan, err = planRollback(ctx, store, a.state)
			}
			return err
		})
		return plan, err
	}, func(plan *manifest.Plan) error {
		changed := slices.ContainsFunc(plan.Changes, func(c manifest.Change) bool { return c.ChangedSince })
		if changed && len(store.missing) > 0 {
			return fmt.Errorf("%w: nothing was changed: %s has changed since that apply, and a later one may be recorded at "+
				"a place that does not reply: %s. Retry when it is back, or apply the earlier source",
				api.ErrUnavailable, app, strings.Join(store.missing, ", "))
		}
		if len(plan.Skipped) > 0 && !partial {
			return errors.New("not everything can be rolled back, so nothing was changed: resolve what the plan " +
				"marks with \"!\", or use --partial to restore the rest")
		}
		switch err := a.checkNoAbortSince(ctx, record); {
		case err != nil && a.DryRun:
			warn(a.Stderr, err.Error())
			return nil
		case err != nil || a.DryRun:
			return err
		}
		if err := a.confirm(plan); err != nil {
			return err
		}
		a.restored = record.Before
		if err := a.carryOut(ctx, plan); err != nil {
			return err
		}
		if err := a.Step(ctx, func(ctx context.Context) error { return store.settle(ctx, record) }); err != nil {
			warn(a.Stderr, "the next apply may count as a continuation of the last one: "+err.Error())
		}
		return nil
	})
}

func planRollback(
	ctx context.Context, store *applyRecords, state *manifest.State,
) (*manifest.Record, *manifest.Plan, error) {
	record, err := store.load(ctx)
	if err != nil {
		return nil, nil, err
	}
	if record == nil && len(store.missing) > 0 {
		return nil, nil, fmt.Errorf("%w: no apply of %s is recorded at the places that have replied, and these have not: %s",
			api.ErrUnavailable, store.app, strings.Join(store.missing, ", "))
	}
	if record == nil {
		return nil, nil, errNoRecord(store.app, state)
	}
	if err := readBrokers(ctx, store.client, state, slices.Collect(maps.Keys(record.Before.Sources))); err != nil {
		return nil, nil, err
	}
	var collected []string
	for _, digest := range record.Artifacts() {
		if stored, err := store.client.HasArtifact(ctx, digest); err != nil {
			return nil, nil, err
		} else if !stored {
			collected = append(collected, digest)
		}
	}
	return record, record.Rollback(state, collected), nil
}

func errNoRecord(app string, s *manifest.State) error {
	apps := map[string]bool{}
	for _, f := range s.Functions {
		if f.App != "" {
			apps[f.App] = true
		}
	}
	hint := ""
	if apps[app] {
		hint = ": it was deployed by rubato dev or by an older rubato"
	} else if len(apps) > 0 {
		hint = fmt.Sprintf(" (the tenant's applications: %s)", strings.Join(slices.Sorted(maps.Keys(apps)), ", "))
	}
	return fmt.Errorf("%w: no apply of %s is recorded%s", api.ErrNotFound, app, hint)
}
