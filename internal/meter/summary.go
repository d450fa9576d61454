package meter

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"
	"sort"
	"strings"
	"time"

	"github.com/rubato-faas/rubato/api"
)

// maxAge is how old the ledger of a zone or site may be before a report of the current month calls it missing.
const maxAge = 3 * idleInterval

// Place is a zone, or without Zone a site.
type Place struct{ Zone, Site string }

func (p Place) compare(o Place) int {
	return cmp.Or(cmp.Compare(p.Site, o.Site), cmp.Compare(p.Zone, o.Zone))
}

func (p Place) String() string {
	if p.Zone != "" {
		return "zone " + p.Zone
	}
	return "the storage of site " + p.Site
}

// Summary is the usage of all tenants in a month. It does not change.
type Summary struct {
	month        Month
	rows, totals []api.UsageRow
	included     []api.UsagePeriod
	missing      []api.UsageGap
	notes        []string
}

// Summarize joins copies of a month's ledgers. expected are places that should have one, and missing what the caller
// knows to be lacking.
func Summarize(now time.Time, month Month, copies []*Ledger, expected []Place, missing []api.UsageGap) *Summary {
	s := &Summary{month: month, included: []api.UsagePeriod{}, missing: append([]api.UsageGap{}, missing...)}
	joined, want := map[Place]*Ledger{}, map[Place]bool{}
	ledgers := Newest(copies)
	slices.SortStableFunc(ledgers, func(a, b *Ledger) int { return cmp.Compare(a.SinceMs, b.SinceMs) })
	for _, l := range ledgers {
		p := Place{l.Zone, l.Site}
		if before := joined[p]; before == nil {
			joined[p] = &Ledger{SinceMs: l.SinceMs}
		} else if before.UntilMs < l.SinceMs { // its store was lost
			s.lacks(p, "has lost its record from %s until %s", FormatMs(before.UntilMs), FormatMs(l.SinceMs))
		}
		joined[p].join(l)
		want[Place{Site: l.Site}] = true
	}
	for _, p := range expected {
		want[p] = true
	}
	// An interval without a sample counts as empty, so a tenant pays for no time that was not measured.
	intervals := (month.limitMs(now.Truncate(SampleInterval).Add(SampleInterval)) - month.Start().UnixMilli()) /
		SampleInterval.Milliseconds()
	newest := map[Place]int64{} // a zone may have moved to another site
	for _, p := range slices.SortedFunc(maps.Keys(joined), Place.compare) {
		s.add(now, p, joined[p], max(intervals, 1))
		untilMs := s.included[len(s.included)-1].UntilMs
		if site := (Place{Site: p.Site}); p.Zone != "" && joined[site] != nil {
			newest[site] = max(newest[site], untilMs) // a site that was switched off takes no samples afterwards
		}
		if p.Zone != "" {
			p = Place{Zone: p.Zone}
		}
		newest[p] = max(newest[p], untilMs)
		want[p] = true
	}
	for _, p := range slices.SortedFunc(maps.Keys(want), Place.compare) {
		if untilMs, ok := newest[p]; !ok {
			s.lacks(p, "has no record of %s", month)
		} else if untilMs < s.dueMs(now) {
			s.lacks(p, "is included only until %s", FormatMs(untilMs))
		}
	}
	slices.SortFunc(s.rows, compareRows)
	s.totals = totals(s.rows)
	return s
}

// FormatMs formats a Unix time of a report.
func FormatMs(ms int64) string { return time.UnixMilli(ms).UTC().Format(time.RFC3339) }

// join adds a ledger that began later.
func (l *Ledger) join(o *Ledger) {
	l.UntilMs = max(l.UntilMs, o.UntilMs)
	l.Unmetered, l.Samples = sum(l.Unmetered, o.Unmetered), sum(l.Samples, o.Samples)
	if l.Tally.Len() == 0 {
		l.Tally.rows = maps.Clone(o.Tally.rows)
	} else {
		l.Tally.addRows(o.Tally.Rows())
	}
}

// dueMs returns the time until which a ledger should reach.
func (s *Summary) dueMs(now time.Time) int64 {
	if end := s.month.End(); !now.Before(end) {
		return end.UnixMilli()
	}
	return now.Add(-maxAge).UnixMilli()
}

func (s *Summary) lacks(p Place, format string, args ...any) {
	s.missing = append(s.missing, api.UsageGap{
		Zone: p.Zone, Site: p.Site, Message: p.String() + " " + fmt.Sprintf(format, args...),
	})
}

func (s *Summary) add(now time.Time, p Place, l *Ledger, intervals int64) {
	s.included = append(s.included, api.UsagePeriod{
		Zone: p.Zone, Site: p.Site, SinceMs: l.SinceMs, UntilMs: min(l.UntilMs, now.UnixMilli()), Samples: l.Samples,
	})
	if l.Unmetered > 0 {
		s.lacks(Place{Zone: p.Zone}, "lacks %d calls, which ran on nodes of an older release", l.Unmetered)
	}
	lacksCPU := false
	for name, c := range l.Tally.rows { // sorted later
		lacksCPU = lacksCPU || c.CPUCalls < c.Calls
		s.rows = append(s.rows, api.UsageRow{
			Tenant: name.Tenant, Function: name.Function, Zone: p.Zone, Site: p.Site, Calls: c.Calls,
			RunSeconds: float64(c.RunUs) / 1e6, GBSeconds: gbSeconds(c.MBMs), CPUSeconds: float64(c.CPUUs) / 1e6,
			StartSeconds: float64(c.StartUs) / 1e6, StartGBSeconds: gbSeconds(c.StartMBMs),
			WarmGBSeconds: gbSeconds(c.WarmMBMs),
			StoredBytes:   c.Bytes / max(intervals, l.Samples), PeakStoredBytes: c.PeakBytes,
		})
	}
	if lacksCPU {
		s.notes = append(s.notes, p.String()+" lacks the CPU time of nodes without cgroups, or the CPU time, starts "+
			"and warm sandboxes of release 0.6.0")
	}
}

func gbSeconds(mbMs int64) float64 { return micro(float64(mbMs) / 1024 / 1000) }

// micro rounds to six decimals.
func micro(x float64) float64 { return math.Round(x*1e6) / 1e6 }

func compareRows(a, b api.UsageRow) int {
	return cmp.Or(cmp.Compare(a.Tenant, b.Tenant), cmp.Compare(a.Function, b.Function), cmp.Compare(a.Zone, b.Zone),
		cmp.Compare(a.Site, b.Site))
}

// totals sums up the sorted rows of each tenant.
func totals(rows []api.UsageRow) (all []api.UsageRow) {
	for i, r := range rows {
		if i == 0 || r.Tenant != rows[i-1].Tenant {
			all = append(all, api.UsageRow{Tenant: r.Tenant})
		}
		t := &all[len(all)-1]
		t.Calls, t.StoredBytes = sum(t.Calls, r.Calls), sum(t.StoredBytes, r.StoredBytes)
		t.PeakStoredBytes = sum(t.PeakStoredBytes, r.PeakStoredBytes)
		t.RunSeconds, t.GBSeconds = micro(t.RunSeconds+r.RunSeconds), micro(t.GBSeconds+r.GBSeconds)
		t.CPUSeconds, t.StartSeconds = micro(t.CPUSeconds+r.CPUSeconds), micro(t.StartSeconds+r.StartSeconds)
		t.StartGBSeconds = micro(t.StartGBSeconds + r.StartGBSeconds)
		t.WarmGBSeconds = micro(t.WarmGBSeconds + r.WarmGBSeconds)
	}
	return all
}

// Query selects a page of a Summary.
type Query struct {
	// Tenant is empty for all.
	Tenant   string
	ByTenant bool
	// After is the api.UsageReport.Next of the previous page.
	After string
	Limit int
}

// Page returns at most q.Limit rows. They must not be modified.
func (s *Summary) Page(q Query) (api.UsageReport, error) {
	rows := s.rows
	if q.ByTenant {
		rows = s.totals
	}
	first := func(match func(api.UsageRow) bool) int {
		return sort.Search(len(rows), func(i int) bool { return match(rows[i]) })
	}
	if q.Tenant != "" {
		rows = rows[first(func(r api.UsageRow) bool { return r.Tenant >= q.Tenant }):]
		rows = rows[:first(func(r api.UsageRow) bool { return r.Tenant > q.Tenant })]
	}
	if q.After != "" {
		p := strings.SplitN(q.After, "/", 4)
		if len(p) != 4 {
			return api.UsageReport{}, fmt.Errorf("%w: after=%.40q: want the next of an earlier page", api.ErrInvalid, q.After)
		}
		last := api.UsageRow{Tenant: p[0], Zone: p[1], Site: p[2], Function: p[3]}
		rows = rows[first(func(r api.UsageRow) bool { return compareRows(r, last) > 0 }):]
	}
	page := api.UsageReport{Month: string(s.month), Rows: rows, Included: s.included, Missing: s.missing}
	page.Notes = s.notes
	if len(rows) > q.Limit {
		last := rows[q.Limit-1]
		page.Rows, page.Next = rows[:q.Limit], strings.Join([]string{last.Tenant, last.Zone, last.Site, last.Function}, "/")
	} else if len(rows) == 0 {
		page.Rows = []api.UsageRow{}
	}
	return page, nil
}
