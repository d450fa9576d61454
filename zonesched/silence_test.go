package zonesched

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
)

// outage is a zone whose nodes n0, n1 and so on have fallen silent together. Node n0 runs the call "held".
type outage struct {
	*bed
	began     time.Time
	reporting []string
	wake      Action // the last one of the call
}

func newOutage(t *testing.T, nodes int, change func(*api.Invocation)) *outage {
	o := &outage{bed: newBed(t, nil), reporting: []string{"healthy"}}
	o.node("n0", 1, 1)
	o.invoke("held", "f", change)
	o.ran("held", "n0")
	o.wake, o.began = *find(o.acts, ActWake, "held"), o.now
	for i := 1; i < nodes; i++ {
		o.node(fmt.Sprint("n", i), 1, 1)
	}
	o.node("healthy", 1, 0)
	return o
}

// until passes time up to d after the beginning. Every 2 s the next node returns, except for n0. It returns when
// something has happened to the call, and says how long after the beginning that was.
func (o *outage) until(d time.Duration) time.Duration {
	for o.now.Sub(o.began) < d {
		o.after(TickInterval)
		since := o.now.Sub(o.began)
		if next := fmt.Sprint("n", int(since/(2*time.Second))); since%(2*time.Second) == 0 && o.z.fleet.byName[next] != nil {
			o.reporting = append(o.reporting, next)
		}
		for _, name := range o.reporting {
			o.node(name, 1, 0)
		}
		acts := o.step(&Event{Kind: EvTick})
		if !o.now.Before(o.wake.At) {
			acts = append(acts, o.step(&Event{Kind: EvWake, ID: "held", Gen: o.wake.Gen})...)
		}
		if wake := find(acts, ActWake, "held"); wake != nil {
			o.wake = *wake
		}
		if o.acts = acts; find(acts, ActRespond, "held") != nil || find(acts, ActRun, "held") != nil {
			break
		}
	}
	return o.now.Sub(o.began)
}

func withoutKey(*api.Invocation) {}
func withKey(i *api.Invocation)  { i.IdemKey, i.Keyed = "k", &api.Keyed{Key: "k"} }

func TestSilentNodesKeepTheirCallsWhileOthersReturn(t *testing.T) {
	for name, c := range map[string]struct {
		nodes  int
		lostAt time.Duration
	}{
		"none returns":             {1, 3*time.Second + TickInterval},
		"the last returns at 14 s": {8, 17 * time.Second}, // the call's timeout of 10 s passes meanwhile
		"they go on returning":     {50, maxSilence},
	} {
		t.Run(name, func(t *testing.T) {
			o := newOutage(t, c.nodes, withoutKey)
			if got := o.until(time.Minute); got != c.lostAt {
				t.Errorf("the call has failed after %v, want %v", got, c.lostAt)
			}
			o.responded("held", api.CodeUnavailable)
			o = newOutage(t, c.nodes, withKey)
			if got := o.until(time.Minute); got != c.lostAt || find(o.acts, ActRun, "held") == nil {
				t.Errorf("after %v: %s; want a retry after %v", got, text(o.acts), c.lostAt)
			}
		})
	}
}

func TestReturningNodeDeliversItsResultAfterTheTimeout(t *testing.T) {
	o := newOutage(t, 50, withoutKey)
	o.until(20 * time.Second)
	hb := o.report("n0", 1, 1)
	hb.Ended = []wire.EndedReport{{ID: "held"}}
	o.step(&Event{Kind: EvHeartbeat, Heartbeat: hb})
	o.until(21 * time.Second)
	o.done("held", "n0")
	o.responded("held", api.CodeOK)
}

func TestWaitForASilentNodeLeavesTimeForARetry(t *testing.T) {
	const deadline = 16 * time.Second
	o := newOutage(t, 50, func(i *api.Invocation) {
		withKey(i)
		i.BudgetMs = deadline.Milliseconds()
	})
	got := o.until(time.Minute)
	if find(o.acts, ActRun, "held") == nil || got <= 4*time.Second || got > deadline/2 {
		t.Errorf("after %v: %s; want a retry after a wait, and within half of the deadline", got, text(o.acts))
	}
	if err := o.z.Check(); err != nil {
		t.Error(err)
	}
}

func TestReturnOfAnUnrelatedNodeKeepsNoCall(t *testing.T) {
	o := newOutage(t, 1, withoutKey)
	o.z.fleet.byName["healthy"].contact.lastSeen = o.now.Add(-2 * time.Second)
	o.reporting = nil
	o.until(time.Second - TickInterval)
	o.reporting = []string{"healthy"}
	if got := o.until(time.Minute); got != 3*time.Second+TickInterval {
		t.Errorf("the call has failed after %v", got)
	}
}

func TestSuspectNodesGetNoCalls(t *testing.T) {
	o := newOutage(t, 4, withoutKey)
	o.until(1750 * time.Millisecond)
	o.invoke("new", "f")
	o.ran("new", "healthy") // although it is cold, and the others are warm
	o.invoke("next", "f")
	o.ran("next", "")
	o.node("n1", 1, 1)
	o.ran("next", "n1")
}

func TestCallsThatWaitedForTheLastNodeAreRejectedAtItsLoss(t *testing.T) {
	b := newBed(t, nil)
	b.node("only", 1, 1)
	b.silence(2 * time.Second)
	b.invoke("late", "f")
	b.ran("late", "")
	b.silence(2 * time.Second)
	if a := b.responded("late", api.CodeUnavailable); !a.Rejected {
		t.Errorf("%+v does not say that the call has not run", a)
	}
}

func TestNewLeaderWaitsForSilentWitnessesOnlyUntilItsDeadline(t *testing.T) {
	o := newOutage(t, 50, withoutKey)
	epoch := o.z.Epoch()
	epoch.Revision++
	o.step(&Event{Kind: EvDepose})
	o.step(&Event{Kind: EvLead, Epoch: epoch})
	o.until(2*o.z.cfg.NodeTimeout - TickInterval)
	if o.view().KnowsRunning(o.now) {
		t.Error("it has given up early")
	}
	o.until(2 * o.z.cfg.NodeTimeout)
	if !o.view().KnowsRunning(o.now) ||
		slices.ContainsFunc(o.z.fleet.nodes, func(n *node) bool { return n.health.silent }) {
		t.Error("it still waits")
	}
}
