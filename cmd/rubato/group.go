package main

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/client"
	"github.com/rubato-faas/rubato/internal/base/console"
	"github.com/rubato-faas/rubato/internal/base/tasks"
	"github.com/rubato-faas/rubato/internal/cli/input"
)

const (
	groupPollInterval = 250 * time.Millisecond
	// groupOutage is how long a wait outlasts errors, such as those of a failover.
	groupOutage = 2 * time.Minute
)

func newMap(g *globals) *cobra.Command {
	var i client.Invocation
	var then string
	var wait bool
	cmd := &cobra.Command{
		Use: "map NAME FILE", Short: "Queue one asynchronous call for each line of a file", Args: cobra.ExactArgs(2),
		Long: fmt.Sprintf(`Queue one asynchronous call for each line of a file (-: standard input), and print the ID
of their group. Each line is a JSON value, and becomes a payload. A file can have %d lines and %s.`,
			api.MaxMapLines, console.Size(api.MaxMapBytes)),
		Example:     "  rubato map resize photos.jsonl --wait\n  rubato map split docs.jsonl --then report",
		Annotations: map[string]string{noTimeout: "yes"}, // a batch can take hours
		RunE: g.run(func(ctx context.Context, cmd *cobra.Command, c *client.Client, a []string) (err error) {
			i.Function = a[0]
			if i.Payload, err = input.File(cmd.InOrStdin(), a[1], api.MaxMapBytes); err != nil {
				return fmt.Errorf("read lines: %w", err)
			}
			i.IdempotencyKey = cmp.Or(i.IdempotencyKey, rand.Text())
			status, err := c.Map(ctx, i, then)
			if e, ok := errors.AsType[*client.Error](err); ok && (e.NotStarted || e.Code == api.CodeExists) {
				return err
			}
			if err != nil {
				return fmt.Errorf("%w (to continue, repeat the command with --idempotency-key %s)", err, i.IdempotencyKey)
			}
			if !wait { // only the ID, for id=$(rubato map ...)
				return showText(cmd, g.output, status, console.OneLine(status.ID)+"\n")
			}
			fmt.Fprintf(cmd.ErrOrStderr(), "group %s\n", console.OneLine(status.ID))
			return showGroupAtEnd(ctx, cmd, g, c, status)
		}),
	}
	f := cmd.Flags()
	f.StringVar(&then, "then", "", "function to call once when all calls of the group have succeeded")
	f.BoolVar(&wait, "wait", false, "show the progress until the group has ended; exit with 3 unless it has succeeded")
	f.StringVar(&i.IdempotencyKey, "idempotency-key", "", "with the same key and file, queue only missing lines")
	f.IntVar(&i.Priority, "priority", 0, "priority of the calls, from 1 to 9")
	return cmd
}

func newGroup(g *globals) *cobra.Command {
	var zone string
	var wait bool
	cmd := &cobra.Command{
		Use: "group ID", Short: "Show the progress of a group of calls", Args: cobra.ExactArgs(1),
		Long: `Show how many calls of a group are pending, and how many have failed. ID is from "rubato map", or that of an
asynchronous call of a function with --then. "rubato queue --group" and "rubato dead-letters --group" list the calls.`,
		Example:     "  rubato group 01k9...\n  rubato group 01k9... --wait",
		Annotations: map[string]string{noTimeout: "yes"},
		RunE: g.run(func(ctx context.Context, cmd *cobra.Command, c *client.Client, a []string) error {
			status, err := c.Group(ctx, zone, a[0])
			if err != nil {
				return err
			}
			if wait {
				return showGroupAtEnd(ctx, cmd, g, c, status)
			}
			return showGroup(cmd, g, status)
		}),
	}
	g.addZone(cmd, &zone)
	cmd.Flags().BoolVar(&wait, "wait", false, "wait until the group has ended; exit with 3 unless it has succeeded")
	return cmd
}

func groupState(s api.GroupStatus) string {
	switch {
	case s.Canceled:
		return "canceled"
	case s.Pending > 0:
		return "running"
	case s.Succeeded():
		return "succeeded"
	case s.Lost:
		return "incomplete"
	}
	return "failed"
}

func showGroup(cmd *cobra.Command, g *globals, s api.GroupStatus) error {
	return show(cmd, g.output, s, "GROUP\tZONE\tSTATE\tPENDING\tFAILED",
		oneRow(console.OneLine(s.ID), console.OneLine(s.Zone), groupState(s), s.Pending, s.Failed))
}

func showGroupAtEnd(ctx context.Context, cmd *cobra.Command, g *globals, c *client.Client, s api.GroupStatus) error {
	s, err := awaitGroup(ctx, cmd.ErrOrStderr(), c, s)
	if err != nil {
		return err
	}
	if err := showGroup(cmd, g, s); err != nil || s.Succeeded() {
		return err
	}
	if s.Canceled {
		return api.CodeFunction.Err("the group was canceled")
	}
	return api.CodeFunction.Err("not all calls have succeeded: see rubato dead-letters --group " + console.OneLine(s.ID))
}

// awaitGroup shows the progress of a group until it has no pending calls. Calls can add others, so the total can grow.
func awaitGroup(
	ctx context.Context, stderr io.Writer, c *client.Client, s api.GroupStatus,
) (_ api.GroupStatus, err error) {
	progress, done := countProgress(stderr)
	defer func() { done(err == nil) }()
	finished, seen := 0, time.Now()
	for s.Pending > 0 {
		progress(finished, finished+s.Pending)
		tasks.Sleep(ctx, groupPollInterval)
		next, err := c.Group(ctx, s.Zone, s.ID)
		_, isResponse := errors.AsType[*client.Error](err)
		mayPass := !isResponse || errors.Is(err, api.ErrUnavailable) || errors.Is(err, api.ErrOverloaded)
		switch {
		case err == nil:
			finished += max(s.Pending-next.Pending, 0)
			s = next
			seen = time.Now()
		case ctx.Err() != nil || !mayPass || time.Since(seen) > groupOutage:
			return s, fmt.Errorf("wait for group %s, which continues (see rubato group %[1]s): %w", s.ID, err)
		}
	}
	return s, nil
}

// locateGroup sets the zone of a group, and the ID by which that knows it. It does nothing without a group.
func locateGroup(ctx context.Context, c *client.Client, zone, group *string) error {
	if *group == "" {
		return nil
	}
	status, err := c.Group(ctx, *zone, *group)
	*zone = status.Zone
	*group = status.ID
	return err
}

// cancelGroup waits for the removal of the calls, and returns their number.
func cancelGroup(ctx context.Context, stderr io.Writer, c *client.Client, zone, id string) (int, error) {
	status, err := c.CancelGroup(ctx, zone, id)
	if err == nil {
		_, err = awaitGroup(ctx, stderr, c, status)
	}
	return status.Pending, err
}
