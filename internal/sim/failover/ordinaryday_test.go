package failover

import (
	"testing"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/testkit/soaktest"
)

// ordinaryDay begins an event that fails no node. Other faults do not happen in its run.
func (w *world) ordinaryDay(event fault) {
	first, last := w.zones[0], w.zones[len(w.zones)-1]
	switch event {
	case silentServer:
		w.silenceServer(func() time.Duration { return w.between(750*time.Millisecond, 1500*time.Millisecond) })
		w.after(w.between(4*time.Second, 6*time.Second), w.fail)
	case backlogs:
		w.buildBacklogs()
	case reconnectStorm: // the nodes return one after the other, the last one long after node_timeout
		for _, z := range w.zones {
			for i, n := range z.nodes {
				n.silenceFor(time.Duration(i+1) * 2200 * time.Millisecond)
			}
		}
	case restartLeaders:
		last.leader().stopFor(time.Second)
		w.after(w.between(time.Second, 6*time.Second), func() { first.leader().stopFor(time.Second) })
	case silentLeader: // the leader's machine is a server, which other schedulers and nodes use
		leader := first.leader()
		w.silenceServer(func() time.Duration { return w.between(750*time.Millisecond, time.Second) })
		leader.pauseFor(5*time.Second, leader.wake)
	case killedWhileOtherHangs:
		other := last.leader()
		other.pauseFor(5*time.Second, other.wake)
		first.killLeader()
	}
}

// mayFail reports whether the run's event can fail calls without a key. A call that waits at a leader that fails is in
// doubt if later calls have completed, and its sender has lost its connection or has failed too.
func (w *world) mayFail() bool { return w.kinds[0] >= silentLeader }

func (z *zone) leader() *scheduler {
	leader, _ := z.leaderAndStandby()
	return leader
}

// silenceServer silences the server of about a third of all processes.
func (w *world) silenceServer(nodeReconnects func() time.Duration) {
	for _, z := range w.zones {
		for i := range z.nodes {
			if w.rng.IntN(3) == 0 {
				z.schedulers[i].silenceFor(w.between(625*time.Millisecond, 800*time.Millisecond))
			}
			if w.rng.IntN(3) == 0 {
				z.nodes[i].silenceFor(nodeReconnects())
			}
		}
	}
}

func TestOrdinaryDayFailsNoCall(t *testing.T) {
	for name, event := range map[string]fault{
		"a silent server": silentServer, "a storm of reconnects": reconnectStorm, "restarts": restartLeaders,
		"a silent leader": silentLeader, "a killed leader while the other zone's hangs": killedWhileOtherHangs,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			seeds, failed := soaktest.Pick[uint64](8, 200), uint64(0)
			for seed := uint64(1); seed <= seeds; seed++ {
				w := simulate(seed, none, nil, event)
				if w.violation != "" {
					t.Fatalf("seed %d: %s\n%s", seed, w.violation, explain(seed, event))
				}
				for _, c := range w.calls {
					if !c.async && c.response.Code != api.CodeOK && !c.response.Rejected {
						failed++
					}
				}
			}
			if failed > 3*seeds { // about 25 calls arrive while the leaders are replaced
				t.Errorf("%d calls have failed in %d events, want only those that had waited", failed, seeds)
			}
		})
	}
}
