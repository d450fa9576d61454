package schedule

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/base/cron"
)

var origin = time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC)

// world is a queue, a store and a leader in virtual time. Its queue forgets a call an hour after its completion, and
// detects no duplicates, so that every repeated tick shows.
type world struct {
	t         rapid.TB
	now       time.Time
	core      *Core
	defs      []Definition
	stored    map[string]State
	writes    int
	runTime   time.Duration
	reject    error // of the queue
	ends      map[string]time.Time
	fired     []int           // seconds after origin
	announced []time.Duration // after origin
	response  wire.Response   // of each call
	replies   []Action
	overlap   bool // a call was queued while another was pending
}

func newWorld(t rapid.TB, expression string, overlap bool) *world {
	w := &world{t: t, now: origin, ends: map[string]time.Time{}, runTime: 50 * time.Millisecond}
	w.defs = []Definition{w.definition("s", expression, overlap)}
	w.failOver(0)
	return w
}

func (w *world) definition(name, expression string, overlap bool) Definition {
	e, err := cron.Parse(expression, "")
	if err != nil {
		w.t.Fatal(err)
	}
	return Definition{Tenant: "t", Name: name, Expr: e,
		Cron: expression, Function: "f", Overlap: overlap, SinceMs: w.now.UnixMilli()}
}

// failOver crashes the leader, and starts the next one after an outage.
func (w *world) failOver(outage time.Duration) {
	w.now = w.now.Add(outage)
	w.core = New(w.now, w.stored)
	w.define(w.defs...)
}

func (w *world) define(defs ...Definition) {
	w.defs = defs
	w.step(&Event{Kind: EvDefinitions, Definitions: defs})
}

func (w *world) step(ev *Event) {
	for _, a := range w.core.Step(w.now, ev, nil) {
		done := &Event{Kind: EvDone, Action: &a}
		switch a.Kind {
		case ActCount:
			continue
		case ActReply:
			w.replies = append(w.replies, a)
			continue
		case ActExpect:
			w.announced = append(w.announced, w.now.Sub(origin))
			continue
		case ActSave:
			w.stored, w.writes = a.States, w.writes+1
		case ActFire:
			if done.Err = w.reject; done.Err == nil {
				w.accept(&a)
			}
		case ActLookUp:
			for _, tick := range a.Ticks {
				if end, ok := w.ends[a.CallID(tick)]; ok && w.now.Sub(end) < time.Hour {
					if done.Found = tick; !end.After(w.now) {
						done.Result = &w.response
					}
					break
				}
			}
		}
		w.step(done)
	}
}

func (w *world) accept(a *Action) {
	if n := len(w.fired); n > 0 {
		previous := CallID(a.Tenant, a.Name, origin.UnixMilli()+1000*int64(w.fired[n-1]))
		w.overlap = w.overlap || w.ends[previous].After(w.now)
	}
	w.ends[a.Call.ID] = w.now.Add(w.runTime)
	w.fired = append(w.fired, int(a.Ticks[0]/1000-origin.Unix()))
}

func (w *world) run(d time.Duration) {
	for end := w.now.Add(d); w.now.Before(end); {
		w.now = earlier(end, w.now.Add(w.core.Until(w.now)))
		w.step(&Event{})
	}
}

// jump steps the clock. A step back prolongs no run.
func (w *world) jump(d time.Duration) {
	for id, end := range w.ends {
		w.ends[id] = end.Add(min(d, 0))
	}
	w.now = w.now.Add(d)
	w.step(&Event{})
}

func (w *world) status() Status { return w.core.Status("t", "s") }

func (w *world) want(missed, overlapped uint64, fired ...int) {
	w.t.Helper()
	if s := w.status(); !slices.Equal(w.fired, fired) || s.Missed != missed || s.Overlapped != overlapped {
		w.t.Fatalf("fired %v, missed %d, overlapped %d; want %v, %d, %d",
			w.fired, s.Missed, s.Overlapped, fired, missed, overlapped)
	}
}

func TestEachTickIsAnnouncedOnce(t *testing.T) {
	for _, runTime := range []time.Duration{time.Second, 58 * time.Second} {
		w := newWorld(t, "* * * * *", false)
		w.runTime = runTime
		w.run(150 * time.Second)
		if want := []time.Duration{time.Minute - Lead, 2*time.Minute - Lead}; !slices.Equal(w.announced, want) {
			t.Errorf("runs of %v: announced at %v, want %v", runTime, w.announced, want)
		}
	}
}

func TestShortOutagesNeitherLoseNorDoubleTicks(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		overlap := rapid.Bool().Draw(t, "overlap")
		w := newWorld(t, "@every 1s", overlap)
		for range 4 {
			w.run(time.Duration(rapid.IntRange(0, 15_000).Draw(t, "leads")) * time.Millisecond)
			w.failOver(time.Duration(rapid.IntRange(0, 60_000).Draw(t, "outage")) * time.Millisecond)
		}
		w.run(time.Minute)
		var all []int
		for s := range int(w.now.Sub(origin) / time.Second) {
			all = append(all, s+1)
		}
		if w.want(0, 0, all...); w.overlap && !overlap {
			t.Fatal("runs overlapped")
		}
	})
}

func TestSlowRunsNeverOverlapAcrossFailovers(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		w := newWorld(t, "@every 1s", false)
		for range 6 {
			w.runTime = time.Duration(rapid.IntRange(0, 15_000).Draw(t, "run time")) * time.Millisecond
			w.run(time.Duration(rapid.IntRange(0, 25_000).Draw(t, "leads")) * time.Millisecond)
			w.failOver(time.Duration(rapid.IntRange(0, 20_000).Draw(t, "outage")) * time.Millisecond)
		}
		if w.overlap || !slices.IsSorted(w.fired) || len(w.fired) != len(w.ends) {
			t.Fatalf("fired %v, overlap: %v", w.fired, w.overlap)
		}
	})
}

func TestOnlyTheLatestTickRunsAfterALongOutage(t *testing.T) {
	w := newWorld(t, "* * * * *", false)
	w.run(90 * time.Second)
	w.failOver(10 * time.Minute)
	w.run(time.Minute)
	w.want(9, 0, 60, 660, 720)
}

func TestStoredTickAndResultOutliveTheRecord(t *testing.T) {
	w := newWorld(t, "@daily", false)
	w.run(24*time.Hour + saveInterval)
	w.failOver(5 * time.Hour)
	if w.want(0, 0, 86400); w.status().Last.Result != "ok" {
		t.Errorf("last run: %+v", w.status().Last)
	}
	w.run(19*time.Hour - saveInterval) // the next crash comes before the result
	w.failOver(5 * time.Hour)
	if w.want(0, 0, 86400, 172800); w.status().Last.Result != "unknown" {
		t.Errorf("last run: %+v", w.status().Last)
	}
}

func TestTickIsSkippedWhileThePreviousRunIsPending(t *testing.T) {
	w := newWorld(t, "* * * * *", false)
	w.runTime = 61 * time.Second
	w.run(5 * time.Minute)
	w.want(0, 2, 60, 180, 300)

	w = newWorld(t, "* * * * *", true)
	w.runTime = 150 * time.Second
	w.run(5 * time.Minute)
	if w.want(0, 0, 60, 120, 180, 240, 300); w.status().Last == nil {
		t.Error("no result, although runs have completed")
	}
}

func TestRunThatAFailoverDelaysSkipsNoTick(t *testing.T) {
	w := newWorld(t, "@every 2s", false)
	w.runTime = 9 * time.Second
	w.run(2 * time.Second)
	w.runTime = time.Second
	w.failOver(3 * time.Second)
	w.run(24 * time.Second)
	w.want(0, 0, 2, 4, 6, 8, 10, 12, 14, 16, 18, 20, 22, 24, 26, 28)
}

func TestClockJumps(t *testing.T) {
	w := newWorld(t, "* * * * *", false)
	w.run(130 * time.Second)
	w.jump(-100 * time.Second)
	w.run(160 * time.Second)
	w.want(0, 0, 60, 120, 180)
	w.jump(24 * time.Hour)
	w.run(10 * time.Second)
	w.jump(-24 * time.Hour)
	w.run(time.Minute)
	w.want(1439, 0, 60, 120, 180, 86580, 240)
}

func TestPollContinuesWhereItsTicksHaveNotRun(t *testing.T) {
	w := newWorld(t, "@every 10s", false)
	w.run(25 * time.Second)
	w.jump(-40 * time.Minute)
	w.run(20 * time.Second)
	w.want(0, 0, 10, 20, -2370, -2360)
}

func TestTicksRepeatOnRequestWithNewIDs(t *testing.T) {
	w := newWorld(t, "@every 10s", true)
	w.defs[0].RepeatTicks = true
	w.define(w.defs...)
	w.run(35 * time.Second)
	w.jump(-20 * time.Second)
	w.run(30 * time.Second)
	w.want(0, 0, 10, 20, 30, 20, 30, 40)
	if len(w.ends) != len(w.fired) {
		t.Errorf("%d IDs for %d calls", len(w.ends), len(w.fired))
	}
}

func TestClockStepsDoubleNoTick(t *testing.T) {
	steps := []time.Duration{-15 * time.Second, -2 * time.Hour, 2 * time.Hour, -400 * 24 * time.Hour, 400 * 24 * time.Hour}
	rapid.Check(t, func(t *rapid.T) {
		w := newWorld(t, rapid.SampledFrom([]string{"*/4 * * * *", "@hourly", "@daily"}).Draw(t, "cron"), false)
		run := func() { w.run(time.Duration(rapid.IntRange(0, 3*3600).Draw(t, "seconds")) * time.Second) }
		for range maxEarlier {
			if run(); rapid.Bool().Draw(t, "failover") {
				w.stored, _ = w.core.Unsaved()
				w.failOver(0)
			}
			w.jump(rapid.SampledFrom(steps).Draw(t, "step"))
		}
		if run(); len(w.fired) != len(w.ends) {
			t.Fatalf("%d calls for %d ticks", len(w.fired), len(w.ends))
		}
		before, next := len(w.fired), w.defs[0].Expr.Next(w.now.Add(2*maxSkew))
		w.run(next.Sub(w.now) - maxSkew - time.Second)
		explained := w.status().Problem != ""
		if w.run(maxSkew + 2*time.Second); len(w.fired) == before && !explained {
			t.Fatalf("silent without a reason: %+v", w.status())
		}
	})
}

func TestScheduleSaysWhyItPausesAfterAStepBack(t *testing.T) {
	w := newWorld(t, "*/30 * * * *", false)
	w.run(3 * time.Hour)
	w.jump(-2 * time.Hour)
	if w.run(time.Hour); !strings.HasSuffix(w.status().Problem, "resume after 2027-01-01T03:00:00Z") {
		t.Errorf("problem: %q", w.status().Problem)
	}
	if w.run(90 * time.Minute); w.status().Problem != "" {
		t.Errorf("the problem remains: %s", w.status().Problem)
	}
	w.want(0, 0, 1800, 3600, 5400, 7200, 9000, 10800, 12600)
}

func TestScheduleThatWasAddedWithAWrongClockContinues(t *testing.T) {
	w := newWorld(t, "*/30 * * * *", false)
	w.run(40 * time.Minute)
	w.jump(-2 * time.Hour)
	w.run(saveInterval)
	w.failOver(time.Second)
	w.run(150 * time.Minute)
	w.want(0, 0, 1800, -3600, -1800, 0, 3600)
}

func TestNoTickFiresBeforeSince(t *testing.T) {
	w := newWorld(t, "* * * * *", false)
	w.run(90 * time.Second)
	w.now = w.now.Add(150 * time.Second) // a restore at the time of a tick
	w.defs[0].SinceMs = w.now.UnixMilli()
	w.failOver(time.Second)
	w.run(time.Minute)
	w.want(0, 0, 60, 300)

	w.define()
	if w.run(2 * time.Minute); len(w.stored) != 0 {
		t.Errorf("stored after the deletion: %v", w.stored)
	}
	w.define(w.definition("s", "@every 20s", false))
	w.run(20 * time.Second)
	w.want(0, 0, 60, 300, 440)
}

func TestQueueErrors(t *testing.T) {
	w := newWorld(t, "* * * * *", false)
	w.reject = fmt.Errorf("%w: no function", api.ErrNotFound)
	if w.run(90 * time.Second); w.status().Last.Result != "not_found" {
		t.Errorf("last run: %+v", w.status().Last)
	}
	w.reject = api.ErrUnavailable
	if w.run(2 * time.Minute); w.status().Problem == "" {
		t.Error("no problem is shown")
	}
	w.reject = nil
	if w.run(10 * time.Second); w.status().Problem != "" {
		t.Errorf("the problem remains: %s", w.status().Problem)
	}
	w.want(0, 0, 120, 180)
}

func TestStateWithoutAScheduleExpires(t *testing.T) {
	w := newWorld(t, "@hourly", false)
	w.run(61 * time.Minute)
	w.defs = nil
	w.failOver(time.Minute)
	if w.run(orphanTTL / 2); len(w.stored) != 1 {
		t.Error("removed while the catalog may be behind")
	}
	if w.run(orphanTTL); len(w.stored) != 0 {
		t.Errorf("still stored: %v", w.stored)
	}
}

func TestThousandsOfSchedulesShareFewWrites(t *testing.T) {
	w := newWorld(t, "@every 1s", false)
	for i := range 2000 {
		w.defs = append(w.defs, w.definition(fmt.Sprint(i), "* * * * *", false))
	}
	w.define(w.defs...)
	if w.run(2 * time.Minute); len(w.fired) != 2*2000+120 || w.writes > 13 {
		t.Errorf("%d ticks, %d writes", len(w.fired), w.writes)
	}
}

func TestCallTellsTheTick(t *testing.T) {
	d := Definition{Tenant: "t", Name: "s", Function: "f:live"}
	inv := d.call(origin.In(time.FixedZone("", 3600)))
	const at = "2027-01-01T00:00:00Z"
	var event struct{ ID, Time, Source string }
	if err := json.Unmarshal(inv.Payload, &event); err != nil || event.Time != at || event.ID != inv.ID {
		t.Errorf("event %s: %v", inv.Payload, err)
	}
	if !IsCall(inv) || inv.ID != "01mb78qn00fahf54v7ybb0t6va" || inv.Function != "f" || inv.Qualifier != "live" {
		t.Errorf("call %s of %s:%s", inv.ID, inv.Function, inv.Qualifier)
	}
	d.Payload = `{"at": "<aws.scheduler.scheduled-time>"}`
	if inv = d.call(origin); string(inv.Payload) != `{"at": "`+at+`"}` || !strings.Contains(inv.Context, at) {
		t.Errorf("payload %s, context %s", inv.Payload, inv.Context)
	}
}

// runNow requests a manual run, and returns its only reply.
func (w *world) runNow() Action {
	w.t.Helper()
	w.replies = nil
	if w.step(&Event{Kind: EvRun, Request: &Request{Tenant: "t", Name: "s", Timeout: time.Second}}); len(w.replies) != 1 {
		w.t.Fatalf("replies: %+v", w.replies)
	}
	return w.replies[0]
}

// wantRecent compares the history, written as "SECOND RESULT" or "SECOND RESULT SKIPPED".
func (w *world) wantRecent(want ...string) {
	w.t.Helper()
	var got []string
	for _, r := range w.status().Recent {
		got = append(got, strings.TrimSuffix(fmt.Sprint(r.TickMs/1000-origin.Unix(), " ", r.Result, " ", r.Skipped), " 0"))
	}
	if !slices.Equal(got, want) {
		w.t.Fatalf("recent ticks %q, want %q", got, want)
	}
}

func TestPausedScheduleNeitherFiresNorAnnouncesNorCatchesUp(t *testing.T) {
	for _, pause := range []time.Duration{3 * time.Minute, 3 * time.Hour} {
		w := newWorld(t, "* * * * *", false)
		w.runTime = 100 * time.Second
		w.run(70 * time.Second)
		w.defs[0].Paused = true
		w.define(w.defs...)
		w.run(pause - 20*time.Second)
		w.failOver(20 * time.Second)
		if w.want(0, 0, 60); len(w.announced) != 1 {
			t.Errorf("announced at %v", w.announced)
		}
		w.wantRecent("60 ok")
		w.defs[0].Paused, w.defs[0].SinceMs = false, w.now.UnixMilli()
		w.define(w.defs...)
		w.run(time.Minute)
		w.want(0, 0, 60, 120+int(pause.Seconds()))
	}
}

func TestManualRunOverlapsNoTick(t *testing.T) {
	w := newWorld(t, "* * * * *", false)
	w.runTime = 50 * time.Second
	w.run(30 * time.Second)
	first := w.runNow()
	if first.Err != nil || first.Run.ID == CallID("t", "s", w.now.UnixMilli()) {
		t.Fatalf("reply %+v", first)
	}
	w.run(5 * time.Second)
	w.failOver(0)
	if err := w.runNow().Err; !errors.Is(err, api.ErrExists) {
		t.Errorf("during a run: %v", err)
	}
	w.run(45*time.Second + time.Millisecond) // the leader has not yet seen that the run has completed
	w.defs[0].Paused = true
	w.define(w.defs...)
	if err := w.runNow().Err; err != nil {
		t.Errorf("after a run: %v", err)
	}
	w.run(2 * time.Minute)
	w.wantRecent("60 overlapped 1", "30 ok", "80 ok")

	w.reject = api.ErrOverloaded
	if err := w.runNow().Err; !errors.Is(err, api.ErrOverloaded) || len(w.status().Pending) > 0 {
		t.Errorf("with a full queue: %v, %+v", err, w.status())
	}
}

func TestHistoryHasEveryRunAndSkip(t *testing.T) {
	w := newWorld(t, "* * * * *", true)
	w.runTime = 200 * time.Second
	w.run(8 * time.Minute)
	w.wantRecent("60 ok", "120 ok", "180 ok", "240 ok")

	w = newWorld(t, "* * * * *", false)
	w.runTime = 130 * time.Second
	w.run(235 * time.Second)
	w.failOver(10 * time.Minute)
	w.wantRecent("120 overlapped 2", "60 ok", "240 missed 9")
}

func TestFailureOutlivesLaterSuccessesAndCountsForADay(t *testing.T) {
	w := newWorld(t, "*/10 * * * *", false)
	w.response = wire.Response{Code: api.CodeFunction, Message: "no table"}
	w.run(25 * time.Minute)
	w.response = wire.Response{}
	w.run(23 * time.Hour)
	w.failOver(time.Second)
	if s := w.status(); len(s.Recent) != maxRecent || s.Recent[0].Message != "no table" || s.Recent[1].failed() ||
		s.Failed != 2 {
		t.Errorf("%d failures; recent: %+v", s.Failed, s.Recent)
	}
	if w.run(2 * time.Hour); w.status().Failed != 0 {
		t.Errorf("%d failures after a day", w.status().Failed)
	}
}

func TestOnlyARequestFailsByItsStatus(t *testing.T) {
	for status, want := range map[int]string{200: "ok", 204: "ok", 308: "function_error", 404: "function_error"} {
		r := &wire.Response{Result: fmt.Appendf(nil, `{"statusCode": %d}`, status)}
		var d Definition
		plain, _ := d.resultOf(r)
		d.Path = "/job"
		if got, _ := d.resultOf(r); got != want || plain != "ok" {
			t.Errorf("status %d: %s, and %s without a path", status, got, plain)
		}
	}
}

func TestRequestsFollowTheFunctionsRoutesAndFormat(t *testing.T) {
	d := Definition{Function: "f", Path: "/jobs/7?a=1", Payload: "text"}
	a := Action{Ticks: []int64{origin.UnixMilli()}, Call: d.call(origin), definition: d}
	for _, c := range []struct{ format, route, want string }{
		{"", "POST /jobs/{id}", `"routeKey":"POST /jobs/{id}"`},
		{"", "POST /jobs/{id}", `"pathParameters":{"id":"7"}`},
		{"1.0", "POST /jobs/{id}", `"resource":"/jobs/{id}"`},
		{"1.0", "ANY", `{"body":"text",`},
		{"", "GET", "want GET"},
		{"", "POST /other", "no route"},
	} {
		inv, err := a.CallFor(&api.Function{EventFormat: c.format, Routes: []string{c.route}})
		got := fmt.Sprint(err)
		if err == nil {
			got = string(inv.Payload[:inv.PayBytes])
		}
		if !strings.Contains(got, c.want) {
			t.Errorf("%+v: %s", c, got)
		}
	}
}
