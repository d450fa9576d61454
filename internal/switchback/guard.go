package switchback

import (
	"fmt"
	"time"
)

// guard detects that an arm overloads the zone: the zone is congested, and its excess of calls keeps growing.
// Congestion alone proves nothing, since any policy needs time to work off a burst.
type guard struct {
	next      time.Time // of the next check
	inherited bool      // the arm began with a long queue, so the next check only takes a sample
	unserved  int       // calls since the start of the trial
	// last is the sample of the last check. The excess has risen so many times since first, most recently at risen.
	last, first, risen sample
	rises              int
}

type sample struct {
	at                time.Time
	waiting, unserved int
}

// excess includes rejected calls, since admission control limits the queue.
func (s sample) excess() int { return s.waiting + s.unserved }

const (
	checkInterval = time.Second
	// congestedWait is the median wait from which a queue that is longer than the zone's slots counts as congestion.
	congestedWait = time.Second
	// overloadRises is how often the excess must rise without falling in between. One burst can look like two rises.
	overloadRises = 3
	// inheritedGrace is the time that an arm gets to turn around a long queue which it has inherited.
	inheritedGrace = 5 * time.Second
)

// begin starts the turn of another arm.
func (g *guard) begin(now time.Time, load Load) {
	g.last = sample{now, load.Waiting, g.unserved}
	g.first, g.risen, g.rises, g.next = g.last, g.last, 0, now.Add(checkInterval)
	if g.inherited = load.Waiting > load.Slots; g.inherited {
		g.next = now.Add(inheritedGrace)
	}
}

// check returns how the zone is overloaded, or "".
func (g *guard) check(now time.Time, load Load) string {
	if now.Before(g.next) {
		return ""
	}
	s := sample{now, load.Waiting, g.unserved}
	congested := load.Waiting > load.Slots && (load.MedianWait > congestedWait || s.unserved > g.last.unserved)
	switch {
	case !congested || s.excess() < g.last.excess() || g.inherited:
		g.first, g.risen, g.rises, g.inherited = s, s, 0, false
	case s.excess()-g.risen.excess() > max(load.Slots/2, g.first.waiting/8):
		g.risen = s
		g.rises++
	}
	if g.last, g.next = s, now.Add(checkInterval); g.rises < overloadRises {
		return ""
	}
	return fmt.Sprintf("within %v the queue went from %d to %d calls for %d slots, and %d calls were not served",
		now.Sub(g.first.at).Round(time.Second), g.first.waiting, s.waiting, load.Slots, s.unserved-g.first.unserved)
}
