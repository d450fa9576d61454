package term

import (
	"maps"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
)

// Call is what a witness has reported about a call of an earlier leader.
type Call struct {
	Node    string // that has it; empty: another zone has it
	Boot    uint64 // of the node
	Attempt uint8
	Zone    string // the other zone that has it
	Over    bool   // it has completed there, and its result is in flight
	// Unseen: this scheduler sent it in its last term, and the node had not reported it when that term ended.
	Unseen bool
	Ended  *wire.Completion // its completion, if that has arrived already
	From   string           // the zone that has forwarded it to this one
}

// Node is what the scheduler knows now of the node that had a call.
type Node struct {
	Live   bool
	Boot   uint64
	Silent bool // it has not reported in this term
	Runs   bool // the call, for an earlier leader
}

// Next says how a call of an earlier leader continues.
type Next uint8

const (
	// AsNew means that the call runs as a new one.
	AsNew Next = iota
	// AtNode means that the call is sent to its node once more. The node does not start it a second time, and resends
	// its completion if it has one.
	AtNode
	// AtZone means that the call is sent to the zone that has it.
	AtZone
	// HasResult means that Call.Ended is its result.
	HasResult
	// InDoubt means that the call may have run, must not run twice, and its outcome is unknown.
	InDoubt
)

// Next decides how the call continues when it is resubmitted. n is its node, once whether it must not run twice, and
// mayHaveEnded whether an earlier leader may have returned its result.
func (c *Call) Next(n Node, once, mayHaveEnded bool) Next {
	same := n.Live && n.Boot == c.Boot // it has not lost its state
	switch {
	case c.Zone != "" && c.Over && once: // its result was lost
		return InDoubt
	case c.Zone != "":
		return AtZone
	case c.Ended != nil:
		return HasResult
	case same && (c.Over || n.Runs):
		return AtNode
	case !once:
		return AsNew
	case same && c.Unseen && !n.Silent && !mayHaveEnded:
		return AsNew // a dispatch that arrives after the node has seen the new epoch is rejected
	}
	return InDoubt // it has completed, or was lost with its node
}

// inheritance are the calls of earlier leaders.
type inheritance struct {
	calls map[string]Call   // by id
	keys  map[string]string // their ids by api.Keyed.Key
	bytes int               // of the results in calls
	aged  bool              // Forget has run after InheritFor
	stale bool              // Forget has run after cachedFor
}

// maxResults is how many bytes of results are remembered.
const maxResults = 64 << 20

// Inherit remembers a call of an earlier leader, up to the limits. key is its api.Keyed.Key. After InheritFor it only
// updates the calls that it knows.
func (t *Term) Inherit(now time.Time, id, key string, c Call) {
	late := now.Sub(t.since) >= InheritFor
	if !t.Leads() || late && (!t.Knows(id) || c.Zone != "") {
		return
	}
	if len(t.calls) >= t.cfg.MaxCalls {
		t.missed = true
		return
	}
	if t.calls[id].Ended != nil {
		return // a late report still shows the call as running
	}
	if c.Ended != nil {
		if t.bytes+len(c.Ended.Result) > maxResults {
			delete(t.calls, id)
			t.missed = true
			return
		}
		t.bytes += len(c.Ended.Result)
	}
	if t.calls == nil {
		t.calls, t.keys = map[string]Call{}, map[string]string{}
	}
	if key != "" {
		t.keys[key] = id
	}
	t.calls[id] = c
}

// Over records that a call has completed on its node. Its result is in flight.
func (t *Term) Over(id, node string) {
	if c, known := t.calls[id]; known && c.Node == node {
		c.Over = true
		t.calls[id] = c
	}
}

// Inherited is how many calls of earlier leaders are known.
func (t *Term) Inherited() int { return len(t.calls) }

// Knows reports whether a witness has reported the call.
func (t *Term) Knows(id string) bool {
	_, known := t.calls[id]
	return known
}

// Forwarded yields the ID and the zone of each call that another zone has reported as unfinished, in any order.
// Other zones do not report when such a call completes, so it yields nothing after InheritFor.
func (t *Term) Forwarded(yield func(id, zone string) bool) {
	if t.aged {
		return
	}
	for id, c := range t.calls {
		if c.Zone != "" && !c.Over && !yield(id, c.Zone) {
			return
		}
	}
}

// KeysFrom returns the calls that a zone has forwarded to earlier leaders: by ID, the idempotency key or "".
func (t *Term) KeysFrom(zone string) map[string]string {
	keys := map[string]string{}
	for id, c := range t.calls {
		if c.From == zone && !t.aged { // later, only a call with a key can be resumed
			keys[id] = ""
		}
	}
	for key, id := range t.keys {
		if t.calls[id].From == zone && t.Keyed(key) == id {
			keys[id] = key
		}
	}
	return keys
}

// Keyed returns the id of the known call with an idempotency key, or "". A caller may retry for as long as the call
// runs. A completed call counts only until InheritFor: the cache of results decides whether its key runs again.
func (t *Term) Keyed(key string) string {
	id := t.keys[key]
	c, known := t.calls[id]
	if !known || t.aged && c.Ended != nil {
		return ""
	}
	return id
}

// Peek returns what is known of a call.
func (t *Term) Peek(id string) (c Call, known bool) {
	c, known = t.calls[id]
	return c, known
}

// Take returns what is known of a call and forgets it, since the call continues now.
func (t *Term) Take(id string) (c Call, known bool) {
	if c, known = t.calls[id]; known {
		delete(t.calls, id)
		if c.Ended != nil {
			t.bytes -= len(c.Ended.Result)
		}
	}
	return c, known
}

// Stopped forgets an attempt that a node has terminated without a result: the call may run again.
func (t *Term) Stopped(m *wire.Completion) {
	if c := t.calls[m.ID]; c.Ended == nil && c.Node == m.Node && c.Attempt == m.Attempt {
		delete(t.calls, m.ID)
	}
}

// Forget forgets the calls in other zones after InheritFor, unless they have an idempotency key. Those that had
// completed there follow after cachedFor, with the nodes' lists of forgotten calls, and everything else after
// RetainFor.
func (t *Term) Forget(now time.Time) {
	switch age := now.Sub(t.since); {
	case age >= RetainFor:
		t.inheritance = inheritance{}
		t.listed = nil
	case age >= InheritFor && !t.aged:
		t.aged = true
		keyed := make(map[string]bool, len(t.keys))
		for _, id := range t.keys {
			keyed[id] = true
		}
		maps.DeleteFunc(t.calls, func(id string, c Call) bool { return c.Zone != "" && !keyed[id] })
	case age >= cachedFor && !t.stale:
		t.stale = true
		t.listed = nil
		maps.DeleteFunc(t.calls, func(_ string, c Call) bool { return c.Zone != "" && c.Over })
	}
}

// MayResume reports whether a gateway, or the queue of asynchronous calls, may still resubmit the call that completed
// with m. Until then, this leader does not acknowledge the completion: if it fails too, its successor must learn of the
// call. That would delay the shutdown of a draining node. So standbys remember which calls it had, and do not run them
// again.
func (t *Term) MayResume(now time.Time, m *wire.Completion) bool {
	return m.Outcome != api.OutcomeRefused && m.Epoch.Compare(t.epoch) < 0 && now.Sub(t.since) < InheritFor
}
