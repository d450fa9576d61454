//go:build integration

package chaos

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/client"
	"github.com/rubato-faas/rubato/internal/meter"
	"github.com/rubato-faas/rubato/internal/testkit/polltest"
)

// usagePoller allows for the minute that an edge site takes to copy its usage to the hub.
var usagePoller = polltest.Poller{Interval: 200 * time.Millisecond}

// checkUsage compares the usage of each zone with the function's own count, after the load has ended. The bound is that
// of docs/guides/usage.md: only a node's crash loses any, and nothing counts twice.
func checkUsage(t *testing.T, l *load) {
	t.Helper()
	runs, err := readLedger(l.c.ledger())
	if err != nil {
		t.Fatal(err)
	}
	canceled := 0 // such a call may have reached its sandbox, which was killed before the function wrote a line
	for _, c := range l.calls {
		if c.err != nil && !c.notStarted {
			canceled++
		}
	}
	window := 2 * meter.ReportInterval // a report may be late by its own interval on a busy host
	if l.c.edge > 0 {                  // a machine's leader dies with its node, and has not stored the latest reports
		window += meter.SaveInterval
	}
	pause(2 * meter.SaveInterval) // until all is stored, also what would count twice
	for _, z := range l.c.zones {
		var least, most int
		var ran time.Duration
		for _, r := range runs {
			if !l.c.site && !r.in(z.name) {
				continue
			}
			unmetered := func(e event) bool { return r.unmeteredBy(e, window) }
			// Older nodes report none, and a lost region may not have sent its records.
			if most++; l.c.release == "" && !z.lost && !slices.ContainsFunc(l.events, unmetered) {
				least, ran = least+1, ran+max(r.ended.Sub(r.began), 0)
			}
		}
		var got api.UsageRow
		err := usagePoller.Wait("metered: "+z.name, func() (err error) {
			got, err = z.usage(t, l.c, l.calls[0].began)
			if err == nil && (got.Calls < int64(least) || got.Calls == 0 && !z.lost) {
				err = fmt.Errorf("%d calls", got.Calls)
			}
			return err
		})
		summary := fmt.Sprintf("usage of zone %s: %d calls and %.1f s; the function counted %d, and at least %d with %.1f s "+
			"must be in it", z.name, got.Calls, got.RunSeconds, most, least, ran.Seconds())
		if t.Log(summary); err != nil || got.Calls > int64(most+canceled) || got.RunSeconds < ran.Seconds() {
			t.Errorf("%s (%v)", summary, err)
		}
	}
}

// unmeteredBy reports whether an event may have lost the usage of an execution: its node was killed before it ended, or
// within a window after that.
func (r *run) unmeteredBy(e event, window time.Duration) bool {
	return e.node == r.node && r.began.Before(e.at) &&
		(r.ended.IsZero() || r.ended.After(e.at.Add(-window)))
}

// usage returns the sum of the zone's executions since the month of a time.
func (z *zone) usage(t *testing.T, c *cluster, since time.Time) (sum api.UsageRow, err error) {
	asked := z
	if c.regions { // each region has the bill of all
		asked = c.zones[slices.IndexFunc(c.zones, func(o *zone) bool { return o != z && !o.lost })]
	}
	if c.edge > 0 { // the hub bills for the site
		asked = c.zones[1]
	}
	for m := meter.MonthOf(since); m <= meter.MonthOf(time.Now()); m = m.Plus(1) {
		report, err := asked.at(0, len(asked.gateways)).Usage(t.Context(), client.UsageQuery{Month: string(m)})
		if err != nil {
			return sum, err
		}
		for _, r := range report.Rows {
			if r.Zone == z.name && strings.HasPrefix(r.Function, "ledger") {
				sum.Calls, sum.RunSeconds = sum.Calls+r.Calls, sum.RunSeconds+r.RunSeconds
			}
		}
	}
	return sum, nil
}
