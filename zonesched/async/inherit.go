package async

import (
	"slices"
	"time"

	"github.com/rubato-faas/rubato/internal/base/callid"
	"github.com/rubato-faas/rubato/zonesched/term"
)

// Inheritor is a Zone that knows which attempts earlier leaders have started. With any other Zone, they continue only
// in their turn.
type Inheritor interface {
	// Inherited reports whether the attempt runs or has completed, and the zone would not start it again.
	Inherited(attemptID string) bool
}

// inherit queues the inherited calls as soon as they cannot run twice: the zone then knows those that run or have
// completed, and any that a node has forgotten have their record.
func (q *Queue) inherit(now time.Time) {
	if len(q.inherited) == 0 {
		return
	}
	if q.informed = q.informed || now.Sub(q.started) >= q.cfg.ReportTimeout || q.zone.KnowsRunning(now); !q.informed {
		return
	}
	for _, c := range q.inherited {
		q.requeue(now, c)
		c.lane.unchecked = append(c.lane.unchecked, c)
		if q.startedBefore(c) { // so have all before it, however many an earlier leader allowed
			c.lane.checked = -len(c.lane.unchecked)
		}
		q.checkInherited(c.lane)
	}
	if q.inherited = nil; q.scanned {
		q.refreshAll()
	}
}

// checkInherited looks up the oldest inherited calls of a lane, even if they must wait: one may have a record whose
// follow-up is missing, or a backoff, and both expire. Only calls that had started can, and calls start in order. So it
// looks up Config.MaxRunning of them, and one more for each that had started. That count begins after the last call
// that the zone knows from an earlier leader, whose limit may have been far higher.
func (q *Queue) checkInherited(l *lane) {
	for ; len(l.unchecked) > 0 && l.checked < q.cfg.MaxRunning; l.checked++ {
		c := l.unchecked[0]
		l.unchecked, q.suspects = l.unchecked[1:], append(q.suspects, c)
		q.check(c)
		c.peek = c.wantsCheck
	}
}

// resumeStarted gives the zone the calls that an earlier leader has started, whatever the limits are now. They start
// nothing, and only this stores their results.
func (q *Queue) resumeStarted(now time.Time) {
	q.suspects = slices.DeleteFunc(q.suspects, func(c *call) bool {
		switch {
		case q.calls[c.id] != c:
			return true
		case c.wantsCheck || c.loading || c.storageFailed: // its attempt is not known yet
		case !q.startedBefore(c):
			return now.Sub(q.started) > term.InheritFor // until then, its node may still report
		case c.state == waiting:
			q.start(now, c)
		}
		return false
	})
}

// startedBefore reports whether an earlier leader has started the call's current attempt.
func (q *Queue) startedBefore(c *call) bool {
	zone, ok := q.zone.(Inheritor)
	if !ok || !c.inherited {
		return false
	}
	if c.retries > 0 {
		return zone.Inherited(callid.Derive(c.id, callid.Retry(c.retries)))
	}
	return zone.Inherited(c.id)
}

// MayResume reports whether the queue may still give the zone the call with this ID, which an earlier leader has
// started. Its node must keep the result until then.
func (q *Queue) MayResume(id string) bool { return q.serving && (!q.scanned || q.calls[id] != nil) }
