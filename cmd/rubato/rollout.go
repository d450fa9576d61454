package main

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/base/console"
	"github.com/rubato-faas/rubato/internal/cli/deploy"
	"github.com/rubato-faas/rubato/internal/cli/rollout"
)

func newRollout(g *globals) *cobra.Command {
	var staging deploy.Staging
	var status, promote, abort bool
	cmd := &cobra.Command{
		Use: "rollout [NAME]", Short: "Show or continue a rollout in waves", Args: cobra.MaximumNArgs(1),
		ValidArgsFunction: g.functionNames,
		Long: `"rubato deploy --waves" and "rubato apply --waves" start a rollout and watch it. If that command
is interrupted, the rollout stays at its wave. This command continues it: it compares each zone with its own
previous version, begins the next wave when the current one has passed, and aborts if a zone fails. The functions
of one apply move together. Without NAME, it lists the rollouts in progress.

The exit code is 0 if the rollout has finished, and 3 if it was aborted. After any other code, it may still be
in progress. Without a rollout in progress, the command says how the last one has ended, and fails. Only --abort
then succeeds, if that one was aborted.`,
		Example: "  rubato rollout till\n  rubato rollout till --status\n  rubato rollout till --promote",
		RunE: func(cmd *cobra.Command, args []string) error {
			d, err := g.deployer(cmd)
			switch {
			case err != nil:
				return err
			case len(args) == 0 && (promote || abort):
				return usage("--promote and --abort require a function's NAME")
			case len(args) == 0:
				return listRollouts(cmd, g, d)
			}
			d.Staging = staging
			switch err := d.FindRollout(cmd.Context(), args[0], ""); {
			case err != nil:
				return err
			case d.Rollout == nil:
				return showEnding(cmd, g, d, args[0], abort)
			case status:
				return showVerdicts(cmd, g, d.Rollout)
			case abort:
				return abortRollout(cmd, g, d.Rollout)
			case promote:
				return showOutcome(cmd, g, d.Rollout, d.Promote(cmd.Context()))
			}
			return showOutcome(cmd, g, d.Rollout, d.Continue(cmd.Context()))
		},
	}
	fl := cmd.Flags()
	fl.BoolVar(&status, "status", false, "print the verdicts so far, and change nothing")
	fl.BoolVar(&promote, "promote", false, "pass the current wave without verdicts, and exit without watching the next")
	fl.BoolVar(&abort, "abort", false, "return all zones to the previous version")
	cmd.MarkFlagsMutuallyExclusive("status", "promote", "abort")
	addWatchFlags(cmd, &staging)
	return cmd
}

func addWatchFlags(cmd *cobra.Command, s *deploy.Staging) {
	fl := cmd.Flags()
	fl.StringSliceVar(&s.Ignored, "ignore-zone", nil, "zone, site or `pattern` whose numbers do not count (repeatable)")
	fl.DurationVar(&s.Timeout, "wave-timeout", time.Hour,
		"exit if a wave lacks verdicts this long after its bake time (0: never)")
	fl.Func("slow-margin", fmt.Sprintf("count a doubled run time only if it has grown by this `duration` (default %v)",
		rollout.DefaultSlowMargin), func(text string) (err error) {
		s.SlowMargin, err = rollout.ParseDuration(text)
		return err
	})
}

// addWaveFlags adds those of the commands that start a rollout.
func addWaveFlags(cmd *cobra.Command, s *deploy.Staging) {
	fl := cmd.Flags()
	fl.Func("waves", "roll out through this `list` of sites, regions, patterns and shares, such as shop1,10%,eu,100% "+
		"(off: deploy at once)", func(text string) (err error) {
		s.AtOnce = text == "off"
		s.Waves = nil
		if !s.AtOnce {
			s.Waves, err = rollout.ParseWaves(text)
		}
		return err
	})
	fl.Func("bake", fmt.Sprintf("watch each wave for at least this `duration` (default %v)", deploy.DefaultBake),
		func(text string) (err error) {
			s.Bake, err = rollout.ParseDuration(text)
			return err
		})
	fl.BoolFunc("atomic", "replace a rollout in progress, and abort this one if the command gives up or gets a signal",
		func(text string) error {
			atomic, err := strconv.ParseBool(text)
			s.Atomic = &atomic
			return err
		})
	addWatchFlags(cmd, s)
}

func listRollouts(cmd *cobra.Command, g *globals, d *deploy.Deployer) error {
	all, err := d.Rollouts(cmd.Context())
	if err != nil {
		return err
	}
	return show(cmd, g.output, all, "FUNCTION\tCANDIDATE\tWAVE\tSINCE\tAPPLICATION", func(row func(...any)) {
		for _, r := range all {
			row(r.Function, r.Candidate, r.Wave, console.Age(time.Since(time.UnixMilli(r.SinceMs))), cmp.Or(r.Plan.App, "-"))
		}
	})
}

func showVerdicts(cmd *cobra.Command, g *globals, group *rollout.Group) error {
	group.Progress = io.Discard
	if err := group.Poll(cmd.Context()); err != nil {
		return err
	}
	fmt.Fprintln(cmd.ErrOrStderr(), group.Summary())
	return show(cmd, g.output, group.Report, "FUNCTION\tZONE\tWAVE\tVERDICT\tCANDIDATE\tBEFORE", func(row func(...any)) {
		for _, v := range group.Verdicts {
			row(v.Function, v.Zone, v.Wave, v.State, v.Candidate, v.Stable)
		}
	})
}

// showEnding is for a function without a rollout in progress.
func showEnding(cmd *cobra.Command, g *globals, d *deploy.Deployer, name string, abort bool) error {
	none := fmt.Errorf("%w: no rollout of %s is in progress", api.ErrNotFound, name)
	last, err := d.LastRollout(cmd.Context(), name)
	switch {
	case err != nil || last.Candidate == 0:
		return none
	case !abort || !last.Aborted:
		return fmt.Errorf("%w: %v", none, last)
	}
	fmt.Fprintln(cmd.ErrOrStderr(), last)
	if g.output != "json" {
		return nil
	}
	return showOutcome(cmd, g, &rollout.Group{
		Outcome: rollout.Aborted, Reason: last.Detail, Rollouts: []api.Rollout{{Function: name, Candidate: last.Candidate}}}, nil)
}

func abortRollout(cmd *cobra.Command, g *globals, group *rollout.Group) error {
	return showOutcome(cmd, g, group, group.Abort(cmd.Context(), "aborted by hand"))
}

// showOutcome prints the outcome also after a failure, which it returns.
func showOutcome(cmd *cobra.Command, g *globals, group *rollout.Group, failure error) error {
	err := show(cmd, g.output, group.Report, "FUNCTION\tCANDIDATE\tWAVE\tOUTCOME", func(row func(...any)) {
		for _, r := range group.Rollouts {
			row(r.Function, r.Candidate, r.Wave, group.Outcome)
		}
	})
	return errors.Join(failure, err)
}
