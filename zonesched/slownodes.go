package zonesched

import (
	"math"
	"time"
)

// pace tells whether calls take longer on a node than on others of its hardware class. The predictor cannot tell: it
// learns how slow a node is, and then predicts that.
type pace struct {
	mean ewma      // of ln(measured time / average time of such calls on any node)
	slow time.Time // since when the node counts as slow; zero: it does not
	// The mean needs many calls, and a very slow node gets too few of them. So a short streak of such calls counts too.
	streak    ewma      // of ln(how many times as long as elsewhere), of the last calls if all were very slow
	streakAt  time.Time // when it began
	confirmed bool      // their function has run at its usual speed elsewhere since
}

// functionPace is what a function contributes to the streaks. Its values are ln(measured time / average time).
type functionPace struct {
	spread          ewma    // of their magnitude
	node            *node   // of its last call
	last, elsewhere float64 // of that call, and of the last one on another node
	suspect         *node   // of its last very slow call
}

const (
	// paceWeight is the weight of the newest call, paceCalls how many calls a node must have run before it is judged.
	paceWeight = 1. / 64
	paceCalls  = 32
	// maxPaceSample limits what one call can say, in e-folds, since a function's first averages can be wrong by far.
	maxPaceSample = 1.
	// A streak needs streakCalls calls, each streakSpreads times its function's spread above the average. It must last
	// for minStreak, since a burst slows any node down for a moment.
	streakCalls, streakSpreads = 3, 3
	minStreak                  = 2 * time.Second
)

// A node counts as slow when its calls take 1.4 times as long as usual, until they take less than 1.2 times as long.
var slowFrom, slowUntil = math.Log(1.4), math.Log(1.2)

// A call is very slow if it takes 2.5 times as long as elsewhere.
var verySlow = math.Log(2.5)

// observePace learns from a call on n that took execMs. averagesMu is the ln of the average time of such calls. Slow
// nodes do not count in what is usual for their class.
func (fl *fleet) observePace(now time.Time, f *function, n *node, averagesMu, execMs float64) {
	x := math.Log(execMs) - averagesMu
	if math.IsNaN(x) {
		return
	}
	f.pace.observe(now, n, x-fl.usual[n.spec.class].v)
	x = min(max(x, -maxPaceSample), maxPaceSample)
	usual, p := &fl.usual[n.spec.class], &n.pace
	// Both look back over the same time, so that a busy minute, in which all nodes are slower, changes both alike.
	p.mean.w, usual.w = paceWeight, paceWeight/float64(len(fl.nodes))
	p.mean.add(x)
	if p.slow.IsZero() {
		usual.add(x)
	}
	switch over := p.mean.v - usual.v; {
	case p.mean.n < paceCalls:
	case over < slowUntil:
		p.slow = time.Time{}
	case over > slowFrom && p.slow.IsZero():
		p.slow = now
	}
}

// observe continues or ends the streak of n, and confirms that of another node.
func (f *functionPace) observe(now time.Time, n *node, x float64) {
	if n != f.node {
		f.node, f.elsewhere = n, f.last
	}
	f.last = x
	isVerySlow := x > max(verySlow, streakSpreads*f.spread.v) && x-f.elsewhere > verySlow
	f.spread.w = paceWeight
	f.spread.add(min(math.Abs(x), maxPaceSample))
	p := &n.pace
	if isVerySlow {
		if p.streak.n == 0 {
			p.streakAt = now
		}
		p.streak.add(x)
		f.suspect = n
		return
	}
	if x < slowFrom { // a call in between neither continues nor ends it
		p.streak, p.confirmed = ewma{}, false
		if s := f.suspect; s != nil && s.pace.streak.n >= streakCalls && now.Sub(s.pace.streakAt) >= minStreak {
			s.pace.confirmed = true
		}
	}
}

// slower is how many times as long as usual calls take on n, and since when; 0 if that is not clearly more than 1.
func (n *node) slower() (times float64, since time.Time) {
	if n.pace.confirmed {
		return math.Exp(n.pace.streak.v), n.pace.streakAt
	}
	if n.pace.slow.IsZero() {
		return 0, time.Time{}
	}
	return math.Exp(n.pace.mean.v - n.fleet.usual[n.spec.class].v), n.pace.slow
}
