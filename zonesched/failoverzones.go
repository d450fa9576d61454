package zonesched

import (
	"slices"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/zoneview"
	"github.com/rubato-faas/rubato/internal/base/callid"
	"github.com/rubato-faas/rubato/zonesched/term"
)

// A zone that runs another zone's call is a witness for that zone's next leader, like a node. The new leader asks each
// zone that has granted it capacity which of its calls that zone has, and asks until it has a reply:
//   - A zone without a leader, or with one that hangs, is asked again. Its next leader replies when its own nodes have
//     reported or are lost.
//   - The leader gives up at its deadline for witnesses, or when the zone has been silent for as long as a lost node.
//     Any call may then be there.

// HeldFor lists the calls of another zone, whose new leader asks for them. From then on, this zone takes no calls from
// earlier leaders of that zone, because the new one would not know of them.
func (z *Zone) HeldFor(now time.Time, zone string, leader api.Epoch) (out []zoneview.HeldCall) {
	if !z.term.Leads() || z.isolation.isolated(now, &z.cfg) { // the latter may have a successor with further calls
		return []zoneview.HeldCall{{Retry: true}}
	}
	if g := z.grantor.given[zone]; g != nil && leader.Compare(g.leader) > 0 {
		g.leader = leader
	}
	for _, id := range sortedKeys(z.calls) {
		if inv := z.calls[id].inv; inv.Forwarded == zone {
			out = append(out, zoneview.HeldCall{ID: id, Key: inv.Keyed.KeyOf()})
		}
	}
	out = append(out, z.served.completedFor(now, zone)...)
	inherited := z.term.KeysFrom(zone)
	for _, id := range sortedKeys(inherited) {
		out = append(out, zoneview.HeldCall{ID: id, Key: inherited[id]})
	}
	if gap, incomplete := z.served.heldGap(now, zone, &z.fleet); incomplete {
		out = append(out, gap)
	}
	return out
}

// maxCompletedKeys limits the idempotency keys of completed calls in a reply. Keys are hashes, so compression does not
// help, and the reply must fit into one message. The latest ones are listed, since their responses may have been lost.
const maxCompletedKeys = 4096

// completedFor lists the calls of another zone that have completed recently. Those with a cached result have their
// idempotency key: a caller's retry has another ID, and the new leader may have missed its copy of the result, for
// example because it was connected to the NATS server on the earlier leader's machine.
func (s *servedCalls) completedFor(now time.Time, zone string) (out []zoneview.HeldCall) {
	keys := 0
	for _, e := range slices.Backward(s.forwarded) {
		if e.from != zone || now.Sub(e.at) >= term.InheritFor {
			continue
		}
		_, kept := s.responses.Get(now, e.callKey)
		held := zoneview.HeldCall{ID: e.id, Ended: !kept || !s.known[e.callKey]}
		if e.cachedAs != "" && keys < maxCompletedKeys {
			held.Key = e.cachedAs
			keys++
		}
		out = append(out, held)
	}
	slices.Reverse(out)
	return out
}

// heldGap says which recent calls of another zone HeldFor may lack: those that completed before this term, and those
// that were forgotten early.
func (s *servedCalls) heldGap(now time.Time, zone string, fl *fleet) (gap zoneview.HeldCall, incomplete bool) {
	horizon := callid.NoneForgotten
	if forgotten, exists := s.forgotten[zone]; exists && now.Sub(forgotten.last) < term.InheritFor {
		horizon = forgotten.horizon
		incomplete = true
	}
	if fl.term.LedFor(now) < term.InheritFor {
		// A new leader first needs its nodes' reports. Other zones do not count: two new leaders would wait for each other.
		if fl.term.AwaitsUnknown(now) || !fl.nodesReported() {
			return zoneview.HeldCall{Retry: true}, true
		}
		horizon = horizon.With(callid.Horizon(fl.term.Horizon()))
		incomplete = true
	}
	return zoneview.HeldCall{Horizon: int64(horizon)}, incomplete
}

// replaced reports whether the leader that forwards a call under the grant g has a successor that has asked for its
// calls.
func (g *grantOut) replaced(leader api.Epoch) bool {
	return g != nil && !leader.IsZero() && leader.Compare(g.leader) < 0
}

// askZones asks all zones that have granted capacity to this one which of its calls they have. Only they can have any.
func (z *Zone) askZones(now time.Time, out []Action) []Action {
	for _, g := range z.peers.byName {
		out = z.askZone(now, g, out)
	}
	return out
}

func (z *Zone) askZone(now time.Time, g *grantIn, out []Action) []Action {
	g.silent, g.unsure = true, false
	z.term.Expect()
	return append(out, g.ask(now))
}

// ask returns the action that asks the zone for its calls at a time.
func (g *grantIn) ask(at time.Time) Action {
	g.askedAt = at
	return Action{Kind: ActAskHeld, To: g.from, At: at}
}

const (
	// heldRetry is the pause before a zone that is in a failover is asked again.
	heldRetry = 20 * time.Millisecond
	// heldTimeout is the time after which a question or its reply counts as lost.
	heldTimeout = time.Second
)

// askAgain repeats the questions that have no reply, and gives up at the deadline for witnesses. It runs at each tick.
func (z *Zone) askAgain(now time.Time, out []Action) []Action {
	if z.term.Silent() == 0 {
		return out
	}
	for _, g := range z.peers.byName {
		switch {
		case !g.silent:
		case !z.term.AwaitsWitness(now):
			out = z.giveUpOn(now, g, out)
		case now.Sub(g.askedAt) >= heldTimeout:
			out = append(out, g.ask(now))
		}
	}
	return out
}

func (z *Zone) giveUpOn(now time.Time, g *grantIn, out []Action) []Action {
	g.unsure, g.horizon = true, 0
	return z.reportReceived(now, &g.silent, out)
}

// heldElsewhere handles a zone's reply.
func (z *Zone) heldElsewhere(now time.Time, ev *Event, out []Action) []Action {
	g := z.peers.grants[ev.ID]
	if g == nil || !g.silent {
		return out
	}
	if ev.Err != nil && !g.grantedAt(now.Add(-z.cfg.NodeTimeout)) {
		return z.giveUpOn(now, g, out)
	}
	var gap *zoneview.HeldCall
	for i, h := range ev.Held {
		if h.ID == "" {
			gap = &ev.Held[i]
			continue
		}
		z.term.Inherit(now, h.ID, h.Key, term.Call{Zone: g.from, Over: h.Ended})
	}
	if ev.Err != nil || gap != nil && gap.Retry {
		return append(out, g.ask(now.Add(heldRetry)))
	}
	if gap != nil {
		g.unsure, g.horizon = true, gap.Horizon
	}
	return z.reportReceived(now, &g.silent, out)
}

// isResultUnreachable reports whether a call of an earlier leader has completed in a zone that has been silent for as
// long as a lost node. A retry would wait for that zone in vain, and could miss its deadline.
func (z *Zone) isResultUnreachable(now time.Time, id string) bool {
	before, _ := z.term.Peek(id)
	g := z.peers.grants[before.Zone]
	if !before.Over || g == nil {
		return false
	}
	since := now.Add(-z.cfg.NodeTimeout)
	hasJustReplied := g.askedAt.After(since) // its next grant may not have arrived yet
	return !hasJustReplied && !g.grantedAt(since)
}

// mayBeElsewhere reports whether another zone may have the call from an earlier leader, and could not say so.
func (pe *peers) mayBeElsewhere(now time.Time, c *call) bool {
	if c.inv.Forwarded != "" { // no zone passes such a call on
		return false
	}
	return slices.ContainsFunc(pe.byName, func(g *grantIn) bool {
		return g.unsure && term.MayHaveForgotten(g.horizon, c.inv.ID, now.Sub(c.arrived)) && g.mayHave(now, c.inv)
	})
}

// mayHave reports whether a call can be in the zone: it was granted capacity for such calls, and not so long ago that
// each of them has completed since. A site that is cut off for longer leaves no call in doubt.
func (g *grantIn) mayHave(now time.Time, inv *api.Invocation) bool {
	last := g.forAll
	if slices.ContainsFunc(inv.Inputs, func(o api.Object) bool { return o.Place() == g.place.Site() }) {
		last = g.expires
	}
	return now.Sub(last) < 2*api.MaxTimeout // the longest wait and the longest run
}
