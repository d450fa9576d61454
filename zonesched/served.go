package zonesched

import (
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/base/callid"
	"github.com/rubato-faas/rubato/zonesched/internal/recent"
	"github.com/rubato-faas/rubato/zonesched/term"
)

// The response to a call from another scheduler can be lost: that scheduler reconnects to NATS, this one does, or the
// sender is another zone's leader and is replaced. The sender, or its successor, then sends the call again. A call with
// an idempotency key gets its cached result. For any other call, the leader must tell three cases apart:
//   - The call has completed, and its response is kept. The sender gets that response.
//   - The call has completed without a kept response, or may have completed and been forgotten. It must not run again.
//   - The call has never arrived, since the request was lost. It runs now.
//
// So the leader remembers the IDs and the responses of such calls for term.InheritFor, and a horizon for what it has
// forgotten since. The same lookup discards a first copy that arrives after the second.

// maxKeptBytes limits the kept responses. Beyond it, the tenant with the most bytes loses its oldest one.
const maxKeptBytes = 64 << 20

// servedCalls are the calls of other schedulers that have completed here.
type servedCalls struct {
	maxCalls int // in each list; beyond it, the oldest call is forgotten early
	// local are calls without a key from the zone's own gateways, and forwarded are those of other zones. The oldest
	// are first.
	local, forwarded []servedCall
	known            map[callKey]bool // those in the lists that have no idempotency key
	responses        *recent.Cache[callKey, *wire.Response]
	// forgotten is by callKey.from. Only the cluster's zones can forward calls, which limits it.
	forgotten map[string]forgottenCalls
}

type callKey struct {
	from string // the zone that has forwarded the call, or ""
	id   string
}

type servedCall struct {
	callKey
	at time.Time
}

// forgottenCalls describes the calls of one sender that have left their list.
type forgottenCalls struct {
	horizon callid.Horizon
	last    time.Time // when the latest of them completed
}

func newServedCalls(maxCalls int) servedCalls {
	return servedCalls{
		maxCalls: maxCalls, known: map[callKey]bool{}, forgotten: map[string]forgottenCalls{},
		responses: recent.New[callKey, *wire.Response](term.InheritFor, maxKeptBytes),
	}
}

// add remembers a call of another scheduler that has completed with a.
func (s *servedCalls) add(now time.Time, inv *api.Invocation, a *wire.Response) {
	key, once := callKey{inv.Forwarded, inv.ID}, !inv.Retryable()
	switch {
	case inv.Forwarded != "":
		s.forwarded = append(s.trim(now, s.forwarded), servedCall{key, now})
	case once:
		s.local = append(s.trim(now, s.local), servedCall{key, now})
	}
	if once {
		s.known[key] = true
	}
	// The cache of idempotency keys lacks crashes and timeouts, so that a caller's retry runs again. A lost response is
	// no such retry. A batch is not kept: the source's next consumer repeats its messages, and would wait for it.
	uncached := once || a.Code == api.CodeFunction || a.Code == api.CodeDeadline
	if uncached && !inv.Batch {
		s.responses.Put(now, inv.Tenant, key, a, recent.ResponseBytes(a))
	}
}

// trim forgets the calls of a list that are too old, and frees a place for one more.
func (s *servedCalls) trim(now time.Time, list []servedCall) []servedCall {
	for len(list) > 0 && (now.Sub(list[0].at) >= term.InheritFor || len(list) >= s.maxCalls) {
		oldest := &list[0]
		if s.known[oldest.callKey] {
			delete(s.known, oldest.callKey)
			horizon := max(s.forgotten[oldest.from].horizon, callid.HorizonOf(oldest.id))
			s.forgotten[oldest.from] = forgottenCalls{horizon, oldest.at}
		}
		*oldest = servedCall{}
		list = list[1:]
	}
	return list
}

// expire frees memory.
func (s *servedCalls) expire(now time.Time) {
	s.local = s.trim(now, s.local)
	s.forwarded = s.trim(now, s.forwarded)
	s.responses.Expire(now)
}

const lostResponseMessage = "the response to the call was lost; the call may or may not have run"

// earlierResponse returns the response to a call of another scheduler that must not run again, or nil if it may run.
// The call must not be in progress.
func (s *servedCalls) earlierResponse(now time.Time, ev *Event, fl *fleet) *wire.Response {
	inv := ev.Call
	isRetry := inv.Retryable() && !ev.Resumed // the queue repeats a lost attempt under the same ID
	if isRetry {
		return nil
	}
	key := callKey{inv.Forwarded, inv.ID}
	if a, kept := s.responses.Get(now, key); kept {
		return new(*a)
	}
	forgotten, hasForgotten := s.forgotten[key.from]
	mayBeForgotten := inv.MayHaveEnded && hasForgotten && forgotten.horizon.Covers(inv.ID) && !fl.term.Knows(inv.ID)
	inDoubt := !inv.Retryable() && (s.known[key] || mayBeForgotten)
	if !inDoubt {
		return nil
	}
	return &wire.Response{
		ID: inv.ID, Code: api.CodeUnavailable, Message: lostResponseMessage, RetryMs: 100,
		Timing: wire.Timing{Zone: fl.cfg.Zone, Site: fl.cfg.Site},
	}
}
