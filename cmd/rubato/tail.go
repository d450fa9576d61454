package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/client"
	"github.com/rubato-faas/rubato/internal/base/tasks"
	"github.com/rubato-faas/rubato/zonesched/admin"
	"github.com/rubato-faas/rubato/zonesched/record"
)

// tailing is what one run of "rubato tail" prints.
type tailing struct {
	zone   string
	n      int  // how many; 0: all, and then new ones
	follow bool // wait until there are n
	pick   picker
}

func newTail(g *globals) *cobra.Command {
	var t tailing
	cmd := &cobra.Command{
		Use: "tail", Short: "Stream scheduling decisions", Args: cobra.NoArgs,
		Long: fmt.Sprintf(`Print the zone's recent scheduling decisions (up to 200), then stream new ones until
interrupted or until --timeout expires. With -n N, print at most the last N decisions and exit. With -n N
--follow, wait until N have been printed. With -o json, print one document per line.

CLAUSE is the reason for the decision. "rubato explain ID" describes it.

With --slow, print only completed calls that took more than %g times the predicted latency plus %g ms.`,
			slowTimes, slowMs),
		Example: "  rubato tail\n  rubato tail -n 10 -o json\n  rubato tail -n 10 --follow\n" +
			"  rubato tail --zone edge\n  rubato tail --function wordcount --slow",
		Annotations: map[string]string{noTimeout: "yes", anyTenant: "yes"},
		RunE: func(cmd *cobra.Command, _ []string) error {
			if t.n < 0 {
				return usage("--number %d: want 0 or more", t.n)
			}
			t.pick.tenant = g.tenant
			return g.withClient(cmd, func(ctx context.Context, c *client.Client) error { return t.run(ctx, cmd, g, c) })
		},
	}
	g.addZone(cmd, &t.zone)
	f := cmd.Flags()
	f.IntVarP(&t.n, "number", "n", 0, "number of decisions to print (0: all, then stream until interrupted)")
	f.BoolVarP(&t.follow, "follow", "f", false, "with -n: wait until that many decisions have been printed")
	f.StringVar(&t.pick.function, "function", "", "show only calls of this function (NAME or TENANT/NAME) or model")
	f.BoolVar(&t.pick.slow, "slow", false, "show only calls that took much longer than predicted")
	_ = cmd.RegisterFlagCompletionFunc("function", g.functionNames) // the flag exists
	return cmd
}

// tailInterval is the interval at which tail asks for new decisions.
const tailInterval = 250 * time.Millisecond

func (t *tailing) run(ctx context.Context, cmd *cobra.Command, g *globals, c *client.Client) error {
	var since uint64
	shown, received := 0, false
	for range tasks.Poll(ctx, tailInterval) {
		var page admin.Tail
		if err := c.Look(ctx, view("decisions", t.zone, "since", strconv.FormatUint(since, 10)), &page); err != nil {
			if received && ctx.Err() != nil {
				break
			}
			return err
		}
		picked := append(t.pick.ended(ctx, c, t.zone), t.pick.from(page.Decisions)...)
		if !received {
			if t.n > 0 {
				picked = picked[max(len(picked)-t.n, 0):]
			}
			if t.n > 0 && !t.follow {
				if t.n = len(picked); t.n == 0 {
					fmt.Fprintln(cmd.ErrOrStderr(),
						"no matching calls in this zone yet (use --zone for another; rubato zones lists them)")
					return nil
				}
			}
			if g.output == "table" {
				fmt.Fprintf(cmd.OutOrStdout(), "%-26s  %-24s %-9s %-22s %-10s %9s %9s\n",
					"ID", "FUNCTION", "KIND", "CLAUSE", "NODE", "WAITED MS", "EXEC MS")
			}
		}
		received, since = true, page.Next
		for i := range picked {
			if err := printDecision(cmd, g, &picked[i]); err != nil {
				return err
			}
			if shown++; t.n > 0 && shown >= t.n {
				return nil
			}
		}
	}
	if t.n > shown && errors.Is(ctx.Err(), context.DeadlineExceeded) {
		return fmt.Errorf("%w: received %d of %d decisions before --timeout", api.ErrDeadline, shown, t.n)
	}
	return nil
}

func printDecision(cmd *cobra.Command, g *globals, d *record.Decision) error {
	if g.output == "json" {
		return writeJSONLine(cmd.OutOrStdout(), d)
	}
	node := cmp.Or(d.Timing.Node, "-")
	if d.Timing.Node == "" && d.Best >= 0 && d.Best < len(d.Candidates) {
		node = d.Candidates[d.Best].Node
	}
	_, err := fmt.Fprintf(
		cmd.OutOrStdout(), "%-26s  %-24s %-9s %-22s %-10s %9.1f %9.1f\n", d.ID, cmp.Or(d.Model, d.Function), d.Kind,
		d.Clause, node, d.Timing.DelayMs+d.Timing.QueueMs, d.ExecMs,
	)
	return err
}

// latestCall returns the id of the zone's latest call. An operator sees the calls of all tenants; tenant limits them.
func latestCall(ctx context.Context, c *client.Client, tenant string) (string, error) {
	var page admin.Tail
	if err := c.Look(ctx, "decisions", &page); err != nil {
		return "", err
	}
	for _, d := range slices.Backward(page.Decisions) {
		if tenant == "" || strings.HasPrefix(d.Function, tenant+"/") {
			return d.ID, nil
		}
	}
	if n := len(page.Decisions); n > 0 {
		return "", fmt.Errorf("%w: tenant %s has no call among this zone's last %d decisions: pass a call's ID",
			api.ErrNotFound, tenant, n)
	}
	return "", fmt.Errorf("%w: no calls in this zone yet", api.ErrNotFound)
}

// picker chooses the calls that "rubato tail" prints.
type picker struct {
	tenant   string // of a function without one; empty: any
	function string // NAME, TENANT/NAME or a model; empty: all
	slow     bool   // only slow ones
	running  []pendingCall
}

// pendingCall is a call that had not completed at the last poll.
type pendingCall struct {
	id     string
	pollAt time.Time // time of the next poll
	pause  time.Duration
}

const (
	// A call is slow if it took more than slowTimes as long as predicted, and slowMs longer than that.
	slowTimes, slowMs = 2., 10.
	// maxRunning is how many running calls a picker remembers. Others are left out.
	maxRunning = 1000
	// maxPolls limits the requests about running calls between two pages of decisions.
	maxPolls = 20
)

// from returns the decisions that are chosen. Whether a running call is slow is known later: ended returns it then.
func (p *picker) from(page []record.Decision) (out []record.Decision) {
	for i := range page {
		switch d := &page[i]; {
		case !p.wants(d.Function) && (d.Model == "" || d.Model != api.CanonicalModel(p.function)):
		case !p.slow || isSlow(d):
			out = append(out, *d)
		case !d.Ended && len(p.running) < maxRunning:
			p.running = append(p.running, pendingCall{id: d.ID, pollAt: time.Now().Add(tailInterval), pause: tailInterval})
		}
	}
	return out
}

// wants reports whether calls of "tenant/name" are chosen.
func (p *picker) wants(id string) bool {
	tenant, name, _ := strings.Cut(id, "/")
	return p.function == "" || p.function == id || p.function == name && (p.tenant == "" || p.tenant == tenant)
}

// ended returns the slow ones of the calls that have ended since from saw them.
func (p *picker) ended(ctx context.Context, c *client.Client, zone string) (out []record.Decision) {
	now, polled, left := time.Now(), 0, p.running[:0]
	for _, l := range p.running {
		if l.pollAt.After(now) || polled >= maxPolls {
			left = append(left, l)
			continue
		}
		polled++
		var d record.Decision
		err := c.Look(ctx, view("invocations/"+url.PathEscape(l.id)+"/explain", zone), &d)
		switch {
		case errors.Is(err, api.ErrNotFound): // newer calls have overwritten it
		case err != nil || !d.Ended:
			l.pause *= 2
			l.pollAt = now.Add(l.pause)
			left = append(left, l)
		case isSlow(&d):
			out = append(out, d)
		}
	}
	p.running = left
	return out
}

// isSlow compares the time of a call that has ended, from its decision on, with the prediction. A call that waited for
// any slot has its prediction since it got one.
func isSlow(d *record.Decision) bool {
	k, at := &d.Freed.Slot, d.Freed.At
	if d.Best >= 0 && d.Best < len(d.Candidates) {
		k, at = &d.Candidates[d.Best], d.At
	}
	if !d.Ended || k.Node == "" || k.Estimate == api.SourceNone.String() {
		return false
	}
	tookMs := d.TotalMs - float64(at.Sub(d.Arrived))/float64(time.Millisecond)
	return tookMs > slowTimes*k.ExpectedMs+slowMs
}
