// Package callers knows who waits for the calls of a scheduler. It joins calls with the same idempotency key, caches
// their results for callers that repeat a key, and cancels a call when its last caller leaves. Callers is a plain state
// machine: no goroutine, no clock, no I/O. Its shells are zonesched/zoned/session and the failover simulation.
//
// Where and when a call runs is not decided here, but in zonesched.
package callers

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/zonesched/internal/recent"
)

// maxJoined limits the callers that wait for one call.
const maxJoined = 64

const inProgress = "an invocation with this id is in progress"

// Callers has the callers of one scheduler.
type Callers struct {
	epoch   api.Epoch // under which this scheduler leads, or has led last
	leads   bool
	calls   map[string]*call
	byKey   map[string]string                // idempotency key (api.Keyed.Key) -> id of the call in progress
	joined  map[string]string                // id of a caller that joined a call -> id of that call
	results *recent.Cache[string, wire.Kept] // by idempotency key
	keys    *recent.Cache[string, usedKey]   // of these results, and of those that were evicted
}

// call is a call in progress, with everybody who waits for it.
type call struct {
	id        string // under which it arrived; its key in Callers.calls differs between EvRename and EvResponse
	waiters   []caller
	keyed     *api.Keyed // nil without an idempotency key
	from      string     // the zone that has forwarded it
	async     bool
	completed bool // asynchronous, and has its response: see EvSettled
}

// caller waits for a call: its own one, or an earlier one with the same idempotency key.
type caller struct {
	id      string
	from    string // as in call
	respond func(*wire.Response)
	timed   bool // it has joined, and has its own deadline
}

// New makes the callers of a scheduler that has just started.
func New() *Callers {
	return &Callers{
		calls: map[string]*call{}, byKey: map[string]string{}, joined: map[string]string{},
		results: recent.New[string, wire.Kept](cacheTTL, maxCacheBytes),
		keys:    recent.New[string, usedKey](cacheTTL, maxKeyBytes),
	}
}

// Len returns the number of calls in progress.
func (c *Callers) Len() int { return len(c.calls) }

// Waiting returns how many callers wait for a call.
func (c *Callers) Waiting(id string) int {
	if p := c.calls[id]; p != nil {
		return len(p.waiters)
	}
	return 0
}

// Knows reports whether the call of a caller is in progress.
func (c *Callers) Knows(id string) bool { return c.calls[id] != nil || c.joined[id] != "" }

// CameFrom reports whether a caller waits for a call, and one of these zones has forwarded it.
func (c *Callers) CameFrom(id string, zones []string) bool {
	p := cmp.Or(c.calls[id], c.calls[c.joined[id]])
	return p != nil && slices.ContainsFunc(p.waiters, func(w caller) bool {
		return w.id == id && slices.Contains(zones, w.from)
	})
}

// CallOf returns the ID under which the zone runs the call of a caller. It differs if the caller has joined a call.
func (c *Callers) CallOf(id string) string { return cmp.Or(c.joined[id], id) }

// Unsettled reports whether an asynchronous call has completed, and waits for its final record. Its completion must not
// be acknowledged meanwhile: if this leader stops, the next one gets the result from the node.
func (c *Callers) Unsettled(id string) bool { return c.calls[id] != nil && c.calls[id].completed }

// Epoch returns the epoch under which this scheduler leads, or has led last.
func (c *Callers) Epoch() api.Epoch { return c.epoch }

// Rejection is the response to a call that was not accepted.
func Rejection(id string, code api.Code, why string, retryMs int64) *wire.Response {
	return &wire.Response{ID: id, Code: code, Message: why, RetryMs: retryMs, Rejected: true}
}

// Step handles one event, and appends what to do to out.
func (c *Callers) Step(now time.Time, ev *Event, out []Action) []Action {
	switch ev.Kind {
	case EvLead:
		c.epoch, c.leads = ev.Epoch, true
	case EvDepose:
		c.leads = false
	case EvArrive:
		return c.arrive(now, ev.Arrival, out)
	case EvResponse:
		return c.complete(now, ev.ID, ev.Response, out)
	case EvRename:
		c.rename(ev.ID, ev.To)
	case EvLeave:
		return c.leave(ev.ID, nil, out)
	case EvSettled:
		if p := c.calls[ev.ID]; p != nil && p.completed {
			delete(c.calls, ev.ID)
		}
	case EvWake:
		return c.late(ev.ID, out)
	case EvDeadline:
		if p := c.calls[ev.ID]; p != nil {
			return c.dismiss(p, p.id, ev.Response, out)
		}
	case EvCompleted:
		if c.leads && ev.Epoch.Compare(c.epoch) < 0 && c.byKey[ev.Keyed.Key] == "" {
			return c.remember(now, ev.Keyed, "", ev.Response, out)
		}
	case EvRemember:
		c.cache(now, ev.Keyed, ev.Response)
	case EvPurge:
		c.results.Purge(ev.ID)
		c.keys.Purge(ev.ID)
	case EvStop:
		for _, id := range slices.Sorted(maps.Keys(c.calls)) {
			out = c.complete(now, id, &wire.Response{ID: id, Code: api.CodeUnavailable, RetryMs: 100,
				Rejected: c.calls[id].keyed != nil, Moved: true, Message: "the scheduler stopped"}, out)
		}
	}
	return out
}

// arrive begins a call, or joins it to an earlier one with the same idempotency key, if both ask for the same.
func (c *Callers) arrive(now time.Time, ar *Arrival, out []Action) []Action {
	inv := ar.Call
	waiter := caller{id: inv.ID, from: inv.Forwarded, respond: ar.Respond}
	respond := func(a *wire.Response) []Action {
		return append(out, Action{Kind: ActRespond, Respond: ar.Respond, Response: a})
	}
	reject := func(code api.Code, why string, retryMs int64) []Action {
		return respond(Rejection(inv.ID, code, why, retryMs))
	}
	switch {
	case c.epoch.Compare(ar.Leader) < 0 || c.epoch.Compare(ar.GrantEpoch) < 0:
		return out // a later leader gets it too, and the sender must not get two responses
	case !c.leads:
		return reject(api.CodeUnavailable, "this scheduler does not lead the zone", 100)
	case !ar.Leader.IsZero() && ar.Leader != c.epoch || !ar.GrantEpoch.IsZero() && ar.GrantEpoch != c.epoch:
		// It was for an earlier leader, which may have it. The sender must say so, or the call could run twice.
		return respond(&wire.Response{ID: inv.ID, Code: api.CodeUnavailable, Moved: true, RetryMs: 100,
			Message: "the zone has another leader"})
	}
	if ar.Async && inv.Keyed == nil { // an earlier leader may have forwarded it
		if before, ok := c.results.Get(now, KeyedByID(inv).Keyed.Key); ok {
			return respond(before.Response)
		}
	}
	if inv.Keyed != nil {
		switch a, p := c.earlier(now, inv); {
		case a != nil:
			return respond(a)
		case p != nil && slices.ContainsFunc(p.waiters, func(w caller) bool { return w.id == inv.ID }):
			if ar.Async {
				return reject(api.CodeExists, inProgress, 0)
			}
			p.waiters = append(p.waiters, waiter) // it was resent, and keeps its deadline
			return out
		case p != nil:
			waiter.timed = inv.BudgetMs > 0
			p.waiters = append(p.waiters, waiter)
			c.joined[inv.ID] = c.byKey[inv.Keyed.Key]
			out = append(out, Action{Kind: ActJoin, ID: c.joined[inv.ID]})
			if inv.BudgetMs > 0 {
				out = append(out, Action{Kind: ActWake, ID: inv.ID, At: now.Add(time.Duration(inv.BudgetMs) * time.Millisecond)})
			}
			return out
		}
	}
	p := c.calls[inv.ID]
	switch {
	case p != nil && ar.Resumed && p.from == inv.Forwarded: // its sender has lost track of it
		p.waiters = append(p.waiters, waiter)
		return out
	case ar.Closing:
		return reject(api.CodeUnavailable, "this scheduler is stopping", 100)
	case p != nil:
		return reject(api.CodeExists, inProgress, 0)
	}
	c.calls[inv.ID] = &call{id: inv.ID, waiters: []caller{waiter}, keyed: inv.Keyed,
		from: inv.Forwarded, async: ar.Async}
	if inv.Keyed != nil {
		c.byKey[inv.Keyed.Key] = inv.ID
	}
	return append(out, Action{Kind: ActBegin, Arrival: ar})
}

// earlier finds what a call with an idempotency key repeats: a cached response, or a call in progress. Both are nil if
// the key is new. The response can also be a rejection.
func (c *Callers) earlier(now time.Time, inv *api.Invocation) (*wire.Response, *call) {
	k := inv.Keyed
	before, cached := c.results.Get(now, k.Key)
	_, isUsed := c.keys.Get(now, k.Key)
	p := c.calls[c.byKey[k.Key]]
	switch {
	case isUsed && !cached:
		return ResultGone(inv.ID), nil
	case cached && !before.Call.Same(k) || !cached && p != nil && !p.keyed.Same(k):
		return Rejection(inv.ID, api.CodeMismatch,
			"an earlier call has used this idempotency key with another payload, other inputs or another JWT", 0), nil
	case cached:
		return before.Response, nil
	case p != nil && len(p.waiters) >= maxJoined:
		return Rejection(inv.ID, api.CodeOverloaded,
			fmt.Sprintf("%d callers already wait for this idempotency key", maxJoined), 1000), nil
	}
	return nil, p
}

// complete gives a call's response to everybody who waits for it.
func (c *Callers) complete(now time.Time, id string, a *wire.Response, out []Action) []Action {
	p := c.calls[id]
	if p == nil || p.completed {
		return out
	}
	delete(c.calls, id)
	if p.async { // the queue settles it under the ID that it arrived with
		p.completed, c.calls[p.id] = true, p
	}
	if p.keyed != nil {
		delete(c.byKey, p.keyed.Key)
		unreadStream := a.Streams && len(p.waiters) == 0
		if !a.Rejected && !unreadStream {
			out = c.remember(now, p.keyed, p.from, a, out)
		}
	}
	for i := range p.waiters {
		w, own := &p.waiters[i], a
		out = c.forget(w, out)
		if w.id != id && a.Code == api.CodeDeadline { // the deadline was that of another caller
			own = Rejection(id, api.CodeUnavailable,
				"this call had joined another one with the same idempotency key, which ended: "+a.Message, 100)
		}
		out = append(out, Action{Kind: ActRespond, Respond: w.respond, Response: own})
	}
	return out
}

// forget removes a caller that joined a call.
func (c *Callers) forget(w *caller, out []Action) []Action {
	delete(c.joined, w.id)
	if w.timed {
		out = append(out, Action{Kind: ActWake, ID: w.id})
	}
	return out
}

// rename gives a call the id that it has on its node.
func (c *Callers) rename(id, to string) {
	p := c.calls[id]
	if p == nil {
		return
	}
	delete(c.calls, id)
	c.calls[to], c.byKey[p.keyed.Key] = p, to
	for _, w := range p.waiters {
		c.joined[w.id] = to
	}
}

// leave dismisses a caller. When the last one leaves, the call is canceled.
func (c *Callers) leave(id string, a *wire.Response, out []Action) []Action {
	call := c.CallOf(id)
	p := c.calls[call]
	if p == nil { // it has left just after its response. Nobody will read the stream that may follow
		return append(out, Action{Kind: ActCancel, ID: call})
	}
	if p.async && id == p.id {
		return out
	}
	out = c.dismiss(p, id, a, out)
	if len(p.waiters) == 0 {
		out = append(out, Action{Kind: ActCancel, ID: call})
	}
	return out
}

// dismiss removes a caller from a call that continues. The caller gets the response a, unless that is nil.
func (c *Callers) dismiss(p *call, id string, a *wire.Response, out []Action) []Action {
	for _, w := range p.waiters { // it waits more than once if it was resent
		if w.id != id {
			continue
		}
		if a != nil {
			out = append(out, Action{Kind: ActRespond, Respond: w.respond, Response: a})
		}
		out = c.forget(&w, out)
	}
	p.waiters = slices.DeleteFunc(p.waiters, func(w caller) bool { return w.id == id })
	return out
}

// late ends the wait of a caller whose own deadline is over, but that joined a call with a later one. The call
// continues for the others.
func (c *Callers) late(id string, out []Action) []Action {
	p := c.calls[c.joined[id]]
	if p == nil {
		return out
	}
	a := &wire.Response{ID: id, Code: api.CodeDeadline,
		Message: "the deadline passed; this call had joined another one with the same idempotency key, which still runs"}
	return c.leave(id, a, out)
}

// remember stores the response to a call with an idempotency key, if the next call with that key gets it, too.
func (c *Callers) remember(now time.Time, call *api.Keyed, from string, a *wire.Response, out []Action) []Action {
	if !Caches(call, a) {
		return out
	}
	c.cache(now, call, a)
	return append(out, Action{Kind: ActReplicate, Keyed: call, Response: a, To: from})
}
