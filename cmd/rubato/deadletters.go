package main

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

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
	var zone, function, group, after string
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
			if err := locateGroup(ctx, c, &zone, &group); err != nil {
				return err
			}
			letters, next, err := listLetters(ctx, c.DeadLettersAt(zone).InGroup(group), function, after, limit)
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
	cmd.Flags().StringVar(&group, "group", "", "list only the dead letters of this group")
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
				{"response", l.Response}, {"inputs", strings.Join(l.Inputs, ", ")}, {"groups", strings.Join(l.Groups, ", ")},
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
