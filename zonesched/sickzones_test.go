package zonesched

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
)

// neighbors is a zone whose calls all leave for the faster zone core, unless they avoid it.
type neighbors struct{ *twoZones }

func newNeighbors(t *testing.T) neighbors {
	w := neighbors{learned(t)}
	w.step(&Event{Kind: EvPredictor, Predictor: knowsRoutes{}})
	w.z.fleet.fns["t/f"].remotes.checks = maxCheckGap // so that hardly any call stays as a check
	return w
}

// request describes calls, and how they end in both zones.
type request struct {
	route                 uint32
	key                   string
	failsThere, failsHere bool
	isRetry               bool
	version               uint64        // that runs there
	leavesAfter           time.Duration // if it is forwarded
}

// send makes so many calls, one after the other. It returns a letter for each: T if it ran there, or else h.
func (w neighbors) send(calls int, r request) (where string) {
	status := map[bool]*api.HTTPResponse{true: {Status: 500}, false: {Status: 200}}
	for range calls {
		w.refresh()
		id := fmt.Sprint("n", w.seq)
		w.invoke(id, "f", func(inv *api.Invocation) {
			inv.PayBytes, inv.Affinity, inv.Retry = 600, r.key, r.isRetry
			inv.Sketch = &api.Sketch{Route: r.route}
		})
		if find(w.acts, ActForward, id) == nil {
			where += "h"
			w.after(600 * time.Millisecond)
			w.done(id, "a", func(c *wire.Completion) { c.RunMs, c.HTTP = 600, status[r.failsHere] })
			continue
		}
		where += "T"
		if r.leavesAfter > 0 {
			w.after(r.leavesAfter)
			w.step(&Event{Kind: EvCancel, ID: id, Left: true})
			continue
		}
		w.after(240 * time.Millisecond)
		w.step(&Event{Kind: EvForwardDone, ID: id, Response: &wire.Response{
			ID: id, HTTP: status[r.failsThere], Timing: wire.Timing{Zone: "core", RunMs: 200, Version: r.version},
		}})
	}
	return where
}

func TestWhichCallsAvoidAZone(t *testing.T) {
	for name, c := range map[string]struct {
		request
		want string
	}{
		"fail there":         {request{failsThere: true}, "TTThThhh"},
		"hang there":         {request{leavesAfter: 3 * time.Second}, "TTThThhh"},
		"one key fails":      {request{failsThere: true, key: "k"}, "TTThThhh"},
		"fail everywhere":    {request{failsThere: true, failsHere: true}, "TTThThTh"},
		"callers leave soon": {request{leavesAfter: 300 * time.Millisecond}, "TTTTTTTT"},
		"a candidate fails":  {request{failsThere: true, version: 9}, "TTTTTTTT"},
		"retries fail":       {request{failsThere: true, isRetry: true}, "TTTTTTTT"},
	} {
		w := newNeighbors(t)
		if got := w.send(8, c.request); got != c.want {
			t.Errorf("%s: %s, want %s", name, got, c.want)
		}
		other := request{route: 1}
		if c.key != "" {
			other = request{key: "other"}
		}
		if w.send(1, other) != "T" {
			t.Errorf("%s: another route or key avoids the zone too", name)
		}
	}
}

func TestForwardingResumesAfterAnEjection(t *testing.T) {
	w := newNeighbors(t)
	w.send(8, request{failsThere: true})
	w.explains(fmt.Sprint("n", w.seq), "avoided zone core")
	if got := w.send(60, request{}); !strings.HasPrefix(got, "hhhhh") || !strings.HasSuffix(got, "TTTTT") {
		t.Error(got)
	}
}

func TestRetryDoesNotReturnToAFailingZone(t *testing.T) {
	w := newNeighbors(t)
	if got := w.send(1, request{failsThere: true}) + w.send(1, request{isRetry: true}); got != "Th" {
		t.Error(got)
	}
}

func TestBadRequestsEjectNoZone(t *testing.T) {
	w := newNeighbors(t)
	where := ""
	for range 2000 {
		isBad := w.rng.IntN(5) == 0
		where += w.send(1, request{failsThere: isBad, failsHere: isBad})
	}
	if stayed := strings.Count(where, "h"); stayed > 20 {
		t.Errorf("%d calls have stayed", stayed)
	}
}

func TestCallsStayWhileSeveralAreOverdueThere(t *testing.T) {
	for _, isLongPoll := range []bool{false, true} {
		w := newNeighbors(t)
		for i := range 3 {
			w.leaves(fmt.Sprint("open", i))
		}
		if isLongPoll {
			w.send(1, request{})
		}
		w.after(3 * time.Second)
		if w.leaves("next") != isLongPoll {
			t.Errorf("with a later success %v: %s", isLongPoll, text(w.acts))
		}
	}
}

func TestLongWaitOverridesAnEjectionWhileOtherCallsSucceed(t *testing.T) {
	for successes := range 2 {
		w := newNeighbors(t)
		w.send(8, request{failsThere: true})
		w.send(successes, request{route: 1})
		left := false
		for i := range 30 {
			w.invoke(fmt.Sprint("burst", i), "f", func(inv *api.Invocation) { inv.PayBytes = 600 })
			left = left || find(w.acts, ActForward, "") != nil
		}
		if left != (successes > 0) {
			t.Errorf("after %d successes, a call has left: %v", successes, left)
		}
	}
}

func TestPinPrefersItsHealthyZone(t *testing.T) {
	for sick, wantFailures := range map[string]int{"b": 4, "ab": 40} {
		w := newTwoZones(t, 1, nil)
		w.redeploy(false, func(f *api.Function) { f.Sites = []string{"a", "b"} })
		for zone, calls := range map[string]int{"a": 0, "b": 100} {
			w.step(&Event{Kind: EvGrant, Grant: &wire.Grant{
				ID: 1, From: zone, To: "z", Epoch: api.Epoch{Generation: 1}, Slots: calls, TTLMs: 1000,
			}})
		}
		failures := 0
		for i := range 40 {
			id := fmt.Sprint(i)
			w.after(time.Millisecond)
			response := &wire.Response{ID: id}
			if strings.Contains(sick, find(w.invoke(id, "f"), ActForward, id).To) {
				response.Code = api.CodeFunction
				failures++
			}
			w.step(&Event{Kind: EvForwardDone, ID: id, Response: response})
		}
		if failures != wantFailures {
			t.Errorf("with %s sick, %d calls have failed", sick, failures)
		}
	}
}

func TestServerErrorIsNoGainInSpeed(t *testing.T) {
	w := neighbors{newTwoZones(t, 1, nil)}
	w.step(&Event{Kind: EvPredictor, Predictor: knowsRoutes{}})
	w.send(200, request{failsThere: true})
	if r := w.z.fleet.fns["t/f"].remoteIn("core"); r.samples.LnRatio != 0 {
		t.Errorf("the failing zone has the ratio e^%.1f", r.samples.LnRatio)
	}
}

func TestUnusuallyLongCallsDoNotStopOverflow(t *testing.T) {
	w := newNeighbors(t)
	for i := range 3 {
		w.leaves(fmt.Sprint("long", i))
	}
	w.after(3 * time.Second)
	w.refresh()
	for i := range 30 {
		w.invoke(fmt.Sprint("burst", i), "f", func(inv *api.Invocation) { inv.PayBytes = 600 })
		if find(w.acts, ActForward, "") != nil {
			return
		}
	}
	t.Error("all calls queue here, although none has failed there")
}
