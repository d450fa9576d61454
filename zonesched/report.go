package zonesched

import (
	"math"
	"slices"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/zonesched/term"
)

// heartbeat handles a node's report. It is the only function here that knows the rest of the zone, beside adopt and
// compareEpoch.
func (z *Zone) heartbeat(now time.Time, hb *wire.Heartbeat, out []Action) []Action {
	n := z.fleet.byName[hb.Node]
	if n != nil && n.live && hb.Boot < n.boot {
		return out // a late report from before the node's last restart
	}
	if n == nil {
		if n = z.fleet.enter(now, hb.Node); n == nil {
			z.counters.NodesIgnored++
			return out
		}
	}
	fresh, free := !n.live || n.boot != hb.Boot, 0
	if !fresh {
		free = n.free()
	}
	var lost []*running // calls that were lost when the node restarted; handled below, when its new state is known
	if n.boot != 0 && n.boot != hb.Boot {
		if !n.draining || len(n.running) > 0 {
			n.restarted = now
			z.term.Miss()
		}
		lost = n.restart(now)
	}
	leaves := hb.Draining && n.serves()
	z.fleet.describe(now, n, hb)
	z.readLate(now, n, hb)
	out = z.compareEpoch(now, hb, out)
	n.saw(hb, fresh, z.term.Epoch())
	news := n.newsOf(now, hb, fresh, z.term.Epoch())
	if news.state {
		n.lastFull = hb.Told
		n.apply(now, hb)
		out = z.compareObjects(now, n, hb, fresh || news.first, out)
	}
	for i := range hb.Ended {
		z.term.Over(hb.Ended[i].ID, n.name)
	}
	if news.runs {
		z.adopt(now, n, hb)
	}
	if news.ours {
		n.endLost(now, hb)
		if news.complete {
			out = z.sendAgain(now, n, hb, out)
		}
	}
	z.fleet.touch(n)
	if leaves {
		if now.Sub(n.lastAt) >= term.InheritFor {
			n.last = nil
		}
		n.last, n.lastAt = append(n.last, hb.Known()...), now
		z.queue.nodeGone(n)
	}
	out = z.lostRunning(now, n, lost, "its node restarted", out)
	if news.first {
		out = z.reported(now, n, hb, out)
	}
	if n.free() > free {
		return z.slotFreed(now, n, out)
	}
	return z.offerAgain(now, n, out)
}

// news says which parts of a report count. A report may be older than what the zone knows: the node had not seen our
// last dispatch when it sent the report, or a later completion has arrived first. Then it only proves that the node
// lives.
type news struct {
	ours     bool // the node knows this leader's epoch
	first    bool // it reports under this epoch for the first time
	state    bool // its sandboxes, objects and memory count
	runs     bool // what runs there counts
	complete bool // all completions before this report have arrived
}

// newsOf compares a report with what the zone knows of n. fresh: n is new, was lost, or has restarted. epoch is this
// leader's, or zero.
func (n *node) newsOf(now time.Time, hb *wire.Heartbeat, fresh bool, epoch api.Epoch) (w news) {
	w.ours = hb.Epoch == epoch
	// current: the node has seen all our dispatches. A dispatch that it has not seen after seenWithin is lost, so its
	// reports count again.
	current := hb.SeenSeq >= n.sentSeq && (w.ours || epoch.IsZero()) || now.Sub(n.sentAt) > seenWithin+n.late
	// overtaken: a later completion has arrived before this report. The report shows a call as running that has
	// ended.
	overtaken := hb.Told != 0 && hb.Told < n.told
	w.complete = hb.Told <= max(n.told, n.lastFull)
	w.first = w.ours && (fresh || n.silent)
	w.state = fresh || !overtaken && current
	// What runs there counts in the first report, although this leader may have sent more calls since.
	w.runs = w.state && !overtaken || !w.state && w.first
	return w
}

// saw notes which dispatches n has seen.
func (n *node) saw(hb *wire.Heartbeat, fresh bool, epoch api.Epoch) {
	if hb.Epoch == epoch {
		if fresh { // the zone may have forgotten the node while it was cut off
			n.sentSeq = max(n.sentSeq, hb.SeenSeq)
		}
		n.seenSeq = hb.SeenSeq
	}
	if epoch.IsZero() { // another leader may have heard of these calls
		for _, r := range n.running {
			r.unseen = false
		}
	}
}

// restart forgets what n did before it restarted, and returns the calls that ran there.
func (n *node) restart(now time.Time) (lost []*running) {
	lost = n.endAll(now)
	n.sentSeq, n.told, n.lastFull, n.pace = 0, 0, 0, pace{}
	return lost
}

// describe updates what a node says of itself.
func (fl *fleet) describe(now time.Time, n *node, hb *wire.Heartbeat) {
	fl.setLabels(n, &hb.Labels)
	n.live, n.lastSeen, n.boot, n.draining, n.deaf = true, now, hb.Boot, hb.Draining, false
	n.byUse, n.joins = hb.ByUse, hb.Joins
	fl.setHardware(n, hb)
}

// setHardware updates what a node says of itself: its slots, memory, cache, link and price.
func (fl *fleet) setHardware(n *node, hb *wire.Heartbeat) {
	n.slots = hb.Slots
	if n.linkMbps != hb.LinkMbps || n.hardware != hb.Class {
		n.columns, n.columnsOf = api.NodeColumns{}, 0
	}
	if n.hardware != hb.Class {
		fl.discount(n) // the next touch lists it under its new class
	}
	n.memMB, n.linkMbps, n.hardware, n.hardwareName, n.cacheMax = hb.MemMB, hb.LinkMbps, hb.Class, hb.ClassName, hb.CacheMax
	if n.unlisted = hb.CacheBytes; hb.Summed {
		n.unlisted = max(0, n.unlisted-n.cached)
	}
	for i := range hb.Objects {
		n.unlisted -= hb.Objects[i].Bytes
	}
	n.cores = 0
	if hb.Cores > 0 && !math.IsInf(hb.Cores, 1) {
		n.cores = hb.Cores
	}
	n.price, n.energy = 0, min(hb.EnergyClass, api.MaxEnergyClass)
	if hb.PricePerHour >= 0 && hb.PricePerHour <= api.MaxPrice {
		n.price = hb.PricePerHour
	}
}

// compareEpoch sends a hello if the node has not had this leader's: to this node alone if it can take that, and
// otherwise to all. If the node knows a higher epoch, another scheduler leads.
func (z *Zone) compareEpoch(now time.Time, hb *wire.Heartbeat, out []Action) []Action {
	if !z.term.Leads() {
		return out
	}
	switch order := hb.Epoch.Compare(z.term.Epoch()); {
	case order > 0:
		return append(out, Action{Kind: ActFenced, Epoch: hb.Epoch})
	case hb.WantsHello:
		return append(out, Action{Kind: ActHello, Node: hb.Node})
	case order < 0 && z.term.HelloDue(now):
		return append(out, Action{Kind: ActHello})
	}
	return out
}

// apply replaces what the zone knows of n's sandboxes, objects and memory by a report.
func (n *node) apply(now time.Time, hb *wire.Heartbeat) {
	n.setSandboxes(now, hb.Sandboxes)
	if n.memUsed = hb.MemUsedMB; hb.Summed {
		return
	}
	said := make(map[uint64]bool, len(hb.Objects))
	for i := range hb.Objects {
		key := api.Hash(hb.Objects[i].Key)
		said[key] = true
		n.hold(key, hb.Objects[i].Bytes)
	}
	if len(said) < len(n.objects) {
		for key := range n.objects {
			if !said[key] {
				n.unhold(key)
			}
		}
	}
}

// setSandboxes replaces the list of sandboxes.
func (n *node) setSandboxes(now time.Time, boxes []wire.SandboxReport) {
	for i := range boxes {
		n.setSandbox(now, &boxes[i])
	}
	for i := len(n.holdings) - 1; i >= 0; i-- {
		said := false
		for k := range boxes {
			said = said || boxes[k].Function == n.holdings[i].h.key
		}
		if !said {
			n.dropSandbox(i)
		}
	}
}

func (n *node) setSandbox(now time.Time, r *wire.SandboxReport) {
	if r.State == api.SandboxNone && r.Idle == 0 && r.Busy == 0 {
		for i := range n.holdings {
			if n.holdings[i].h.key == r.Function {
				n.dropSandbox(i)
				return
			}
		}
		return
	}
	s := n.sandboxFor(n.fleet.holdingOf(r.Function), r.MemoryMB)
	s.setIdle(r.Idle)
	s.state, s.busy, s.memMB, s.heldMB = r.State, r.Busy, r.MemoryMB, n.heldMB(r)
	s.setTags(r.Tags)
	s.h.use.measured(r)
	s.idleFrom = now.Add(-time.Duration(r.IdleMs) * time.Millisecond)
}

// delta applies what a completion says about the node's sandboxes and cache, unless a later report has been applied
// already.
func (n *node) delta(now time.Time, m *wire.Completion, epoch api.Epoch) {
	if m.Told != 0 && m.Told <= n.lastFull {
		return
	}
	for i := range m.Sandboxes {
		n.setSandbox(now, &m.Sandboxes[i])
	}
	for i := range m.Objects {
		key := api.Hash(m.Objects[i].Key)
		n.hold(key, m.Objects[i].Bytes)
		n.ghosts.fetched(key, &n.fleet.comeback)
	}
	for _, k := range m.Evicted {
		key := api.Hash(k)
		if bytes := n.unhold(key); bytes > 0 {
			n.ghosts.evicted(key, bytes, n.cached, &n.fleet.comeback)
		}
	}
	n.memUsed = m.MemUsedMB
	if m.SeenSeq == 0 || m.Epoch != epoch {
		return
	}
	for _, r := range n.running {
		if r.seq > m.SeenSeq && !r.adopted {
			n.reapply(r, m)
		}
	}
}

// reapply applies r's dispatch once more to the sandboxes and memory of n, since n had not seen it when it sent m.
// Otherwise a sandbox that this call will use would count as idle.
func (n *node) reapply(r *running, m *wire.Completion) {
	told := func(key string) bool {
		return slices.ContainsFunc(m.Sandboxes, func(b wire.SandboxReport) bool { return b.Function == key })
	}
	takesMB := r.takesMB
	if told(r.h.key) {
		s := n.sandboxFor(r.h, r.memMB)
		s.busy++
		switch {
		case s.idle > 0 && !r.prewarm: // the call will use it, whether or not one was idle when it was sent
			s.setIdle(s.idle - 1)
			n.memUsed += r.peakMB - s.heldMB
			return
		case r.tookIdle: // the sandbox that was idle then has gone
			takesMB = r.peakMB
		}
	}
	for _, key := range r.evict {
		if s := n.sandbox(n.fleet.holdings[key]); s != nil && s.idle > 0 && told(key) {
			s.setIdle(s.idle - 1)
		}
	}
	n.memUsed += takesMB
}

// adopt gives slots to calls that an earlier leader has started, and frees the slots of those that have ended.
func (z *Zone) adopt(now time.Time, n *node, hb *wire.Heartbeat) {
	seen := make(map[string]bool, len(hb.Running))
	for i := range hb.Running {
		r := &hb.Running[i]
		seen[r.ID] = true
		known := false
		for _, k := range n.running {
			known = known || k.id == r.ID
		}
		if !known {
			h, memMB := z.fleet.holdingOf(r.Function), 0
			if s := n.sandbox(h); s != nil {
				memMB = max(s.memMB, 0)
			} else if h.fn != nil {
				memMB = h.fn.spec.MemoryMB
			}
			peakMB, share := memMB, api.WholeSlot
			if n.byUse && r.Share > 0 {
				peakMB, share = min(r.PeakMB, memMB), min(r.Share, api.WholeSlot)
			}
			n.begin(&running{
				id: r.ID, h: h, memMB: memMB, peakMB: peakMB, share: share, start: now.Add(
					-time.Duration(r.Elapsed)*time.Millisecond - duration(z.fleet.linkMs.v),
				),
				mu: math.Log(math.Max(float64(r.Elapsed), 50)), sigma: 1, adopted: true, attempt: r.Attempt,
			})
			z.term.Inherit(now, r.ID, r.Key, term.Call{Node: n.name, Boot: n.boot, Attempt: r.Attempt})
		}
	}
	for i := len(n.running) - 1; i >= 0; i-- {
		r := n.running[i]
		if seen[r.id] {
			continue
		}
		// No call waits for a prewarm, so a lost one would only be noticed by its timer, minutes later. A late report
		// does not know it yet.
		if p, ok := z.prewarms.underWay[r.id]; ok && now.Sub(r.start) > seenWithin+n.late+duration(z.fleet.linkMs.v) {
			z.prewarmLost(now, r.id, p)
		}
		if r.adopted {
			n.end(now, i)
		}
	}
}

// endLost frees the slots of calls that are no longer in a report, if an earlier leader sent them or this one has
// given them up.
func (n *node) endLost(now time.Time, hb *wire.Heartbeat) {
	for i := len(n.running) - 1; i >= 0; i-- {
		r := n.running[i]
		if r.adopted && r.seq <= hb.SeenSeq && !hb.Runs(r.id) {
			n.end(now, i)
		}
	}
}

// seenWithin is how long a node may take to see a dispatch. Until then, a report without it counts as older.
const seenWithin = time.Second
