package source

import (
	"time"

	"github.com/rubato-faas/rubato/api"
)

const (
	firstWindow = 4
	// A round lasts at least minRound, and two calls for each place in the window.
	minRound = 200 * time.Millisecond
	// restRounds follow a trial that was undone.
	restRounds = 8
	// minGain is the part of a proportional gain in throughput that justifies more calls.
	minGain = 0.25
	// stallTimeout is the time without a completion after which a full window doubles. Long calls would take minutes to
	// measure, and a few that hang must not stop the others.
	stallTimeout = 500 * time.Millisecond
)

// window finds the fewest concurrent calls that reach a source's throughput. It measures calls per second in rounds,
// which count only the time in which the window is full. A trial doubles or halves the window for one round. If that
// pays off, the next goes further. If not, it is undone, and after a rest the next takes the other direction.
//
// It counts calls and not messages: at a steady rate of messages, too few calls only make batches larger and later.
type window struct {
	size int
	// limit is Event.MaxCalls.
	limit int

	elapsed, silent time.Duration // in this round, and since the last completion
	completions     int
	// During a trial, baseSize and baseRate are those of the previous round. Otherwise baseSize is 0.
	baseSize  int
	baseRate  float64
	shrinking bool
	rest      int
}

// calls returns how many may run.
func (w *window) calls() int { return min(w.size, w.limit) }

// advance notes that some calls have been running for d.
func (w *window) advance(d time.Duration, running int) {
	if running < w.calls() {
		w.silent = 0
		return
	}
	w.elapsed += d
	w.silent += d
	if w.silent >= stallTimeout && w.size < w.limit {
		*w = window{size: min(2*w.size, w.limit), limit: w.limit}
	}
}

// untilStalled returns the time until advance must be called, or 0.
func (w *window) untilStalled(running int) time.Duration {
	if running < w.size || w.size >= w.limit {
		return 0
	}
	return max(stallTimeout-w.silent, 1)
}

// completed notes the completion of one of the running calls.
func (w *window) completed(running int) {
	w.silent = 0
	switch {
	case running > w.calls(): // they say nothing about a window that has shrunk
		w.elapsed, w.completions = 0, 0
	case running == w.calls():
		w.completions++
	}
	if w.elapsed >= minRound && w.completions >= 2*w.calls() {
		w.endRound(float64(w.completions) / w.elapsed.Seconds())
		w.elapsed, w.completions = 0, 0
	}
}

func (w *window) endRound(rate float64) {
	size := w.calls()
	switch {
	case w.baseSize > 0 && !w.paidOff(size, rate):
		*w = window{size: w.baseSize, limit: w.limit, shrinking: !w.shrinking, rest: restRounds}
	case w.rest > 0:
		w.rest--
	case w.shrinking:
		w.baseSize, w.baseRate = size, rate
		w.size = max(size/2, 1)
	default:
		w.baseSize, w.baseRate = size, rate
		w.size = min(2*size, w.limit)
	}
}

// paidOff judges a trial.
func (w *window) paidOff(size int, rate float64) bool {
	sizes, rates := float64(size)/float64(w.baseSize), rate/w.baseRate
	if sizes < 1 {
		return 1/rates-1 < minGain*(1/sizes-1)
	}
	return sizes > 1 && rates-1 >= minGain*(sizes-1)
}

// batchSize keeps batches within the function's timeout.
type batchSize struct {
	now, limit int
	// timeout is how long the last call that timed out has run.
	timeout time.Duration
}

// observe halves the size after a timeout, and doubles it after a full batch that has left enough time for that.
func (s *batchSize) observe(messages int, r *Result) {
	switch {
	case r.Code == api.CodeDeadline && messages > 1:
		s.now = min(s.now, messages/2)
		s.timeout = r.Ran
	case r.Outcome == Handled && messages >= s.now && r.Ran < s.timeout/3:
		s.now = min(2*s.now, s.limit)
	}
}
