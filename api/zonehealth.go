package api

import (
	"math/bits"
	"time"
)

// ZoneHealth is the part of a Digest by which the hub watches a zone. It has only numbers, since it crosses a site's
// link each second. The texts of problems are fetched on demand.
type ZoneHealth struct {
	// Revision is that of the leader's copy of the catalog.
	Revision uint64 `msgpack:"r" json:"revision"`
	// Calls and Errors are as in Runs, for all functions. They start again with another leader.
	Calls  uint64 `msgpack:"c,omitempty" json:"calls"`
	Errors uint64 `msgpack:"e,omitempty" json:"errors"`
	// DeadLetters are those of the zone's place.
	DeadLetters uint32 `msgpack:"d,omitempty" json:"dead_letters"`
	Problems    uint32 `msgpack:"p,omitempty" json:"problems"`
	// Disk is only set at a joined site.
	Disk *DiskMark `msgpack:"k,omitempty" json:"-"`
}

// Outage names a function whose last calls in a zone have all failed or hung.
type Outage struct {
	// Function is "tenant/name", or the Function.Key of an older, published version.
	Function string `msgpack:"f" json:"function"`
	// Worked means that this version has succeeded in the zone before.
	Worked bool `msgpack:"w,omitempty" json:"worked,omitempty"`
	// Local means that it has worked, and works in another zone now. Coordinators set it, and count it as a problem.
	Local bool `msgpack:"-" json:"local,omitempty"`
}

// Limits of a zone's report. Further entries are left out.
const (
	// MaxOutages limits the outages of a zone.
	MaxOutages = 8
	// MaxFailing limits the functions that zones compare.
	MaxFailing = 32
)

// DiskMark tells a copy of a scheduler's disk from the original. The scheduler keeps a counter in a file, increments it
// at its start and every few minutes, and reports a value only after it has stored it. So after a restart it begins at
// or above all that it has reported. A process that began lower has started from a copy.
type DiskMark struct {
	// Disk and Process are random. They are chosen when the file is created, and at each start.
	Disk    uint32 `msgpack:"d"`
	Process uint32 `msgpack:"p"`
	// Began is the counter that the process has found, and Now its present value.
	Began uint32 `msgpack:"b"`
	Now   uint32 `msgpack:"n"`
}

// IsCopyOf reports whether m cannot follow an earlier mark on one disk. Both may be nil.
func (m *DiskMark) IsCopyOf(earlier *DiskMark) bool {
	if m == nil || earlier == nil || m.Disk != earlier.Disk {
		return false
	}
	return m.Process != earlier.Process && m.Began < earlier.Now
}

// Runs counts the calls of one version that a zone has run, or has failed to run, wherever they arrived. It leaves out
// canceled and throttled calls. The counts of a version also leave out retries, except for Invocation.Stalled.
type Runs struct {
	Version uint64 `json:"version"`
	Calls   uint64 `json:"calls"`
	// Errors includes HTTP responses with a status of 500 or more.
	Errors uint64 `json:"errors"`
	// GivenUp counts the calls whose callers left while they ran. They are not among Calls.
	GivenUp uint64 `json:"given_up,omitempty"`
	// Recent has a bit for each of the last RecentRuns calls, which is 1 for an error. The lowest bit is the latest call.
	Recent uint32 `json:"recent"`
	// Timed counts the successful calls in a warm sandbox. LogMs and LogVariance describe the natural logarithm of their
	// run times in ms, mostly of the last TimedRuns.
	Timed       uint64  `json:"timed"`
	LogMs       float64 `json:"log_ms"`
	LogVariance float64 `json:"log_variance"`
}

// The windows of Runs, in calls.
const (
	RecentRuns = 32
	TimedRuns  = 200
)

// Count adds a call.
func (r *Runs) Count(failed bool) {
	r.Calls++
	r.Recent <<= 1
	if failed {
		r.Errors++
		r.Recent++
	}
}

// Time adds the logarithm of a run time.
func (r *Runs) Time(logMs float64) {
	r.Timed++
	weight, distance := 1/float64(min(r.Timed, TimedRuns)), logMs-r.LogMs
	r.LogMs += weight * distance
	r.LogVariance = (1 - weight) * (r.LogVariance + weight*distance*distance)
}

// Last returns the counts of the last n calls, for n up to RecentRuns.
func (r *Runs) Last(n uint64) (calls, errors uint64) {
	calls = min(n, r.Calls)
	return calls, uint64(bits.OnesCount32(r.Recent & (1<<calls - 1)))
}

// ZoneVersion says what one zone runs of a function.
type ZoneVersion struct {
	Zone string `json:"zone"`
	// Place is the zone's site or region, or HubName. Edge means that it is an edge site.
	Place  string `json:"place"`
	Edge   bool   `json:"edge"`
	Online bool   `json:"online"`
	// Wanted is the version that the coordinators give the zone, and Version the one that it is known to have, or 0.
	Wanted  uint64 `json:"wanted"`
	Version uint64 `json:"version"`
	// Runs has its last few versions.
	// It knows no version for some failures, which are under version 0.
	Runs []Runs `json:"runs,omitempty"`
}

// RunsOf returns the counts of a version, which may be empty.
func (z *ZoneVersion) RunsOf(version uint64) Runs {
	for _, r := range z.Runs {
		if r.Version == version {
			return r
		}
	}
	return Runs{Version: version}
}

// FunctionZones is the response to GET /v1/functions/{name}/zones.
type FunctionZones struct {
	// Version is the function's current one, and Revision that of the catalog at its last change.
	Version  uint64 `json:"version"`
	Revision uint64 `json:"revision"`
	// Rollout is nil unless one is in progress. UnixMs is the present time on the clock of its SinceMs.
	Rollout *Rollout `json:"rollout,omitempty"`
	UnixMs  int64    `json:"unix_ms"`
	// LastRollout is nil during a rollout, and if the audit log has none.
	LastRollout *RolloutEnd `json:"last_rollout,omitempty"`
	// Zones are those where it may run, in order of name.
	Zones []ZoneVersion `json:"zones"`
}

// CatalogProgress tells whether a zone has a link, but has lacked changes for ten minutes without getting any.
type CatalogProgress struct {
	revision      uint64
	since, seenAt time.Time
}

const (
	stallTimeout = 10 * time.Minute
	// linkGap is the time without an observation that counts as a lost link. A metered link reports each minute.
	linkGap = 2 * time.Minute
)

// Observe takes the revision that the zone has and the one that it should have, whenever a message crosses its link.
func (p *CatalogProgress) Observe(now time.Time, has, wanted uint64) {
	if has >= wanted || has != p.revision || now.Sub(p.seenAt) > linkGap {
		p.since = now
	}
	p.revision = has
	p.seenAt = now
}

// Stalled reports whether the zone is stuck.
func (p *CatalogProgress) Stalled(now time.Time) bool {
	return now.Sub(p.seenAt) <= linkGap && p.seenAt.Sub(p.since) >= stallTimeout
}
