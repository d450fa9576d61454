// Package failover simulates what happens to calls while schedulers, nodes, the bus and etcd fail. Schedulers, standbys
// and nodes run the production cores (zonesched and its parts, nodeagent, source, membership.View) in virtual time.
// Their shells, the bus, the disk, the broker and etcd are models. Package sim measures policies with millions of
// calls; this one looks for rare orders of events with few calls. The same seed gives the same run.
package failover

import (
	"container/heap"
	"fmt"
	"math/rand/v2"
	"strings"
	"time"
)

// world is one run.
type world struct {
	marked []string // the groups with failures
	joins  int      // runs of final calls

	homes bool // the two zones use home zones
	// flawless: no machine with a call fails in this run, so no call may fail or run twice.
	flawless  bool
	bug       bug
	rng       *rand.Rand
	now       time.Time
	queue     queue
	seq       int
	last      map[string]time.Time // when the last message arrives, by its way
	broken    map[way]time.Time    // when the sender's server notices that
	etcd      etcd
	slow      time.Duration // longest latency
	kinds     []fault       // of faults in this run
	pace      time.Duration // longest time between two calls
	zones     []*zone
	calls     []*call
	named     map[string]*call
	topic     *topic           // nil: the run has no source
	violation string           // the first promise that was broken
	about     string           // the call that it is about
	trace     *strings.Builder // nil: nobody reads it
	// pausedUntil is when pauseAcrossFailovers or retryLate ends.
	pausedUntil time.Time
}

var start = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)

// event is a function that runs at a time.
type event struct {
	at  time.Time
	seq int
	f   func()
}

type queue []event

func (q queue) Len() int { return len(q) }
func (q queue) Less(i, j int) bool {
	return q[i].at.Before(q[j].at) || q[i].at.Equal(q[j].at) && q[i].seq < q[j].seq
}
func (q queue) Swap(i, j int) { q[i], q[j] = q[j], q[i] }
func (q *queue) Push(x any)   { *q = append(*q, x.(event)) }
func (q *queue) Pop() any {
	old := *q
	e := old[len(old)-1]
	*q = old[:len(old)-1]
	return e
}

func (w *world) at(t time.Time, f func()) {
	w.seq++
	heap.Push(&w.queue, event{t, w.seq, f})
}

func (w *world) after(d time.Duration, f func()) { w.at(w.now.Add(d), f) }

// runFor executes the events of the next d. It stops when a promise is broken.
func (w *world) runFor(d time.Duration) {
	for end := w.now.Add(d); w.violation == "" && w.queue[0].at.Before(end); {
		e := heap.Pop(&w.queue).(event)
		w.now = e.at
		e.f()
	}
}

// between draws a time.
func (w *world) between(least, most time.Duration) time.Duration {
	return least + time.Duration(w.rng.Int64N(int64(most-least)+1))
}

// latency is mostly short, and sometimes long.
func (w *world) latency() time.Duration {
	if w.rng.IntN(500) == 0 {
		return w.between(time.Millisecond, w.slow)
	}
	return w.between(50*time.Microsecond, time.Millisecond)
}

// note tells what happened to a call, or to all (id: "").
func (w *world) note(id, format string, args ...any) {
	if w.trace != nil {
		fmt.Fprintf(w.trace, "%s\t%8.4f %s\n", id, w.now.Sub(start).Seconds(), fmt.Sprintf(format, args...))
	}
}

// violated ends the run, since a promise about a call is broken.
func (w *world) violated(id, format string, args ...any) {
	if w.violation == "" {
		w.violation, w.about = fmt.Sprintf(format, args...), id
		w.note(id, "%s", "WRONG: "+w.violation)
	}
}
