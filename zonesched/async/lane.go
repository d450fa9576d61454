package async

import (
	"cmp"
	"math"
)

const (
	// unknownRunMs is the run time that is assumed until a call of the lane has completed.
	unknownRunMs = 1000
	// runWeight is the weight of the last call in lane.runMs.
	runWeight = 0.1
	// asidePart: the jobs that wait in the zone for a sandbox with their data take at most this part of the calls in
	// progress. Otherwise a few backlogs would leave no slot to functions that could run.
	asidePart = 4
	// classes are the priorities 1-3, 4-6 and 7-9. A call without a priority is in the class of defaultPriority.
	classes, defaultPriority = 3, 5
)

// Pacer is a Zone that takes a backlog only as fast as it starts the calls. Its shell must send EvDelivered.
type Pacer interface {
	// AsyncWindow is that of zonesched.Inspector. The window is positive if no attempt waits.
	AsyncWindow(attempts []string, runMs float64, allAside int) (waiting []string, window int)
}

// lane has a function's calls of one priority class. Each is paced by itself, so that the zone can order the classes.
type lane struct {
	waiting   bySeq
	delivered []string // attempts that may still wait in the zone
	window    int      // how many more the zone should get
	runMs     float64  // moving average; the function's synchronous calls may be far shorter
	// See checkInherited.
	unchecked []*call
	checked   int
}

func (f *function) laneOf(priority uint8) *lane {
	return &f.lanes[min((cmp.Or(priority, defaultPriority)-1)/3, classes-1)]
}

// measure learns from the run time in a response, which is 0 if the call has not run.
func (l *lane) measure(runMs float64) {
	if runMs > 0 {
		l.runMs = runWeight*runMs + (1-runWeight)*cmp.Or(l.runMs, runMs)
	}
}

// pace asks the zone how many more calls of a function it should get.
func (q *Queue) pace(f *function) {
	zone, paced := q.zone.(Pacer)
	for i := range f.lanes {
		l := &f.lanes[i]
		if !paced {
			l.delivered, l.window = nil, math.MaxInt
			continue
		}
		runMs := max(cmp.Or(l.runMs, unknownRunMs), 1)
		l.delivered, l.window = zone.AsyncWindow(l.delivered, runMs, q.limit()/asidePart)
		if len(l.delivered) == 0 { // the zone keeps up, so the calls in progress grow by half with each load
			l.window += (f.running - len(f.starting)) / 2
		}
	}
	q.markReady(f)
}

// Paced returns how many calls wait on disk only because enough of their function's calls wait in the zone.
func (q *Queue) Paced() (n int) {
	for _, f := range q.functions {
		for i := range f.lanes {
			if l := &f.lanes[i]; len(l.delivered) > 0 && (f.MaxRunning == nil || f.admitted < *f.MaxRunning) {
				n += len(l.waiting)
			}
		}
	}
	return min(n, max(q.limit()-q.running, 0))
}

// Due is like Waiting, but 0 while a fixed Config.MaxRunning holds the calls back, which more nodes would not change.
func (q *Queue) Due(function string) int {
	if !q.cfg.Auto && q.running >= q.cfg.MaxRunning {
		return 0
	}
	return q.Waiting(function)
}

// Scanned reports whether Len includes the calls of earlier leaders.
func (q *Queue) Scanned() bool { return q.serving && q.scanned }

// head returns the oldest waiting call for which the zone has capacity, or nil. A lane is passed only while its calls
// wait in the zone, and never under a concurrency limit, which promises the order of arrival.
func (f *function) head() (oldest *call) {
	for i := range f.lanes {
		l := &f.lanes[i]
		isPassed := len(f.starting) >= l.window && len(l.delivered) > 0 && f.MaxRunning == nil
		if len(l.waiting) > 0 && !isPassed && (oldest == nil || l.waiting[0].seq < oldest.seq) {
			oldest = l.waiting[0]
		}
	}
	if oldest == nil || len(f.starting) >= oldest.lane.window {
		return nil
	}
	return oldest
}
