package zonesched

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
)

// leaveCalls makes enough calls for an outage, whose callers leave after two seconds.
func (w *ward) leaveCalls(change ...func(*api.Invocation)) {
	for range outageCalls {
		id, node := w.begin(change...)
		w.after(2 * time.Second)
		w.step(&Event{Kind: EvCancel, ID: id})
		w.done(id, node, func(m *wire.Completion) { m.Outcome, m.Code = api.OutcomeCanceled, api.CodeCanceled })
		w.pass(2 * time.Second)
	}
}

// keepFailing makes calls that fail, a few seconds apart.
func (w *ward) keepFailing(calls int, change ...func(*api.Invocation)) {
	for range calls {
		w.run(1, throws, change...)
		w.pass(outageDelay / 2)
	}
}

func TestOneBurstOfOwnCallersIsNoOutage(t *testing.T) {
	w := newWard(t, 1)
	w.run(50, succeeds)
	w.run(outageCalls, throws)
	if got := w.z.Inspect().Outages(w.now.Add(time.Minute)); len(got) > 0 {
		t.Error(got)
	}
}

func TestWhichFailuresAreAnOutage(t *testing.T) {
	worked, neverWorked := []api.Outage{{Function: "t/f", Worked: true}}, []api.Outage{{Function: "t/f"}}
	otherRoute := func(inv *api.Invocation) { inv.Sketch = &api.Sketch{Route: 7} }
	retry := func(inv *api.Invocation) { inv.Retry = true }
	slow := func(m *wire.Completion) { m.RunMs = 900 }
	for name, c := range map[string]struct {
		successes int
		then      func(w *ward)
		want      []api.Outage
	}{
		"errors":          {50, func(w *ward) { w.keepFailing(4) }, worked},
		"hangs":           {50, func(w *ward) { w.leaveCalls() }, worked},
		"never worked":    {0, func(w *ward) { w.keepFailing(4) }, neverWorked},
		"second outage":   {50, func(w *ward) { w.keepFailing(99); w.run(1, succeeds); w.keepFailing(4) }, worked},
		"rare probes":     {50, func(w *ward) { w.keepFailing(4); w.pass(6 * time.Minute) }, worked},
		"long ago":        {50, func(w *ward) { w.keepFailing(4); w.pass(failingFor) }, nil},
		"recovered":       {50, func(w *ward) { w.keepFailing(4); w.run(1, succeeds) }, nil},
		"few errors":      {50, func(w *ward) { w.keepFailing(3) }, nil},
		"one bad key":     {50, func(w *ward) { w.keepFailing(9, withAffinity("k")) }, nil},
		"retries":         {50, func(w *ward) { w.keepFailing(9, retry) }, nil},
		"long polls":      {50, func(w *ward) { w.run(1, slow); w.leaveCalls() }, nil},
		"route for polls": {50, func(w *ward) { w.leaveCalls(otherRoute) }, nil},
		"only polls":      {0, func(w *ward) { w.leaveCalls() }, nil},
	} {
		w := newWard(t, 1)
		w.run(c.successes, succeeds)
		c.then(w)
		w.pass(outageDelay)
		if got := w.z.Inspect().Outages(w.now); !slices.Equal(got, c.want) || len(w.z.fleet.outages) != len(c.want) {
			t.Errorf("%s: %v, want %v", name, got, c.want)
		}
	}
}

func TestFailuresOfCallsFromBeforeASuccessAreNoOutage(t *testing.T) {
	w := newWard(t, outageCalls+1)
	for _, node := range w.nodes {
		w.warm[node] = 1
	}
	w.pass(TickInterval)
	var ids, nodes [outageCalls]string
	for i := range ids {
		ids[i], nodes[i] = w.begin()
	}
	w.after(time.Millisecond)
	w.run(1, succeeds)
	for i := range ids {
		w.done(ids[i], nodes[i], throws)
	}
	if got := w.z.fleet.outages; len(got) > 0 {
		t.Error(got)
	}
}

func TestAFifthOfBadRequestsIsNoOutage(t *testing.T) {
	w, random := newWard(t, 1), rand.New(rand.NewPCG(1, 2))
	w.run(100, succeeds)
	for i := range 5000 {
		w.run(1, []result{throws, succeeds, succeeds, succeeds, succeeds}[random.IntN(5)])
		if got := w.z.fleet.outages; len(got) > 0 {
			t.Fatalf("after %d calls: %v", i, got)
		}
	}
}

func TestOnlyANewSuccessShowsThatAFunctionWorks(t *testing.T) {
	w := newWard(t, 1)
	w.run(1, succeeds)
	since := w.now
	check := func(when string, want bool) {
		if w.z.Inspect().Works(w.now, "t/f", since) != want {
			t.Errorf("%s: want %v", when, want)
		}
	}
	check("without a new call", false)
	w.run(2, succeeds)
	check("after a success", true)
	w.run(outageCalls, throws)
	check("in an outage", false)
	if got := w.z.Inspect().Outages(w.now); len(got) > 0 {
		t.Errorf("reported without a delay: %v", got)
	}
	w.run(1, succeeds)
	check("after an outage", false)
	w.pass(failingFor)
	check("long after a success", false)
	w.run(1, succeeds)
	check("long after an outage", true)
}
