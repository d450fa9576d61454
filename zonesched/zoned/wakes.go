package zoned

import (
	"container/heap"
	"time"

	"github.com/rubato-faas/rubato/zonesched"
	"github.com/rubato-faas/rubato/zonesched/callers"
)

// wake is a timer of the core or of package callers. A new wake for the same id replaces the old one, and an answer
// removes it. So there are never more wakes than callers who wait.
type wake struct {
	at  time.Time
	id  string
	gen uint32
	pos int
}

// wakes is a heap of wakes, with an index by id.
type wakes struct {
	heap []*wake
	byID map[string]*wake
}

func (w *wakes) Len() int           { return len(w.heap) }
func (w *wakes) Less(i, j int) bool { return w.heap[i].at.Before(w.heap[j].at) }
func (w *wakes) Swap(i, j int) {
	w.heap[i], w.heap[j] = w.heap[j], w.heap[i]
	w.heap[i].pos, w.heap[j].pos = i, j
}

// Push serves container/heap.
func (w *wakes) Push(x any) { k := x.(*wake); k.pos = len(w.heap); w.heap = append(w.heap, k) }

// Pop serves container/heap.
func (w *wakes) Pop() any {
	k := w.heap[len(w.heap)-1]
	w.heap = w.heap[:len(w.heap)-1]
	return k
}

func (w *wakes) set(id string, gen uint32, at time.Time) {
	if w.byID == nil {
		w.byID = map[string]*wake{}
	}
	if k := w.byID[id]; k != nil {
		k.at, k.gen = at, gen
		heap.Fix(w, k.pos)
		return
	}
	k := &wake{at: at, id: id, gen: gen}
	w.byID[id] = k
	heap.Push(w, k)
}

func (w *wakes) remove(id string) {
	if k := w.byID[id]; k != nil {
		delete(w.byID, id)
		heap.Remove(w, k.pos)
	}
}

// wait returns the time until the next wake.
func (w *wakes) wait(now time.Time) time.Duration {
	if len(w.heap) == 0 {
		return time.Hour
	}
	return max(w.heap[0].at.Sub(now), 0)
}

// due removes and returns the first wake if it is due, or else nil.
func (w *wakes) due(now time.Time) *wake {
	if len(w.heap) == 0 || w.heap[0].at.After(now) {
		return nil
	}
	k := w.heap[0]
	w.remove(k.id)
	return k
}

// fire carries out every wake that is due.
func (d *Daemon) fire() {
	now := time.Now()
	for k := d.deadlines.due(now); k != nil; k = d.deadlines.due(now) {
		d.tend(&callers.Event{Kind: callers.EvWake, ID: k.id})
	}
	for k := d.wakes.due(now); k != nil; k = d.wakes.due(now) {
		d.step(&zonesched.Event{Kind: zonesched.EvWake, ID: k.id, Gen: k.gen})
	}
}
