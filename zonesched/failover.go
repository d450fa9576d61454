package zonesched

import (
	"slices"
	"strings"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/api/zoneview"
	"github.com/rubato-faas/rubato/internal/base/callid"
	"github.com/rubato-faas/rubato/zonesched/callers"
	"github.com/rubato-faas/rubato/zonesched/policy"
	"github.com/rubato-faas/rubato/zonesched/term"
)

// What happens when this scheduler begins to lead, and to calls that an earlier leader had. Package term has the rules.

// lead makes this scheduler the leader. after: the zone may have had a leader before, also this scheduler.
// Running calls stay where they are. Nodes count dispatches from 0 under each epoch.
func (z *Zone) lead(now time.Time, epoch api.Epoch, after bool, out []Action) []Action {
	out = z.expire(now, out) // before the first calls: the sandboxes of a node that failed long ago still look free
	z.term.Begin(now, epoch, after)
	z.term.ForgotUnlisted(z.fleet.drained.At(now), z.fleet.drainedAt)
	z.records.impact = zoneview.FailoverImpact{}
	z.expectedKeys = map[string]*node{}
	for _, n := range z.fleet.nodes {
		n.seq.sent, n.seq.seen = 0, 0
		if n.health.live {
			n.health.silent = true
			z.term.Expect()
			z.expectKeys(n)
		}
		if !n.health.live && !n.health.left && now.Sub(n.contact.lastSeen) < term.InheritFor ||
			now.Sub(n.previous.restarted) < term.InheritFor {
			z.term.Miss() // it may have forgotten calls
		}
		for _, id := range n.previous.calls {
			z.term.Inherit(now, id, "", term.Call{Node: n.name, Boot: n.seq.boot})
		}
		for _, r := range n.running {
			r.seq = 0 // nodes have seen all dispatches of earlier epochs
			z.term.Inherit(now, r.id, "", term.Call{
				Node: n.name, Boot: n.seq.boot, Attempt: r.attempt, Unseen: r.unseen,
			})
		}
	}
	return append(z.askZones(now, out), Action{Kind: ActHello})
}

// depose ends the leadership. All calls leave: their gateways resume them at the next leader, which learns from the
// nodes what runs. What this scheduler knows of its nodes stays, since it may lead again.
func (z *Zone) depose(now time.Time, out []Action) []Action {
	for _, id := range sortedKeys(z.calls) {
		c := z.calls[id]
		out = z.respond(now, c, &wire.Response{
			ID: id, Code: api.CodeUnavailable, Message: "the zone's leader was replaced", RetryMs: 100, Moved: true,
			Rejected: c.state != callRunning && c.state != callForwarded && c.losses == 0 && !c.resumed,
		}, out)
	}
	for _, n := range z.fleet.nodes {
		n.health.silent = false
		for _, r := range n.running {
			r.adopted, r.run, r.unseen = true, nil, r.run != nil && r.seq > n.seq.seen
		}
	}
	for _, g := range z.peers.byName {
		g.silent, g.unsure = false, false
	}
	z.prewarms.reset()
	z.trials.restore(nil)
	z.parked, z.isolation = nil, isolation{}
	z.term.End()
	return out
}

// reported handles the first report of a node under this leader's epoch.
func (z *Zone) reported(now time.Time, n *node, hb *wire.Heartbeat, out []Action) []Action {
	for i := range hb.Running {
		r := &hb.Running[i]
		z.term.Inherit(now, r.ID, r.Key, n.inherited(r.Attempt, r.Forwarded))
	}
	for i := range hb.Ended {
		e := &hb.Ended[i]
		before := n.inherited(e.Attempt, e.Forwarded)
		before.Over = true
		z.term.Inherit(now, e.ID, e.Key, before)
	}
	if len(hb.Ended) < hb.Unacked { // the list was cut
		z.term.Miss()
	}
	if justStarted := hb.WantsHello && hb.Calls == 0; !justStarted { // such a node sends no horizon yet, and needs none
		z.term.Forgot(now, hb)
	}
	return z.reportReceived(now, &n.health.silent, out)
}

// noteDraining keeps the horizon of a node that drains, also on a standby. That node may be gone before the next term,
// and its last report may precede its last acknowledgements.
func (fl *fleet) noteDraining(now time.Time, hb *wire.Heartbeat) {
	fl.drainedAt = now
	fl.drained.Add(now, callid.Horizon(hb.Horizon))
	for _, id := range hb.Known() {
		fl.drained.Add(now, callid.HorizonOf(id))
	}
}

// inherited describes a call that the node has from an earlier leader.
func (n *node) inherited(attempt uint8, forwardedBy string) term.Call {
	return term.Call{Node: n.name, Boot: n.seq.boot, Attempt: attempt, From: forwardedBy}
}

// reportReceived ends the wait for a node or another zone, since it has said which calls it has, or is lost. silent is
// its mark. After the last one, parked calls continue.
func (z *Zone) reportReceived(now time.Time, silent *bool, out []Action) []Action {
	if !*silent {
		return out
	}
	*silent = false
	all, from := z.term.Reported()
	if !all {
		return out
	}
	parked := z.parked
	z.parked = nil
	clear(z.expectedKeys)
	for _, c := range parked {
		switch {
		case z.calls[c.inv.ID] != c || c.state != callParked:
		case now.Before(from):
			out = append(out, c.wakeAt(from))
		default:
			out = z.unpark(now, c, out)
		}
	}
	return out
}

// mayHaveRun reports whether an earlier leader may have started the call. A caller may retry one with an idempotency
// key at any gateway.
func (c *call) mayHaveRun() bool { return c.resumed || c.inv.Retryable() }

// hasResponded reports whether a resumed call of this zone has completed here. Its response was lost.
func (rc *recorder) hasResponded(inv *api.Invocation) bool {
	before, _ := rc.Get(inv.ID)
	return inv.Forwarded == "" && before.Ended && before.Kind != api.DecisionRefused.String()
}

// park lets a call wait until the nodes have reported. It returns false if it need not wait. ran: an earlier leader may
// have started it.
func (z *Zone) park(now time.Time, c *call, ran bool, out []Action) ([]Action, bool) {
	until, waits := z.term.Wait(now, ran, c.inv.Retryable())
	if !waits && z.awaitsWitness(now, c) {
		until, waits = now.Add(witnessInterval), true
	}
	if !waits {
		return out, false
	}
	c.state = callParked
	z.parked = append(z.parked, c)
	return append(out, c.wakeAt(until)), true
}

// unpark continues a parked call.
func (z *Zone) unpark(now time.Time, c *call, out []Action) []Action {
	out, ok := z.renew(now, c, "the call waited", out)
	if !ok {
		return out
	}
	if a := c.lostResult(now, &z.term, &z.peers); a != nil {
		return z.respond(now, c, a, out)
	}
	out = z.joinInherited(now, c, out)
	z.queue.join(now, c)
	return z.decide(now, c, out)
}

// joinInherited finds the call of an earlier leader that has the same idempotency key as c, but another id: the caller
// has retried it at another gateway. c takes its place.
func (z *Zone) joinInherited(now time.Time, c *call, out []Action) []Action {
	id := z.term.Keyed(c.inv.Keyed.KeyOf())
	if id == "" || z.calls[id] != nil || z.isResultUnreachable(now, id) {
		return out
	}
	out = append(out, Action{Kind: ActRename, ID: c.inv.ID, To: id})
	delete(z.calls, c.inv.ID)
	inv := *c.inv
	inv.ID = id
	c.inv, z.calls[id] = &inv, c
	return out
}

// once reports whether an earlier leader had the call, and it must not run twice.
func (c *call) once() bool { return c.resumed && !c.inv.Retryable() }

// inDoubt reports whether a call may have run, must not run twice, and nobody can tell: no node knows it, but not all
// nodes have said so, or its result may have been lost.
func (c *call) inDoubt(now time.Time, t *term.Term, zones *peers) bool {
	if !c.once() {
		return false
	}
	if c.responded { // a late report may still show it as running
		return true
	}
	if t.LedFor(now) >= term.InheritFor { // its node may have forgotten it
		return true
	}
	if t.Knows(c.inv.ID) {
		return false
	}
	return !t.Complete(now) || t.MayHaveEnded(now, c.inv, c.arrived) || zones.mayBeElsewhere(now, c)
}

const inDoubtMessage = "the zone's leader failed while it had the call; the call may or may not have run"

func (c *call) inDoubtResponse() *wire.Response {
	return &wire.Response{ID: c.inv.ID, Code: api.CodeUnavailable, Message: inDoubtMessage, RetryMs: 100}
}

// lostResult returns the response to a call that must not run, since it may have run for an earlier leader. It returns
// nil for any other call. If a call with a key gets here, this scheduler has missed the copy of its result.
func (c *call) lostResult(now time.Time, t *term.Term, zones *peers) *wire.Response {
	switch {
	case c.inDoubt(now, t, zones):
		return c.inDoubtResponse()
	case c.inv.Keyed != nil && !c.inv.Async && t.HasCompleted(c.inv.Keyed.Key):
		return callers.ResultGone(c.inv.ID)
	}
	return nil
}

// resume lets a call continue where an earlier leader has sent it, or completes it if it has completed. It returns
// false if the call has to run again.
func (z *Zone) resume(now time.Time, c *call, out []Action) ([]Action, bool) {
	before, known := z.term.Take(c.inv.ID)
	if !known {
		return out, false
	}
	n := z.fleet.byName[before.Node]
	switch before.Next(n.asWitness(c.inv.ID), c.once(), z.term.MayHaveEnded(now, c.inv, c.arrived)) {
	case term.AtNode:
		return z.resumeOn(now, c, n, before.Attempt, out), true
	case term.AtZone:
		return z.sendElsewhere(now, c, z.peers.grants[before.Zone], true, out), true
	case term.HasResult:
		if !c.inv.Async {
			out = append(out, Action{Kind: ActAck, ID: before.Ended.ID, Node: before.Node})
		}
		return z.respondWith(now, c, n, before.Ended, 0, out), true
	case term.InDoubt:
		return z.respond(now, c, c.inDoubtResponse(), out), true
	}
	return out, false
}

// asWitness returns the state of the node that had a call of an earlier leader. n may be nil.
func (n *node) asWitness(id string) term.Node {
	if n == nil {
		return term.Node{}
	}
	return term.Node{Live: n.health.live, Boot: n.seq.boot, Silent: n.health.silent, Runs: n.runsForEarlier(id)}
}

// runsForEarlier reports whether an earlier leader has started the call on n, and it has not completed.
func (n *node) runsForEarlier(id string) bool {
	return slices.ContainsFunc(n.running, func(r *running) bool { return r.adopted && r.id == id })
}

// resumeOn sends a call to the node that has it from an earlier leader, under the same attempt number.
func (z *Zone) resumeOn(now time.Time, c *call, n *node, attempt uint8, out []Action) []Action {
	c.unreserve()
	c.account(now)
	c.run.number, c.lastAttempt = attempt, max(c.lastAttempt, attempt)
	z.pricer.none()
	z.pricer.add(now, c, n, 0, 0, api.SandboxWarm, 0, 0)
	k := *z.pricer.price(now, c)
	z.records.placed(now, c, k, policy.ClauseRunsThere)
	out = z.dispatch(now, c, &k, policy.ClauseRunsThere, 1, out)
	n.running[len(n.running)-1].resent = true
	// Its time from now on says nothing about the link or the forest.
	c.resent, c.run.seq, c.run.ownMs, c.run.forestMu = true, 0, 0, 0
	return out
}

// endedBefore handles the completion of a dispatch of an earlier leader, or of one that was lost with its node. If the
// call is here, this is its result.
func (z *Zone) endedBefore(now time.Time, c *call, n *node, m *wire.Completion, out []Action) []Action {
	switch {
	case m.Outcome == api.OutcomeCanceled || m.Outcome == api.OutcomeInternal: // the call may run again
		z.term.Stopped(m)
		return out
	case c == nil:
		before := n.inherited(m.Attempt, m.Forwarded)
		before.Ended = m
		z.term.Inherit(now, m.ID, m.Keyed.KeyOf(), before)
		return out
	}
	return z.respondWith(now, c, n, m, 0, c.withdraw(false, out))
}

// previous is what a new leader must know of a node's calls, apart from its occupied slots.
type previous struct {
	keys      []string  // the idempotency keys in its latest report
	restarted time.Time // when it has last forgotten its calls
	// calls are those that it had when it began to drain, at drainedAt and shortly before: see term.Term.MayResume.
	calls     []string
	drainedAt time.Time
}

// drain notes the calls of a node that begins to drain.
func (p *previous) drain(now time.Time, hb *wire.Heartbeat) {
	if now.Sub(p.drainedAt) >= term.InheritFor {
		p.calls = nil
	}
	p.calls, p.drainedAt = append(p.calls, hb.Known()...), now
}

// Inherited reports whether a node or another zone has a call of an earlier leader that nobody has resumed yet.
func (in *Inspector) Inherited(id string) bool { return in.term.Knows(id) }

// Unfinished returns the calls whose IDs have a suffix and that wait or run, also for earlier leaders. Each has "", or
// the zone to which an earlier leader has forwarded it.
func (in *Inspector) Unfinished(suffix string) map[string]string {
	found := map[string]string{}
	for id, zone := range in.term.Forwarded {
		if strings.HasSuffix(id, suffix) {
			found[id] = zone
		}
	}
	for id := range in.calls {
		if strings.HasSuffix(id, suffix) {
			found[id] = ""
		}
	}
	for _, n := range in.fleet.nodes {
		for _, r := range n.running {
			if r.adopted && strings.HasSuffix(r.id, suffix) {
				found[r.id] = ""
			}
		}
	}
	return found
}

// MayKeep reports whether a node's completion is that of an Inherited call, and may stay unacknowledged. That would
// delay the shutdown of a node that drains.
func (in *Inspector) MayKeep(node, id string) bool {
	return in.term.Knows(id) && in.fleet.byName[node] != nil && !in.fleet.byName[node].health.draining
}
