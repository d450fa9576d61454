package zoned

import (
	"bytes"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/objectstore"
	"github.com/rubato-faas/rubato/internal/testkit/polltest"
)

// A key that comes again with something else is a caller's mistake: the answer of another call would pass for its own.
func TestIdempotencyKeyOfAnotherCall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBed(t)
		lead, follow := b.scheduler("a", func(_ *Config, d *Deps) { d.Results = b.store }), b.scheduler("b", nil)
		w := b.worker("n1", 4, lead, follow)
		digest := "0123456789abcdef"
		objects := []api.Object{api.ObjectOf("t", "x", 1, digest), api.ObjectOf("t", "y", 1, digest)}
		stored := func(id, body string) func(*api.Invocation) {
			return func(i *api.Invocation) {
				i.Payload, i.PayRef, i.PayBytes = nil, objectstore.BodyKey("t", id), int64(len(body))
				if _, err := b.store.Put(b.ctx, i.PayRef, bytes.NewReader([]byte(body))); err != nil {
					t.Fatal(err)
				}
			}
		}
		payload := func(s string, inputs ...api.Object) func(*api.Invocation) {
			return func(i *api.Invocation) { i.Payload, i.Inputs = []byte(s), inputs }
		}
		asks := func(same, s string) func(*api.Invocation) {
			return func(i *api.Invocation) { i.Same, i.Payload = same, []byte(s) }
		}
		n := 0
		for _, c := range []struct {
			name        string
			first, next func(*api.Invocation)
			code        api.Code
		}{
			{"the same", payload("p", objects...), payload("p", objects...), api.CodeOK},
			{"another payload", payload("p"), payload("q"), api.CodeMismatch},
			{"another input", payload("p", objects[0]), payload("p", objects[1]), api.CodeMismatch},
			{"one input more", payload("p", objects[0]), payload("p", objects...), api.CodeMismatch},
			{"the same by reference", stored("1", "body"), stored("2", "body"), api.CodeOK},
			{"another one of that length by reference", stored("3", "body"), stored("4", "ydob"), api.CodeMismatch},
			{"another length by reference", stored("5", "body"), stored("6", "b"), api.CodeMismatch},
			{"the same, once by reference", payload("body"), stored("7", "body"), api.CodeOK},
			{"the same at another time", asks("a", "at 1"), asks("a", "at 2"), api.CodeOK},
			{"another one at the same time", asks("a", "at 1"), asks("b", "at 1"), api.CodeMismatch},
		} {
			for _, gateway := range []*instance{lead, follow} {
				n++
				key := func(i *api.Invocation) { i.IdemKey = fmt.Sprint("k", n) }
				id := fmt.Sprint("i", n)
				w.holdAll()
				got := b.ask(b.ctx, gateway, invocation(id, c.first, key))
				polltest.Until(t, "the first runs", func() bool { return len(w.ran()) == n })
				if c.code != api.CodeOK {
					if a := gateway.Sessions.Invoke(b.ctx,
						invocation(id+"-meanwhile", c.next, key)); a.Code != c.code || !a.Rejected {
						t.Errorf("%s, while the first runs: %+v", c.name, a)
					}
				}
				w.finish(id)
				if a := b.answer(got); a.Code != api.CodeOK {
					t.Errorf("%s, the first: %+v", c.name, a)
				}
				a := gateway.Sessions.Invoke(b.ctx, invocation(id+"-after", c.next, key))
				if a.Code != c.code || a.Code == api.CodeOK && a.ID != id {
					t.Errorf("%s, after the first: %+v", c.name, a)
				}
			}
		}
	})
}

// Where the store does not tell the digest of a payload, calls are not refused for what cannot be known.
func TestPayloadsOfWhichOnlyTheLengthIsKnown(t *testing.T) {
	known, not, other := &api.Keyed{Bytes: 2, Digest: "a"}, &api.Keyed{Bytes: 2}, &api.Keyed{Bytes: 3}
	if !known.Same(not) || !not.Same(known) || !not.Same(not) || not.Same(other) || known.Same(other) {
		t.Error("want equal lengths to be the same, and others not")
	}
}

// What a node, a limit of time or the end of a process made of a call is no answer for who repeats it.
func TestOnlyAnswersOfTheFunctionAreKeptForAKey(t *testing.T) {
	doc := []byte(`{"errorMessage":"no"}`)
	for _, c := range []struct {
		end  wire.Completion
		kept bool
		// event: what is kept if the call delivers an event
		event bool
	}{
		{wire.Completion{Outcome: api.OutcomeOK}, true, true},
		{wire.Completion{Outcome: api.OutcomeOK, Result: []byte(`{"statusCode":404}`)}, true, true},
		{wire.Completion{Outcome: api.OutcomeOK, Result: []byte(`{"statusCode":503}`)}, true, false},
		{wire.Completion{Outcome: api.OutcomeFunctionError, Code: api.CodeFunction, Result: doc}, true, false},
		{wire.Completion{Outcome: api.OutcomeFunctionError, Code: api.CodeFunction, ResultRef: "t/t/b/x"}, true, false},
		{wire.Completion{Outcome: api.OutcomeFunctionError, Code: api.CodeTooLarge}, true, false},
		{wire.Completion{Outcome: api.OutcomeCrash, Code: api.CodeFunction, Message: "function crashed"}, false, false},
		{wire.Completion{Outcome: api.OutcomeTimeout, Code: api.CodeDeadline}, false, false},
		{wire.Completion{Outcome: api.OutcomeInternal, Code: api.CodeInternal}, false, false},
		{wire.Completion{Outcome: api.OutcomeFunctionError, Code: api.CodeNotFound}, false, false},
	} {
		runInBubble(t, fmt.Sprint(c.end.Outcome, " ", c.end.Code, " ", c.kept), func(t *testing.T) {
			b := newBed(t)
			s := b.scheduler("a", nil)
			w := b.worker("n1", 4, s)
			w.ends = func(m *wire.Completion) {
				m.Outcome, m.Code, m.Message = c.end.Outcome, c.end.Code, c.end.Message
				m.Result, m.ResultRef = c.end.Result, c.end.ResultRef
			}
			runs := 0
			for _, event := range []bool{false, true} {
				keyed := func(i *api.Invocation) { i.IdemKey, i.Event, i.Payload = fmt.Sprint(event), event, nil }
				first := fmt.Sprint("i-", event)
				if a := s.Sessions.Invoke(b.ctx, invocation(first, keyed)); a.Code != c.end.Code {
					t.Fatalf("the first: %+v", a)
				}
				again := s.Sessions.Invoke(b.ctx, invocation(first+"-again", keyed))
				want := c.kept
				if event {
					want = c.event
				}
				if runs += 2; want {
					runs--
				}
				if kept := again.ID == first; kept != want || len(w.ran()) != runs {
					t.Errorf("event %v, repeated: %+v after %d runs, want %d", event, again, len(w.ran()), runs)
				}
			}
		})
	}
}

// An asynchronous call was accepted before anybody could compare it: its record says that its key was taken.
func TestIdempotencyKeyOfAnotherAsynchronousCall(t *testing.T) {
	t.Parallel() // NATS needs real time
	b := newBed(t)
	q := b.queue(nil)
	s := b.scheduler("a", func(_ *Config, d *Deps) { d.Async = q })
	w := b.worker("n1", 4, s)
	for id, body := range map[string]string{"i1": "body", "i2": "body", "i3": "ydob"} {
		if _, err := b.store.Put(b.ctx, objectstore.BodyKey("t", id), bytes.NewReader([]byte(body))); err != nil {
			t.Fatal(err)
		}
	}
	for _, c := range []struct {
		id   string
		code api.Code
	}{{"i1", api.CodeOK}, {"i2", api.CodeOK}, {"i3", api.CodeMismatch}} {
		b.must(s.Sessions.InvokeAsync(b.ctx, invocation(c.id, func(i *api.Invocation) {
			i.Async, i.IdemKey, i.Payload, i.PayRef, i.PayBytes = true, "k", nil, objectstore.BodyKey("t", c.id), 4
		})))
		if a := b.ended(s, c.id); a.Code != c.code {
			t.Errorf("%s: %+v, want %q", c.id, a, c.code)
		}
	}
	if n := len(w.ran()); n != 1 {
		t.Errorf("%d runs", n)
	}
}

// Who repeats an idempotency key after the leader and its gateway have failed gets the answer of the first call: if it
// had ended, if it runs, and if it ends while nobody waits.
func TestKeysOutliveTheLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBed(t)
		lead, follow := b.scheduler("a", nil), b.scheduler("b", nil)
		w := b.worker("n1", 4, lead, follow)
		keyed := func(k string) func(*api.Invocation) {
			return func(i *api.Invocation) { i.IdemKey, i.Payload = k, []byte(k) }
		}
		if a := lead.Sessions.Invoke(b.ctx, invocation("ended", keyed("1"))); a.Code != api.CodeOK {
			t.Fatalf("%+v", a)
		}
		polltest.Until(t, "the standby has heard of it", func() (heard bool) {
			b.must(follow.sched.Wait(b.ctx, func() { heard = len(follow.Sessions.Callers.Core.Remembered(time.Now())) == 1 }))
			return heard
		})
		w.holdAll()
		b.ask(b.ctx, lead, invocation("runs", keyed("2")))
		b.ask(b.ctx, lead, invocation("ends", keyed("3")))
		polltest.Until(t, "both run", func() bool { return len(w.ran()) == 3 })
		lead.Kill()
		polltest.Until(t, "the standby leads", follow.leads)
		b.must(follow.sched.Wait(b.ctx, func() {})) // it listens, too: this node does not repeat a completion
		w.finish("ends")
		got := b.ask(b.ctx, follow, invocation("repeated", keyed("2")))
		polltest.Until(t, "the node gets it again", func() bool { return len(w.ran()) == 4 })
		w.finish("runs")
		if a := b.answer(got); a.Code != api.CodeOK || a.ID != "runs" {
			t.Errorf("the running call: %+v", a)
		}
		for key, id := range map[string]string{"1": "ended", "3": "ends", "2": "runs"} {
			if a := follow.Sessions.Invoke(b.ctx, invocation("again-"+key, keyed(key))); a.Code != api.CodeOK || a.ID != id {
				t.Errorf("key %s: %+v, want the answer of %s", key, a, id)
			}
		}
		if a := follow.Sessions.Invoke(b.ctx, invocation("other", keyed("1"), func(i *api.Invocation) {
			i.Payload = []byte("x")
		})); a.Code != api.CodeMismatch {
			t.Errorf("another payload: %+v", a)
		}
		if ran := w.ran(); len(ran) != 4 {
			t.Errorf("dispatches %v", ran)
		}
	})
}

// A scheduler that starts later learns the answers, too. Otherwise a rolling restart would forget them.
func TestLateStandbyLearnsKeptAnswers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBed(t)
		lead := b.scheduler("a", nil)
		b.worker("n1", 4, lead)
		keyed := func(i *api.Invocation) { i.IdemKey, i.Payload = "k", nil }
		if a := lead.Sessions.Invoke(b.ctx, invocation("first", keyed)); a.Code != api.CodeOK {
			t.Fatalf("%+v", a)
		}
		late := b.scheduler("b", nil)
		polltest.Until(t, "it has heard of the answer", func() (heard bool) {
			b.must(late.sched.Wait(b.ctx, func() { heard = len(late.Sessions.Callers.Core.Remembered(time.Now())) == 1 }))
			return heard
		})
		lead.Kill()
		polltest.Until(t, "it leads", late.leads)
		if a := late.Sessions.Invoke(b.ctx, invocation("again", keyed)); a.ID != "first" {
			t.Errorf("%+v", a)
		}
	})
}
