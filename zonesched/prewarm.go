package zonesched

import (
	"fmt"
	"slices"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/api/zoneview"
)

// prewarms are starts of sandboxes without a call. There are seven reasons: a function always wants some warm
// sandboxes (fillMinWarm), an operator asks for some now (prewarmAsked), its keys need more memory (outgrown), the
// policy finds that one more is worth it (prewarmFor), a call is expected (warmAhead), a version is about to be
// deployed (stage), or a node is leaving (handOver).
type prewarms struct {
	fleet    *fleet
	counters *zoneview.Counters

	inProgress map[string]prewarming
	seq        uint64
	asking     []string // ids of functions with MinWarm, sorted
	last       string   // the function that fillMinWarm served last
	stages     []*stage
	requests   []*function // those with function.requested; they take turns
	budgetMB   int         // see fleet.warmBudgetMB
	budgetAt   time.Time
}

// prewarming is one start in progress.
type prewarming struct {
	node  *node
	fn    string // id; empty for a staged version
	stage *stage
	// prepareOnly is wire.Run.PrepareOnly.
	prepareOnly bool
}

const (
	// prewarmPrefix begins the ID of a prewarm, by which later leaders tell it from a call.
	prewarmPrefix = "prewarm-"
	// warmStep is how many prewarms a zone may always have in progress. Beyond that, a node starts one for each core.
	warmStep = 8
	// warmBatch limits the prewarms and downloads of one step, which delays calls.
	warmBatch = 256
	// warmScan is how many nodes are looked at for one prewarm.
	warmScan = 16
	// warmRetry is the pause after a failure. It doubles with each failure in a row, up to warmRetryMax.
	warmRetry    = 250 * time.Millisecond
	warmRetryMax = time.Minute
	// warmDelay is how long a new leader waits for the nodes' reports before it decides that sandboxes are missing.
	warmDelay = time.Second
)

// fillMinWarm runs once a tick and starts the warm sandboxes that functions ask for. Functions take turns, so that each
// gets some even if there is little capacity.
func (z *Zone) fillMinWarm(now time.Time, out []Action) []Action {
	if !z.term.Leads() || z.term.LedFor(now) < warmDelay {
		return out
	}
	z.prewarms.ration(now)
	left := warmBatch
	first, found := slices.BinarySearch(z.prewarms.asking, z.prewarms.last)
	if found {
		first++
	}
	for k := 0; k < len(z.prewarms.asking) && left > 0; k++ {
		f := z.fleet.fns[z.prewarms.asking[(first+k)%len(z.prewarms.asking)]]
		if now.Before(f.warmAt) {
			continue
		}
		if want := min(f.minWarm()-f.boxes(f.minWarm()), left); want > 0 {
			var begun int
			if out, begun = z.warm(now, f, want, out); begun > 0 {
				left -= begun
				z.prewarms.last = f.id
			}
		}
	}
	return out
}

// ask remembers whether a function asks for warm sandboxes.
func (pw *prewarms) ask(id string, minWarm int) {
	switch at, found := slices.BinarySearch(pw.asking, id); {
	case minWarm > 0 && !found:
		pw.asking = slices.Insert(pw.asking, at, id)
	case minWarm == 0 && found:
		pw.asking = slices.Delete(pw.asking, at, at+1)
	}
}

// boxes counts the function's sandboxes on the nodes that it uses, up to limit. Those that are starting count.
func (f *function) boxes(limit int) int {
	have := 0
	for _, n := range f.h.nodes {
		if n.health.serves() && !n.health.leaving && n.fits(f) && !f.isAvoiding(n) {
			if have += n.boxes(f); have >= limit {
				break
			}
		}
	}
	return have
}

// warm starts up to count sandboxes of f, as far as there is capacity, and returns how many.
func (z *Zone) warm(now time.Time, f *function, count int, out []Action) (_ []Action, begun int) {
	for ; begun < min(count, warmBatch); begun++ {
		var n *node
		out, n = z.fleet.nextToWarm(now, f, count-begun, out)
		if n == nil {
			break
		}
		out = z.prewarm(now, f, n, out)
	}
	return out, begun
}

// nextToWarm returns the node for the next of some missing sandboxes, or nil. Nodes that need a long download get that
// order instead, and stand for one sandbox each until it completes.
func (fl *fleet) nextToWarm(now time.Time, f *function, missing int, out []Action) ([]Action, *node) {
	if f.spec.SingleServer {
		missing = 1
	}
	for range warmBatch {
		n := fl.warmPlace(now, f, true)
		if n == nil {
			break
		}
		long, coming := n.needsDownload(now, f, n.sandbox(f.h)), f.h.code.timely()
		if !long && (coming == 0 || n.boxes(f) == 0) { // otherwise the first nodes would get all sandboxes
			return out, n
		}
		if !long || coming >= missing {
			break
		}
		var ordered bool
		out, ordered = fl.orderDownload(now, f, n, false, out)
		if !ordered {
			break
		}
	}
	return out, nil
}

// warmPlace finds a node for a prewarm: the one with the fewest sandboxes of f, then one that needs no long download,
// then the one with the most free slots. Calls come first: among nodes with the same labels, prewarms take at most half
// of the free slots. They evict no sandbox of f, none that a function asks for, and none at all without mayEvict.
func (fl *fleet) warmPlace(now time.Time, f *function, mayEvict bool) *node {
	if f.home() != nil || !f.mayWarm() {
		return nil
	}
	var best *node
	least := 0
	look := func(n *node) {
		if !n.mayPrewarm(now, f) {
			return
		}
		rank := 2 * n.boxes(f)
		if n.needsDownload(now, f, n.sandbox(f.h)) {
			if !n.mayDownload(now, f) {
				return
			}
			rank++
		}
		victims, enough := n.kind().victimsFor(now, n, f)
		isProtected := anyAtMinWarm(victims) || slices.Contains(victims, f.h) || f.mustSpare(now, victims)
		if !enough || isProtected || len(victims) > 0 && !mayEvict {
			return
		}
		if best == nil || rank < least || rank == least && n.free() > best.free() {
			best, least = n, rank
		}
	}
	for code := &f.h.code; best == nil && len(code.arrived) > 0; code.arrived = code.arrived[1:] {
		look(code.arrived[0])
	}
	if f.requested > api.MaxPrewarm && len(fl.nodes) > 0 { // random samples alone would miss some nodes
		f.warmCursor = (f.warmCursor + 1) % len(fl.nodes)
		look(fl.nodes[f.warmCursor])
	}
	fl.sampleOpen(f, look)
	return best
}

// sampleOpen calls look for the nodes with a free slot that f fits, or for warmScan random ones if there are more.
func (fl *fleet) sampleOpen(f *function, look func(*node)) {
	open, _ := f.openFor()
	if open > warmScan {
		for range warmScan {
			look(fl.drawOpen(f, open))
		}
		return
	}
	for _, p := range f.on {
		for i := range p.open {
			for _, n := range p.open[i].nodes {
				look(n)
			}
		}
	}
}

// mayPrewarm reports whether a prewarm of f may take a free slot of n. A staged version may take the last one, if no
// other prewarm is in progress: otherwise small zones could never check a version.
func (n *node) mayPrewarm(now time.Time, f *function) bool {
	if !n.health.usable(now) || n.free() <= 0 || !n.takesPrewarms(f) {
		return false
	}
	if n.spec.server != nil { // it may have a single slot
		return true
	}
	isSaturated := n.fleet.totals.warming >= warmStep && float64(n.load.prewarms) >= n.cpu.units
	if isSaturated {
		return false
	}
	if t := &n.profile.totals; f.staged {
		return t.hasSpareSlots() || t.warming == 0
	}
	return n.profile.totals.hasSpareSlots()
}

// hasSpareSlots reports whether calls keep half of the free slots if one more prewarm starts.
func (s *totals) hasSpareSlots() bool { return s.warming+1 <= s.free-1 }

// anyAtMinWarm reports whether a function asks for one of these victims.
func anyAtMinWarm(out []*holding) bool {
	for i, h := range out {
		if h.atMinWarm(count(out[:i], h)) {
			return true
		}
	}
	return false
}

// prewarmFor starts a sandbox of f on n for a decision. It does nothing if n is nil, or in the pause after a failure.
func (z *Zone) prewarmFor(now time.Time, f *function, n *node, out []Action) []Action {
	if n == nil || now.Before(f.warmAt) || f.home() != nil || !n.takesPrewarms(f) {
		return out
	}
	if n.needsDownload(now, f, n.sandbox(f.h)) {
		if f.h.code.ordered() == 0 {
			out, _ = z.fleet.orderDownload(now, f, n, false, out) // a later decision starts the sandbox
		}
		return out
	}
	return z.prewarm(now, f, n, out)
}

// warming is how many prewarms of this function version are in progress.
func (h *holding) warming() int {
	n := 0
	for _, r := range h.starting {
		if r.prewarm {
			n++
		}
	}
	return n
}

// prewarm starts a sandbox of f on n with a dispatch that has no call.
func (z *Zone) prewarm(now time.Time, f *function, n *node, out []Action) []Action {
	return z.beginPrewarm(now, f, prewarming{node: n, fn: f.id}, out)
}

func (z *Zone) beginPrewarm(now time.Time, f *function, p prewarming, out []Action) []Action {
	id := z.prewarms.add(p)
	out = z.sendPrewarm(now, f, p.node, id, out)
	return append(out, Action{Kind: ActWake, ID: id, At: now.Add(f.spec.Timeout + z.cfg.DispatchGrace)})
}

// add registers a start, and returns the ID for its dispatch.
func (pw *prewarms) add(p prewarming) string {
	pw.seq++
	if !p.prepareOnly {
		pw.counters.Prewarmed++
	}
	epoch := pw.fleet.term.Epoch()
	id := fmt.Sprintf(prewarmPrefix+"%d-%d-%d", epoch.Generation, epoch.Revision, pw.seq)
	pw.inProgress[id] = p
	return id
}

// result handles the completion of a prewarm; m is nil if it was lost. After each failure in a row the next attempt
// comes later.
func (pw *prewarms) result(now time.Time, p prewarming, m *wire.Completion) {
	if p.stage != nil {
		p.stage.result(now, m)
		return
	}
	f, ok := pw.fleet.fns[p.fn], m != nil && m.Outcome == api.OutcomeOK
	if f == nil {
		return
	}
	if ok && !p.prepareOnly {
		p.node.learnLoad(f, m)
	} else if f.model != "" && m != nil && m.Code == api.CodeFunction {
		f.loadFailed(now, p.node)
	} else if m != nil && (m.Code == api.CodeFunction || m.Code == api.CodeDeadline) && f.model == "" {
		pw.fleet.failedOn(now, f, p.node, failedCall{})
	}
	if f.warmFails++; ok {
		f.warmFails = 0
	} else {
		f.warmAt = now.Add(min(warmRetry<<min(f.warmFails-1, 16), warmRetryMax))
	}
}

// lost handles a prewarm of which no end was reported. The slot stays occupied until the node reports
// otherwise.
func (pw *prewarms) lost(now time.Time, id string, p prewarming) {
	pw.result(now, p, nil)
	for _, r := range p.node.running {
		if r.id == id {
			r.adopted = true
		}
	}
	delete(pw.inProgress, id)
}

// completed handles the completion of a prewarm, and reports whether m is one.
func (pw *prewarms) completed(now time.Time, m *wire.Completion) bool {
	p, isPrewarm := pw.inProgress[m.ID]
	if isPrewarm {
		pw.result(now, p, m)
		delete(pw.inProgress, m.ID)
	}
	return isPrewarm
}
