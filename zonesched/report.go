package zonesched

import (
	"cmp"
	"math"
	"slices"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
)

// heartbeat handles a node's report.
func (z *Zone) heartbeat(now time.Time, hb *wire.Heartbeat, out []Action) []Action {
	n := z.fleet.byName[hb.Node]
	if n != nil && n.health.live && hb.Boot < n.seq.boot {
		return out // a late report from before the node's last restart
	}
	if n == nil {
		if n = z.fleet.addNode(now, hb.Node); n == nil {
			z.counters.NodesIgnored++
			return out
		}
	}
	fresh, free := !n.health.live || n.seq.boot != hb.Boot, 0
	if !fresh {
		free = n.free()
	}
	var lost []*running // dispatches lost to the node's restart or shutdown; handled below, when its new state is known
	if n.seq.boot != 0 && n.seq.boot != hb.Boot {
		if !n.health.draining || len(n.running) > 0 {
			n.previous.restarted = now
			z.term.Miss()
		}
		lost = n.restart(now)
	}
	z.fleet.noteReturn(now, n, hb)
	if hb.Draining {
		z.fleet.noteDraining(now, hb)
	}
	leaves, profile := hb.Draining && n.health.serves(), n.profile
	z.fleet.describe(now, n, hb)
	if profile != n.profile && hb.Server != nil { // it may have lost the models that calls wait for
		z.queue.nodeGone(n)
	}
	z.fleet.behind = n.contact.readLate(now, hb)
	out = z.compareEpoch(now, hb, out)
	n.saw(hb, fresh, z.term.Epoch())
	z.noteKeys(n, hb)
	news := n.newsOf(now, hb, fresh, z.term.Epoch())
	if news.state {
		n.seq.lastApplied = hb.CompletionSeq
		n.apply(now, hb)
		out = z.fleet.compareObjects(now, n, hb, fresh || news.first, out)
	}
	for i := range hb.Ended {
		z.term.Over(hb.Ended[i].ID, n.name)
	}
	if news.runs {
		z.adopt(now, n, hb)
	}
	if news.ours {
		n.endLost(now, hb)
		lost = append(lost, n.endUndelivered(now, hb)...)
		if news.complete {
			out = z.resend(now, n, hb, out)
		}
	}
	z.downloadsReported(now, n, hb)
	z.fleet.touch(n)
	if leaves {
		n.previous.drain(now, hb)
		z.queue.nodeGone(n)
	}
	out = z.lostRunning(now, n, lost, "its node restarted", out)
	if news.first {
		out = z.reported(now, n, hb, out)
	}
	if fresh {
		n.audit = audit{suspect: true}
	}
	// The offer assumes dispatches that the node has not reported, so the audit must come first.
	out = z.fleet.auditSandboxes(now, n, hb, news.state, out)
	if n.free() > free {
		return z.slotFreed(now, n, out)
	}
	return z.offerAgain(now, n, out)
}

// sequence orders the messages to and from a node.
type sequence struct {
	boot        uint64    // identifies the node's process
	sent        uint64    // number of the last dispatch
	sentAt      time.Time // of the last dispatch
	seen        uint64    // the highest number of a dispatch that the node has reported
	told        uint64    // the highest wire.Completion.CompletionSeq since the node started
	lastApplied uint64    // Told of the last report that was applied in full
}

// next numbers a dispatch. Reports from before it do not count, see newsOf.
func (s *sequence) next(now time.Time) uint64 {
	s.sent++
	s.sentAt = now
	return s.sent
}

// news says which parts of a report count. A report may be older than what the zone knows: the node had not seen our
// last dispatch when it sent the report, or a later completion has arrived first. Then it only proves that the node
// is alive.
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
	// current: the node has seen all our dispatches. A dispatch that it has not seen after seenTimeout is lost, so its
	// reports count again.
	current := hb.SeenSeq >= n.seq.sent && (w.ours || epoch.IsZero()) ||
		now.Sub(n.seq.sentAt) > seenTimeout+n.contact.late
	// overtaken: a later completion has arrived before this report. The report shows a call as running that has
	// completed.
	overtaken := hb.CompletionSeq != 0 && hb.CompletionSeq < n.seq.told
	w.complete = hb.CompletionSeq <= max(n.seq.told, n.seq.lastApplied)
	w.first = w.ours && (fresh || n.health.silent)
	w.state = fresh || !overtaken && current
	// What runs there counts in the first report, although this leader may have sent more calls since.
	w.runs = w.state && !overtaken || !w.state && w.first
	return w
}

// saw notes which dispatches n has seen.
func (n *node) saw(hb *wire.Heartbeat, fresh bool, epoch api.Epoch) {
	if hb.Epoch == epoch {
		if fresh { // the zone may have forgotten the node while it was cut off
			n.seq.sent = max(n.seq.sent, hb.SeenSeq)
		}
		n.seq.seen = hb.SeenSeq
	}
	if epoch.IsZero() { // another leader may know of these calls
		for _, r := range n.running {
			r.unseen = false
		}
	}
}

// restart forgets what n did before it restarted, and returns the calls that ran there.
func (n *node) restart(now time.Time) (lost []*running) {
	lost = n.endAll(now)
	n.seq.sent, n.seq.told, n.seq.lastApplied, n.pace = 0, 0, 0, pace{}
	return lost
}

// describe updates what a node says of itself.
func (fl *fleet) describe(now time.Time, n *node, hb *wire.Heartbeat) {
	fl.setLabels(n, &hb.Labels, hb.Restrictions)
	n.health.live, n.health.draining, n.health.unreachable = true, hb.Draining, false
	n.health.leaving = n.health.leaving && !hb.Draining && now.Before(n.handover.expires)
	n.health.diskFailed = hb.HealthCheck != nil && hb.HealthCheck.DiskFailed
	n.contact.lastSeen, n.seq.boot, n.s3Stores = now, hb.Boot, hb.S3Stores
	n.contact.wantsHello = hb.WantsHello
	spec := specOf(hb)
	if spec.className != "" {
		spec.class = fl.hardware.number(spec.className)
	}
	if n.spec.class != spec.class {
		n.columns = columns{}
		fl.discount(n) // the next touch lists it under its new class
	}
	spec.linkMbps = n.spec.linkMbps
	n.spec, n.link.limitMbps = spec, hb.LinkMbps
	n.link.units, n.cpu.units = 1, cmp.Or(spec.cores, math.Inf(1))
	n.updateLink(now)
	n.cache.describe(hb)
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
	if hb.Partial {
		n.changeSandboxes(now, hb.Sandboxes)
	} else {
		n.setSandboxes(now, hb.Sandboxes)
	}
	if n.load.usedMB = hb.MemUsedMB; hb.Summed {
		return
	}
	said := make(map[uint64]bool, len(hb.Objects))
	for i := range hb.Objects {
		key := api.Hash(hb.Objects[i].Key)
		said[key] = true
		n.hold(key, hb.Objects[i].Bytes)
	}
	n.holdOnly(said)
}

// delta applies what a completion says about the node's sandboxes and cache, unless a later report has been applied
// already.
func (n *node) delta(now time.Time, m *wire.Completion, epoch api.Epoch) {
	if m.CompletionSeq != 0 && m.CompletionSeq <= n.seq.lastApplied {
		return
	}
	n.changeSandboxes(now, m.Sandboxes)
	n.applyObjects(m)
	n.load.usedMB = m.MemUsedMB
	if m.SeenSeq == 0 || m.Epoch != epoch {
		return
	}
	for _, r := range n.running {
		if r.seq > m.SeenSeq && !r.adopted {
			n.kind().reapply(n, r, m)
		}
	}
}

// applyObjects applies the changes of n's cache.
func (n *node) applyObjects(m *wire.Completion) {
	for i := range m.Objects {
		key := api.Hash(m.Objects[i].Key)
		n.hold(key, m.Objects[i].Bytes)
		n.cache.ghosts.fetched(key, &n.fleet.refetchRate)
	}
	for _, k := range m.Evicted {
		key := api.Hash(k)
		if bytes := n.unhold(key); bytes > 0 {
			n.cache.ghosts.evicted(key, bytes, n.cache.bytes, &n.fleet.refetchRate)
		}
	}
}

// adopt gives slots to calls that an earlier leader has started, and frees the slots of those that have completed.
func (z *Zone) adopt(now time.Time, n *node, hb *wire.Heartbeat) {
	seen := make(map[string]bool, len(hb.Running))
	for i := range hb.Running {
		r := &hb.Running[i]
		seen[r.ID] = true
		if k := slices.IndexFunc(n.running, func(k *running) bool { return k.id == r.ID }); k >= 0 {
			n.recharge(n.running[k], r.Share)
		} else {
			h, memMB := z.fleet.holdingOf(r.Function), 0
			switch s := n.sandbox(h); {
			case n.spec.server != nil: // its models count, not their calls
			case s != nil:
				memMB = max(s.memMB, 0)
			case h.fn != nil:
				memMB = h.fn.spec.MemoryMB
			}
			peakMB, share := memMB, api.WholeSlot
			if n.spec.usageBased && r.Share > 0 {
				peakMB, share = min(r.PeakMB, memMB), min(r.Share, api.WholeSlot)
			}
			n.begin(&running{
				id: r.ID, h: h, memMB: memMB, peakMB: peakMB, share: share, start: now.Add(
					-time.Duration(r.Elapsed)*time.Millisecond - duration(z.fleet.linkMs.v),
				),
				mu: math.Log(math.Max(float64(r.Elapsed), 50)), sigma: 1, adopted: true, attempt: r.Attempt,
			})
			z.term.Inherit(now, r.ID, r.Key, n.inherited(r.Attempt, r.Forwarded))
		}
	}
	for i, r := range slices.Backward(n.running) {

		if seen[r.id] {
			continue
		}
		// No call waits for a prewarm, so a lost one would only be noticed by its timer, minutes later. A late report
		// does not know it yet.
		if p, ok := z.prewarms.inProgress[r.id]; ok && n.overdue(now, r.start) {
			z.prewarms.lost(now, r.id, p)
		}
		if r.adopted {
			n.end(now, i)
		}
	}
}

// endLost frees the slots of calls that are no longer in a report, if an earlier leader sent them or this one has
// abandoned them.
func (n *node) endLost(now time.Time, hb *wire.Heartbeat) {
	for i, r := range slices.Backward(n.running) {

		if r.adopted && r.seq <= hb.SeenSeq && !hb.Runs(r.id) {
			n.end(now, i)
		}
	}
}

// endUndelivered frees the slots of the dispatches that have crossed the report of a shutdown, and returns them. The
// node rejects them if they arrive before it exits, and its next process does so by their Boot. So their calls can run
// elsewhere at once. That is not true of a dispatch that was sent before, since the earlier copy may have run. hb must
// have n's boot and this leader's epoch, or its SeenSeq counts other dispatches.
func (n *node) endUndelivered(now time.Time, hb *wire.Heartbeat) (ended []*running) {
	if !hb.ShuttingDown {
		return nil
	}
	for _, r := range slices.Clone(n.running) {
		isFirstCopy := r.run != nil && !r.resent && !r.adopted
		if isFirstCopy && r.seq > hb.SeenSeq && !r.arrived(hb) {
			r.undelivered = true
			ended = append(ended, r)
			n.end(now, slices.Index(n.running, r))
		}
	}
	return ended
}

// seenTimeout is how long a node may take to see a dispatch. Until then, a report without it counts as older.
const seenTimeout = time.Second

// overdue reports whether n's reports must show a dispatch by now that was sent at sentAt.
func (n *node) overdue(now, sentAt time.Time) bool {
	return now.Sub(sentAt) > seenTimeout+n.contact.late+duration(n.fleet.linkMs.v)
}
