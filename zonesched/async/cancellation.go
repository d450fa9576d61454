package async

import (
	"maps"
	"slices"
	"time"

	"github.com/rubato-faas/rubato/api"
)

const (
	// sweepBatch is how many canceled calls one step takes out of their lanes, or stops in the zone.
	sweepBatch = 64
	// maxRemovals limits the canceled calls that are removed at once. The other checks keep the rest of maxChecks.
	maxRemovals = maxChecks / 2
	// clockSlack covers the error of converting the store's times to those of Step.
	clockSlack = 5 * time.Second
	// bulkReason is the message in the results of canceled calls.
	bulkReason = "canceled on request, with the other queued calls of its function or group"
)

// Cancellation ends all calls of a function that were accepted before it, or all calls that a group will ever have.
// None of them starts afterwards.
type Cancellation struct {
	Filter api.QueueFilter
	// Through is the last sequence of the queue at the time At. The time protects the calls of a stream that was created
	// again, whose sequences start at 1.
	Through uint64
	At      time.Time
}

// covers is for a call that x.Filter selects.
func (x *Cancellation) covers(c *call) bool {
	if x == nil {
		return false
	}
	wasQueued := c.seq <= x.Through && c.accepted.Before(x.At.Add(clockSlack))
	return wasQueued || x.Filter.Group != ""
}

// filters returns those that select a call. The groups come first, since their cancellations always cover it.
func (c *call) filters() (all []api.QueueFilter) {
	for _, g := range c.groups {
		all = append(all, g.filter)
	}
	return append(all, c.fn.filter)
}

// sweep is a Cancellation whose calls were visited up to a sequence.
type sweep struct {
	*Cancellation
	after uint64
}

// cancellations has the bulk cancellations in progress.
type cancellations struct {
	byFilter map[api.QueueFilter]*Cancellation
	sweeps   []sweep
	removals []*call // canceled calls that wait for a check
}

func (q *Queue) isCanceled(c *call) bool {
	if len(q.byFilter) == 0 {
		return false
	}
	ofGroup := slices.ContainsFunc(c.groups, func(g *group) bool { return q.byFilter[g.filter] != nil })
	return ofGroup || q.byFilter[c.fn.filter].covers(c)
}

// canceling counts the calls of an index that are canceled with it, and not yet removed.
func (q *Queue) canceling(of *index) (n int) {
	x := q.byFilter[of.filter]
	if !x.covers(of.ordered[0].call) {
		return 0
	}
	if x.Filter.Group != "" {
		return of.calls
	}
	for _, e := range of.ordered {
		if e.call != nil && e.seq <= x.Through {
			n++
		}
	}
	return n
}

// cancelAll stops the attempts that wait in the zone at once, before a running one frees its slot for them. All other
// calls pass isCanceled before they reach the zone, so their removal can take its time.
func (q *Queue) cancelAll(x *Cancellation) {
	if old := q.byFilter[x.Filter]; old != nil && old.Through > x.Through && !x.At.After(old.At.Add(clockSlack)) {
		return
	}
	q.byFilter[x.Filter] = x
	q.sweeps = slices.DeleteFunc(q.sweeps, func(s sweep) bool { return s.Filter == x.Filter })
	q.sweeps = append(q.sweeps, sweep{Cancellation: x})
	for f := range q.functionsOf(x.Filter) {
		for i := range f.lanes {
			for _, id := range slices.Backward(f.lanes[i].delivered) {
				if c := f.attempts[id]; c != nil && q.isCanceled(c) {
					q.cancel(c, bulkReason)
				}
			}
		}
	}
}

// sweepCanceled visits the next batch of canceled calls, so that newer calls need not wait behind them.
func (q *Queue) sweepCanceled(now time.Time) {
	if len(q.sweeps) == 0 {
		return
	}
	s := &q.sweeps[0]
	batch := q.oldest(s.Filter, s.after, sweepBatch)
	for _, e := range batch {
		s.after = e.seq
		switch c := e.call; {
		case !s.covers(c):
		case c.state == running:
			q.cancel(c, bulkReason)
		case c.state != idle && c.slot == noSlot && !c.storageFailed:
			q.requeue(now, c)
		}
	}
	if len(batch) < sweepBatch || !s.covers(batch[sweepBatch-1].call) {
		q.sweeps = q.sweeps[1:]
	}
}

// removeCanceled has canceled calls looked up, which ends them, while no other check waits.
func (q *Queue) removeCanceled() {
	for len(q.removals) > 0 && q.checking+len(q.checks) < maxRemovals {
		q.check(q.removals[0])
		q.removals[0] = nil
		q.removals = q.removals[1:]
	}
}

// expireCancellations keeps each one for Config.Keep at least, since the index lags behind the queue on disk.
func (q *Queue) expireCancellations(now time.Time) {
	maps.DeleteFunc(q.byFilter, func(filter api.QueueFilter, x *Cancellation) bool {
		if now.Sub(x.At) < q.cfg.Keep {
			return false
		}
		first := q.oldest(filter, 0, 1)
		return len(first) == 0 || !x.covers(first[0].call)
	})
}
