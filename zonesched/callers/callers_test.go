package callers

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
)

// bed has the callers of a leader in a test, with its own clock.
type bed struct {
	*Callers
	now       time.Time
	responses map[string]*wire.Response // by id of the caller
}

func newBed(epoch api.Epoch) *bed {
	d := &bed{Callers: New(), now: time.Unix(100, 0), responses: map[string]*wire.Response{}}
	d.step(Event{Kind: EvLead, Epoch: epoch})
	return d
}

// step gives Callers an event, and returns what they do besides telling somebody.
func (d *bed) step(ev Event) string {
	var did []string
	for _, a := range d.Step(d.now, &ev, nil) {
		if a.Kind == ActRespond {
			a.Respond(a.Response)
		} else {
			did = append(did, strings.TrimSpace(a.String()))
		}
	}
	return strings.Join(did, ", ")
}

func (d *bed) arrive(id, key string, change ...func(*Arrival)) string {
	ar := &Arrival{Call: &api.Invocation{ID: id, IdemKey: key}, Respond: func(a *wire.Response) { d.responses[id] = a }}
	if key != "" {
		ar.Call.Keyed = api.NewKeyed(ar.Call)
	}
	for _, f := range change {
		f(ar)
	}
	return d.step(Event{Kind: EvArrive, Arrival: ar})
}

var first, second = api.Epoch{Generation: 1, Revision: 1}, api.Epoch{Generation: 1, Revision: 2}

// Each call is begun at most once, whatever was lost on the way, and every caller gets the same response.
func TestOneCallForManyCallers(t *testing.T) {
	d := newBed(first)
	again := func(ar *Arrival) { ar.Resumed = true }
	for _, c := range []struct {
		id, key string
		change  []func(*Arrival)
		did     string
		code    string // of a caller that gets its response at once
	}{
		{"a", "k", nil, "begin a", ""},
		{"b", "k", nil, "join a", ""},
		{"c", "k", []func(*Arrival){func(ar *Arrival) { ar.Call.Keyed.Digest, ar.Call.Keyed.Bytes = "x", 1 }},
			"", "mismatch"},
		{"d", "", nil, "begin d", ""},
		{"d", "", nil, "", "exists"},
		{"d", "", []func(*Arrival){again}, "", ""},
	} {
		delete(d.responses, c.id)
		did, code := d.arrive(c.id, c.key, c.change...), ""
		if a := d.responses[c.id]; a != nil {
			code = string(a.Code)
		}
		if did != c.did || !strings.Contains(code, c.code) || (code == "") != (c.code == "") {
			t.Errorf("%+v: did %q, responded %q", c, did, code)
		}
	}
	if did := d.step(Event{Kind: EvResponse, ID: "a", Response: &wire.Response{ID: "a"}}); did != "replicate" {
		t.Errorf("the response: %q", did)
	}
	for _, id := range []string{"a", "b"} {
		if d.responses[id] == nil || d.responses[id].ID != "a" {
			t.Errorf("%s gets %+v", id, d.responses[id])
		}
	}
	if did := d.arrive("e", "k"); did != "" || d.responses["e"].ID != "a" {
		t.Errorf("later: %q, %+v", did, d.responses["e"])
	}
	d.step(Event{Kind: EvResponse, ID: "d", Response: &wire.Response{}})
	if d.Len() != 0 || len(d.joined) != 0 || len(d.byKey) != 0 {
		t.Errorf("at the end: %+v", d.Callers)
	}
}

// A call for an earlier leader may be with it. One for a later leader gets its response from that one.
func TestCallsForOtherLeaders(t *testing.T) {
	d := newBed(second)
	for _, away := range []bool{false, true} {
		to := func(e api.Epoch) func(*Arrival) {
			return func(ar *Arrival) {
				if away {
					ar.GrantEpoch = e
				} else {
					ar.Leader = e
				}
			}
		}
		third := second
		third.Revision++
		clear(d.responses)
		did := []string{d.arrive("early", "", to(first)), d.arrive("late", "", to(third))}
		if !slices.Equal(did, []string{"", ""}) || d.responses["early"] == nil ||
			!d.responses["early"].Moved || d.responses["early"].Rejected ||
			d.responses["late"] != nil {
			t.Errorf("away %v: did %q, responded %+v", away, did, d.responses)
		}
	}
}

// A call ends with the last of its callers, unless it is asynchronous.
func TestLastCallerEndsTheCall(t *testing.T) {
	d := newBed(first)
	for _, async := range []bool{false, true} {
		d.arrive("a", "k", func(ar *Arrival) { ar.Async = async })
		d.arrive("b", "k", func(ar *Arrival) { ar.Call.BudgetMs = 5 })
		d.now = d.now.Add(5 * time.Millisecond)
		d.step(Event{Kind: EvWake, ID: "b"})
		if a := d.responses["b"]; a == nil || a.Code != api.CodeDeadline {
			t.Errorf("who joined has its own deadline: %+v", a)
		}
		want := map[bool]string{false: "cancel a", true: ""}[async]
		if did := d.step(Event{Kind: EvLeave, ID: "a"}); did != want {
			t.Errorf("asynchronous %v: %q, want %q", async, did, want)
		}
		d.step(Event{Kind: EvResponse, ID: "a", Response: &wire.Response{Code: api.CodeCanceled}})
	}
}

// The caller has not seen its response, so only the zone can stop the stream that follows it.
func TestCallerThatLeavesAtItsResponseCancelsTheStream(t *testing.T) {
	d := newBed(first)
	d.arrive("a", "")
	d.step(Event{Kind: EvResponse, ID: "a", Response: &wire.Response{Streams: true}})
	if did := d.step(Event{Kind: EvLeave, ID: "a"}); did != "cancel a" {
		t.Errorf("got %q", did)
	}
}

// The queue can deliver a call again just when it has ended. It must not run once more before it has its record.
func TestQueuedCallsAreInProgressUntilTheirRecord(t *testing.T) {
	d := newBed(first)
	queued := func(ar *Arrival) { ar.Async = true }
	d.arrive("i", "", queued)
	d.step(Event{Kind: EvResponse, ID: "i", Response: &wire.Response{ID: "i"}})
	if did := d.arrive("i", "", queued); did != "" || d.responses["i"].Code != api.CodeExists {
		t.Errorf("it does %q, and responds %+v", did, d.responses["i"])
	}
	d.step(Event{Kind: EvSettled, ID: "i"})
	if did := d.arrive("i", "", queued); did == "" || d.Len() != 1 {
		t.Errorf("a call that went back to the queue does not begin: %+v", d.responses["i"])
	}
}

// After a failover, a queued call can take over one with the same key. The queue still settles it under its own ID.
func TestRenamedQueuedCallIsSettled(t *testing.T) {
	d := newBed(second)
	queued := func(ar *Arrival) { ar.Async = true }
	d.arrive("new", "k", queued)
	d.step(Event{Kind: EvRename, ID: "new", To: "old"})
	d.step(Event{Kind: EvResponse, ID: "old", Response: &wire.Response{ID: "old", Code: api.CodeFunction}})
	if did := d.arrive("new", "k", queued); did != "" || d.responses["new"].Code != api.CodeExists {
		t.Errorf("a redelivery before the record: does %q, responds %+v", did, d.responses["new"])
	}
	d.step(Event{Kind: EvSettled, ID: "new"})
	if d.Len() != 0 || len(d.joined) != 0 || len(d.byKey) != 0 {
		t.Errorf("at the end: %+v", d.Callers)
	}
}

// A caller that resends its call is the same caller, with the same deadline.
func TestResentCallDoesNotJoinItself(t *testing.T) {
	d := newBed(first)
	var responses []api.Code
	timed := func(ar *Arrival) {
		ar.Call.BudgetMs, ar.Respond = 5, func(a *wire.Response) { responses = append(responses, a.Code) }
	}
	var did []string
	for _, id := range []string{"a", "a", "b", "b"} {
		did = append(did, d.arrive(id, "k", timed))
	}
	if want := []string{"begin a", "", "join a, wake b", ""}; !slices.Equal(did, want) {
		t.Errorf("does %q, want %q", did, want)
	}
	d.step(Event{Kind: EvWake, ID: "b"})
	d.step(Event{Kind: EvResponse, ID: "a", Response: &wire.Response{ID: "a"}})
	if want := []api.Code{api.CodeDeadline, api.CodeDeadline, api.CodeOK, api.CodeOK}; !slices.Equal(responses, want) {
		t.Errorf("responses %q, want %q", responses, want)
	}

	queued := func(ar *Arrival) { ar.Async = true }
	d.arrive("c", "other", queued)
	if d.arrive("c", "other", queued); d.responses["c"] == nil || d.responses["c"].Code != api.CodeExists {
		t.Errorf("a redelivery of a queued call: %+v", d.responses["c"])
	}
}

func TestRetryJoinsACallThatHasMissedItsDeadline(t *testing.T) {
	d := newBed(first)
	d.arrive("a", "k")
	d.step(Event{Kind: EvDeadline, ID: "a", Response: &wire.Response{ID: "a", Code: api.CodeDeadline}})
	if did := d.arrive("b", "k"); did != "join a" {
		t.Errorf("the retry: %q", did)
	}
	d.step(Event{Kind: EvResponse, ID: "a", Response: &wire.Response{ID: "a"}})
	d.arrive("c", "k")
	for id, want := range map[string]api.Code{"a": api.CodeDeadline, "b": api.CodeOK, "c": api.CodeOK} {
		if a := d.responses[id]; a == nil || a.Code != want {
			t.Errorf("%s gets %+v", id, a)
		}
	}
}
