package source

import (
	"testing"
	"time"

	"github.com/rubato-faas/rubato/api"
)

func TestWindowFindsTheUsefulConcurrency(t *testing.T) {
	for _, useful := range []int{1, 2, 12, Lanes} {
		w := window{size: firstWindow, limit: Lanes}
		var elapsed, occupied time.Duration
		const calls, each = 100_000, 20 * time.Millisecond
		for range calls {
			running := w.calls()
			d := each / time.Duration(min(running, useful))
			w.advance(d, running)
			w.completed(running)
			elapsed += d
			occupied += d * time.Duration(running)
		}
		best, mean := calls*each/time.Duration(useful), float64(occupied)/float64(elapsed)
		if elapsed > best*11/10 || mean > 1.5*float64(useful) {
			t.Errorf("%d useful calls: took %v instead of %v, with %.1f calls", useful, elapsed, best, mean)
		}
	}
}

func TestSourcesLeaveASlot(t *testing.T) {
	expect(t, "alone", Slots{Total: 16, Free: 16}.MaxCalls(0, 0), 15)
	expect(t, "with calls that are queued", Slots{Total: 16, Free: 12, Calls: 4}.MaxCalls(15, 0), 15)
	expect(t, "beside a backlog", Slots{Total: 16, Free: 1, Calls: 15}.MaxCalls(1, 1), 7)
	expect(t, "with calls that share slots", Slots{Total: 4, Free: 3, Calls: 8}.MaxCalls(8, 0), 10)
	expect(t, "with one slot", Slots{Total: 1}.MaxCalls(0, 3), 1)
}

func TestBatchesFitTheTimeout(t *testing.T) {
	s := batchSize{now: 100, limit: 100}
	sizes := func(each time.Duration) (all []int) {
		for range 4 {
			r := Result{Ran: each * time.Duration(s.now)}
			if r.Ran > 3*time.Second {
				r = Result{Outcome: Failed, Ran: 3 * time.Second, Code: api.CodeDeadline}
			}
			s.observe(s.now, &r)
			all = append(all, s.now)
		}
		return all
	}
	expect(t, "slow", sizes(100*time.Millisecond), []int{50, 25, 25, 25})
	expect(t, "fast again", sizes(time.Millisecond), []int{50, 100, 100, 100})
}
