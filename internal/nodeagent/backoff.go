package nodeagent

import (
	"fmt"
	"maps"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
)

const (
	// minBackoff is how long a version is not started after its second failure in a row. The time doubles with each
	// further failure, up to maxBackoff, which bounds the delay of a recovery.
	minBackoff, maxBackoff = time.Second, 8 * time.Second
	// failureTTL is how long a failure is remembered after its backoff.
	failureTTL = time.Minute
	// maxStartFailures limits the versions whose failures are remembered. Further ones are started for each call.
	maxStartFailures = 1024
)

// startFailures has the versions whose last start failed because of their own code, by sandbox key. So a new version or
// a changed secret starts at once.
type startFailures map[string]*startFailure

type startFailure struct {
	fingerprint uint64 // of the function: a deleted function's version numbers can be reused
	outcome     api.Outcome
	code        api.Code
	message     string
	backoff     time.Duration // after the next failure
	retryAt     time.Time
}

// add records that fn could not be prepared or started. It ignores failures of the node and missing files: the zone
// retries those calls elsewhere.
func (all startFailures) add(now time.Time, fn *api.Function, o api.Outcome, code api.Code, message string) {
	if code != api.CodeFunction && code != api.CodeDeadline {
		return
	}
	key, fingerprint := fn.SandboxKey(), fn.Fingerprint()
	f := all[key]
	if f == nil && len(all) >= maxStartFailures {
		return
	}
	if f == nil || f.fingerprint != fingerprint {
		f = &startFailure{fingerprint: fingerprint}
		all[key] = f
	}
	f.outcome, f.code, f.message = o, code, message[:min(len(message), wire.MaxMessage)]
	if !now.Before(f.retryAt) { // starts that fail together do not escalate the backoff
		f.retryAt, f.backoff = now.Add(f.backoff), min(max(2*f.backoff, minBackoff), maxBackoff)
	}
}

func (all startFailures) expire(now time.Time) {
	maps.DeleteFunc(all, func(_ string, f *startFailure) bool { return now.Sub(f.retryAt) >= failureTTL })
}

// backingOff returns the completion of a call that needs a new sandbox while its version is in backoff, or nil.
//
// Prewarms always start: the zone spaces them out. So do asynchronous calls. Otherwise a queue would use up its
// attempts within moments, none of which had a chance to succeed.
func (n *Node) backingOff(now time.Time, r *run) *wire.Completion {
	f := n.failures[r.fnKey]
	if f == nil || !now.Before(f.retryAt) || r.m.Prewarm || r.m.Call.Async || n.warmFor(r) != nil ||
		f.fingerprint != r.m.Fn.Fingerprint() {
		return nil
	}
	wait := (f.retryAt.Sub(now) + time.Second - 1).Truncate(time.Second)
	return n.completionOf(now, r, f.outcome, f.code,
		fmt.Sprintf("%s (from the last start; the node retries in %v)", f.message, wait), 0)
}
