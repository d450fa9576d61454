package term

import (
	"strconv"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
)

var (
	t0     = time.Date(2030, 1, 1, 12, 0, 0, 0, time.UTC)
	before = api.Epoch{Generation: 1, Revision: 1}
	own    = api.Epoch{Generation: 1, Revision: 2}
)

// led returns a term that began at t0. The scheduler has heard of nodes for so long.
func led(listened time.Duration) *Term {
	t := New(Config{NodeTimeout: 3 * time.Second, MaxCalls: 4})
	t.Listen(t0.Add(-listened))
	t.Listen(t0)
	t.Begin(t0, own, true)
	return &t
}

// A call waits for the witnesses, but no longer than a second run of it would be harmful.
func TestWait(t *testing.T) {
	for name, c := range map[string]struct {
		listened              time.Duration
		silent                int
		mayHaveRun, mayRepeat bool
		want                  time.Duration // 0: it does not wait
	}{
		"all have spoken":           {listened: time.Hour, mayHaveRun: true},
		"a new call":                {listened: time.Hour, silent: 1, want: PlacementTimeout},
		"a call that may run twice": {time.Hour, 1, true, true, ReportTimeout},
		"a call that must not":      {time.Hour, 2, true, false, 6 * time.Second},
		"all known nodes have, but there may be others":  {time.Second, 0, true, false, ReportTimeout},
		"the same for one that may run twice":            {time.Second, 0, true, true, ReportTimeout},
		"a new call does not wait for nodes not yet met": {listened: time.Second},
	} {
		te := led(c.listened)
		for range c.silent {
			te.Expect()
		}
		for _, at := range []time.Duration{0, c.want - 1, c.want} {
			if at < 0 {
				continue
			}
			until, waits := te.Wait(t0.Add(at), c.mayHaveRun, c.mayRepeat)
			if waits != (at < c.want) || waits && !until.Equal(t0.Add(c.want)) {
				t.Errorf("%s: after %v it waits %v until %v, want %v", name, at, waits, until.Sub(t0), c.want)
			}
		}
	}
}

// A call that no witness has named has never run, unless one is silent or something was lost.
func TestComplete(t *testing.T) {
	for name, c := range map[string]struct {
		listened, after time.Duration
		happens         func(*Term)
		want            bool
	}{
		"all have spoken": {listened: time.Hour, want: true, happens: func(te *Term) {
			te.Expect()
			te.Expect()
			if all, _ := te.Reported(); all {
				t.Error("one of two was all")
			}
			if all, _ := te.Reported(); !all {
				t.Error("two of two were not all")
			}
		}},
		"one is silent":                        {listened: time.Hour, happens: (*Term).Expect},
		"a node has forgotten":                 {listened: time.Hour, happens: (*Term).Miss},
		"this scheduler has just started":      {listened: time.Second},
		"it is so long ago that all forget it": {listened: time.Hour, after: InheritFor},
		"there are too many to remember": {listened: time.Hour, happens: func(te *Term) {
			for i := range 5 {
				te.Inherit(t0, strconv.Itoa(i), "", Call{Node: "n"})
			}
		}},
		"their results are too large to remember": {listened: time.Hour, happens: func(te *Term) {
			te.Inherit(t0, "a", "", Call{Node: "n", Ended: &wire.Completion{Result: make([]byte, maxResults)}})
			te.Inherit(t0, "b", "", Call{Node: "n", Ended: &wire.Completion{Result: []byte("x")}})
			if !te.Knows("a") || te.Knows("b") {
				t.Error("it remembers the wrong one")
			}
		}},
	} {
		te := led(c.listened)
		if c.happens != nil {
			c.happens(te)
		}
		if got := te.Complete(t0.Add(c.after)); got != c.want {
			t.Errorf("%s: %v, want %v", name, got, c.want)
		}
	}
}

func TestNext(t *testing.T) {
	here, end := Node{Live: true, Boot: 1}, &wire.Completion{}
	runs, silent, restarted, lost := here, here, here, here
	runs.Runs, silent.Silent, restarted.Boot, lost.Live = true, true, 2, false
	for name, c := range map[string]struct {
		call         Call
		node         Node
		mayHaveEnded bool
		once, twice  Next // for a call that must not run twice, and for one that may
	}{
		"it runs on its node":            {Call{Node: "n", Boot: 1}, runs, false, AtNode, AtNode},
		"its completion is on the way":   {Call{Node: "n", Boot: 1, Over: true}, here, false, AtNode, AtNode},
		"its completion is here":         {Call{Node: "n", Boot: 1, Ended: end}, lost, false, HasResult, HasResult},
		"its node does not run it":       {Call{Node: "n", Boot: 1}, here, false, InDoubt, AsNew},
		"its node has restarted":         {Call{Node: "n", Boot: 1, Over: true}, restarted, false, InDoubt, AsNew},
		"its node is lost":               {Call{Node: "n", Boot: 1}, lost, false, InDoubt, AsNew},
		"it never arrived at its node":   {Call{Node: "n", Boot: 1, Unseen: true}, here, false, AsNew, AsNew},
		"unless a leader between had it": {Call{Node: "n", Boot: 1, Unseen: true}, here, true, InDoubt, AsNew},
		"or the node has not said so":    {Call{Node: "n", Boot: 1, Unseen: true}, silent, false, InDoubt, AsNew},
		"another zone has it":            {Call{Zone: "z"}, Node{}, false, AtZone, AtZone},
		"another zone has answered it":   {Call{Zone: "z", Over: true}, Node{}, false, InDoubt, AtZone},
		"its node restarted, then runs it": {
			Call{Node: "n", Boot: 1}, Node{Live: true, Boot: 2, Runs: true}, false, InDoubt, AsNew,
		},
	} {
		for _, once := range []bool{true, false} {
			want := c.twice
			if once {
				want = c.once
			}
			if got := c.call.Next(c.node, once, c.mayHaveEnded); got != want {
				t.Errorf("%s; once %v: %d, want %d", name, once, got, want)
			}
		}
	}
}

// What is known of a call is given out once. A late report does not replace its end.
func TestInheritedCalls(t *testing.T) {
	te := led(time.Hour)
	end := &wire.Completion{ID: "a", Node: "n", Result: []byte("result")}
	te.Inherit(t0, "a", "key", Call{Node: "n", Attempt: 2})
	te.Inherit(t0, "a", "", Call{Node: "n", Attempt: 2, Ended: end})
	te.Inherit(t0, "a", "", Call{Node: "n", Attempt: 2})
	if id := te.Keyed("key"); id != "a" || te.Keyed("") != "" {
		t.Errorf("the key belongs to %q", id)
	}
	if c, known := te.Take("a"); !known || c.Ended != end || te.bytes != 0 {
		t.Errorf("%v %+v, and %d bytes are left", known, c, te.bytes)
	}
	if _, known := te.Take("a"); known || te.Keyed("key") != "" {
		t.Error("it is given out twice")
	}
	te.Inherit(t0, "b", "", Call{Node: "n", Attempt: 2})
	te.Stopped(&wire.Completion{ID: "b", Node: "n", Attempt: 1})
	if !te.Knows("b") {
		t.Error("an earlier attempt was stopped, and the call is forgotten")
	}
	if te.Stopped(&wire.Completion{ID: "b", Node: "n", Attempt: 2}); te.Knows("b") {
		t.Error("the attempt was stopped, and the call still counts as running")
	}
	te.Inherit(t0, "c", "", Call{Zone: "z"})
	if te.Forget(t0.Add(InheritFor - 1)); te.Inherited() != 1 {
		t.Error("forgotten too soon")
	}
	if te.Forget(t0.Add(InheritFor)); te.Inherited() != 0 {
		t.Error("not forgotten")
	}
	if te.Inherit(t0.Add(InheritFor), "d", "", Call{Node: "n"}); te.Knows("d") {
		t.Error("it learns of a call too late")
	}
	te.End()
	te.Inherit(t0, "e", "", Call{Zone: "z"})
	if te.Inherited() != 0 || te.Leads() {
		t.Error("it remembers calls too late, or without leading")
	}
}

// Calls on the zone's own nodes are retained for the queue, and their keys while they run.
func TestRetainedCalls(t *testing.T) {
	te, late := led(time.Hour), t0.Add(RetainFor-1)
	te.Inherit(t0, "a", "key", Call{Node: "n"})
	te.Inherit(t0, "b", "forwarded", Call{Zone: "z"})
	te.Forget(late)
	if te.Keyed("key") != "a" || te.Keyed("forwarded") != "b" {
		t.Errorf("a late retry would run again: %+v", te.inheritance)
	}
	for id := range te.Forwarded {
		t.Errorf("a source would wait for %s, whose completion nobody reports", id)
	}
	te.Inherit(late, "a", "key", Call{Node: "n", Ended: &wire.Completion{Result: []byte("r")}})
	if te.calls["a"].Ended == nil || te.Keyed("key") != "" {
		t.Errorf("it has %+v", te.inheritance)
	}
	if te.Forget(late.Add(1)); te.Inherited() != 0 || te.bytes != 0 {
		t.Errorf("it still has %+v", te.inheritance)
	}
}

// A retry goes to the zone that has its result, but only while that zone caches it.
func TestKeysOfCallsThatCompletedElsewhere(t *testing.T) {
	te := led(time.Hour)
	te.Inherit(t0, "a", "completed", Call{Zone: "z", Over: true})
	te.Inherit(t0, "b", "running", Call{Zone: "z"})
	te.Forget(t0.Add(InheritFor))
	te.Forget(t0.Add(cachedFor - 1))
	if te.Keyed("completed") != "a" {
		t.Error("a late retry would run again")
	}
	te.Forget(t0.Add(cachedFor))
	if te.Keyed("completed") != "" || te.Keyed("running") != "b" {
		t.Errorf("want only the key of the running call: %+v", te.inheritance)
	}
}

// The end of an earlier leader's call is acknowledged when nobody can bring the call any more.
func TestMayResume(t *testing.T) {
	te := led(time.Hour)
	for _, c := range []struct {
		epoch api.Epoch
		how   api.Outcome
		after time.Duration
		want  bool
	}{
		{before, api.OutcomeOK, 0, true},
		{before, api.OutcomeOK, InheritFor, false},
		{before, api.OutcomeRefused, 0, false},
		{own, api.OutcomeOK, 0, false},
	} {
		if got := te.MayResume(t0.Add(c.after), &wire.Completion{Epoch: c.epoch, Outcome: c.how}); got != c.want {
			t.Errorf("%+v: %v", c, got)
		}
	}
}

func TestHelloDue(t *testing.T) {
	te := led(time.Hour)
	for at, want := range []bool{false, false, true, false, true} { // two each second
		if got := te.HelloDue(t0.Add(time.Duration(at)*time.Second*2/3 + 1)); got != want {
			t.Errorf("%d: %v", at, got)
		}
	}
}
