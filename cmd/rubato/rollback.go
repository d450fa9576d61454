package main

import (
	"cmp"
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/client"
	"github.com/rubato-faas/rubato/internal/cli/deploy"
	"github.com/rubato-faas/rubato/internal/cli/manifest"
)

func newRollback(g *globals) *cobra.Command {
	o, app, partial := &planFlags{}, "", false
	var to uint64
	var public bool
	cmd := &cobra.Command{
		Use: "rollback {NAME | --app APP}", Short: "Roll back a function, or an application's last apply",
		Args: rollbackArgs, ValidArgsFunction: g.functionNames,
		Long: `With NAME, redeploy the code and settings of the function's previous version as a new version. A
second rollback reverts the first. With --to, redeploy any of the last ten versions, or a published one.

With --app, restore the application's functions, limits, schedules and sources as they were before the last
"rubato apply" that changed something. That deletes what it created, and creates what it pruned. The command needs
no files. It prints its plan and, on a terminal, asks for confirmation. If something cannot be restored, it says
why and changes nothing. A second rollback has the same target as the first: to go forward, apply again.

During a rollout in waves, both forms abort the rollout instead, and deploy nothing. For an hour after an
abort, they fail and change nothing, unless you have deployed since or use --to.

Running calls complete on the version they started with. As with deploy, a version is started on a node before
it receives calls, but a rollback fails only if the version starts in no zone. It names the zones that are offline.`,
		Example: "  rubato rollback wordcount\n  rubato rollback wordcount --to 12\n" +
			"  rubato rollback --app shop --dry-run\n  rubato rollback --app shop",
		RunE: func(cmd *cobra.Command, args []string) error {
			if to == 0 && cmd.Flags().Changed("to") {
				return usage("--to 0: want the number of a version")
			}
			d, err := g.deployer(cmd)
			if err != nil {
				return err
			}
			switch err := d.FindRollout(cmd.Context(), cmp.Or(args...), app); {
			case err != nil:
				return err
			case d.Rollout != nil && o.dryRun:
				fmt.Fprintln(cmd.ErrOrStderr(), "a rollback would abort this rollout")
				return showOutcome(cmd, g, d.Rollout, nil)
			case d.Rollout != nil && to != 0:
				return api.RolloutInProgress(d.Rollout.Rollouts[0].Function)
			case d.Rollout != nil:
				return abortRollout(cmd, g, d.Rollout)
			case len(args) > 0:
				r := deploy.Revert{To: to, NoCheck: o.noCheck}
				if cmd.Flags().Changed("public") {
					r.Public = &public
				}
				return rollbackFunction(cmd, g, d, args[0], r)
			}
			return o.run(cmd, g, func(a *deploy.Applier) (*manifest.Plan, error) {
				return a.Rollback(cmd.Context(), app, partial)
			})
		},
	}
	fl := cmd.Flags()
	fl.Uint64Var(&to, "to", 0, "with NAME: the `version` to redeploy (default: the previous one)")
	fl.BoolVar(&public, "public", false, "with NAME: let a public version open a closed function; false: keep it closed")
	fl.StringVar(&app, "app", "", "undo the last apply of this application")
	fl.BoolVar(&o.dryRun, "dry-run", false, "with --app: print the plan and change nothing")
	fl.BoolVar(&partial, "partial", false, "with --app: leave what cannot be restored as it is, and restore the rest")
	fl.BoolVarP(&o.yes, "yes", "y", false, "with --app: do not ask for confirmation")
	addNoCheck(cmd, &o.noCheck)
	return cmd
}

func rollbackArgs(cmd *cobra.Command, args []string) error {
	given := cmd.Flags().Changed
	if given("app") {
		if len(args) > 0 {
			return usage("want either a function's NAME or --app, not both")
		}
		for _, flag := range []string{"to", "public"} {
			if given(flag) {
				return usage("--%s requires a function's NAME", flag)
			}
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

func rollbackFunction(cmd *cobra.Command, g *globals, d *deploy.Deployer, name string, r deploy.Revert) error {
	var versions []client.Function
	if err := g.within(cmd, func(ctx context.Context) (err error) {
		versions, err = versionsOf(ctx, d.Client, name)
		return err
	}); err != nil {
		return err
	}
	f, err := d.Previous(cmd.Context(), name, versions, r)
	if err != nil {
		return err
	}
	return showDeployed(cmd, g, f)
}
