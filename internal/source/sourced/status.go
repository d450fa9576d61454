package sourced

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/broker"
	"github.com/rubato-faas/rubato/internal/source"
)

const (
	// The rate is that of the last rateSamples, which are sampleInterval apart.
	sampleInterval = time.Second
	rateSamples    = 10
	// reopenAfter is the number of samples after which a consumer is replaced if the broker rejects it. The next one reads
	// the files with its credentials again.
	reopenAfter = 10
	// rejectedFor is how long a zone must reject all calls before that is a source's problem.
	rejectedFor = 5 * time.Second
	// lossShownFor is how long a loss of messages is a source's problem.
	lossShownFor = 24 * time.Hour
	// maxErrorBytes limits an error's text, so that the reply about a tenant's sources fits into a message.
	maxErrorBytes = 512
)

// history is what a runner keeps across its consumers.
type history struct {
	counters source.Counters // of earlier consumers
	// delivered has the total at the last samples, the newest one last.
	delivered []uint64
	rejected  int // samples in a row at which the broker has rejected the consumer
	problem   bool
	// callErr is the last error of a call, and lastErr that of a call or the broker.
	callErr, lastErr string
	lastErrAt        time.Time
}

func (h *history) add(c source.Counters) {
	h.counters = h.total(c)
	h.delivered, h.rejected = nil, 0
}

func (h *history) total(c source.Counters) source.Counters {
	return source.Counters{
		Delivered: h.counters.Delivered + c.Delivered, FailedCalls: h.counters.FailedCalls + c.FailedCalls,
		DeadLetters: h.counters.DeadLetters + c.DeadLetters,
	}
}

func (h *history) failed(text string) { h.lastErr, h.lastErrAt = text, time.Now() }

func (h *history) rate() float64 {
	n := len(h.delivered) - 1
	if n < 1 {
		return 0
	}
	return float64(h.delivered[n]-h.delivered[0]) / (float64(n) * sampleInterval.Seconds())
}

// describe returns an error's text without its code.
func describe(err error) string {
	text := err.Error()
	for _, kind := range []error{api.ErrInvalid, api.ErrUnavailable, api.ErrNotFound, api.ErrDenied, api.ErrOverloaded} {
		text = strings.TrimPrefix(text, kind.Error()+": ")
	}
	return strings.ToValidUTF8(text[:min(len(text), maxErrorBytes)], "\uFFFD")
}

func (r *runner) callFailed(result *source.Result) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.history.callErr = result.Reason
	r.history.failed(result.Reason)
}

// loss is a known loss of messages.
type loss struct {
	text string
	at   time.Time
}

// lost is broker.Subscription.OnLoss. It takes no lock, since drivers call it with theirs.
func (r *runner) lost(text string, certain bool) {
	now := time.Now()
	if certain {
		r.certainLossMs.Store(now.UnixMilli())
	}
	r.lastLoss.Store(&loss{describe(errors.New(text)), now})
}

// sample updates the rate, and logs when a problem begins or ends. It returns an error if c must be replaced.
func (r *runner) sample(c *consumer) error {
	s, state := r.status(), c.broker.State()
	r.mu.Lock()
	defer r.mu.Unlock()
	h := &r.history
	h.delivered = append(h.delivered[max(len(h.delivered)-rateSamples, 0):], s.Delivered)
	switch problem := s.Problem != ""; {
	case problem == h.problem:
	case !problem:
		r.log.Info("source has recovered")
	case s.State == api.SourceBackoff: // its text has the function's error, which is for the tenant only
		r.log.Warn("the calls of a source fail", "spool_full", s.SpoolFull)
	default:
		r.log.Warn("source has a problem", "state", s.State, "problem", s.Problem)
	}
	if h.problem = s.Problem != ""; state.Err != nil {
		h.failed(describe(state.Err))
	}
	if state.Failed {
		return state.Err
	}
	if !errors.Is(state.Err, api.ErrInvalid) {
		h.rejected = 0
	} else if h.rejected++; h.rejected >= reopenAfter {
		return state.Err
	}
	return nil
}

func (r *runner) status() api.SourceStatus {
	r.mu.Lock()
	defer r.mu.Unlock()
	var core source.Status
	state := broker.State{Err: r.openErr, Unfetched: -1}
	if c := r.consumer; c != nil {
		core, state = c.status(), c.broker.State()
	}
	h, total := &r.history, r.history.total(core.Counters)
	s := api.SourceStatus{
		Tenant: r.tenant, Name: r.name, Zone: r.zone, Lag: -1, Rate: h.rate(), FailingKeys: core.FailingKeys,
		Delivered: total.Delivered, FailedCalls: total.FailedCalls, DeadLetters: total.DeadLetters,
		LastError: h.lastErr, SpoolBytes: state.SpoolBytes, SpoolFull: state.SpoolFull,
		RetryFor: r.wanted.Source.RetryFor,
	}
	if h.lastErr != "" {
		s.LastErrorMs = h.lastErrAt.UnixMilli()
	}
	if state.Unfetched >= 0 {
		s.Lag = state.Unfetched + int64(core.Buffered)
	}
	s.State, s.Problem = r.diagnoseLocked(&core, &state)
	if l := r.lastLoss.Load(); l != nil {
		s.LastLoss, s.LastLossMs = l.text, l.at.UnixMilli()
		s.LastCertainLossMs = r.certainLossMs.Load()
		if s.Problem == "" && time.Since(l.at) < lossShownFor {
			s.Problem = fmt.Sprintf("Messages may have been lost before %s: %s.", l.at.UTC().Format(time.RFC3339),
				l.text)
		}
	}
	if s.SpoolFull {
		s.Problem = strings.TrimSpace("The spool is full, so the broker has to queue further messages, and drops them at " +
			"its limit. " + s.Problem)
	}
	return s
}

// diagnoseLocked returns the state, and the problem that a person must solve first.
func (r *runner) diagnoseLocked(core *source.Status, b *broker.State) (api.SourceState, string) {
	d, lastErr := &r.wanted, r.history.callErr
	switch {
	case !d.sameConsumer(&r.applied) || r.consumer == nil && b.Err == nil:
		return api.SourceStarting, ""
	case b.Err != nil:
		return api.SourceDisconnected, describe(b.Err)
	case d.suspended:
		return api.SourceSuspended, ""
	case d.Source.Paused:
		return api.SourcePaused, ""
	case core.LetterErr != nil:
		return api.SourceBlocked, fmt.Sprintf("A dead letter cannot be stored: %s. Retry or delete the tenant's dead "+
			"letters (rubato dead-letters).", describe(core.LetterErr))
	case !core.RejectedSince.IsZero() && time.Since(core.RejectedSince) >= rejectedFor:
		return api.SourceBackoff, "The zone rejects its calls: " + lastErr
	case core.Outage, core.StuckKeys > 0:
		return api.SourceBackoff, fmt.Sprintf("No call of %s has succeeded since messages began to fail: %s. Fix the "+
			"function, or make dead letters of the failing messages (rubato source skip %s).",
			d.Source.Function, strings.TrimSuffix(lastErr, "."), r.name)
	case core.Stopped:
		return api.SourceBackoff, fmt.Sprintf("It has stopped, because the messages of failing keys fill its "+
			"buffer: %s. Fix the function, or make dead letters of them (rubato source skip %s --backlog).",
			strings.TrimSuffix(lastErr, "."), r.name)
	case core.CommitErr != nil:
		return api.SourceRunning, "Its position cannot be committed, so messages would repeat after a failover: " +
			describe(core.CommitErr)
	}
	return api.SourceRunning, ""
}
