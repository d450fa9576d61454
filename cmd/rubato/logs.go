package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/client"
	"github.com/rubato-faas/rubato/internal/base/console"
	"github.com/rubato-faas/rubato/internal/base/duration"
)

func newLogs(g *globals) *cobra.Command {
	q, follow := client.LogQuery{Last: 20}, false
	var since, until string
	cmd := &cobra.Command{
		Use: "logs [NAME...]", Short: "Show recent stdout and stderr of functions", ValidArgsFunction: g.functionNames,
		Long: `Show the output of recent calls in all reachable zones, and the output during
startup and between calls. Select it by function, application or call. The last 16 KiB of each
call are kept, also while it runs. Zones and nodes that do not respond are named on stderr.`,
		Example: "  rubato logs wordcount --last 5\n  rubato logs wordcount --follow\n  rubato logs --app shop --since 10m",
		RunE: func(cmd *cobra.Command, names []string) (err error) {
			q.Functions = names
			if err := completeLogQuery(&q, since, until, follow); err != nil {
				return err
			}
			if since != "" && !cmd.Flags().Changed("last") {
				q.Last = client.MaxLogEntries
			}
			if follow && !cmd.Flags().Changed("timeout") {
				g.timeout = 0
			}
			p := &logPrinter{out: cmd.OutOrStdout(), notes: cmd.ErrOrStderr(), json: g.output == "json",
				named: len(names) != 1}
			return g.withClient(cmd, func(ctx context.Context, c *client.Client) error {
				if follow {
					return p.follow(ctx, c, q)
				}
				return p.search(ctx, c, q)
			})
		},
	}
	f := cmd.Flags()
	f.IntVarP(&q.Last, "last", "n", q.Last,
		"number of log entries to show, including those from outside calls; 1000 with --since")
	f.BoolVarP(&follow, "follow", "f", false, "stream new output until interrupted")
	f.StringVar(&q.App, "app", "", "show all functions of this application")
	f.StringVar(&q.Call, "call", "", "show only the call with this ID")
	f.StringVar(&q.Zone, "zone", "", "show only this zone")
	f.StringVar(&since, "since", "", "omit output before this time: an age like 10m, or RFC 3339")
	f.StringVar(&until, "until", "", "omit output after this time: an age like 10m, or RFC 3339")
	return cmd
}

// completeLogQuery sets the period of q, and checks the flags.
func completeLogQuery(q *client.LogQuery, since, until string, follow bool) (err error) {
	now := time.Now()
	if q.Since, err = parseLogTime("since", since, now); err != nil {
		return err
	}
	if q.Until, err = parseLogTime("until", until, now); err != nil {
		return err
	}
	switch {
	case len(q.Functions) == 0 && q.App == "" && q.Call == "":
		return usage("want a function's NAME, --app or --call")
	case len(q.Functions) > 0 && q.App != "":
		return usage("--app cannot be combined with NAME")
	case follow && until != "":
		return usage("--until cannot be combined with --follow")
	case until != "" && q.Until.Before(q.Since):
		return usage("--until %s is before --since %s", until, since)
	case follow:
		q.Last = max(q.Last, 0)
	case q.Last < 1 || q.Last > client.MaxLogEntries:
		return usage("--last %d: want 1-%d", q.Last, client.MaxLogEntries)
	}
	return nil
}

// parseLogTime reads the value of a flag. "" is the zero time.
func parseLogTime(flag, text string, now time.Time) (time.Time, error) {
	if text == "" {
		return time.Time{}, nil
	}
	if age, err := duration.Parse(text); err == nil && age >= 0 && now.Add(-age).Unix() > 0 {
		return now.Add(-age), nil
	}
	if t, err := time.Parse(time.RFC3339, text); err == nil && t.Unix() > 0 {
		return t, nil
	}
	return time.Time{}, usage("--%s %q: want an age like 10m, or a time like 2026-01-31T12:00:00Z", flag, text)
}

// checkHasLogs rejects an unknown name and a model, for which the command would print nothing.
func checkHasLogs(ctx context.Context, c *client.Client, names []string) error {
	for _, name := range names {
		f, err := c.Function(ctx, name)
		if _, ok := modelInstead(ctx, c, name, err); ok || f.Model != "" {
			return fmt.Errorf("%s is a model: its servers keep its logs (rubato tail --function %[1]s shows its calls)", name)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// logPrinter prints log entries, and notes on what they lack.
type logPrinter struct {
	out, notes io.Writer
	json       bool
	named      bool // headings name the function

	heading string   // the last one
	noted   []string // the notes of the last page
}

func (p *logPrinter) search(ctx context.Context, c *client.Client, q client.LogQuery) error {
	page, err := c.SearchLogs(ctx, q)
	// A deleted function can still have output. So a single name is checked only if it has none.
	silent := slices.DeleteFunc(slices.Clone(q.Functions), func(name string) bool {
		return slices.ContainsFunc(page.Lines, func(l wire.LogLine) bool { return l.Function == name })
	})
	if err = cmp.Or(checkHasLogs(ctx, c, silent), err); err != nil {
		return err
	}
	p.note(&page)
	if page.Truncated && (len(page.Lines) < q.Last || q.Last == client.MaxLogEntries) {
		fmt.Fprintln(p.notes, "older output does not fit into one response: select it with --until")
	}
	switch {
	case p.json:
		return writeJSON(p.out, page.Lines)
	case len(page.Lines) > 0:
	case q.Call != "":
		fmt.Fprintf(p.notes, "no output from call %s: it printed nothing, or its node no longer has it\n", q.Call)
	default:
		fmt.Fprintf(p.notes, "no output from recent calls of %s\n", cmp.Or(q.App, strings.Join(q.Functions, ", ")))
	}
	return p.print(page.Lines)
}

func (p *logPrinter) follow(ctx context.Context, c *client.Client, q client.LogQuery) error {
	if err := checkHasLogs(ctx, c, q.Functions); err != nil {
		return err
	}
	return c.FollowLogs(ctx, q, func(page wire.LogPage) error {
		if p.note(&page); page.Truncated {
			fmt.Fprintln(p.notes, "some output was skipped: there is too much to follow")
		}
		return p.print(page.Lines)
	})
}

// note names what a page lacks, unless the previous page lacked it too.
func (p *logPrinter) note(page *wire.LogPage) {
	notes := logGaps(page)
	for _, note := range notes {
		if !slices.Contains(p.noted, note) {
			fmt.Fprintln(p.notes, "warning:", note)
		}
	}
	p.noted = notes
}

// logGaps describes each source of output that a page lacks.
func logGaps(page *wire.LogPage) (notes []string) {
	for _, name := range page.Missing {
		switch zone, node, isNode := strings.Cut(name, "/"); {
		case name == "gateway":
			notes = append(notes, "the gateway does not respond; retrying")
		case name == "coordinator":
			notes = append(notes, "the coordinator does not respond, so the output of other zones is missing")
		case isNode:
			notes = append(notes, fmt.Sprintf("node %s of zone %s does not respond, so its output is missing", node, zone))
		default:
			notes = append(notes, fmt.Sprintf("zone %s does not respond, so its output is missing", zone))
		}
	}
	return notes
}

// print prints each entry under a heading, unless it continues the previous one. On a terminal the text is indented, so
// that no line of it looks like a heading.
func (p *logPrinter) print(lines []wire.LogLine) error {
	for _, l := range lines {
		if p.json {
			if err := writeJSONLine(p.out, l); err != nil {
				return err
			}
			continue
		}
		of := cmp.Or(l.ID, "outside calls")
		if p.named {
			of = l.Function + ": " + of
		}
		text := strings.TrimSuffix(l.Text, "\n")
		if console.IsTerminal(p.out) {
			text = "  " + strings.ReplaceAll(text, "\n", "\n  ")
		}
		heading := fmt.Sprintf("== %s on %s at %s\n", of, l.Node, time.UnixMilli(l.UnixMs).Format(time.RFC3339))
		if heading != p.heading {
			p.heading, text = heading, heading+text
		}
		if _, err := fmt.Fprintln(p.out, text); err != nil {
			return err
		}
	}
	return nil
}
