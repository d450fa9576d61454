package async

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
)

// bed is a Queue with a disk that responds at once, and a zone that the test plays.
type bed struct {
	*Queue
	t        *testing.T
	now      time.Time
	settings map[string]Settings
	blind    bool     // the zone does not know what runs
	onNodes  []string // attempts of earlier leaders
	capacity int      // of the zone
	// waits reports whether an attempt waits in the zone. If it is nil, the zone takes all calls.
	waits func(id string) bool

	seq      uint64
	stream   map[string]*Message
	records  map[string]Record
	backoffs map[string]Backoff
	failing  map[ActionKind]bool
	slow     string   // the load of this call does not complete
	pending  []Action // such loads

	cancellation *Cancellation // on disk

	log  []string           // of all actions
	runs map[string]*Action // what the zone has, by call ID
	ran  []string
}

var epoch = time.Unix(1e9, 0)

func newBed(t *testing.T, maxRunning int) *bed {
	b := &bed{
		t: t, now: epoch, settings: map[string]Settings{}, stream: map[string]*Message{}, records: map[string]Record{},
		backoffs: map[string]Backoff{}, failing: map[ActionKind]bool{},
	}
	b.failOver(maxRunning)
	return b
}

// failOver starts a new leader on the same disk.
func (b *bed) failOver(maxRunning int) {
	b.Queue = New(Config{MaxRunning: maxRunning, Keep: time.Hour, ReportTimeout: 5 * time.Second, GiveUp: time.Minute}, b)
	b.runs, b.ran, b.log = map[string]*Action{}, nil, nil
	b.startTerm()
}

func (b *bed) startTerm() {
	b.step(Event{Kind: EvStart})
	b.step(Event{Kind: EvQueued, Inherited: true, Messages: slices.SortedFunc(maps.Values(b.stream),
		func(x, y *Message) int { return int(x.Seq) - int(y.Seq) })})
	b.step(Event{Kind: EvScanned})
}

func (b *bed) Settings(function string) Settings { return b.settings[function] }
func (b *bed) KnowsRunning(time.Time) bool       { return !b.blind }

func (b *bed) limit(n int, p api.AsyncPolicy) {
	b.settings["t/f"] = Settings{MaxRunning: &n, Async: p}
}

func (b *bed) step(ev Event) {
	actions := b.Step(b.now, &ev, nil)
	for _, a := range actions {
		b.log = append(b.log, a.String())
		if a.Kind == ActLoad && a.Op.ID == b.slow {
			b.pending = append(b.pending, a)
		} else {
			b.act(a)
		}
	}
	for _, a := range actions {
		if a.Kind == ActRun {
			b.step(Event{Kind: EvDelivered, Op: a.Op})
		}
	}
}

func (b *bed) act(a Action) {
	id, ev := a.Op.ID, Event{Op: a.Op}
	if (a.Kind == ActRun || a.Kind == ActSave || a.Kind == ActFinish) && a.Message == nil {
		b.t.Fatalf("%v has no message", &a)
	}
	if b.failing[a.Kind] {
		ev.Err = errors.New("the disk has failed")
	}
	switch a.Kind {
	case ActLoad:
		ev.Kind, ev.Message, ev.Record = EvLoaded, b.stream[id], b.records[id]
		if b.cancellation != nil && slices.Contains(a.Filters, b.cancellation.Filter) {
			ev.Cancellation = b.cancellation
		}
		if a.WithBackoff {
			ev.Backoff = b.backoffs[id]
		}
		if a.Peek && ev.Record.Response == nil && ev.Backoff.Retries == 0 {
			ev.Message, ev.Skipped = nil, true
		}
	case ActRun:
		b.runs[id], b.ran = &a, append(b.ran, id)
		return
	case ActSave:
		if ev.Err == nil && a.Backoff.Retries > 0 {
			b.backoffs[id] = a.Backoff
		} else if ev.Err == nil && b.records[id].Response == nil {
			b.records[id] = Record{a.Response, b.now}
		}
		ev.Kind, ev.Record = EvSaved, b.records[id]
	case ActFinish:
		if ev.Kind = EvFinished; a.FollowUp.Overdue {
			b.log = append(b.log, "overdue "+id)
		}
		if ev.Err == nil {
			delete(b.stream, id)
		}
	case ActCancel, ActSettle:
		return
	}
	b.step(ev)
}

// accept queues calls of "tenant/name".
func (b *bed) accept(function string, ids ...string) {
	for _, id := range ids {
		tenant, name, _ := strings.Cut(function, "/")
		b.acceptCall(&api.Invocation{ID: id, Tenant: tenant, Function: name})
	}
}

func (b *bed) acceptCall(inv *api.Invocation) {
	b.seq++
	b.stream[inv.ID] = &Message{Seq: b.seq, Call: inv, Accepted: b.now}
	b.step(Event{Kind: EvQueued, Messages: []*Message{b.stream[inv.ID]}})
}

func (b *bed) respond(id string, a wire.Response) {
	b.t.Helper()
	run := b.runs[id]
	if run == nil {
		b.t.Fatalf("%s does not run; the zone got %v", id, b.ran)
	}
	delete(b.runs, id)
	b.step(Event{Kind: EvResponse, Op: run.Op, Response: &a})
	b.wait(0)
}

func (b *bed) cancel(id string) {
	b.records[id] = Record{&wire.Response{Code: api.CodeCanceled}, b.now}
	b.step(Event{Kind: EvCancel, Op: Op{ID: id}})
}

func (b *bed) wait(d time.Duration) {
	end := b.now.Add(d)
	for next := b.now.Add(b.Until(b.now)); !next.After(end); next = b.now.Add(b.Until(b.now)) {
		b.now = next
		b.step(Event{Kind: EvTick})
	}
	b.now = end
}

// waitForRun returns how long it takes until the zone gets a call.
func (b *bed) waitForRun(id string) time.Duration {
	began := b.now
	for b.runs[id] == nil && b.now.Sub(began) < 24*time.Hour {
		b.wait(b.Until(b.now))
	}
	return b.now.Sub(began)
}

func (b *bed) wantRan(ids ...string) {
	b.t.Helper()
	if !slices.Equal(b.ran, ids) {
		b.t.Fatalf("the zone got %v, want %v", b.ran, ids)
	}
}

func (b *bed) count(action string) (n int) {
	for _, l := range b.log {
		if strings.HasPrefix(l, action) {
			n++
		}
	}
	return n
}

func names(prefix string, n int) (ids []string) {
	for i := range n {
		ids = append(ids, fmt.Sprint(prefix, i))
	}
	return ids
}

var (
	noNode    = wire.Response{Code: api.CodeUnavailable, Rejected: true, RetryMs: 1000}
	throttled = wire.Response{Code: api.CodeOverloaded, Rejected: true, Limited: true, RetryMs: 1000}
	failure   = wire.Response{Code: api.CodeFunction}
)

func TestLifeOfACall(t *testing.T) {
	b := newBed(t, 8)
	b.accept("t/f", "a")
	b.respond("a", wire.Response{})
	if got, want := strings.Join(b.log, ", "), "load a, run a, save a, settle a, finish a"; got != want {
		t.Errorf("%s, want %s", got, want)
	}
	if b.wait(time.Second); !b.Idle() || b.Len()+len(b.functions)+len(b.tenants) != 0 {
		t.Errorf("left behind: %+v", b.Queue)
	}
}

// The calls wait for far longer than the zone would hold them, and the zone rejects some.
func TestLongRunsKeepTheirOrderUnderALimit(t *testing.T) {
	b, ids := newBed(t, 8), names("c", 20)
	b.limit(1, api.AsyncPolicy{})
	b.accept("t/f", ids...)
	for i, id := range ids {
		if i%3 > 0 {
			b.respond(id, []wire.Response{noNode, throttled}[i%3-1])
			b.waitForRun(id)
		}
		if held := b.runs[id].Held; i == 3 && held != b.now.Sub(epoch) {
			t.Errorf("held for %v of %v", held, b.now.Sub(epoch))
		}
		b.wait(200 * time.Second)
		b.respond(id, wire.Response{})
	}
	b.ran = slices.Compact(b.ran)
	b.wantRan(ids...)
}

func TestNextCallUnderALimitIsPrefetched(t *testing.T) {
	b := newBed(t, 8)
	b.limit(0, api.AsyncPolicy{})
	b.accept("t/f", "a", "b", "c", "x", "d")
	b.limit(1, api.AsyncPolicy{})
	b.waitForRun("a")
	b.respond("a", wire.Response{})
	b.wait(prefetchTTL)
	b.respond("b", wire.Response{})
	b.cancel("x")
	b.respond("c", wire.Response{})
	b.wantRan("a", "b", "c", "d")
	if b.count("load b") != 1 || b.count("load c") != 2 {
		t.Errorf("%v", b.log)
	}
}

func TestSlowLoadIsNotOvertaken(t *testing.T) {
	b := newBed(t, 8)
	b.slow = "a"
	b.accept("t/f", "a", "b")
	b.accept("t/g", "other")
	b.act(b.pending[0])
	b.wantRan("other", "a", "b")
}

func TestWaitingCallsCauseNoActions(t *testing.T) {
	b := newBed(t, 256)
	b.limit(0, api.AsyncPolicy{Retries: 2, MaxAgeMs: 1e9})
	b.accept("t/f", names("c", 100_000)...)
	b.wait(2 * time.Hour)
	if len(b.log) > 0 || b.Waiting("t/f") != 100_000 || b.FunctionOf("c7") != "t/f" || b.calls["c7"].msg != nil {
		t.Errorf("%d actions; %d calls wait", len(b.log), b.Waiting("t/f"))
	}
	b.accept("t/g", "other")
	b.limit(2, api.AsyncPolicy{})
	b.wait(tickInterval)
	b.wantRan("other", "c0", "c1")
}

func TestBackoffCountsOnlyFailures(t *testing.T) {
	b := newBed(t, 8)
	b.limit(0, api.AsyncPolicy{})
	b.accept("t/f", "a", "b")
	b.wait(time.Hour)
	b.limit(1, api.AsyncPolicy{})
	for range 10 {
		b.waitForRun("a")
		b.respond("a", throttled)
	}
	b.waitForRun("a")
	for _, s := range []time.Duration{1, 2, 4, 8, 16, 32, 60, 60} {
		if b.runs["b"] != nil && s < 60 {
			t.Errorf("a has lost its place before a backoff of %d s", s)
		}
		if b.runs["b"] != nil {
			b.respond("b", wire.Response{})
			b.waitForRun("a")
		}
		b.respond("a", noNode)
		want := s * time.Second
		if got := b.calls["a"].due.Sub(b.now); got < want*3/4 || got > want*5/4 {
			t.Errorf("backoff %v, want about %v", got, want)
		}
		b.wait(want * 5 / 4)
	}
	if b.records["b"].Response == nil {
		t.Error("a call that cannot run blocks the next one forever")
	}
}

func TestRejectionsPauseTheirFunction(t *testing.T) {
	b := newBed(t, 256)
	b.accept("t/f", names("c", 5000)...)
	for range 10 * time.Second / tickInterval {
		for _, id := range slices.Sorted(maps.Keys(b.runs)) {
			b.respond(id, noNode)
		}
		b.wait(tickInterval)
	}
	if n := len(b.ran); n < 1000 || n > 3000 {
		t.Errorf("%d attempts in 10 s, want about 200 a second", n)
	}
}

func TestSlotsAreShared(t *testing.T) {
	b := newBed(t, 64)
	b.accept("t/f", names("long", 100)...)
	if len(b.runs) != 56 {
		t.Errorf("a tenant has %d of 64 slots, want 7/8", len(b.runs))
	}
	b.accept("t/g", "g0", "g1")
	b.accept("u/f", names("u", 100)...)
	b.respond("g0", wire.Response{})
	if b.runs["u0"] == nil || len(b.runs) >= 64 {
		t.Errorf("the zone has %v", slices.Sorted(maps.Keys(b.runs)))
	}
	for _, id := range names("long", 56) {
		b.respond(id, wire.Response{})
	}
	if b.runs["g1"] == nil || b.tenants["t"].running-b.tenants["u"].running > 1 {
		t.Errorf("later the zone has %v", slices.Sorted(maps.Keys(b.runs)))
	}
}

func TestWaitingCallsExpire(t *testing.T) {
	b := newBed(t, 8)
	b.limit(0, api.AsyncPolicy{})
	b.acceptCall(&api.Invocation{ID: "deadline", Tenant: "t", Function: "f", BudgetMs: 1000})
	b.accept("t/f", names("old", 100)...)
	b.wait(time.Minute)
	if a := b.records["deadline"].Response; a == nil || a.Code != api.CodeDeadline || len(b.records) != 1 {
		t.Errorf("records %v", b.records)
	}
	b.limit(0, api.AsyncPolicy{MaxAgeMs: 61_000})
	b.wait(2 * time.Second)
	if len(b.stream) != 0 || !strings.Contains(b.records["old99"].Response.Message, "maximum age") {
		t.Errorf("%d calls are left", len(b.stream))
	}
	b.wantRan()
}

func TestRetriesSpendTheBudgetAndSurviveAFailover(t *testing.T) {
	b := newBed(t, 8)
	b.limit(1, api.AsyncPolicy{Retries: 1, RetryDelayMs: 3_600_000})
	b.acceptCall(&api.Invocation{
		ID: "a", Tenant: "t", Function: "f", BudgetMs: 7_200_000, IdemKey: "k", Keyed: &api.Keyed{Key: "k", Digest: "d"},
	})
	b.accept("t/f", "b")
	b.respond("a", failure)
	b.respond("b", wire.Response{}) // a retry holds no place
	b.failOver(8)
	waited := b.waitForRun("a")
	inv := b.runs["a"].Attempt
	if waited < time.Hour || inv.ID == "a" || inv.Keyed.Key == "k" || inv.Keyed.Digest != "d" ||
		inv.BudgetMs != (2*time.Hour-waited).Milliseconds() {
		t.Errorf("after %v: %+v", waited, inv)
	}
	if n := b.count("load a"); n < 5 {
		t.Errorf("%d loads: the backoff would expire", n)
	}
	if b.respond("a", failure); len(b.stream) > 0 {
		t.Error("the call is retried again")
	}
}

func TestSecondRetryNamesTheNodesThatHaveFailed(t *testing.T) {
	b := newBed(t, 8)
	b.limit(1, api.AsyncPolicy{Retries: 6})
	b.accept("t/f", "a")
	var got []string
	for _, node := range []string{"a", "a", "b", "c", "d", "e"} {
		onNode := failure
		onNode.Timing.Node = node
		b.respond("a", onNode)
		b.waitForRun("a")
		got = append(got, strings.Join(b.runs["a"].Attempt.FailedOn, ""))
	}
	if want := ",a,ab,abc,abcd,bcde"; strings.Join(got, ",") != want {
		t.Errorf("the retries avoid %q, want %s", got, want)
	}
}

func TestLostAttemptsAreGivenUp(t *testing.T) {
	b := newBed(t, 8)
	for b.accept("t/f", "a"); len(b.stream) > 0; b.respond("a", wire.Response{Code: api.CodeUnavailable}) {
		b.waitForRun("a")
	}
	if a := b.records["a"].Response; !strings.Contains(a.Message, "given up") || b.now.Sub(epoch) < time.Minute {
		t.Errorf("after %v: %+v", b.now.Sub(epoch), a)
	}
}

func TestCancel(t *testing.T) {
	b := newBed(t, 8)
	b.limit(2, api.AsyncPolicy{})
	b.slow = "loading"
	b.accept("t/f", "running", "loading", "waiting", "foreign")
	missed := Event{Kind: EvLoaded, Op: b.pending[0].Op, Message: b.stream["loading"]}
	b.step(Event{Kind: EvCancel, Op: Op{ID: "foreign"}}) // another tenant can write no record
	for _, id := range []string{"running", "waiting", "loading"} {
		b.cancel(id)
	}
	b.step(missed)
	b.act(b.pending[1])
	b.wantRan("running", "foreign")
	if b.count("cancel running") != 1 || b.Len() != 2 {
		t.Errorf("%v", b.log)
	}
}

func TestCancelWhileTheResultIsStored(t *testing.T) {
	b := newBed(t, 8)
	b.accept("t/f", "a")
	b.failing[ActSave] = true
	b.respond("a", wire.Response{})
	b.cancel("a")
	b.failing = nil
	if b.wait(storageDelay); len(b.stream) > 0 || b.records["a"].Response.Code != api.CodeCanceled {
		t.Errorf("%v", b.log)
	}
}

// Whatever happens in whichever order, each call leaves with a record, and nothing stays counted.
func TestRandomEventsLeaveNothingBehind(t *testing.T) {
	rapid.Check(t, func(r *rapid.T) {
		b := newBed(t, rapid.IntRange(1, 4).Draw(r, "slots"))
		policy := api.AsyncPolicy{Retries: 1, MaxAgeMs: rapid.SampledFrom([]int64{0, 3000}).Draw(r, "max age")}
		running := func() []string { return slices.Sorted(maps.Keys(b.runs)) }
		someCall := func(r *rapid.T) string { return fmt.Sprint(rapid.Uint64Range(0, b.seq).Draw(r, "call")) }
		loadSlowly := func(id string) {
			pending := b.pending
			b.slow, b.pending = id, nil
			for _, a := range pending {
				b.act(a)
			}
		}
		r.Repeat(map[string]func(*rapid.T){
			"accept": func(r *rapid.T) {
				b.accept(rapid.SampledFrom([]string{"t/f", "u/g"}).Draw(r, "function"), fmt.Sprint(b.seq))
			},
			"limit":  func(r *rapid.T) { b.limit(rapid.IntRange(0, 2).Draw(r, "limit"), policy) },
			"wait":   func(r *rapid.T) { b.wait(time.Duration(rapid.Int64Range(0, 2e9).Draw(r, "ns"))) },
			"slow":   func(r *rapid.T) { loadSlowly(someCall(r)) },
			"cancel": func(r *rapid.T) { b.cancel(someCall(r)) },
			"fail": func(r *rapid.T) {
				k := rapid.SampledFrom([]ActionKind{ActLoad, ActSave, ActFinish}).Draw(r, "action")
				b.failing[k] = !b.failing[k]
			},
			"respond": func(r *rapid.T) {
				for _, id := range running() {
					b.respond(id, rapid.SampledFrom([]wire.Response{{}, noNode, throttled, failure}).Draw(r, "response"))
				}
			},
			"new term": func(*rapid.T) { b.startTerm() },
		})
		b.failing = nil
		loadSlowly("")
		b.limit(1, policy)
		for range 200 {
			for _, id := range running() {
				b.respond(id, wire.Response{})
			}
			b.wait(time.Second)
		}
		if len(b.stream)+b.Len()+len(b.tenants) > 0 || !b.Idle() || len(b.records) < int(b.seq) {
			r.Fatalf("%d calls on disk, %d known: %v", len(b.stream), b.Len(), b.log)
		}
	})
}

func TestInheritedCallsWaitForReports(t *testing.T) {
	for _, reports := range []bool{true, false} {
		b := newBed(t, 8)
		b.limit(2, api.AsyncPolicy{})
		b.accept("t/f", "old")
		b.blind = true
		b.failOver(8)
		b.accept("t/f", "limited")
		b.accept("t/g", "unlimited")
		b.wait(time.Second)
		b.wantRan("unlimited")
		b.blind = !reports
		if waited := b.waitForRun("old"); (waited <= tickInterval) != reports || waited > 5*time.Second {
			t.Errorf("reports %t: waited %v", reports, waited)
		}
		b.wantRan("unlimited", "old", "limited")
	}
}

func TestPreviewStartsOnlyCallsWithoutALimit(t *testing.T) {
	b := newBed(t, 8)
	b.step(Event{Kind: EvStop})
	b.limit(1, api.AsyncPolicy{})
	b.accept("t/f", "oldest", "limited")
	b.accept("t/g", "other")
	b.step(Event{Kind: EvStart})
	b.step(Event{
		Kind: EvQueued, Inherited: true, Preview: true, Messages: []*Message{b.stream["limited"], b.stream["other"]},
	})
	b.wantRan("other")
}

func TestInheritedRecordsAreFinishedAtALimitOfZero(t *testing.T) {
	b := newBed(t, 4)
	b.limit(0, api.AsyncPolicy{})
	b.accept("t/f", names("c", 100)...)
	for _, id := range names("c", 20)[2:] {
		b.records[id] = Record{&wire.Response{}, b.now}
	}
	b.failOver(4)
	if b.count("finish") != 18 || b.count("load") != 22 {
		t.Errorf("%v", b.log)
	}
}

func TestStopLeavesCallsToTheNextLeader(t *testing.T) {
	b := newBed(t, 4)
	b.limit(3, api.AsyncPolicy{})
	b.slow = "loading"
	b.accept("t/f", "completes", "moves", "loading", "waits")
	b.step(Event{Kind: EvStop})
	b.act(b.pending[0])
	b.respond("moves", wire.Response{Code: api.CodeUnavailable, Moved: true})
	b.failing[ActSave] = true
	b.respond("completes", wire.Response{})
	if b.wait(time.Minute); b.Idle() || b.count("settle completes") > 0 {
		t.Error("a result that is not stored is given up")
	}
	b.failing[ActSave] = false
	b.wait(storageDelay)
	b.wantRan("completes", "moves")
	if !b.Idle() || b.Len() != 0 || len(b.stream) != 3 {
		t.Errorf("%d calls are known, and %d on disk", b.Len(), len(b.stream))
	}
}

func TestStorageErrorsAreRetriedWithBackoff(t *testing.T) {
	b := newBed(t, 1)
	b.failing[ActLoad] = true
	b.acceptCall(&api.Invocation{ID: "expires", Tenant: "t", Function: "g", BudgetMs: 1})
	b.accept("t/f", "a")
	b.wait(time.Minute)
	b.failing = map[ActionKind]bool{ActFinish: true}
	b.waitForRun("a")
	b.respond("a", wire.Response{})
	b.accept("t/f", "b") // a blocked follow-up holds no slot
	b.respond("b", wire.Response{})
	b.wait(3 * time.Minute)
	b.failing = nil
	b.wait(2 * time.Minute)
	b.wantRan("a", "b")
	if len(b.stream) > 0 || b.count("overdue a") == 0 || b.count("load") > 60 {
		t.Errorf("%v", b.log)
	}
}
