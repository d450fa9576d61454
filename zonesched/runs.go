package zonesched

import (
	"math"
	"slices"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
)

// Gateways count a call where it arrives. But a broken site or version shows where calls run, so the leader counts
// them there, too. No decision depends on these counts.

// keptRuns limits the versions of a function that have counts.
const keptRuns = 4

// slowRunFactor is the multiple of its expected run time from which a call has run unusually long.
const slowRunFactor = 2

// versionRuns has a function's counts, the most recently called version last.
type versionRuns []countedVersion

type countedVersion struct {
	api.Runs
	fingerprint uint64 // of its code and settings; set at a change of the catalog
}

// dropLostRuns drops the counts of another version with the number of next: a restored catalog uses numbers again.
// The version that an abort returns to keeps its counts, which are the next rollout's baseline. f may be nil.
func (f *function) dropLostRuns(next *api.Function) {
	if f == nil {
		return
	}
	for i := range f.runs {
		if f.runs[i].Version == f.spec.Version {
			f.runs[i].fingerprint = f.spec.Fingerprint()
		}
	}
	isNew := next.Version > f.spec.Version
	f.runs = slices.DeleteFunc(f.runs, func(r countedVersion) bool {
		return r.Version == next.Version && (isNew || r.fingerprint != next.Fingerprint())
	})
}

func (all *versionRuns) of(version uint64) *api.Runs {
	if n := len(*all); n > 0 && (*all)[n-1].Version == version {
		return &(*all)[n-1].Runs
	}
	runs := countedVersion{Version: version}
	if i := slices.IndexFunc(*all, func(r countedVersion) bool { return r.Version == version }); i >= 0 {
		runs = (*all)[i]
		*all = slices.Delete(*all, i, i+1)
	}
	*all = append((*all)[max(len(*all)+1-keptRuns, 0):], runs)
	return &(*all)[len(*all)-1].Runs
}

// zoneRuns counts the calls of all functions.
type zoneRuns struct {
	api.Runs
	failedAt time.Time
}

// count adds the response to a call that was not forwarded.
func (z *zoneRuns) count(now time.Time, f *function, version uint64, inv *api.Invocation, a *wire.Response) {
	blameless := a.Code == api.CodeCanceled || a.Code == api.CodeOverloaded || a.Code == api.CodeDenied
	returnsToSender := a.Rejected && inv.Forwarded != "" && !f.needsNoGrant()
	if blameless || returnsToSender || a.Moved || f.excluded {
		return
	}
	failed := a.Code != api.CodeOK || isServerError(f, inv, a)
	z.Count(failed)
	if failed {
		z.failedAt = now
	}
	if inv.Retry && !inv.Stalled {
		return
	}
	runs := f.runs.of(version)
	runs.Count(failed)
	if runMs := a.Timing.RunMs - a.Timing.BodyMs; !failed && a.Timing.InitMs == 0 && runMs > 0 {
		runs.Time(math.Log(runMs))
	}
}

// countGivenUp counts a running call if its caller has left. A version that hangs shows no other symptom.
// Only the node knows how long the call has executed, so one that is being stopped counts at its completion.
func (c *call) countGivenUp(now time.Time, a *wire.Response) {
	if c.asSeen(a).Code != api.CodeCanceled || c.inv.Async || c.inv.Batch || c.run.node == nil || c.left.counted {
		return
	}
	if a.Timing.RunMs > 0 {
		c.countIfSlow(now, a.Timing.RunMs)
		return
	}
	for _, r := range c.run.node.running {
		if r.id == c.inv.ID {
			r.givenUp = c
		}
	}
}

// countStopped continues countGivenUp at the completion of a dispatch.
func (r *running) countStopped(now time.Time, m *wire.Completion) {
	if r.givenUp != nil {
		r.givenUp.countIfSlow(now, m.RunMs)
		r.givenUp = nil
	}
}

// countIfSlow leaves out a call that has mostly waited for a slot, its code or a sandbox, unless it then ran unusually
// long. Every version begins cold, while its baseline is warm.
func (c *call) countIfSlow(now time.Time, runMs float64) {
	waitedMs := max(ms(now.Sub(c.arrived))-runMs, 0)
	// A hung handler's sandbox takes no further call, so all calls of such a version are cold.
	neverCompletes := c.fn.sick.successes == 0 && !c.fn.h.hasServers() && runMs > max(c.takesMs(), ms(minHang))
	if runMs > waitedMs || runMs > slowRunFactor*c.takesMs() || neverCompletes {
		c.fn.runs.of(c.version).GivenUp++
		c.left.counted = true
	}
}

// isServerError reports whether a caller gets an HTTP status of 500 or more. A plain invocation gets no status.
func isServerError(f *function, inv *api.Invocation, a *wire.Response) bool {
	isHTTP := a.HTTP != nil || inv.FromURL || inv.Streams || f.spec.Web != nil
	return isHTTP && failed(api.CodeOK, a.HTTPStatus())
}

// Runs returns the current version of a function "tenant/name" with its counts, and nothing else of a ZoneVersion.
func (in *Inspector) Runs(id string) api.ZoneVersion {
	f := in.fleet.fns[id]
	if f == nil {
		return api.ZoneVersion{}
	}
	v := api.ZoneVersion{Version: f.spec.Version}
	for _, r := range f.runs {
		v.Runs = append(v.Runs, r.Runs)
	}
	return v
}

// AllRuns returns the counts of all functions together.
func (in *Inspector) AllRuns() api.Runs { return in.fleet.runs.Runs }
