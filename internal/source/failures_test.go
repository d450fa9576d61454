package source

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"
)

// Some keys send only bad messages, and the others only good ones. Outages and restarts come in between.
func TestGoodKeysWaitForABoundedTime(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		cfg := defaultConfig()
		cfg.RetryFor = rapid.SampledFrom([]time.Duration{0, 8 * time.Second, time.Minute, Forever}).Draw(t, "retry for")
		cfg.BatchSize = rapid.IntRange(1, 20).Draw(t, "size")
		w := newWorld(t, cfg, 2)
		w.reporting = rapid.Bool().Draw(t, "reporting")
		good, bad := rapid.IntRange(1, 20).Draw(t, "good keys"), rapid.IntRange(0, 20).Draw(t, "bad keys")
		send := func(kind string, keys int) {
			for k := range keys {
				w.publish(fmt.Sprint(kind, k), kind)
			}
		}
		for range 5 {
			bound := time.Duration(bad+1) * untriedDelay
			w.down = rapid.Bool().Draw(t, "outage")
			send("bad", bad)
			w.pass(time.Duration(rapid.IntRange(0, 20).Draw(t, "seconds")) * time.Second)
			send("ok", good)
			if rapid.Bool().Draw(t, "restart") {
				w.restart()
			}
			if w.down {
				w.pass(time.Duration(rapid.IntRange(1, 200).Draw(t, "seconds down")) * time.Second)
				w.down, bound = false, time.Duration(bad+2)*maxDelay
			}
			w.pass(bound)
			for _, r := range slices.Concat(w.log...) {
				if string(r.Data) == "ok" && !w.finished[idOf(&r)] {
					t.Fatalf("a message of %s waits after %v: %+v", r.Key, bound, w.core.Status())
				}
			}
			// The world checks the order of all other messages.
			if slices.Contains(w.letters, "ok") || cfg.RetryFor == Forever && len(w.letters) > 0 {
				t.Fatalf("dead letters: %v", w.letters)
			}
		}
	})
}

// flooded returns a world in which some keys have sent several buffers of bad messages before a good one.
func flooded(t *testing.T, retryFor time.Duration, keys int) *world {
	w := newWorld(t, Config{BatchSize: 10, BatchBytes: 1 << 20, BufferBytes: 600 * entryBytes, RetryFor: retryFor}, 1)
	for _, kind := range []string{"bad", "ok"} {
		for k := range keys {
			w.publish(fmt.Sprint(kind, k), kind)
		}
		w.pass(time.Second)
	}
	for i := range 3000 {
		w.publish(fmt.Sprint("bad", i%keys), "bad")
	}
	w.publish("ok0", "last")
	w.pass(8 * time.Second)
	return w
}

func TestBrokenKeysDoNotFillTheBuffer(t *testing.T) {
	for _, keys := range []int{1, 6} {
		w := flooded(t, 8*time.Second, keys)
		if got := w.core.Status().Delivered; got != uint64(keys+1) || w.stored > len(w.letters)/2 {
			t.Errorf("%d keys: %d messages delivered, and %d in %d letters", keys, got, len(w.letters), w.stored)
		}
	}
}

func TestForeverStopsUntilTheBacklogIsSkipped(t *testing.T) {
	w := flooded(t, Forever, 1)
	w.pass(time.Hour)
	before := w.core.Status()
	expect(t, "stopped", before.Stopped, true)
	expect(t, "letters", w.letters, nil)
	w.step(Event{Kind: EvSkip, Backlog: true})
	w.pass(time.Second)
	expect(t, "skipped", []int{w.core.Status().Skipped, len(w.letters)}, []int{before.Buffered, before.Buffered})
}

func TestOneBadMessageDoesNotTakeItsBacklog(t *testing.T) {
	w := newWorld(t, Config{BatchSize: 10, BatchBytes: 1 << 20, BufferBytes: 600 * entryBytes}, 1)
	w.publish("k", "bad")
	w.publish("k", slices.Repeat([]string{"ok"}, 500)...)
	w.pass(time.Second)
	w.publish("other", "ok")
	w.pass(time.Minute)
	expect(t, "letters", w.letters, []string{"bad"})
	expect(t, "unfinished", w.unfinished(), nil)
}

func TestSuccessBeforeTheFailureMakesNoLetter(t *testing.T) {
	w := newWorld(t, defaultConfig(), 1)
	w.publish("a", "1")
	w.publish("b", "2")
	w.complete(0) // the fetch
	w.complete(1) // the call that has started last
	expect(t, "delivered", w.core.Status().Delivered, 1)
	w.down = true
	w.pass(time.Hour)
	expect(t, "letters", w.letters, nil)
}

func TestOutageSparesAKeyWithAnEarlierLetter(t *testing.T) {
	w := newWorld(t, defaultConfig(), 1)
	w.publish("k", "bad")
	w.pass(time.Second)
	w.publish("other", "ok")
	w.pass(time.Minute)
	w.down = true
	w.publish("k", "ok")
	w.pass(time.Hour)
	expect(t, "letters", w.letters, []string{"bad"})
}

func TestRetriesAreStalledFromTheFourthAttemptUntilAnotherMessageSucceeds(t *testing.T) {
	w := newWorld(t, defaultConfig(), 1)
	w.publish("k", "bad")
	w.pass(2 * time.Second)
	expect(t, "alone", w.stalled, []bool{false, false, false, true})
	w.publish("other", "ok")
	w.pass(time.Minute)
	expect(t, "after a success", w.stalled[4:], []bool{false, false, false})
}

func TestProbesOfAnOutageAreStalled(t *testing.T) {
	w := newWorld(t, defaultConfig(), 1)
	w.down = true
	for k := range 2 * outageAfter {
		w.publish(fmt.Sprint(k), "ok")
	}
	w.pass(time.Minute)
	expect(t, "the last probe", w.stalled[len(w.stalled)-1], true)
}
