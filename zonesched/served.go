package zonesched

import (
	"slices"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/base/callid"
	"github.com/rubato-faas/rubato/zonesched/callers"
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
// forgotten since. Two kinds of IDs stay for longer:
//   - That of a call that was sent again. Its first copy may wait in a frozen server, and look like a new call when it
//     arrives. The horizon cannot decide about first copies: it covers all calls of a gateway whose clock is behind.
//   - One from a clock that is ahead. In the horizon, it would leave all lost requests in doubt until its time has
//     come. So it stays known until then. The horizon is never clamped, since a forgotten call could run again.

// maxKeptBytes limits the kept responses. Beyond it, the tenant with the most bytes loses its oldest one.
const maxKeptBytes = 64 << 20

const (
	// An ID is ahead if its time is more than clockTolerance after the call's completion.
	clockTolerance = 5 * time.Second
	// maxAhead limits the IDs that are ahead. Beyond it, the earliest one enters the horizon.
	maxAhead = 4096
)

// servedCalls are the calls of other schedulers that have completed here.
type servedCalls struct {
	maxCalls int // in each list; beyond it, the oldest call is forgotten early
	// local are calls without a key from the zone's own gateways, and forwarded are those of other zones. The oldest
	// are first.
	local, forwarded []servedCall
	// ahead are calls that have left those lists with an ID that is ahead. They have its time, and are sorted by it.
	ahead     []servedCall
	known     map[callKey]bool                 // those in the three lists that have no idempotency key
	resent    *recent.Cache[callKey, struct{}] // calls without a key that have arrived as resumed ones
	responses *recent.Cache[callKey, *wire.Response]
	// These are by callKey.from. Only the cluster's zones can forward calls, which limits them.
	forgotten map[string]forgottenCalls
	horizons  map[string]callid.Horizon // of the calls that are no longer known
}

type callKey struct {
	from string // the zone that has forwarded the call, or ""
	id   string
}

type servedCall struct {
	callKey
	at time.Time
	// cachedAs is the api.Keyed.Key of a forwarded call, if this zone has cached its result.
	cachedAs string
}

// forgottenCalls describes the calls of one sender that have left local or forwarded, so that HeldFor lacks them.
type forgottenCalls struct {
	horizon callid.Horizon
	last    time.Time // when the latest of them completed
}

func newServedCalls(maxCalls int) servedCalls {
	return servedCalls{
		maxCalls: maxCalls, known: map[callKey]bool{}, forgotten: map[string]forgottenCalls{},
		responses: recent.New[callKey, *wire.Response](term.InheritFor, maxKeptBytes),
		resent:    recent.New[callKey, struct{}](recent.ResentTTL, recent.MaxResentBytes),
		horizons:  map[string]callid.Horizon{},
	}
}

// add remembers a call of another scheduler that has completed with a.
func (s *servedCalls) add(now time.Time, inv *api.Invocation, a *wire.Response) {
	key, once := callKey{inv.Forwarded, inv.ID}, !inv.Retryable()
	served := servedCall{callKey: key, at: now}
	switch {
	case inv.Forwarded != "":
		if callers.Caches(inv.Keyed, a) {
			served.cachedAs = inv.Keyed.Key
		}
		s.forwarded = append(s.trim(now, s.forwarded), served)
	case once:
		s.local = append(s.trim(now, s.local), served)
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
			s.retire(now, oldest)
			horizon := max(s.forgotten[oldest.from].horizon, callid.HorizonOf(oldest.id))
			s.forgotten[oldest.from] = forgottenCalls{horizon, oldest.at}
		}
		*oldest = servedCall{}
		list = list[1:]
	}
	return list
}

// retire forgets a call that leaves its list, unless its ID is ahead.
func (s *servedCalls) retire(now time.Time, c *servedCall) {
	idTime := time.UnixMilli(callid.TimeMs(c.id))
	if idTime.Sub(c.at) <= clockTolerance {
		s.forget(c.callKey)
		return
	}
	i, _ := slices.BinarySearchFunc(s.ahead, idTime, func(e servedCall, t time.Time) int { return e.at.Compare(t) })
	s.ahead = slices.Insert(s.ahead, i, servedCall{callKey: c.callKey, at: idTime})
	s.trimAhead(now)
}

// trimAhead forgets the IDs that are by now as old as those of other forgotten calls, and those beyond maxAhead.
func (s *servedCalls) trimAhead(now time.Time) {
	for len(s.ahead) > 0 && (now.Sub(s.ahead[0].at) >= term.InheritFor || len(s.ahead) > maxAhead) {
		s.forget(s.ahead[0].callKey)
		s.ahead = s.ahead[1:]
	}
}

// forget moves a known call into its sender's horizon.
func (s *servedCalls) forget(key callKey) {
	delete(s.known, key)
	s.horizons[key.from] = max(s.horizons[key.from], callid.HorizonOf(key.id))
}

// expire frees memory.
func (s *servedCalls) expire(now time.Time) {
	s.local = s.trim(now, s.local)
	s.forwarded = s.trim(now, s.forwarded)
	s.trimAhead(now)
	s.responses.Expire(now)
	s.resent.Expire(now)
}

// noteResent remembers a call that arrives as a resumed one, if it must not run twice.
func (s *servedCalls) noteResent(now time.Time, ev *Event) {
	if inv := ev.Call; ev.Resumed && !inv.Retryable() {
		key := callKey{inv.Forwarded, inv.ID}
		s.resent.Put(now, inv.Tenant, key, struct{}{}, recent.StringBytes(key.from, key.id))
	}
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
	_, wasResent := s.resent.Get(now, key)
	isLateFirstCopy := wasResent && !ev.Resumed
	horizon, hasForgotten := s.horizons[key.from]
	mayBeForgotten := inv.MayHaveEnded && hasForgotten && horizon.Covers(inv.ID) && !fl.term.Knows(inv.ID)
	inDoubt := !inv.Retryable() && (s.known[key] || isLateFirstCopy || mayBeForgotten)
	if !inDoubt {
		return nil
	}
	return &wire.Response{
		ID: inv.ID, Code: api.CodeUnavailable, Message: lostResponseMessage, RetryMs: 100,
		Timing: wire.Timing{Zone: fl.cfg.Zone, Site: fl.cfg.Site},
	}
}
