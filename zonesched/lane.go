package zonesched

import (
	"math"
	"slices"
	"sort"
	"time"

	"github.com/rubato-faas/rubato/api"
)

// lane is the waiting calls of one function and one class that take about equally long, in order of arrival. A freed
// slot looks at the first calls of each lane, so it finds a short call however many long ones arrived before it.
type lane struct {
	class   class
	size    uint8 // see sizeOf
	borrows bool  // see borrowers.go
	calls   []*call
	due     []*call // calls with a deadline, the earliest first
	at      int     // its index in queue.lanes
	planned float64 // predicted execution of its calls, ms
	arrived int64   // sum of their arrival times in nanoseconds; it may overflow, but differences stay right
	// overtaken counts its dispatches since that of its oldest call.
	overtaken int
}

// laneSizes limits the lanes of one function and class. The last one has all calls of more than a minute.
const laneSizes = 10

// sizeOf is the lane of a predicted run time: one for each power of four. Lane 0 has the calls without a prediction of
// their own.
func sizeOf(runMs float64) uint8 {
	if runMs == 0 {
		return 0
	}
	return uint8(min(1+math.Log2(max(runMs, 1))/2, laneSizes-1))
}

// joinLane adds a call to its lane.
func (qu *queue) joinLane(c *call) {
	f, k, size := c.fn, classOf(c.inv.Priority), sizeOf(c.runMs)
	i := slices.IndexFunc(f.lanes, func(q *lane) bool {
		return q.class == k && q.size == size && q.borrows == c.borrows()
	})
	if i < 0 {
		i, f.lanes = len(f.lanes), append(f.lanes, &lane{class: k, size: size, borrows: c.borrows()})
	}
	if f.waiting() == 0 {
		qu.functions++
	}
	q := f.lanes[i]
	if len(q.calls) == 0 {
		q.at = len(qu.lanes)
		qu.lanes = append(qu.lanes, q)
		f.want(1)
	}
	c.lane, q.calls = q, inOrder(q.calls, c, arrivedBefore)
	if !c.soft.IsZero() {
		q.due = inOrder(q.due, c, dueBefore)
	}
	q.arrived += c.arrived.UnixNano()
}

// leaveLane removes a call from its lane.
func (qu *queue) leaveLane(c *call) {
	q := c.lane
	q.arrived -= c.arrived.UnixNano()
	if !c.soft.IsZero() {
		q.due = without(q.due, c)
	}
	if q.calls = without(q.calls, c); len(q.calls) > 0 {
		return
	}
	last := qu.lanes[len(qu.lanes)-1]
	qu.lanes[q.at], last.at = last, q.at
	qu.lanes[len(qu.lanes)-1] = nil
	qu.lanes = qu.lanes[:len(qu.lanes)-1]
	c.fn.want(-1)
	if c.fn.waiting() == 0 {
		qu.functions--
	}
}

// mostUrgent is the call with the earliest deadline that can still be met; nil for none. If only the oldest calls
// were considered, the calls behind them would be late too when their turn comes.
func (q *lane) mostUrgent(now time.Time) *call {
	i := sort.Search(len(q.due), func(i int) bool {
		c := q.due[i]
		return c.soft.Sub(now) > duration(meetable*c.takesMs())
	})
	if i == len(q.due) {
		return nil
	}
	return q.due[i]
}

// nextOf returns f's waiting call of the highest class that has waited longest, or nil. If the zone's policy uses
// predictions, the wait counts in proportion to the call's run time. Within a lane, a call whose key is on n comes
// first.
func (qu *queue) nextOf(now time.Time, n *node, f *function) (next *call) {
	most := 0.0
	for _, q := range f.lanes {
		if len(q.calls) == 0 || next != nil && q.class < next.lane.class {
			continue
		}
		c := q.calls[max(slices.IndexFunc(q.calls[:min(len(q.calls), matchScan)], n.holdsKey), 0)]
		waited := ms(now.Sub(c.arrived))
		if !qu.policies.byOrder {
			waited /= max(c.takesMs(), api.NoticeMs)
		}
		if next == nil || q.class > next.lane.class || waited > most {
			next, most = c, waited
		}
	}
	return next
}
