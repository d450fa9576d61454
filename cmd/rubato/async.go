package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/client"
	"github.com/rubato-faas/rubato/zonesched/followup"
)

// asyncFlags change a function's policy for asynchronous calls. A flag that is not given keeps its value.
type asyncFlags struct {
	retries              int
	delay, maxAge        time.Duration
	onSuccess, onFailure string
}

func (o *asyncFlags) add(cmd *cobra.Command) {
	fl := cmd.Flags()
	fl.IntVar(&o.retries, "retries", 0,
		fmt.Sprintf("retries of an asynchronous call after a function error or timeout (0-%d)", api.MaxRetries))
	fl.DurationVar(&o.delay, "retry-delay", 0,
		fmt.Sprintf("delay before the first retry; doubles with each retry, up to 1h (default %v)",
			followup.DefaultRetryDelay))
	fl.DurationVar(&o.maxAge, "max-age", 0, "age after which an asynchronous call no longer starts (0: none)")
	fl.StringVar(&o.onSuccess, "on-success", "",
		`function to call with the result of a successful asynchronous call, as NAME or NAME:ALIAS ("": none)`)
	fl.StringVar(&o.onFailure, "on-failure", "",
		`function to call after an asynchronous call has failed its last attempt ("": none)`)
}

func (o *asyncFlags) given(cmd *cobra.Command) bool {
	return slices.ContainsFunc([]string{"retries", "retry-delay", "max-age", "on-success", "on-failure"},
		cmd.Flags().Changed)
}

// over returns p with the flags that were given.
func (o *asyncFlags) over(cmd *cobra.Command, p api.AsyncPolicy) api.AsyncPolicy {
	given := cmd.Flags().Changed
	if given("retries") {
		p.Retries = o.retries
	}
	if given("retry-delay") {
		p.RetryDelayMs = o.delay.Milliseconds()
	}
	if given("max-age") {
		p.MaxAgeMs = o.maxAge.Milliseconds()
	}
	if given("on-success") {
		p.OnSuccess = o.onSuccess
	}
	if given("on-failure") {
		p.OnFailure = o.onFailure
	}
	return p
}

func (o *asyncFlags) check(cmd *cobra.Command) error {
	if err := (&api.Controls{Async: o.over(cmd, api.AsyncPolicy{})}).Validate(); err != nil {
		return usage("%v", err)
	}
	return nil
}

// set stores the flags that were given, if any.
func (o *asyncFlags) set(ctx context.Context, cmd *cobra.Command, c *client.Client, name string) error {
	if !o.given(cmd) {
		return nil
	}
	before, err := c.Controls(ctx, name)
	if err != nil {
		return err
	}
	warnings, err := c.SetAsyncWithWarnings(ctx, name, o.over(cmd, before.Async))
	for _, w := range warnings {
		fmt.Fprintln(cmd.ErrOrStderr(), "warning:", w)
	}
	return err
}

func newAsync(g *globals) *cobra.Command {
	var o asyncFlags
	var reset bool
	cmd := &cobra.Command{
		Use: "async NAME", Short: "Show or change a function's retries and destinations", Args: cobra.ExactArgs(1),
		ValidArgsFunction: g.functionNames,
		Long: `Show or change what follows the asynchronous calls of a function, without deploying it. The settings apply
to all versions, and to calls that are already queued. Settings that you do not specify stay as they are.

Calls that fail their last attempt are kept: see "rubato dead-letters".`,
		Example: "  rubato async charge --retries 3 --retry-delay 10s\n" +
			"  rubato async charge --on-success ship --on-failure refund\n  rubato async charge --reset",
		RunE: g.run(func(ctx context.Context, cmd *cobra.Command, c *client.Client, a []string) error {
			err := o.check(cmd)
			if err == nil && reset {
				err = c.SetAsync(ctx, a[0], api.AsyncPolicy{})
			}
			if err == nil {
				err = o.set(ctx, cmd, c, a[0])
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
	o.add(cmd)
	cmd.Flags().BoolVar(&reset, "reset", false, "remove the settings that you do not specify")
	return cmd
}

const asyncHeading = "RETRIES\tRETRY DELAY\tMAX AGE\tON SUCCESS\tON FAILURE"

func asyncRow(p api.AsyncPolicy) rowsFunc {
	age := "-"
	if p.MaxAgeMs > 0 {
		age = (time.Duration(p.MaxAgeMs) * time.Millisecond).String()
	}
	return oneRow(p.Retries, cmp.Or(time.Duration(p.RetryDelayMs)*time.Millisecond, followup.DefaultRetryDelay), age,
		cmp.Or(p.OnSuccess, "-"), cmp.Or(p.OnFailure, "-"))
}

// printAsync prints a function's policy, if it has one.
func printAsync(w io.Writer, p api.AsyncPolicy) error {
	if p == (api.AsyncPolicy{}) {
		return nil
	}
	fmt.Fprintln(w)
	return table(w, asyncHeading, asyncRow(p))
}
