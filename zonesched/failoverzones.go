package zonesched

import (
	"slices"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/zoneview"
	"github.com/rubato-faas/rubato/zonesched/term"
)

// HeldFor lists the calls of another zone, whose new leader asks for them. From then on, this zone takes no calls from
// earlier leaders of that zone, because the new one would not know of them.
func (z *Zone) HeldFor(now time.Time, zone string, leader api.Epoch) (out []zoneview.HeldCall) {
	if !z.term.Leads() {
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
	for _, e := range z.grantor.ended {
		if e.zone == zone && now.Sub(e.at) < term.InheritFor {
			out = append(out, zoneview.HeldCall{ID: e.id, Ended: true})
		}
	}
	inherited := z.term.KeysFrom(zone)
	for _, id := range sortedKeys(inherited) {
		out = append(out, zoneview.HeldCall{ID: id, Key: inherited[id]})
	}
	if z.term.LedFor(now) < term.InheritFor {
		out = append(out, zoneview.HeldCall{Retry: z.awaitsNodes(now)})
	}
	return out
}

// awaitsNodes reports whether this new leader still waits for nodes to report their calls. Other zones do not count:
// two new leaders would wait for each other.
func (z *Zone) awaitsNodes(now time.Time) bool {
	silent := func(n *node) bool { return n.health.silent }
	return z.term.AwaitsUnknown(now) ||
		z.term.LedFor(now) < term.ReportTimeout && slices.ContainsFunc(z.fleet.nodes, silent)
}

// endedHere is a call of another zone that has completed in this one.
type endedHere struct {
	id, zone string
	at       time.Time
}

// endedHere remembers that a call of another zone has completed. If there are more than MaxCalls, the oldest is
// forgotten.
func (gr *grantor) endedHere(now time.Time, inv *api.Invocation) {
	old := gr.ended
	for len(old) > 0 && (now.Sub(old[0].at) >= term.InheritFor || len(old) >= gr.cfg.MaxCalls) {
		old = old[1:]
	}
	gr.ended = append(old, endedHere{inv.ID, inv.Forwarded, now})
}

// hasResponded reports whether a resumed call has completed here. Its result was lost.
func (z *Zone) hasResponded(inv *api.Invocation) bool {
	if inv.Forwarded != "" { // records are overwritten sooner
		return slices.ContainsFunc(z.grantor.ended, func(e endedHere) bool { return e.id == inv.ID })
	}
	before, _ := z.records.Get(inv.ID)
	return before.Ended && before.Kind != api.DecisionRefused.String()
}

// replaced reports whether the leader that forwards a call under the grant g has a successor that has asked for its
// calls.
func (g *grantOut) replaced(leader api.Epoch) bool {
	return g != nil && !leader.IsZero() && leader.Compare(g.leader) < 0
}

// askZones asks all zones that have granted capacity to this one which of its calls they have. Only they can have any.
func (z *Zone) askZones(out []Action) []Action {
	for _, g := range z.peers.byName {
		out = z.askZone(g, out)
	}
	return out
}

func (z *Zone) askZone(g *grantIn, out []Action) []Action {
	g.silent, g.unsure = true, false
	z.term.Expect()
	return append(out, Action{Kind: ActAskHeld, To: g.from})
}

// heldRetry is the pause before a zone that is in a failover is asked again.
const heldRetry = 20 * time.Millisecond

// heldElsewhere handles a zone's reply. That zone may have lost its leader at the same time as this one, so it is asked
// again until term.ReportTimeout, unless it has been gone for long.
func (z *Zone) heldElsewhere(now time.Time, ev *Event, out []Action) []Action {
	g := z.peers.grants[ev.ID]
	if g == nil || !g.silent {
		return out
	}
	g.unsure = ev.Err != nil
	retry := ev.Err != nil && g.grantedAt(now.Add(-term.InheritFor))
	for _, h := range ev.Held {
		if h.ID == "" {
			g.unsure, retry = true, h.Retry
			continue
		}
		z.term.Inherit(now, h.ID, h.Key, term.Call{Zone: g.from, Over: h.Ended})
	}
	if retry && z.term.LedFor(now) < term.ReportTimeout {
		return append(out, Action{Kind: ActAskHeld, To: g.from, At: now.Add(heldRetry)})
	}
	return z.reportReceived(now, &g.silent, out)
}

// mayBeElsewhere reports whether another zone may have the call from an earlier leader, and could not say so.
func (pe *peers) mayBeElsewhere(now time.Time, inv *api.Invocation) bool {
	return slices.ContainsFunc(pe.byName, func(g *grantIn) bool { return g.unsure && g.mayHave(now, inv) })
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
