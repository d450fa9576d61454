package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/client"
	"github.com/rubato-faas/rubato/internal/cli/manifest"
)

func newRollback(g *globals) *cobra.Command {
	a, app, partial := &applier{g: g}, "", false
	cmd := &cobra.Command{
		Use: "rollback {NAME | --app APP}", Short: "Roll back a function, or an application's last apply",
		Args: rollbackArgs, ValidArgsFunction: g.functionNames,
		Long: `With NAME, redeploy the code and settings of the function's previous version as a new version. A
second rollback reverts the first.

With --app, restore the application's functions, limits and schedules as they were before the last "rubato
apply" that changed something. That deletes what it created, and creates what it pruned. The command needs no
files. It prints its plan and, on a terminal, asks for confirmation. If something cannot be restored, it says
why and changes nothing. A second rollback has the same target as the first: to go forward, apply again.

Running calls complete on the version they started with. As with deploy, a version is started on a node before
it receives calls.`,
		Example: "  rubato rollback wordcount\n  rubato rollback --app shop --dry-run\n  rubato rollback --app shop",
		RunE: func(cmd *cobra.Command, args []string) error {
			if a.cmd = cmd; len(args) == 0 {
				return a.rollback(app, partial)
			}
			return g.withClient(cmd, func(ctx context.Context, c *client.Client) error {
				return rollbackFunction(ctx, cmd, g, c, args[0], !a.noCheck)
			})
		},
	}
	fl := cmd.Flags()
	fl.StringVar(&app, "app", "", "undo the last apply of this application")
	fl.BoolVar(&a.dryRun, "dry-run", false, "with --app: print the plan and change nothing")
	fl.BoolVar(&partial, "partial", false, "with --app: leave what cannot be restored as it is, and restore the rest")
	fl.BoolVarP(&a.yes, "yes", "y", false, "with --app: do not ask for confirmation")
	addNoCheck(cmd, &a.noCheck)
	return cmd
}

func rollbackArgs(cmd *cobra.Command, args []string) error {
	given := cmd.Flags().Changed
	if given("app") {
		if len(args) > 0 {
			return usage("want either a function's NAME or --app, not both")
		}
		return nil
	}
	for _, flag := range []string{"dry-run", "partial", "yes"} {
		if given(flag) {
			return usage("--%s requires --app", flag)
		}
	}
	return cobra.ExactArgs(1)(cmd, args)
}

func rollbackFunction(
	ctx context.Context, cmd *cobra.Command, g *globals, c *client.Client, name string, check bool,
) error {
	known, err := versionsOf(ctx, c, name)
	if err != nil {
		return err
	}
	if len(known) < 2 {
		return fmt.Errorf("%w: %s has no previous version", api.ErrNotFound, name)
	}
	previous := known[len(known)-2]
	previous.App = known[len(known)-1].App // an application may have adopted the function since
	f, err := deployVersion(ctx, cmd, c, previous, check)
	if err != nil {
		return err
	}
	return showDeployed(cmd, g, f)
}

// rollback restores what the application's record has. The record stays, so that it is safe to retry.
func (a *applier) rollback(app string, partial bool) (err error) {
	if err := api.CheckName("app", app); err != nil {
		return usage("%s", withoutKind(err))
	}
	if a.client, err = a.g.client(); err != nil {
		return err
	}
	store := &applyRecords{client: a.client, app: app}
	var record *manifest.Record
	var plan *manifest.Plan
	if err := a.step(func(ctx context.Context) (err error) {
		record, plan, err = planRollback(ctx, store)
		return err
	}); err != nil {
		return err
	}
	return a.present(plan, func() error {
		if len(plan.Skipped) > 0 && !partial {
			return errors.New("not everything can be rolled back, so nothing was changed: resolve what the plan " +
				"marks with \"!\", or use --partial to restore the rest")
		}
		if a.dryRun {
			return nil
		}
		if err := a.confirm(plan); err != nil {
			return err
		}
		if err := a.carryOut(plan); err != nil {
			return err
		}
		if err := a.step(func(ctx context.Context) error { return store.settle(ctx, record) }); err != nil {
			a.warn([]string{"the next apply may count as a continuation of the last one: " + err.Error()})
		}
		return nil
	})
}

func planRollback(ctx context.Context, store *applyRecords) (*manifest.Record, *manifest.Plan, error) {
	state, err := readState(ctx, store.client)
	if err != nil {
		return nil, nil, err
	}
	record, err := store.load(ctx)
	if err != nil {
		return nil, nil, err
	}
	if record == nil {
		return nil, nil, errNoRecord(store.app, state)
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
		hint = ": it was deployed by rubato dev, by an older rubato, or through the gateway of another site"
	} else if len(apps) > 0 {
		hint = fmt.Sprintf(" (the tenant's applications: %s)", strings.Join(slices.Sorted(maps.Keys(apps)), ", "))
	}
	return fmt.Errorf("%w: no apply of %s is recorded%s", api.ErrNotFound, app, hint)
}
