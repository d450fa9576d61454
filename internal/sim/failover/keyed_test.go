package failover

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/zonesched/term"
)

// leaderAndStandby returns two schedulers of a zone that has had no fault.
func (z *zone) leaderAndStandby() (leader, standby *scheduler) {
	i := slices.IndexFunc(z.schedulers, (*scheduler).leads)
	return z.schedulers[i], z.schedulers[(i+1)%len(z.schedulers)]
}

// callOnce makes a call with a key that must not run twice, and runs f as soon as a node has started it.
func (w *world) callOnce(c *call, f func(*node)) {
	c.name, c.zone, c.fn, c.began = fmt.Sprintf("c%d", len(w.calls)), c.gateway.zone, "long", w.now
	c.keyed, c.once = true, true
	w.calls = append(w.calls, c)
	w.named[c.name] = c
	w.call(c)
	var poll func()
	poll = func() {
		if len(c.runs) == 0 {
			w.after(time.Millisecond, poll)
			return
		}
		f(c.runs[0].on)
	}
	poll()
}

// retryLate kills the leader, whose gateway has a long call. The caller retries after term.InheritFor, shortly before
// or after the call completes.
func (w *world) retryLate(z *zone) {
	leader, _ := z.leaderAndStandby()
	c := &call{gateway: leader, patience: term.InheritFor + 3*time.Second}
	c.takes = c.patience + w.between(-time.Second, 3*time.Second)
	w.pausedUntil = w.now.Add(c.takes)
	w.callOnce(c, func(*node) { z.killLeader() })
}

// stallNode kills the leader while a node stalls for longer than term.ReportTimeout, but does not count as lost.
// Either the gateway of the node's call survives, or the node has listed the call in a report.
func (w *world) stallNode(z *zone) {
	leader, standby := z.leaderAndStandby()
	c, delay := &call{gateway: standby, takes: 3 * time.Second}, time.Duration(0)
	if w.rng.IntN(2) == 0 {
		c.gateway, delay = leader, time.Second
	}
	w.callOnce(c, func(n *node) {
		w.after(delay, func() {
			n.pauseFor(w.between(time.Second, 2*time.Second), n.wake)
			n.zone.killLeader()
		})
	})
}

// forwardedTakes is the run time of the calls of onceForwarded.
const forwardedTakes = 500 * time.Millisecond

// killBothLeaders kills the leaders of both zones while a forwarded call runs.
func (w *world) killBothLeaders() {
	w.onceForwarded(0, func(from, to *zone) {
		w.after(w.between(0, forwardedTakes), func() { from.killLeader(); to.killLeader() })
	})
}

// loseResponse kills the leader that has forwarded a call, just before the response. The standbys have used its
// embedded NATS server, so they miss their copy of the result. The caller retries before or after term.InheritFor.
func (w *world) loseResponse() {
	patience := w.between(0, 2*term.InheritFor)
	w.pausedUntil = w.now.Add(patience)
	w.onceForwarded(patience, func(from, _ *zone) {
		w.after(forwardedTakes-time.Millisecond, func() {
			for _, s := range from.schedulers {
				if !s.leads() {
					s.silenceFor(700 * time.Millisecond)
				}
			}
			from.killLeader()
		})
	})
}

// onceForwarded makes calls at the gateway of a zone's leader until one starts in the other zone. Then it runs kill.
func (w *world) onceForwarded(patience time.Duration, kill func(from, to *zone)) {
	from, to := w.zones[0], w.zones[1]
	killed := false
	for i := range 20 {
		w.after(time.Duration(i)*10*time.Millisecond, func() {
			if killed {
				return
			}
			leader, _ := from.leaderAndStandby()
			c := &call{gateway: leader, takes: forwardedTakes, patience: patience}
			w.callOnce(c, func(n *node) {
				if n.zone == to && !killed {
					killed = true
					kill(from, to)
				}
			})
		})
	}
	w.after(5*time.Second, func() {
		if !killed {
			w.violated("", "no call was forwarded")
		}
	})
}

func TestForwardedCallsSurviveBothLeaders(t *testing.T) { checkTwoZones(t, bothLeaders) }

func TestRetryGetsTheResultOfAnotherZone(t *testing.T) { checkTwoZones(t, lostResponse) }

func checkTwoZones(t *testing.T, f fault) {
	t.Helper()
	for seed := uint64(1); seed < 40; seed += 2 { // these have two zones
		if w := simulate(seed, none, nil, f); w.violation != "" {
			t.Fatalf("seed %d: %s\n%s", seed, w.violation, explain(seed, f))
		}
	}
}
