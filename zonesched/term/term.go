// Package term holds what a zone's scheduler knows of its term: the time in which it leads the zone under one epoch. A
// term begins with the calls of earlier leaders. Like the rest of zonesched, which uses it, it is a plain state
// machine: no goroutine, no clock, no I/O, no lock. Not safe for concurrent use.
//
// Gateways resume their pending calls at a new leader, and so does the queue with asynchronous ones. Such a call must
// not run twice. So a new leader asks the witnesses: the live nodes, which report what runs and what has completed
// there, and other zones that may have calls of this one. Until all of them have reported, such a call waits (Wait). If
// a witness knows the call, it continues there (Call.Next). If all have reported and none knows it, it has never run
// (Complete), unless its response was lost on the way to its gateway. The witnesses have then forgotten the call, so
// they also report which calls they have forgotten (MayHaveEnded).
package term

import (
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/base/callid"
)

const (
	// InheritFor is how long a new leader collects the calls of earlier ones, and lets gateways resume them. That takes
	// seconds, but a gateway or this leader may be paused or partitioned meanwhile.
	InheritFor = 15 * time.Second
	// RetainFor is how long it remembers those that its nodes had. The queue normally resumes a call within
	// asyncq.Config.AckWait (5 s), but much later if it is unavailable or busy, or if this leader has rejected the call,
	// for example because it did not know the function. After RetainFor such a call runs again.
	RetainFor = time.Hour
	// cachedFor is how long it remembers the keys of calls that had completed in other zones. These cache a result for
	// 10 minutes. After that, a call with the same key is a new one, which may run anywhere.
	cachedFor = 10*time.Minute - InheritFor
	// ReportTimeout limits the wait for the witnesses. After it, a call waits on only if there is a sign that an earlier
	// leader had it, and at most until the silent nodes count as lost.
	ReportTimeout = 500 * time.Millisecond
	// PlacementTimeout limits this wait for new calls, which wait because the first node that reports is seldom the
	// best one. After it, they run on the nodes that have reported.
	PlacementTimeout = 100 * time.Millisecond
	// helloInterval is the delay before nodes that missed the leader's hello get another one.
	helloInterval = time.Second
)

// Config of a Term.
type Config struct {
	// NodeTimeout is how long a node may be silent before it counts as lost.
	NodeTimeout time.Duration
	// MaxCalls is how many calls of earlier leaders are remembered.
	MaxCalls int
}

// Term holds the successive terms of one scheduler. Between them, it does not lead.
type Term struct {
	cfg       Config
	listening time.Time // when this scheduler received its first report from a node
	current
}

// current is what ends with the term.
type current struct {
	epoch   api.Epoch // zero: this scheduler does not lead
	since   time.Time
	helloAt time.Time
	silent  int // witnesses that have not reported yet
	// missed: something may have run for an earlier leader that no witness will report.
	missed bool
	// unknownUntil: until then, nodes that this scheduler does not know yet may report, since it has just started.
	unknownUntil time.Time
	inheritance
	forgetting
}

// New returns the state of a scheduler that does not lead and knows no node.
func New(cfg Config) Term { return Term{cfg: cfg} }

// Begin makes this scheduler the leader. after: the zone may have had a leader before, also this scheduler.
func (t *Term) Begin(now time.Time, epoch api.Epoch, after bool) {
	t.current = current{epoch: epoch, since: now, helloAt: now, missed: !t.KnowsNodes(now)}
	t.forgetting = forgetting{horizon: callid.NoneForgotten, unlisted: callid.NoneForgotten}
	if t.missed && after {
		t.unknownUntil = now.Add(ReportTimeout)
	}
}

// End ends the leadership.
func (t *Term) End() { t.current = current{} }

// Epoch is the epoch under which this scheduler leads; zero if it does not lead.
func (t *Term) Epoch() api.Epoch { return t.epoch }

// Leads reports whether this scheduler leads the zone.
func (t *Term) Leads() bool { return !t.epoch.IsZero() }

// LedFor is how long this scheduler has led.
func (t *Term) LedFor(now time.Time) time.Duration { return now.Sub(t.since) }

// HelloDue reports whether nodes that missed the last hello should get another one now.
func (t *Term) HelloDue(now time.Time) bool {
	if now.Sub(t.helloAt) <= helloInterval {
		return false
	}
	t.helloAt = now
	return true
}

// Listen records that a node has reported, whether or not this scheduler leads.
func (t *Term) Listen(now time.Time) {
	if t.listening.IsZero() {
		t.listening = now
	}
}

// KnowsNodes reports whether this scheduler has received reports for long enough to know all nodes.
func (t *Term) KnowsNodes(now time.Time) bool {
	return !t.listening.IsZero() && now.Sub(t.listening) >= t.cfg.NodeTimeout
}

// AwaitsUnknown reports whether this leader still waits for witnesses that it does not know, since it has just started.
func (t *Term) AwaitsUnknown(now time.Time) bool { return now.Before(t.unknownUntil) }

// Expect counts a witness that has to report.
func (t *Term) Expect() { t.silent++ }

// Silent is how many witnesses have not reported yet.
func (t *Term) Silent() int { return t.silent }

// Reported counts a witness that has reported, or that is lost. all: it was the last one, so parked calls may continue
// at the time from.
func (t *Term) Reported() (all bool, from time.Time) {
	t.silent--
	return t.silent <= 0, t.unknownUntil
}

// Miss records that something may have run for an earlier leader that no witness will report.
func (t *Term) Miss() { t.missed = true }

// Complete reports whether an unknown call has never run: every witness has reported, and nothing was forgotten.
func (t *Term) Complete(now time.Time) bool {
	return t.silent == 0 && !t.missed && now.Sub(t.since) < InheritFor
}

// witnessDeadline is the time by which silent nodes count as lost.
func (t *Term) witnessDeadline() time.Time { return t.since.Add(2 * t.cfg.NodeTimeout) }

// AwaitsWitness reports whether a witness is silent that may still report.
func (t *Term) AwaitsWitness(now time.Time) bool {
	return t.silent > 0 && now.Before(t.witnessDeadline())
}

// Wait says until when a call that arrives must wait for the witnesses; false if it need not wait. mayHaveRun: an
// earlier leader may have started it. mayRepeat: it may run twice.
func (t *Term) Wait(now time.Time, mayHaveRun, mayRepeat bool) (until time.Time, waits bool) {
	switch {
	case !mayHaveRun:
		until = t.since.Add(PlacementTimeout)
	case !mayRepeat && t.silent > 0:
		until = t.witnessDeadline()
	default:
		until = t.since.Add(ReportTimeout)
	}
	waits = t.silent > 0 || mayHaveRun && t.AwaitsUnknown(now)
	return until, waits && until.After(now)
}
