package failover

import (
	"slices"
	"time"

	"github.com/rubato-faas/rubato/zonesched/term"
)

func (z *zone) serialLimit() int {
	if z.paused {
		return 0
	}
	return 1
}

// pauseAcrossFailovers pauses the function serial while one of its calls runs, and kills the leader. It kills the next
// one when that no longer waits for gateways to resume their calls, and then ends the pause. A run has one such fault.
func (w *world) pauseAcrossFailovers(z *zone) {
	if !w.pausedUntil.IsZero() || w.now.Sub(start) > trouble/2 {
		return
	}
	i := slices.IndexFunc(z.queue, func(q *queued) bool {
		c := q.call
		return c.fn == serial && len(c.runs) == 1 && c.runs[0].on.running[c.name] != nil
	})
	if i < 0 {
		w.after(10*time.Millisecond, func() { w.pauseAcrossFailovers(z) })
		return
	}
	w.pausedUntil = w.now.Add(term.InheritFor + 4*time.Second)
	w.setPaused(z, true)
	z.killLeader()
	w.at(w.pausedUntil.Add(-2*time.Second), z.killLeader)
	w.at(w.pausedUntil, func() { w.setPaused(z, false) })
	// With other faults, there are reasons to run twice: see mayRepeat.
	z.queue[i].call.once = !slices.ContainsFunc(w.kinds, func(f fault) bool { return f != pauseSerial })
}

func (w *world) setPaused(z *zone, paused bool) {
	w.note("", "%s is paused in zone %s: %v", serial, z.name, paused)
	z.paused = paused
	for _, s := range z.schedulers {
		s.in(0, s.readCatalog)
	}
}

func (z *zone) killLeader() {
	for _, s := range z.schedulers {
		if s.serves {
			s.killFor(time.Second, s.kill, s.start)
		}
	}
}
