// Package activity keeps what a zone's callers have seen in the last hour: counts and latency histograms per function
// and minute, and each tenant's failed and rejected calls. Each gateway counts its calls in a Recorder. Every scheduler
// of the zone merges all their reports into its History, so the data outlives a leader. Executions has the same hour as
// nodes have measured it. The package decides nothing. Pure; not safe for concurrent use. Durations are in
// milliseconds.
package activity

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/rubato-faas/rubato/api/wire"
)

const (
	// maxFunctions limits the functions that are counted separately. Further ones count as their tenant's function "".
	// At twice the limit, further tenants are not counted.
	maxFunctions = 2048
	// A Recorder keeps so many failures between two reports: of one list, and in all. It only counts further ones.
	pendingPerList, maxPending = 100, 2000
	// reportEntries limits the functions and the failures in one message.
	reportEntries = 200
	// maxVersions limits a function's versions in a report, and in a minute. Calls of further ones have no version.
	maxVersions = 16
	// maxText limits each text of a failure, in bytes.
	maxText = 500
)

type functionKey struct{ tenant, function string }

func compareKeys(a, b functionKey) int {
	return cmp.Or(cmp.Compare(a.tenant, b.tenant), cmp.Compare(a.function, b.function))
}

// entry finds or adds a function's entry, within maxFunctions. It may return nil.
func entry[T any](m map[functionKey]*T, k functionKey) *T {
	if m[k] == nil && len(m) >= maxFunctions {
		k.function = ""
	}
	if m[k] == nil && len(m) < 2*maxFunctions {
		m[k] = new(T)
	}
	return m[k]
}

// listKey names a list of failures. Rejections have their own, so that a flood of them does not hide failed calls.
type listKey struct {
	tenant string
	status wire.CallStatus
}

// Recorder counts a gateway's calls until they are reported. The zero value is empty.
type Recorder struct {
	tallies  map[functionKey]*wire.FunctionTally
	failures []wire.CallSummary
	lengths  map[listKey]int
}

// Add counts a completed call.
func (r *Recorder) Add(c *wire.CallSummary) {
	if r.tallies == nil {
		r.tallies, r.lengths = map[functionKey]*wire.FunctionTally{}, map[listKey]int{}
	}
	if t := entry(r.tallies, functionKey{c.Tenant, c.Function}); t != nil {
		count(&t.Tally, c)
		if c.Version != 0 {
			t.Versions = mergeVersions(t.Versions, maxVersions,
				wire.VersionTally{Version: c.Version, Calls: 1, Errors: one(isFailure(c.Status))})
		}
	}
	k := listKey{c.Tenant, c.Status}
	if !isFailure(c.Status) || r.lengths[k] >= pendingPerList || len(r.failures) >= maxPending {
		return
	}
	r.lengths[k]++
	kept := *c
	kept.Message, kept.Error, kept.Route = shorten(c.Message), shorten(c.Error), shorten(c.Route)
	r.failures = append(r.failures, kept)
}

func isFailure(s wire.CallStatus) bool { return s == wire.CallFailed || s == wire.CallRejected }

func shorten(text string) string {
	if len(text) > maxText {
		text = text[:maxText-3] + "..."
	}
	return strings.ToValidUTF8(text, "?")
}

// Take empties the recorder, and returns its content as reports of a scheduler.
func (r *Recorder) Take(scheduler string) (reports []*wire.Activity) {
	keys, failures := slices.SortedFunc(maps.Keys(r.tallies), compareKeys), r.failures
	for len(keys)+len(failures) > 0 {
		report := &wire.Activity{Scheduler: scheduler, Failures: failures[:min(len(failures), reportEntries)]}
		for _, k := range keys[:min(len(keys), reportEntries)] {
			t := r.tallies[k]
			t.Tenant, t.Function = k.tenant, k.function
			report.Functions = append(report.Functions, *t)
		}
		keys, failures = keys[len(report.Functions):], failures[len(report.Failures):]
		reports = append(reports, report)
	}
	*r = Recorder{}
	return reports
}
