package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/sync/errgroup"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/client"
	"github.com/rubato-faas/rubato/internal/base/console"
)

func newDeadLetters(g *globals) *cobra.Command {
	cmd, list := newListLetters(g), newListLetters(g)
	list.Use, list.Aliases, list.Short, list.Args = "list", []string{"ls"}, "List dead letters", cobra.NoArgs
	list.Long, list.Example = `The same as "rubato dead-letters".`, "  rubato dead-letters list --function charge"
	cmd.AddCommand(list, newShowLetter(g), newResendLetters(g), newDeleteLetters(g))
	return cmd
}

func newListLetters(g *globals) *cobra.Command {
	var zone, function, after string
	limit := 100
	cmd := &cobra.Command{
		Use: "dead-letters", Short: "List, resend or delete failed asynchronous calls", Args: known,
		Long: `List the asynchronous calls that failed their last attempt, oldest first. Each is kept with its
payload for 14 days by default. The hub, each region and each edge site have their own dead letters. The command
lists those at the gateway's place, and names the other places that have some. At the hub or in a region, --zone
selects the place of that zone, also a site that only dials out.`,
		Example: "  rubato dead-letters\n  rubato dead-letters --function charge -o json\n" +
			"  rubato dead-letters resend --function charge --zone shop1",
		RunE: g.run(func(ctx context.Context, cmd *cobra.Command, c *client.Client, _ []string) error {
			if limit < 0 {
				return usage("--limit %d: want 0 or more", limit)
			}
			letters, next, err := listLetters(ctx, c.DeadLettersAt(zone), function, after, limit)
			if err != nil {
				return err
			}
			err = show(cmd, g.output, letters, "ID\tFUNCTION\tFAILED\tATTEMPTS\tCODE\tREASON", func(row func(...any)) {
				for i := range letters {
					l := &letters[i]
					reason := fmt.Sprintf("%.100s", console.OneLine(l.Reason))
					row(console.OneLine(l.ID), letterTarget(l), failedAt(l), l.Attempts, console.OneLine(string(l.Code)), reason)
				}
			})
			if err == nil && next != "" {
				fmt.Fprintf(cmd.ErrOrStderr(),
					"more dead letters exist: use --after %s to continue, or --limit 0 to list all\n", console.OneLine(next))
			}
			return err
		}),
	}
	g.addZone(cmd, &zone)
	cmd.Flags().StringVar(&function, "function", "", "list only the dead letters of this function")
	cmd.Flags().StringVar(&after, "after", "", "list only IDs that sort after this one")
	cmd.Flags().IntVar(&limit, "limit", limit, "maximum number of dead letters to list (0: all)")
	return cmd
}

// listLetters returns at most limit letters; 0 means all. If there are more, next is the last ID of the list.
func listLetters(
	ctx context.Context, store client.DeadLetterStore, function, after string, limit int,
) (letters []client.DeadLetter, next string, err error) {
	letters = []client.DeadLetter{}
	for next = after; ; {
		var page []client.DeadLetter
		if page, next, err = store.List(ctx, function, next); err != nil {
			return nil, "", err
		}
		if letters = append(letters, page...); limit > 0 && len(letters) > limit {
			return letters[:limit], letters[limit-1].ID, nil
		}
		if next == "" || limit > 0 && len(letters) == limit {
			return letters, next, nil
		}
	}
}

func letterTarget(l *client.DeadLetter) string {
	return console.OneLine(strings.TrimSuffix(l.Function+":"+l.Qualifier, ":"))
}

func failedAt(l *client.DeadLetter) string { return time.UnixMilli(l.FailedMs).Format(time.DateTime) }

func newShowLetter(g *globals) *cobra.Command {
	var zone string
	var payload bool
	cmd := &cobra.Command{
		Use: "show ID", Short: "Show a dead letter or its payload", Args: cobra.ExactArgs(1),
		Example: "  rubato dead-letters show 01k5x3v0c8m2q7r9t4w6y8z0ab\n" +
			"  rubato dead-letters show 01k5x3v0c8m2q7r9t4w6y8z0ab --payload > order.json",
		RunE: g.run(func(ctx context.Context, cmd *cobra.Command, c *client.Client, a []string) error {
			if payload {
				b, err := c.DeadLettersAt(zone).Payload(ctx, a[0])
				if err == nil {
					_, err = cmd.OutOrStdout().Write(b)
				}
				return err
			}
			l, err := c.DeadLettersAt(zone).Get(ctx, a[0])
			if err != nil {
				return err
			}
			var text strings.Builder
			for _, field := range [][2]string{
				{"function", letterTarget(&l)}, {"failed", failedAt(&l) + " in zone " + l.Zone},
				{"attempts", fmt.Sprint(l.Attempts)}, {"code", string(l.Code)}, {"reason", l.Reason},
				{"response", l.Response}, {"inputs", strings.Join(l.Inputs, ", ")},
				{"payload", console.Size(l.PayloadBytes) + " (--payload prints it)"},
			} {
				if field[1] != "" {
					fmt.Fprintf(&text, "%-9s %s\n", field[0], console.OneLine(field[1]))
				}
			}
			return showText(cmd, g.output, l, text.String())
		}),
	}
	g.addZone(cmd, &zone)
	cmd.Flags().BoolVar(&payload, "payload", false, "print only the payload, as it was sent")
	return cmd
}

func newResendLetters(g *globals) *cobra.Command {
	cmd := &cobra.Command{
		Use: "resend [ID...]", Short: "Queue the calls of dead letters again",
		Long: `Queue the calls of dead letters again, and delete the letters. Each call gets a new ID and all its
retries, and runs the version that its function's name or alias means now. It is safe to retry. With --function,
several are sent at once, unless the function has a concurrency limit, which promises their order.`,
		Example: "  rubato dead-letters resend 01k5x3v0c8m2q7r9t4w6y8z0ab\n" +
			"  rubato dead-letters resend --function charge",
	}
	resend := func(ctx context.Context, s client.DeadLetterStore, id string) (string, error) {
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
			switch {
			case function != "" && errors.Is(err, api.ErrTooLarge): // it would stop each attempt at the same place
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

// forLetters makes cmd handle the letters that it names. The letters of a function are listed first, so that a resent
// call that fails again is not resent again.
func forLetters(g *globals, cmd *cobra.Command, action letterAction) *cobra.Command {
	var zone string
	g.addZone(cmd, &zone)
	function := cmd.Flags().String("function", "", "all dead letters of this function, instead of IDs")
	cmd.Annotations = map[string]string{noTimeout: "yes"} // thousands of letters take minutes
	cmd.Args = func(cmd *cobra.Command, ids []string) error {
		if (*function == "") == (len(ids) == 0) {
			return usage("want either IDs or --function (see %s --help)", cmd.CommandPath())
		}
		return nil
	}
	cmd.RunE = g.run(func(ctx context.Context, cmd *cobra.Command, c *client.Client, ids []string) (err error) {
		if *function != "" {
			letters, _, err := listLetters(ctx, c.DeadLettersAt(zone), *function, "", 0)
			if err != nil {
				return err
			}
			for i := range letters {
				ids = append(ids, letters[i].ID)
			}
		}
		done, err := action.each(ctx, cmd.ErrOrStderr(), c, zone, *function, ids)
		if err != nil {
			return err
		}
		return show(cmd, g.output, done, action.heading, func(row func(...any)) {
			for _, o := range done {
				row(console.OneLine(o.ID), console.OneLine(o.Call))
			}
		})
	})
	return cmd
}
