package main

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/client"
	"github.com/rubato-faas/rubato/internal/base/console"
	"github.com/rubato-faas/rubato/internal/base/tasks"
)

// removalPollInterval is how often cancel asks for the progress of a bulk cancellation.
const removalPollInterval = 250 * time.Millisecond

func newQueue(g *globals) *cobra.Command {
	var zone, after string
	var filter api.QueueFilter
	limit := 100
	cmd := &cobra.Command{
		Use: "queue", Short: "List unfinished asynchronous calls", Args: cobra.NoArgs,
		Long: `List the asynchronous calls that wait or run, oldest first. Each zone has its own queue, with the calls
that its gateways have accepted.`,
		Example: "  rubato queue\n  rubato queue --function page --limit 1000 -o json",
		RunE: g.run(func(ctx context.Context, cmd *cobra.Command, c *client.Client, _ []string) error {
			if err := locateGroup(ctx, c, &zone, &filter.Group); err != nil {
				return err
			}
			page, err := c.Queue(ctx, zone, filter, after, limit)
			if err != nil {
				return err
			}
			err = show(cmd, g.output, page, "ID\tFUNCTION\tSTATE\tACCEPTED\tRETRIES", func(row func(...any)) {
				for _, call := range page.Calls {
					row(console.OneLine(call.ID), console.OneLine(call.Function), console.OneLine(call.State),
						time.UnixMilli(call.AcceptedMs).Format(time.DateTime), call.Retries)
				}
			})
			if page.Incomplete {
				fmt.Fprintln(cmd.ErrOrStderr(), "warning: a new leader is still reading the queue, so calls may be missing")
			}
			if page.Next != "" {
				fmt.Fprintf(cmd.ErrOrStderr(), "%d of %d calls: use --after %s to continue\n",
					len(page.Calls), page.Total, console.OneLine(page.Next))
			}
			return err
		}),
	}
	g.addZone(cmd, &zone)
	cmd.Flags().StringVar(&filter.Function, "function", "", "list only the calls of this function")
	cmd.Flags().StringVar(&filter.Group, "group", "", "list only the calls of this group")
	cmd.Flags().StringVar(&after, "after", "", "continue at this cursor, which the previous page has printed")
	cmd.Flags().IntVar(&limit, "limit", limit, "maximum number of calls to list, up to 1000")
	return cmd
}

func newCancel(g *globals) *cobra.Command {
	var zone string
	var filter api.QueueFilter
	cmd := &cobra.Command{
		Use: "cancel [ID]", Short: "Cancel a call, a group, or a function's queued calls",
		Long: `Cancel a queued or running call. With --function, cancel all asynchronous calls of a function that one
zone has accepted so far. With --group, cancel all calls of a group. None of them starts afterwards, and they leave
no dead letters. The command then waits for their removal, which continues if it is interrupted.`,
		Example:     "  rubato cancel 01k9...\n  rubato cancel --function page",
		Annotations: map[string]string{noTimeout: "yes"}, // removing a large backlog takes minutes
		Args: func(cmd *cobra.Command, ids []string) error {
			single := len(ids) == 1 && filter == api.QueueFilter{} && zone == ""
			bulk := len(ids) == 0 && (filter.Function == "") != (filter.Group == "")
			if !single && !bulk {
				return usage("want one ID without --zone, or else --function or --group (see %s --help)", cmd.CommandPath())
			}
			return nil
		},
		RunE: g.run(func(ctx context.Context, cmd *cobra.Command, c *client.Client, ids []string) error {
			if len(ids) == 1 {
				return c.Cancel(ctx, ids[0])
			}
			n, err := cancelQueue(ctx, cmd, c, zone, filter)
			if err != nil {
				return err
			}
			return showText(cmd, g.output, map[string]int{"canceled": n}, fmt.Sprintf("canceled %d calls\n", n))
		}),
	}
	g.addZone(cmd, &zone)
	cmd.Flags().StringVar(&filter.Function, "function", "", "all asynchronous calls of this function, instead of an ID")
	cmd.Flags().StringVar(&filter.Group, "group", "", "all calls of this group, instead of an ID")
	return cmd
}

// cancelQueue cancels calls, waits for their removal, and returns their number.
func cancelQueue(
	ctx context.Context, cmd *cobra.Command, c *client.Client, zone string, filter api.QueueFilter,
) (total int, err error) {
	if filter.Group != "" {
		return cancelGroup(ctx, cmd.ErrOrStderr(), c, zone, filter.Group)
	}
	page, err := c.CancelQueue(ctx, zone, filter)
	if err != nil {
		return 0, err
	}
	progress, done := countProgress(cmd.ErrOrStderr())
	defer func() { done(err == nil) }()
	for page.Canceling > 0 || page.Incomplete {
		total = max(total, page.Canceling)
		progress(total-page.Canceling, total)
		tasks.Sleep(ctx, removalPollInterval)
		if page, err = c.Queue(ctx, zone, filter, "", 1); err != nil {
			return 0, fmt.Errorf("the calls are canceled, and their removal continues: %w", cmp.Or(ctx.Err(), err))
		}
	}
	return total, nil
}
