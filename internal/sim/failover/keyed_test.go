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

// killBothLeaders makes calls at the gateway of a zone's leader until one is forwarded. While that runs, it kills the
// leaders of both zones.
func (w *world) killBothLeaders() {
	from, to := w.zones[0], w.zones[1]
	killed := false
	for i := range 20 {
		w.after(time.Duration(i)*10*time.Millisecond, func() {
			if killed {
				return
			}
			leader, _ := from.leaderAndStandby()
			c := &call{gateway: leader, takes: 500 * time.Millisecond}
			w.callOnce(c, func(n *node) {
				if n.zone == to && !killed {
					killed = true
					w.after(w.between(0, c.takes), func() { from.killLeader(); to.killLeader() })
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

func TestForwardedCallsSurviveBothLeaders(t *testing.T) {
	for seed := uint64(1); seed < 40; seed += 2 { // these have two zones
		if w := simulate(seed, none, nil, bothLeaders); w.violation != "" {
			t.Fatalf("seed %d: %s\n%s", seed, w.violation, explain(seed, bothLeaders))
		}
	}
}
