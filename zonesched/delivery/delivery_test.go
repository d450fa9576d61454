package delivery

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
)

// bed is a call on its way in a test, with its own clock.
type bed struct {
	t           *testing.T
	c           Delivery
	now         time.Time
	view        *LeaderView
	disconnects uint64
	sent        *Action // the last ActSend
	end         *wire.Response
}

func epoch(revision int64) api.Epoch { return api.Epoch{Generation: 1, Revision: revision} }

// newBed takes a call to the leader of epoch 1.
func newBed(t *testing.T, cfg Config, change func(*api.Invocation)) *bed {
	inv := &api.Invocation{ID: "i1"}
	if change != nil {
		change(inv)
	}
	cfg.Zone, cfg.ProbeInterval, cfg.Grace = "z", 2*time.Second, 10*time.Second
	w := &bed{t: t, c: New(&cfg, inv, false), now: time.Unix(100, 0)}
	w.view, _ = (&LeaderView{}).Saw(w.now, "a", epoch(1), false)
	w.step(Event{})
	return w
}

// step gives the delivery an event, and returns what it does besides waiting.
func (w *bed) step(ev Event) string {
	if ev.Kind == EvResponse || ev.Kind == EvNoResponders || ev.Kind == EvProbed || ev.Kind == EvProbeFailed {
		ev.Attempt = w.sent.Attempt
	}
	ev.Leader, ev.Disconnects = w.view, w.disconnects
	var did []string
	for _, a := range w.c.Step(w.now, &ev, nil) {
		switch a.Kind {
		case ActSend:
			w.sent = &a
		case ActEnd:
			w.end = a.Response
		case ActWake:
			continue
		}
		did = append(did, a.String())
	}
	return strings.Join(did, ", ")
}

// after lets time pass.
func (w *bed) after(d time.Duration) string { w.now = w.now.Add(d); return w.step(Event{}) }

func (w *bed) want(what, did, want string) {
	w.t.Helper()
	if did != want {
		w.t.Fatalf("%s: %q, want %q", what, did, want)
	}
}

func keyed(i *api.Invocation) { i.IdemKey = "k" }

// An election names a leader that is dead or cut off. The old one still responds, and nodes then forget the
// call. So a call that must not run twice stays with it until the next leader says that it accepts calls.
func TestOldLeaderMayRespondUntilTheNextOneAccepts(t *testing.T) {
	once, twice := newBed(t, Config{}, nil), newBed(t, Config{}, keyed)
	for _, w := range []*bed{once, twice} {
		w.view, _ = w.view.Saw(w.now, "dead", epoch(2), false)
		w.want("another leader", w.step(Event{}), "")
	}
	once.want("it says nothing", once.after(helloTimeout), "")
	twice.want("it says nothing", twice.after(helloTimeout), "send (resumed)")
	once.view = once.view.Greeted(epoch(2))
	once.want("it accepts calls", once.step(Event{}), "send (resumed)")
}

// The connection was lost while the first leader had the call. Its response may have been lost with it, and its nodes
// may have forgotten the call. Each later leader must know that.
func TestLostConnectionCountsFromTheBeginning(t *testing.T) {
	w := newBed(t, Config{}, nil)
	w.disconnects++
	for next := range int64(3) {
		if w.sent.Call.MayHaveEnded != (next > 0) {
			t.Errorf("attempt %d: may have ended: %v", next+1, w.sent.Call.MayHaveEnded)
		}
		w.view, _ = w.view.Saw(w.now, fmt.Sprint("l", next), epoch(next+2), false)
		w.view = w.view.Greeted(w.view.Epoch)
		w.want("the leader fails", w.step(Event{}), "send (resumed)")
	}
}

// Only a probe that the leader has confirmed limits the doubt, from the time at which it was sent.
func TestNextLeaderLearnsWhenTheCallWasLastConfirmed(t *testing.T) {
	w := newBed(t, Config{}, nil)
	w.after(20 * time.Second)
	w.after(time.Second)
	w.step(Event{Kind: EvProbed, Known: true})
	w.after(2 * time.Second)
	w.disconnects++
	w.view, _ = w.view.Saw(w.now, "b", epoch(2), false)
	w.view = w.view.Greeted(w.view.Epoch)
	w.want("the leader fails", w.step(Event{}), "send (resumed)")
	if call := w.sent.Call; !call.MayHaveEnded || call.UnconfirmedMs != 3001 {
		t.Errorf("the next leader gets %+v", call)
	}
}

func TestAwaitedCallOutlivesItsBudget(t *testing.T) {
	w := newBed(t, Config{Forwarded: true}, func(i *api.Invocation) { i.IdemKey, i.BudgetMs, i.Awaited = "k", 1000, true })
	w.want("long after its deadline", w.after(time.Minute), "probe")
	w.view = w.view.Granted(epoch(2))
	w.want("the other zone has a new leader", w.step(Event{}), "send (resumed)")
}

// What callers get in the end, after responses that say different things about whether their call has run.
func TestEnds(t *testing.T) {
	unavailable := func(searchBegan, moved bool) *wire.Response {
		return &wire.Response{Code: api.CodeUnavailable, Rejected: searchBegan, Moved: moved}
	}
	for _, c := range []struct {
		name        string
		away        bool
		change      func(*api.Invocation)
		answers     []*wire.Response // the last one comes again and again
		code        api.Code
		searchBegan bool
		doubt       bool
	}{
		{"a response", false, nil, []*wire.Response{{}}, api.CodeOK, false, false},
		{"a full zone", false, nil, []*wire.Response{{Code: api.CodeOverloaded, Rejected: true}},
			api.CodeOverloaded, true, false},
		{"never taken", false, nil, []*wire.Response{unavailable(true, false)}, api.CodeUnavailable, true, false},
		{"had, then never taken", false, nil, []*wire.Response{unavailable(false, true), unavailable(true, false)},
			api.CodeUnavailable, false, true},
		{"the same with a key", false, keyed, []*wire.Response{unavailable(false, true), unavailable(true, false)},
			api.CodeUnavailable, true, false},
		{"waited at the old leader", false, nil, []*wire.Response{unavailable(true, true), {}}, api.CodeOK, false, false},
		{"another zone does not take it", true, nil, []*wire.Response{unavailable(true, false)},
			api.CodeUnavailable, true, false},
		{"another zone had it", true, nil, []*wire.Response{unavailable(false, true)}, api.CodeUnavailable, false, true},
		{"the same with a key", true, keyed, []*wire.Response{unavailable(false, true)}, api.CodeUnavailable, true, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			w := newBed(t, Config{Forwarded: c.away}, c.change)
			for i := 0; w.end == nil; i++ {
				if w.c.sent {
					w.step(Event{Kind: EvResponse, Response: c.answers[min(i, len(c.answers)-1)]})
				}
				w.after(retryInterval)
			}
			if a := w.end; a.Code != c.code || a.Rejected != c.searchBegan ||
				strings.Contains(a.Message, "may or may not have run") != c.doubt {
				t.Errorf("%+v", a)
			}
			if gone := w.now.Sub(time.Unix(100, 0)); gone > LeaderTimeout+3*retryInterval {
				t.Errorf("after %v", gone)
			}
		})
	}
}

// A leader is asked for a call that takes long. Two denials mean that the response was lost.
func TestProbes(t *testing.T) {
	w := newBed(t, Config{}, nil)
	w.want("it takes long", w.after(2*time.Second), "probe")
	w.step(Event{Kind: EvProbed})
	w.want("again", w.after(2*time.Second), "probe")
	w.step(Event{Kind: EvProbed, Known: true})
	w.want("again", w.after(2*time.Second), "probe")
	w.step(Event{Kind: EvProbed})
	w.want("soon after a denial", w.after(reprobeDelay), "probe")
	for range maxResends {
		w.step(Event{Kind: EvProbed})
		w.want("after the second denial in a row", w.after(retryInterval), "send (resumed)")
		if w.sent.FirstLeader != epoch(1) || !w.sent.Call.MayHaveEnded {
			t.Fatalf("a leader would take %+v for the call of an earlier one, or run it twice", w.sent)
		}
		w.want("it takes long again", w.after(2*time.Second), "probe")
		w.step(Event{Kind: EvProbed})
	}
	w.want("it never arrives", w.step(Event{Kind: EvProbed}), `end "unavailable"`)

	w = newBed(t, Config{Forwarded: true}, nil)
	w.after(2 * time.Second)
	w.want("nobody receives it once", w.step(Event{Kind: EvProbeFailed}), "")
	w.after(2 * time.Second)
	w.want("for longer", w.step(Event{Kind: EvProbeFailed}), `end "unavailable"`)
}

// A call that looks for a leader has its own deadline. One that is with a leader ends some time after it.
func TestDeadlines(t *testing.T) {
	second := func(i *api.Invocation) { i.BudgetMs = 1000 }
	w := newBed(t, Config{}, second)
	w.want("no response", w.after(11*time.Second), `cancel, end "deadline"`)
	w = newBed(t, Config{}, second)
	w.now = w.now.Add(400 * time.Millisecond)
	w.step(Event{Kind: EvNoResponders})
	w.after(retryInterval)
	if c := w.sent.Call; c.BudgetMs != 500 || c.WaitedMs != 500 {
		t.Errorf("the second leader gets %d ms left and %v ms gone", c.BudgetMs, c.WaitedMs)
	}
	w.step(Event{Kind: EvNoResponders})
	w.want("nobody leads", w.after(500*time.Millisecond), `end "deadline"`)
	w = newBed(t, Config{}, nil)
	w.want("the caller leaves", w.step(Event{Kind: EvLeave}), `cancel, end "canceled"`)
}

// The consumer of a new term repeats the messages of a batch, so the batch itself must not arrive in that term.
func TestBatchEndsWithItsTerm(t *testing.T) {
	for _, leadsAgain := range []bool{false, true} {
		w := &bed{t: t, c: New(&Config{}, &api.Invocation{ID: "i1", Batch: true}, false), now: time.Unix(100, 0)}
		w.view, _ = (&LeaderView{}).Saw(w.now, "a", epoch(1), true)
		w.want("its scheduler leads", w.step(Event{}), "send")
		w.view, _ = w.view.Saw(w.now, "next", epoch(2), leadsAgain)
		w.view = w.view.Greeted(epoch(2))
		w.step(Event{Kind: EvResponse, Response: &wire.Response{Code: api.CodeUnavailable, Moved: true}})
		if w.sent.Attempt != 1 || w.end == nil || w.end.Code != api.CodeUnavailable {
			t.Errorf("leads again %v: attempt %d, response %+v", leadsAgain, w.sent.Attempt, w.end)
		}
	}
	w := newBed(t, Config{Forwarded: true}, func(i *api.Invocation) { i.Batch = true })
	w.view, _ = w.view.Saw(w.now, "next", epoch(2), false)
	w.view = w.view.Greeted(epoch(2))
	w.want("the other zone's leader fails", w.step(Event{}), "send (resumed)")
}
