package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/client"
	"github.com/rubato-faas/rubato/internal/cli/deploy"
	"github.com/rubato-faas/rubato/internal/setting"
)

func newAsync(g *globals) *cobra.Command {
	patch := &setting.Patch{}
	var reset bool
	cmd := &cobra.Command{
		Use: "async NAME", Short: "Show or change a function's retries and destinations", Args: cobra.ExactArgs(1),
		ValidArgsFunction: g.functionNames,
		Long: `Show or change what follows the asynchronous calls of a function, without deploying it. The settings apply
to all versions, and all but --then also to calls that are already queued. Settings that you do not specify stay as
they are.

Calls that fail their last attempt are kept: see "rubato dead-letters".`,
		Example: "  rubato async charge --retries 3 --retry-delay 10s\n" +
			"  rubato async charge --on-success ship --on-failure refund\n  rubato async charge --reset",
		RunE: g.run(func(ctx context.Context, cmd *cobra.Command, c *client.Client, a []string) error {
			err := deploy.CheckControls(patch)
			if err == nil && reset {
				err = c.SetAsync(ctx, a[0], api.AsyncPolicy{})
			}
			if err == nil {
				err = deploy.PatchAsync(ctx, c, a[0], patch, cmd.ErrOrStderr())
			}
			if err != nil {
				return err
			}
			controls, err := c.Controls(ctx, a[0])
			if err != nil {
				return err
			}
			return show(cmd, g.output, controls.Async, asyncHeading, asyncRow(controls.Async))
		}),
	}
	addSettingFlags(cmd, patch.Parse, setting.Async)
	cmd.Flags().BoolVar(&reset, "reset", false, "remove the settings that you do not specify")
	return cmd
}

const asyncHeading = "RETRIES\tRETRY DELAY\tMAX AGE\tON SUCCESS\tON FAILURE\tTHEN"

func asyncRow(p api.AsyncPolicy) rowsFunc {
	age := "-"
	if p.MaxAgeMs > 0 {
		age = (time.Duration(p.MaxAgeMs) * time.Millisecond).String()
	}
	return oneRow(p.Retries, cmp.Or(time.Duration(p.RetryDelayMs)*time.Millisecond, api.DefaultRetryDelay), age,
		cmp.Or(p.OnSuccess, "-"), cmp.Or(p.OnFailure, "-"), cmp.Or(p.Then, "-"))
}

// printAsync prints a function's policy, if it has one.
func printAsync(w io.Writer, p api.AsyncPolicy) error {
	if p == (api.AsyncPolicy{}) {
		return nil
	}
	fmt.Fprintln(w)
	return table(w, asyncHeading, asyncRow(p))
}
