package nodeagent

import (
	"maps"
	"time"

	"github.com/rubato-faas/rubato/api"
)

// A sandbox that has succeeded before and now fails may hold a dead connection or an expired token, so it is replaced.
// The node cannot tell that from bad input or an outage. These limits keep both from causing many starts.
const (
	// maxFailures is how many calls in a row must fail.
	maxFailures = 10
	// replaceInterval is the least time between two replacements of one version's sandboxes.
	replaceInterval = time.Second
	// A sandbox that starts after a replacement is not replaced for minGrace. That doubles with each generation up to
	// maxGrace, and is reset after twice maxGrace without a replacement.
	minGrace, maxGrace = 30 * time.Second, 16 * time.Minute
)

// StatusClass is what the HTTP status of a result says about its sandbox.
type StatusClass uint8

// The classes.
const (
	StatusHealthy     StatusClass = iota // below 500, or no HTTP response
	StatusRetryLater                     // 503 with Retry-After: deliberate, so neither a success nor a failure
	StatusServerError                    // any other status of 500 or more
)

// health is the record of one sandbox's calls.
type health struct {
	createdAt time.Time
	grace     time.Duration
	exempt    bool // its function has NoReplace
	succeeded bool
	failures  int  // since the last success
	bypassed  bool // a retry has started another sandbox because of it
	draining  bool // it takes no more calls, and closes when it is idle
}

// replacements has the latest replacement of each version, by sandbox key.
type replacements map[string]replacement

type replacement struct {
	at    time.Time
	grace time.Duration // of new sandboxes
}

// allow reports whether another sandbox may start in place of s now, and if so, records that.
func (all replacements) allow(now time.Time, s *sandboxState) bool {
	h, last := &s.health, all[s.fnKey]
	if h.exempt || !h.succeeded || now.Sub(h.createdAt) < h.grace || now.Sub(last.at) < replaceInterval {
		return false
	}
	all[s.fnKey] = replacement{now, min(max(2*h.grace, last.grace, minGrace), maxGrace)}
	return true
}

func (all replacements) expire(now time.Time) {
	maps.DeleteFunc(all, func(_ string, r replacement) bool { return now.Sub(r.at) >= 2*maxGrace })
}

// recordResult notes how a call has completed in s. It drains s after repeated failures. Timeouts do not count: any
// caller can cause them with a short deadline.
func (n *Node) recordResult(now time.Time, s *sandboxState, o api.Outcome, status StatusClass) {
	switch h := &s.health; {
	case s.single || s.model != "" || h.draining:
	case o == api.OutcomeOK && status == StatusRetryLater:
	case o == api.OutcomeOK && status == StatusHealthy:
		h.succeeded, h.failures = true, 0
	case o == api.OutcomeOK, o == api.OutcomeFunctionError, o == api.OutcomeCrash:
		h.failures++
		// A stream can stay open for days, so its sandbox drains only if a successor fits beside it.
		fits := s.streams == 0 || n.busyMB()+s.memMB <= n.cfg.MemoryMB
		h.draining = h.failures >= maxFailures && fits && n.replaced.allow(now, s)
	}
}

// bypass reports whether r is a retry that should start a sandbox in free memory, because s, its best one, fails.
func (n *Node) bypass(now time.Time, s *sandboxState, r *run) bool {
	if !r.m.Call.Retry || s.health.failures == 0 || s.health.bypassed ||
		max(n.usedMB(), n.busyMB())+s.memMB > n.cfg.MemoryMB {
		return false
	}
	s.health.bypassed = n.replaced.allow(now, s)
	return s.health.bypassed
}
