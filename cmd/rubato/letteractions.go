package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
	"sync"

	"github.com/spf13/cobra"
	"golang.org/x/sync/errgroup"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/client"
	"github.com/rubato-faas/rubato/internal/base/console"
)

func newResendLetters(g *globals) *cobra.Command {
	cmd := &cobra.Command{
		Use: "resend [ID...]", Short: "Queue the calls of dead letters again",
		Long: `Queue the calls of dead letters again, and delete the letters. Each call gets a new ID and all its
retries, and runs the version that its function's name or alias means now. It is safe to retry. With --function,
several are sent at once, unless the function has a concurrency limit, which promises their order. With --group,
the members of a group are resent first, and then its final calls, which wait for them.`,
		Example: "  rubato dead-letters resend 01k5x3v0c8m2q7r9t4w6y8z0ab\n" +
			"  rubato dead-letters resend --function charge\n  rubato dead-letters resend --group 01k9...",
	}
	incomplete := cmd.Flags().Bool("incomplete", false, "run a group's final call even if members have failed")
	resend := func(ctx context.Context, s client.DeadLetterStore, id string) (string, error) {
		if *incomplete {
			return s.ResendIncomplete(ctx, id)
		}
		return s.Resend(ctx, id)
	}
	return forLetters(g, cmd, letterAction{heading: "RESENT\tNEW CALL", queues: true, do: resend})
}

func newDeleteLetters(g *globals) *cobra.Command {
	cmd := &cobra.Command{
		Use: "delete [ID...]", Aliases: []string{"rm"}, Short: "Delete dead letters",
		Example: "  rubato dead-letters delete 01k5x3v0c8m2q7r9t4w6y8z0ab\n" +
			"  rubato dead-letters delete --function charge",
	}
	remove := func(ctx context.Context, s client.DeadLetterStore, id string) (string, error) {
		return "", s.Delete(ctx, id)
	}
	return forLetters(g, cmd, letterAction{heading: "DELETED", do: remove})
}

// letterRequests is how many dead letters are resent or deleted at once.
const letterRequests = 8

// letterAction is what a command does with each dead letter.
type letterAction struct {
	heading string
	queues  bool // do queues a call, and returns its ID
	do      func(context.Context, client.DeadLetterStore, string) (string, error)
}

// concurrency is 1 if the calls may be those of a function with a concurrency limit. function is "" if it is unknown.
func (a letterAction) concurrency(ctx context.Context, c *client.Client, function string) int {
	if !a.queues {
		return letterRequests
	}
	if function != "" {
		if controls, err := c.Controls(ctx, function); err == nil && controls.MaxRunning == nil {
			return letterRequests
		}
	}
	return 1
}

// letterOutcome is a dead letter that was handled, with the ID of its new call, if any.
type letterOutcome struct {
	ID   string `json:"id"`
	Call string `json:"call,omitempty"`
}

// each handles letters until the first error, and returns the outcomes in the order of ids.
func (a letterAction) each(
	ctx context.Context, stderr io.Writer, c *client.Client, zone, function string, ids []string,
) ([]letterOutcome, error) {
	requests, failed := errgroup.WithContext(ctx)
	requests.SetLimit(a.concurrency(ctx, c, function))
	progress, end := countProgress(stderr)
	var mu sync.Mutex
	outcomes, done := make([]letterOutcome, len(ids)), 0
	for i, id := range ids {
		requests.Go(func() error {
			if failed.Err() != nil { // after an error, only the requests in progress complete
				return ctx.Err()
			}
			call, err := a.do(ctx, c.DeadLettersAt(zone), id)
			mu.Lock()
			defer mu.Unlock()
			canNeverRun := errors.Is(err, api.ErrTooLarge) || errors.Is(err, api.ErrPrecondition)
			switch {
			case function != "" && canNeverRun: // it would stop each attempt at the same place
				fmt.Fprintf(stderr, "warning: dead letter %s stays: %v\n", id, err)
			case err != nil:
				return fmt.Errorf("dead letter %s, after %d of %d were done: %w", id, done, len(ids), err)
			default:
				outcomes[i] = letterOutcome{id, call}
				done++
				progress(done, len(ids))
			}
			return nil
		})
	}
	err := requests.Wait()
	end(err == nil)
	return slices.DeleteFunc(outcomes, func(o letterOutcome) bool { return o.ID == "" }), err
}

// letterBatch has letters that can be handled at once. function is "" if it is unknown, and zone unless their
// groups need one.
type letterBatch struct {
	function, zone string
	ids            []string
}

// inBatches puts final calls after all other letters, inner groups first, so that each finds its members queued.
func inBatches(letters []client.DeadLetter) (batches []letterBatch) {
	stage := func(l client.DeadLetter) int {
		if l.After == "" {
			return math.MinInt
		}
		return -slices.Index(l.Groups, l.After)
	}
	zone := func(l client.DeadLetter) string {
		if len(l.Groups) == 0 {
			return ""
		}
		return l.Zone
	}
	compare := func(a, b client.DeadLetter) int {
		return cmp.Or(cmp.Compare(stage(a), stage(b)), cmp.Compare(a.Function, b.Function))
	}
	slices.SortStableFunc(letters, compare)
	for i, l := range letters {
		if i == 0 || compare(letters[i-1], l) != 0 || zone(letters[i-1]) != zone(l) {
			batches = append(batches, letterBatch{function: l.Function, zone: zone(l)})
		}
		last := &batches[len(batches)-1]
		last.ids = append(last.ids, l.ID)
	}
	return batches
}

// forLetters makes cmd handle the letters that it names. Those of a function or group are listed first, so that a
// resent call that fails again is not resent again.
func forLetters(g *globals, cmd *cobra.Command, action letterAction) *cobra.Command {
	var zone, function, group string
	g.addZone(cmd, &zone)
	cmd.Flags().StringVar(&function, "function", "", "all dead letters of this function, instead of IDs")
	cmd.Flags().StringVar(&group, "group", "", "all dead letters of this group, instead of IDs")
	cmd.Annotations = map[string]string{noTimeout: "yes"} // thousands of letters take minutes
	cmd.Args = func(cmd *cobra.Command, ids []string) error {
		if (function+group == "") == (len(ids) == 0) {
			return usage("want either IDs, or --function or --group (see %s --help)", cmd.CommandPath())
		}
		return nil
	}
	cmd.RunE = g.run(func(ctx context.Context, cmd *cobra.Command, c *client.Client, ids []string) error {
		if err := locateGroup(ctx, c, &zone, &group); err != nil {
			return err
		}
		batches := []letterBatch{{ids: ids}}
		if len(ids) == 0 {
			letters, _, err := listLetters(ctx, c.DeadLettersAt(zone).InGroup(group), function, "", 0)
			if err != nil {
				return err
			}
			batches = inBatches(letters)
		}
		done := []letterOutcome{}
		for _, batch := range batches {
			outcomes, err := action.each(ctx, cmd.ErrOrStderr(), c, cmp.Or(batch.zone, zone), batch.function, batch.ids)
			if err != nil {
				return err
			}
			done = append(done, outcomes...)
		}
		return show(cmd, g.output, done, action.heading, func(row func(...any)) {
			for _, o := range done {
				row(console.OneLine(o.ID), console.OneLine(o.Call))
			}
		})
	})
	return cmd
}
