package main

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/client"
	"github.com/rubato-faas/rubato/internal/base/tasks"
)

// runPollInterval is how often "schedule run --wait" asks for the result.
const runPollInterval = 250 * time.Millisecond

func newSchedulePause(g *globals) *cobra.Command {
	return &cobra.Command{
		Use: "pause NAME", Short: "Stop a schedule's ticks until it is resumed", Args: cobra.ExactArgs(1),
		Long: `Stop a schedule's ticks. Calls that it has already queued still run. Only "rubato schedule resume" ends the
pause: "rubato schedule add" and "rubato apply" keep it.`,
		Example: "  rubato schedule pause cleanup", ValidArgsFunction: g.scheduleNames,
		RunE: g.run(func(ctx context.Context, cmd *cobra.Command, c *client.Client, a []string) error {
			s, err := c.PauseSchedule(ctx, a[0])
			if err != nil {
				return err
			}
			text := fmt.Sprintf("Schedule %s is paused.\n", s.Name)
			if s.Running != nil {
				text += fmt.Sprintf("Its call %s may still be running.\n", s.Running.ID)
			}
			return showChanged(cmd, g.output, &s, text)
		}),
	}
}

func newScheduleResume(g *globals) *cobra.Command {
	return &cobra.Command{
		Use: "resume NAME", Short: "Resume a paused schedule", Args: cobra.ExactArgs(1),
		Long:    "Resume a paused schedule with its next tick. The ticks during the pause do not run.",
		Example: "  rubato schedule resume cleanup", ValidArgsFunction: g.scheduleNames,
		RunE: g.run(func(ctx context.Context, cmd *cobra.Command, c *client.Client, a []string) error {
			s, err := c.ResumeSchedule(ctx, a[0])
			if err != nil {
				return err
			}
			return showChanged(cmd, g.output, &s, fmt.Sprintf("Schedule %s is active.\n%s", s.Name, nextTicks(&s)))
		}),
	}
}

func newScheduleRun(g *globals) *cobra.Command {
	var wait bool
	cmd := &cobra.Command{
		Use: "run NAME", Short: "Run a schedule now", Args: cobra.ExactArgs(1),
		Long: `Queue a schedule's call now, also if the schedule is paused, and print the call's ID. The times of its ticks
do not change.

Unless the schedule has --overlap, this fails while the previous run has not completed, and ticks are skipped
during this run.`,
		Example:           "  rubato schedule run cleanup\n  rubato schedule run cleanup --wait",
		ValidArgsFunction: g.scheduleNames,
		RunE: g.run(func(ctx context.Context, cmd *cobra.Command, c *client.Client, a []string) error {
			run, err := c.RunSchedule(ctx, a[0])
			if err != nil {
				return err
			}
			fmt.Fprintln(cmd.ErrOrStderr(), "Queued. For its output: rubato logs --call", run.ID)
			if wait {
				if run, err = awaitRun(ctx, c, a[0], run.ID); err != nil {
					return err
				}
			}
			if err := showText(cmd, g.output, run, run.ID+"\n"); err != nil || !wait || run.Result == "ok" {
				return err
			}
			return fmt.Errorf("%w: the run's result is %s: %s", api.ErrFunction, run.Result, oneLine(run.Message))
		}),
	}
	cmd.Flags().BoolVar(&wait, "wait", false, "wait for the result, and exit with 3 unless it is ok")
	return cmd
}

// awaitRun returns a schedule's run when it has completed.
func awaitRun(ctx context.Context, c *client.Client, name, id string) (client.ScheduleRun, error) {
	for range tasks.Poll(ctx, runPollInterval) {
		s, err := c.Schedule(ctx, name)
		if err != nil {
			return client.ScheduleRun{}, err
		}
		switch i := slices.IndexFunc(s.Recent, func(r client.ScheduleRun) bool { return r.ID == id }); {
		case i >= 0 && s.Recent[i].Result != "":
			return s.Recent[i], nil
		case i < 0 && s.StateError == "":
			return client.ScheduleRun{}, fmt.Errorf("the schedule no longer lists the run: try rubato result %s", id)
		}
	}
	return client.ScheduleRun{}, ctx.Err()
}
