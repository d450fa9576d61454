package source

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"

	"github.com/rubato-faas/rubato/internal/broker"
)

// Whatever happens, each key stays in order and no position passes an unfinished message (see world). In the end,
// everything is committed and no memory is held.
func TestNothingIsLostOrReordered(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		w := newWorld(t, Config{
			BatchSize: rapid.IntRange(1, 8).Draw(t, "size"), BatchBytes: rapid.IntRange(4, 60).Draw(t, "bytes"),
			BufferBytes: rapid.IntRange(1, 60).Draw(t, "buffer") * entryBytes,
			RetryFor:    rapid.SampledFrom([]time.Duration{0, 8 * time.Second, Forever}).Draw(t, "retry for"),
		}, rapid.IntRange(1, 3).Draw(t, "partitions"))
		keys, n := append(sameLane(3), "", "x", "y"), 0
		toggle := func(b *bool) func(*rapid.T) { return func(*rapid.T) { *b = !*b } }
		send := func(kind EventKind) func(*rapid.T) { return func(*rapid.T) { w.step(Event{Kind: kind}) } }
		complete := func(t *rapid.T) {
			for range rapid.IntRange(1, 6).Draw(t, "actions") {
				if len(w.pending) > 0 {
					w.complete(rapid.IntRange(0, len(w.pending)-1).Draw(t, "which"))
				}
			}
		}
		t.Repeat(map[string]func(*rapid.T){
			"publish": func(t *rapid.T) {
				for range rapid.IntRange(1, 12).Draw(t, "messages") {
					kind := rapid.SampledFrom([]string{"ok", "ok", "ok", "ok", "bad", "bad", "huge"}).Draw(t, "kind")
					n++
					w.publish(rapid.SampledFrom(keys).Draw(t, "key"), fmt.Sprint(kind, n))
				}
			},
			"complete": complete, "complete more": complete, "complete most": complete,
			"time": func(t *rapid.T) {
				w.now = w.now.Add(time.Duration(rapid.IntRange(1, 9000).Draw(t, "ms")) * time.Millisecond)
				w.step(Event{})
			},
			"pass":      func(*rapid.T) { w.pass(3 * time.Second) },
			"down":      toggle(&w.down),
			"rejecting": toggle(&w.rejecting),
			"behind":    toggle(&w.behind),
			"reporting": toggle(&w.reporting),
			"disk":      func(t *rapid.T) { w.storeErr = rapid.SampledFrom([]error{nil, nil, errFull}).Draw(t, "error") },
			"pause":     send(EvPause), "resume": send(EvResume), "resume more": send(EvResume), "skip": send(EvSkip),
			"skip backlog": func(*rapid.T) { w.step(Event{Kind: EvSkip, Backlog: true}) },
			"rebalance":    func(t *rapid.T) { w.rebalance(rapid.IntRange(0, len(w.log)-1).Draw(t, "partition")) },
			"restart":      func(*rapid.T) { w.restart() },
			"drain": func(t *rapid.T) {
				w.step(Event{Kind: EvDrain})
				complete(t)
				w.pass(time.Duration(rapid.IntRange(0, 2).Draw(t, "seconds")) * time.Second)
				w.restart()
			},
		})
		w.down, w.rejecting, w.storeErr = false, false, nil
		w.step(Event{Kind: EvResume})
		for range n + 1 {
			w.pass(time.Minute)
			w.step(Event{Kind: EvSkip})
		}
		w.pass(time.Minute)
		s := w.core.Status()
		if left := w.unfinished(); len(left) > 0 || s.Buffered+s.FailingKeys+s.StuckKeys+w.core.bufferedBytes != 0 {
			t.Fatalf("left: %v, with %+v and %d bytes", left, s, w.core.bufferedBytes)
		}
	})
}

// sameLane returns keys that share a lane.
func sameLane(n int) (keys []string) {
	for i := 0; len(keys) < n; i++ {
		if key := fmt.Sprint("k", i); LaneOf(key) == 0 {
			keys = append(keys, key)
		}
	}
	return keys
}

func expect[T any](t *testing.T, what string, got, want T) {
	t.Helper()
	if diff := cmp.Diff(want, got); diff != "" {
		t.Fatalf("%s (-want +got):\n%s", what, diff)
	}
}

func TestBatchHasWhatArrivedDuringItsPredecessor(t *testing.T) {
	w := newWorld(t, Config{BatchSize: 3, BatchBytes: 10, BufferBytes: 1 << 20}, 1)
	w.publish("k", "a")
	w.complete(0)
	w.publish("k", "b", "c", "d", "e", "123456789", "f")
	w.complete(1)
	w.pass(time.Second)
	expect(t, "calls", w.calls, [][]string{{"a"}, {"b", "c", "d"}, {"e", "123456789"}, {"f"}})
	expect(t, "unfinished", w.unfinished(), nil)
}

func TestBacklogFillsBatches(t *testing.T) {
	w := newWorld(t, Config{BatchSize: 3, BatchBytes: 10, BufferBytes: 1 << 20}, 1)
	w.behind = true
	for _, v := range []string{"a", "b", "c", "d"} {
		w.publish("k", v)
		w.pass(time.Millisecond)
	}
	expect(t, "calls", w.calls, [][]string{{"a", "b", "c"}})
	w.pass(fillTimeout)
	expect(t, "calls after the timeout", w.calls[1:], [][]string{{"d"}})
	w.publish("k", "e")
	w.settle()
	w.behind = false
	w.publish("k", "f")
	w.settle()
	expect(t, "calls at the end of the backlog", w.calls[2:], [][]string{{"e", "f"}})
}

func TestOnePartitionUsesAllLanes(t *testing.T) {
	for _, format := range []string{"sensors/N", "N/temperature", ""} {
		w := newWorld(t, defaultConfig(), 1)
		for i := range 1000 {
			w.publish(strings.ReplaceAll(format, "N", fmt.Sprint(i)), "v")
		}
		for range 5 {
			w.complete(len(w.pending) - 1) // the fetch
		}
		expect(t, "first calls of "+format, len(w.calls), firstWindow)
		for range 4 {
			w.now = w.now.Add(w.core.Until(w.now, time.Hour))
			w.step(Event{})
		}
		expect(t, "concurrent calls of "+format, len(w.calls), Lanes)
	}
}

func TestBadMessageHoldsUpOnlyItsKey(t *testing.T) {
	w, keys := newWorld(t, defaultConfig(), 1), sameLane(2)
	w.publish(keys[0], "a1", "bad")
	w.publish(keys[1], "b1")
	w.publish(keys[0], "a2")
	w.pass(time.Millisecond)
	expect(t, "calls", w.calls, [][]string{{"a1", "bad", "b1", "a2"}, {"a1", "bad"}, {"a1"}, {"bad"}, {"b1"}})
	w.pass(7 * time.Second)
	expect(t, "not committed", w.unfinished(), []string{"bad", "b1", "a2"})
	expect(t, "early letters", w.letters, nil)
	w.pass(time.Second + commitInterval)
	expect(t, "retries", w.calls[5:], append(slices.Repeat([][]string{{"bad"}}, retries), []string{"a2"}))
	expect(t, "letters", w.letters, []string{"bad"})
	expect(t, "unfinished", w.unfinished(), nil)
}

func TestReportedFailureRepeatsOnlyTheRestOfItsKey(t *testing.T) {
	w, keys := newWorld(t, defaultConfig(), 1), sameLane(2)
	w.reporting = true
	w.publish(keys[0], "a1", "bad", "a2")
	w.publish(keys[1], "b1")
	w.pass(time.Minute)
	expect(t, "calls", w.calls[1:], append(slices.Repeat([][]string{{"bad"}}, retries), []string{"a2"}))
	expect(t, "counters", w.core.Status().Counters, Counters{Delivered: 3, FailedCalls: 1 + retries, DeadLetters: 1})
}

func TestLoneFailureWaitsForASuccessOrASkip(t *testing.T) {
	for name, wayOut := range map[string]func(*world){
		"success": func(w *world) { w.publish("other", "ok") },
		"skip":    func(w *world) { w.step(Event{Kind: EvSkip}) },
	} {
		w := newWorld(t, defaultConfig(), 1)
		w.publish("k", "earlier")
		w.pass(time.Second)
		w.publish("k", "bad", "later")
		w.pass(time.Hour)
		if s := w.core.Status(); s.StuckKeys != 1 || len(w.letters) > 0 || len(w.calls) > 130 {
			t.Fatalf("after an hour: %+v, with letters %v and %d calls", s, w.letters, len(w.calls))
		}
		wayOut(w)
		w.pass(maxDelay + time.Second)
		expect(t, "letters after a "+name, w.letters, []string{"bad"})
		expect(t, "unfinished after a "+name, w.unfinished(), nil)
	}
}

func TestFailingFunctionBacksOffAndDropsNothing(t *testing.T) {
	for _, reporting := range []bool{false, true} {
		w := newWorld(t, defaultConfig(), 3)
		w.down, w.reporting = true, reporting
		for i := range 600 {
			w.publish(fmt.Sprint("k", i%200), fmt.Sprint("m", i))
		}
		w.pass(time.Minute)
		calls := len(w.calls)
		if w.pass(time.Hour); len(w.calls)-calls > int(time.Hour/maxDelay)+1 || !w.core.Status().Outage {
			t.Fatalf("%d calls in an hour, with %+v", len(w.calls)-calls, w.core.Status())
		}
		w.down = false
		w.pass(maxDelay + time.Second)
		expect(t, "letters", w.letters, nil)
		expect(t, "unfinished", w.unfinished(), nil)
	}
}

func TestRejectionsUseNoRetry(t *testing.T) {
	w := newWorld(t, defaultConfig(), 1)
	w.rejecting = true
	for i := range 200 {
		w.publish(fmt.Sprint("k", i), "v")
	}
	began := w.now
	w.pass(time.Hour)
	s := w.core.Status()
	if len(w.calls) > Lanes+10+int(time.Hour/maxRejectionDelay) || s.FailingKeys > 0 || !s.RejectedSince.Equal(began) {
		t.Fatalf("%d calls in an hour, with %+v", len(w.calls), s)
	}
	w.rejecting = false
	w.pass(maxRejectionDelay + time.Second)
	expect(t, "unfinished", w.unfinished(), nil)
	for range 6 {
		w.publish("k", "v")
		w.pass(growInterval)
	}
	expect(t, "window", w.core.throttle.window, Lanes)
}

func TestFullQuotaPausesTheSource(t *testing.T) {
	w := newWorld(t, defaultConfig(), 1)
	w.storeErr = errFull
	w.publish("k", "huge")
	w.pass(time.Second)
	w.publish("other", "ok")
	if w.pass(time.Minute); len(w.calls) > 0 || w.core.Status().LetterErr == nil {
		t.Fatalf("calls %v, with %+v", w.calls, w.core.Status())
	}
	w.storeErr = nil
	w.pass(storeRetryDelay + time.Second)
	expect(t, "letters", w.letters, []string{"huge"})
	expect(t, "unfinished", w.unfinished(), nil)
}

func TestHeldLaneWaits(t *testing.T) {
	w := newWorld(t, defaultConfig(), 1)
	w.core, w.pending = New(w.cfg), nil
	id := CallID("01mbfwfs00m3rx5w6r2n8k1d7c", "abcd1234", LaneOf("held"))
	w.step(Event{Kind: EvRelease, Lanes: AllLanes &^ LaneOfCall(id)})
	w.publish("held", "a")
	w.publish("free", "b")
	w.pass(time.Minute)
	expect(t, "calls", w.calls, [][]string{{"b"}})
	w.step(Event{Kind: EvRelease, Lanes: AllLanes})
	expect(t, "calls", w.calls, [][]string{{"b"}, {"a"}})
}

func TestLateMessagesOfARevokedPartitionAreIgnored(t *testing.T) {
	w := newWorld(t, defaultConfig(), 1)
	w.publish("k", "a")
	late := w.fetch()
	w.step(Event{Kind: EvRevoke, Partitions: []broker.Partition{w.partition(0)}})
	w.step(Event{Kind: EvFetched, Records: late})
	expect(t, "calls", w.calls, nil)
}

func BenchmarkStep(b *testing.B) {
	records := make([]Record, 1000)
	for i := range records {
		records[i] = Record{Key: fmt.Sprint("sensors/", i), Data: make([]byte, 200)}
	}
	c, now := New(defaultConfig()), time.Now()
	c.Step(now, &Event{Kind: EvRelease, Lanes: AllLanes}, nil)
	c.window.size = Lanes
	for b.Loop() {
		for _, a := range c.Step(now, &Event{Kind: EvFetched, Records: records}, nil) {
			if a.Kind == ActCall {
				c.Step(now, &Event{Kind: EvCalled, Batch: a.Batch}, nil)
			}
		}
		if c.buffered != 0 {
			b.Fatalf("%d messages are left", c.buffered)
		}
	}
}
