package courier

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
)

// way is a call on its way in a test, with its own clock.
type way struct {
	t    *testing.T
	c    Courier
	now  time.Time
	view *LeaderView
	cuts uint64
	sent *Action // the last ActSend
	end  *wire.Answer
}

func epoch(revision int64) api.Epoch { return api.Epoch{Generation: 1, Revision: revision} }

// set out takes a call to the leader of epoch 1.
func setOut(t *testing.T, cfg Config, change func(*api.Invocation)) *way {
	inv := &api.Invocation{ID: "i1"}
	if change != nil {
		change(inv)
	}
	cfg.Zone, cfg.AskAfter, cfg.Grace = "z", 2*time.Second, 10*time.Second
	w := &way{t: t, c: New(&cfg, inv, false), now: time.Unix(100, 0)}
	w.view, _ = (&LeaderView{}).Saw(w.now, "a", epoch(1), false)
	w.step(Event{})
	return w
}

// step gives the courier an event, and returns what it does besides waiting.
func (w *way) step(ev Event) string {
	if ev.Kind == EvAnswer || ev.Kind == EvNobody || ev.Kind == EvKnown || ev.Kind == EvSilent {
		ev.Try = w.sent.Try
	}
	ev.Leader, ev.Cuts = w.view, w.cuts
	var did []string
	for _, a := range w.c.Step(w.now, &ev, nil) {
		switch a.Kind {
		case ActSend:
			w.sent = &a
		case ActEnd:
			w.end = a.Answer
		case ActWake:
			continue
		}
		did = append(did, a.String())
	}
	return strings.Join(did, ", ")
}

// after lets time pass.
func (w *way) after(d time.Duration) string { w.now = w.now.Add(d); return w.step(Event{}) }

func (w *way) want(what, did, want string) {
	w.t.Helper()
	if did != want {
		w.t.Fatalf("%s: %q, want %q", what, did, want)
	}
}

func keyed(i *api.Invocation) { i.IdemKey = "k" }

// An election names a leader that is dead or cut off. The old one still answers, and nodes forget a call that it has
// answered. So a call that must not run twice stays with it until the next leader says that it accepts calls.
func TestOldLeaderIsHeardUntilTheNextOneAccepts(t *testing.T) {
	once, twice := setOut(t, Config{}, nil), setOut(t, Config{}, keyed)
	for _, w := range []*way{once, twice} {
		w.view, _ = w.view.Saw(w.now, "dead", epoch(2), false)
		w.want("another leader", w.step(Event{}), "")
	}
	once.want("it says nothing", once.after(helloTimeout), "")
	twice.want("it says nothing", twice.after(helloTimeout), "send (resumed)")
	once.view = once.view.Greeted(epoch(2))
	once.want("it accepts calls", once.step(Event{}), "send (resumed)")
}

// The connection was lost while the first leader had the call. Its answer may have been lost with it, and its nodes may
// have forgotten the call. Each later leader must know that.
func TestLostConnectionCountsFromTheBeginning(t *testing.T) {
	w := setOut(t, Config{}, nil)
	w.cuts++
	for next := range int64(3) {
		if w.sent.Call.MayHaveEnded != (next > 0) {
			t.Errorf("try %d: may have ended: %v", next+1, w.sent.Call.MayHaveEnded)
		}
		w.view, _ = w.view.Saw(w.now, fmt.Sprint("l", next), epoch(next+2), false)
		w.view = w.view.Greeted(w.view.Epoch)
		w.want("the leader fails", w.step(Event{}), "send (resumed)")
	}
}

// What callers hear in the end, after answers that say different things about whether their call has run.
func TestEnds(t *testing.T) {
	unavailable := func(refused, moved bool) *wire.Answer {
		return &wire.Answer{Code: api.CodeUnavailable, Refused: refused, Moved: moved}
	}
	for _, c := range []struct {
		name    string
		away    bool
		change  func(*api.Invocation)
		answers []*wire.Answer // the last one comes again and again
		code    api.Code
		refused bool
		doubt   bool
	}{
		{"an answer", false, nil, []*wire.Answer{{}}, api.CodeOK, false, false},
		{"a full zone", false, nil, []*wire.Answer{{Code: api.CodeOverloaded, Refused: true}}, api.CodeOverloaded, true, false},
		{"never taken", false, nil, []*wire.Answer{unavailable(true, false)}, api.CodeUnavailable, true, false},
		{"had, then never taken", false, nil, []*wire.Answer{unavailable(false, true), unavailable(true, false)},
			api.CodeUnavailable, false, true},
		{"the same with a key", false, keyed, []*wire.Answer{unavailable(false, true), unavailable(true, false)},
			api.CodeUnavailable, true, false},
		{"waited at the old leader", false, nil, []*wire.Answer{unavailable(true, true), {}}, api.CodeOK, false, false},
		{"another zone does not take it", true, nil, []*wire.Answer{unavailable(true, false)}, api.CodeUnavailable, true, false},
		{"another zone had it", true, nil, []*wire.Answer{unavailable(false, true)}, api.CodeUnavailable, false, true},
		{"the same with a key", true, keyed, []*wire.Answer{unavailable(false, true)}, api.CodeUnavailable, true, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			w := setOut(t, Config{Forwarded: c.away}, c.change)
			for i := 0; w.end == nil; i++ {
				if w.c.sent {
					w.step(Event{Kind: EvAnswer, Answer: c.answers[min(i, len(c.answers)-1)]})
				}
				w.after(pause)
			}
			if a := w.end; a.Code != c.code || a.Refused != c.refused ||
				strings.Contains(a.Message, "may or may not have run") != c.doubt {
				t.Errorf("%+v", a)
			}
			if gone := w.now.Sub(time.Unix(100, 0)); gone > Patience+3*pause {
				t.Errorf("after %v", gone)
			}
		})
	}
}

// A leader is asked for a call that takes long. Two denials mean that the answer was lost.
func TestQuestions(t *testing.T) {
	w := setOut(t, Config{}, nil)
	w.want("it takes long", w.after(2*time.Second), "ask")
	w.step(Event{Kind: EvKnown})
	w.want("again", w.after(2*time.Second), "ask")
	w.step(Event{Kind: EvKnown, Known: true})
	w.want("again", w.after(2*time.Second), "ask")
	w.step(Event{Kind: EvKnown})
	w.want("the second denial in a row", w.step(Event{Kind: EvKnown}), `end "unavailable"`)

	w = setOut(t, Config{Forwarded: true}, nil)
	w.after(2 * time.Second)
	w.want("nobody hears it once", w.step(Event{Kind: EvSilent}), "")
	w.after(2 * time.Second)
	w.want("for longer", w.step(Event{Kind: EvSilent}), `end "unavailable"`)
}

// A call that looks for a leader has its own deadline. One that is with a leader ends some time after it.
func TestDeadlines(t *testing.T) {
	second := func(i *api.Invocation) { i.BudgetMs = 1000 }
	w := setOut(t, Config{}, second)
	w.want("no answer", w.after(11*time.Second), `cancel, end "deadline"`)
	w = setOut(t, Config{}, second)
	w.now = w.now.Add(400 * time.Millisecond)
	w.step(Event{Kind: EvNobody})
	w.after(pause)
	if c := w.sent.Call; c.BudgetMs != 500 || c.WaitedMs != 500 {
		t.Errorf("the second leader hears of %d ms left and %v ms gone", c.BudgetMs, c.WaitedMs)
	}
	w.step(Event{Kind: EvNobody})
	w.want("nobody leads", w.after(500*time.Millisecond), `end "deadline"`)
	w = setOut(t, Config{}, nil)
	w.want("the caller leaves", w.step(Event{Kind: EvLeave}), `cancel, end "canceled"`)
}
