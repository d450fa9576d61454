package zonesched

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/rubato-faas/rubato/api"
)

// checker recomputes a zone's indices and sums from its nodes and calls.
type checker struct {
	*Inspector
	// What it has counted so far. fallbacks counts the waiting calls by their fallback.
	totals                  totals
	idle, holders, starting map[*holding]int
	objects                 map[uint64]int
	fallbacks               map[*node]int
}

// Check reports the first index or sum that differs from its recomputed value. It is for tests, since it looks at all
// nodes.
func (z *Zone) Check() error {
	ck := checker{
		Inspector: z.Inspect(), idle: map[*holding]int{}, holders: map[*holding]int{}, starting: map[*holding]int{},
		objects: map[uint64]int{}, fallbacks: map[*node]int{},
	}
	for _, w := range ck.queue.waiting {
		ck.fallbacks[w.fallback]++
	}
	if err := ck.checkCalls(); err != nil {
		return err
	}
	if c := ck.queue.clearing.c; (c == nil) != (ck.queue.clearing.n == nil) ||
		c != nil && (ck.calls[c.inv.ID] != c || c.state != callWaiting) {
		return fmt.Errorf("a node is cleared, %v, for a call that does not wait", ck.queue.clearing.n != nil)
	}
	for _, n := range ck.fleet.nodes {
		if err := ck.checkNode(n); err != nil {
			return err
		}
	}
	if ck.totals != ck.fleet.totals {
		return fmt.Errorf("totals are %+v, want %+v", ck.fleet.totals, ck.totals)
	}
	return cmp.Or(
		ck.checkProfiles(), ck.checkFunctions(), ck.checkObjects(), ck.checkTenants(), ck.checkReservations(),
		ck.checkLimits(), ck.checkIndex(), ck.checkHoldingsAndSecrets(),
	)
}

// checkCalls checks that the calls in the queue are those that wait, and that calls wait for as many nodes and zones
// after a failover as have not reported.
func (ck *checker) checkCalls() error {
	waiting, silent := 0, 0
	for id, c := range ck.calls {
		if c.inv.ID != id || c.state == callNew || c.state == callEnded {
			return fmt.Errorf("call %s is listed as %s in state %d", c.inv.ID, id, c.state)
		}
		if c.state == callWaiting {
			waiting++
		}
	}
	for _, c := range ck.queue.waiting {
		if c.state != callWaiting || ck.calls[c.inv.ID] != c {
			return fmt.Errorf("call %s is in the queue in state %d", c.inv.ID, c.state)
		}
		if ck.fleet.fns[c.fn.id] != c.fn {
			return fmt.Errorf("call %s waits for a version of %s that was deleted", c.inv.ID, c.fn.id)
		}
	}
	if waiting != len(ck.queue.waiting) {
		return fmt.Errorf("%d calls wait, %d are in the queue", waiting, len(ck.queue.waiting))
	}
	for _, n := range ck.fleet.nodes {
		if n.health.silent {
			silent++
		}
	}
	for _, g := range ck.peers.grants {
		if g.silent {
			silent++
		}
	}
	if silent != ck.term.Silent() {
		return fmt.Errorf("%d nodes and zones have not reported, counted %d", silent, ck.term.Silent())
	}
	return nil
}

// checkNode checks one node and adds what it has to the counts.
func (ck *checker) checkNode(n *node) error {
	if n.reserved.fallbacks != ck.fallbacks[n] {
		return fmt.Errorf("node %s is the fallback of %d calls, counted %d",
			n.name, ck.fallbacks[n], n.reserved.fallbacks)
	}
	s := n.counts()
	ck.totals.add(&s, 1)
	if at := n.listing.openAt; (s.free > 0) != (at >= 0) || at >= 0 && n.profile.openOf(n.spec.class).nodes[at] != n {
		return fmt.Errorf("node %s has %d free slots and index %d among the open nodes", n.name, s.free, at)
	}
	for _, x := range n.holdings {
		ck.idle[x.h] += x.box().idle
		ck.holders[x.h]++
		if x.at >= len(x.h.nodes) || x.h.nodes[x.at] != n || x.h.boxes[x.at].h != x.h ||
			ck.fleet.holdings[x.h.key] != x.h {
			return fmt.Errorf("node %s has a wrong index among the nodes with sandboxes of %s", n.name, x.h.key)
		}
	}
	held := int64(0)
	for key, bytes := range n.cache.objects {
		ck.objects[key]++
		held += bytes
		if n.cache.filter.lacks(key) {
			return fmt.Errorf("node %s has object %x, but its filter says no", n.name, key)
		}
	}
	if held != n.cache.bytes {
		return fmt.Errorf("node %s has %d bytes of objects, counted %d", n.name, held, n.cache.bytes)
	}
	want := load{usedMB: n.load.usedMB}
	for _, r := range n.running {
		want.add(r, 1)
		if r.cold {
			ck.starting[r.h]++
		}
	}
	if n.load != want {
		return fmt.Errorf("the calls of node %s take %+v, counted %+v", n.name, want, n.load)
	}
	return n.checkTags()
}

// checkTags checks the calls that are counted in n's tagged sandboxes.
func (n *node) checkTags() error {
	for _, x := range n.holdings {
		for _, b := range x.box().tagged {
			calls := 0
			for _, r := range n.running {
				if r.tagged == b {
					calls++
				}
			}
			if calls != b.calls || b.reserved < 0 || len(b.keys) > api.KeyDepth {
				return fmt.Errorf("sandbox %x of node %s runs %d calls, counted %d; %d reservations, %d keys", b.tag, n.name,
					calls, b.calls, b.reserved, len(b.keys))
			}
		}
	}
	return nil
}

// checkFunctions checks the sums over each function's sandboxes and waiting calls.
func (ck *checker) checkFunctions() error {
	for key, h := range ck.fleet.holdings {
		if h.idle != ck.idle[h] || len(h.nodes) != ck.holders[h] || len(h.starting) != ck.starting[h] {
			return fmt.Errorf("%s: %d idle on %d nodes, %d start; counted %d, %d, %d", key,
				ck.idle[h], ck.holders[h], ck.starting[h], h.idle, len(h.nodes), len(h.starting))
		}
	}
	for id, f := range ck.fleet.fns {
		for i := range f.lanes {
			sum := int64(0)
			for _, c := range f.lanes[i].calls {
				sum += c.arrived.UnixNano()
			}
			if sum != f.lanes[i].arrived {
				return fmt.Errorf("the arrival times of %s add up to %d, counted %d", id, sum, f.lanes[i].arrived)
			}
		}
		if f.h.fn != f && (f.model == "" || f.h.fn == nil) {
			return fmt.Errorf("the sandboxes of %s belong to another function", id)
		}
	}
	return nil
}

// checkObjects checks the index of objects.
func (ck *checker) checkObjects() error {
	for key, at := range ck.fleet.objects {
		if len(at) != ck.objects[key] {
			return fmt.Errorf("object %x is on %d nodes, counted %d", key, ck.objects[key], len(at))
		}
		for i, n := range at {
			if _, has := n.cache.objects[key]; !has || slices.Contains(at[:i], n) {
				return fmt.Errorf("node %s is listed for object %x: it has it: %v, or is listed twice", n.name, key, has)
			}
		}
	}
	if len(ck.fleet.objects) != len(ck.objects) {
		return fmt.Errorf("%d objects, counted %d", len(ck.objects), len(ck.fleet.objects))
	}
	return nil
}

// checkProfiles checks the totals of each profile, and which functions fit it.
func (ck *checker) checkProfiles() error {
	nodes := 0
	for id, p := range ck.fleet.profiles {
		var want totals
		largest, open, wanted := 0, 0, 0
		for _, n := range p.nodes {
			s := n.counts()
			want.add(&s, 1)
			if s.free > 0 {
				open++
			}
			if s.slots > 0 {
				largest = max(largest, n.spec.memMB)
			}
			if n.profile != p || id > 0 && !n.listing.labels.Meet(&p.labels) {
				return fmt.Errorf("node %s with %s is in the profile of %s", n.name, &n.listing.labels, &p.labels)
			}
		}
		for _, q := range ck.queue.lanes {
			if p.takes(q.calls[0].fn) {
				wanted++
			}
		}
		listed := 0
		for i := range p.open {
			listed += len(p.open[i].nodes)
		}
		if p.id != id || p.totals != want || listed != open || p.wanted != wanted || p.largest >= 0 &&
			p.largest != largest {
			return fmt.Errorf(
				"profile %d of %s: %+v, %d open, %d queues, %d MB; counted %+v, %d, %d, %d MB", id, &p.labels, want,
				open, wanted,
				largest, p.totals, listed, p.wanted, p.largest,
			)
		}
		nodes += len(p.nodes)
	}
	if nodes != len(ck.fleet.nodes) {
		return fmt.Errorf("%d of %d nodes are in profiles", nodes, len(ck.fleet.nodes))
	}
	for _, f := range ck.fleet.fns {
		on := 0
		for id, p := range ck.fleet.profiles {
			meets := p.takes(f) && !ck.fleet.excludes(f.spec) && f.secretError == ""
			if f.fits[id] != meets || meets && (on >= len(f.on) || f.on[on] != p) {
				return fmt.Errorf(
					"function %s that needs %s and profile %d of %s: fits %v", f.id, &f.needs, id, &p.labels,
					f.fits[id],
				)
			}
			if meets {
				on++
			}
		}
		if on != len(f.on) {
			return fmt.Errorf("function %s fits %d profiles, counted %d", f.id, on, len(f.on))
		}
	}
	return nil
}

// checkTenants checks the waiting calls of each tenant.
func (ck *checker) checkTenants() error {
	by, latency := map[*usage]int{}, map[*usage]int{}
	for _, c := range ck.queue.waiting {
		if by[c.tenant]++; classOf(c.inv.Priority) == classLatency {
			latency[c.tenant]++
		}
	}
	if len(by) != len(ck.queue.tenants.waiting) {
		return fmt.Errorf("%d tenants wait, counted %d", len(by), len(ck.queue.tenants.waiting))
	}
	for i, u := range ck.queue.tenants.waiting {
		if u.place != i || u.waiting != by[u] || by[u] == 0 {
			return fmt.Errorf(
				"tenant %d of those that wait stands at %d, with %d calls, counted %d", i, u.place, by[u], u.waiting,
			)
		}
		if u.latency != latency[u] {
			return fmt.Errorf("tenant %d has %d latency calls that wait, counted %d", i, latency[u], u.latency)
		}
	}
	return nil
}

// checkReservations checks the reservations of each node and of its busy sandboxes.
func (ck *checker) checkReservations() error {
	byNode, byFn := map[*node]int{}, map[*node]map[*holding]int{}
	for _, c := range ck.queue.waiting {
		if c.reserved == nil {
			continue
		}
		byNode[c.reserved]++
		if c.reservedBox != nil {
			if byFn[c.reserved] == nil {
				byFn[c.reserved] = map[*holding]int{}
			}
			byFn[c.reserved][c.reservedBox]++
		}
	}
	for _, n := range ck.fleet.nodes {
		if n.reserved.slots.from(0) != byNode[n] || len(n.reserved.boxes) != len(byFn[n]) {
			return fmt.Errorf(
				"%d calls wait for node %s, counted %d; for sandboxes of %d functions, counted %d", byNode[n], n.name,
				n.reserved.slots.from(0), len(byFn[n]), len(n.reserved.boxes),
			)
		}
		for _, r := range n.reserved.boxes {
			if r.calls != byFn[n][r.h] {
				return fmt.Errorf(
					"%d calls wait for a sandbox of %s on node %s, counted %d", byFn[n][r.h], r.h.key, n.name, r.calls,
				)
			}
		}
	}
	return nil
}

// checkLimits checks the counts of the concurrency limits, and the held calls.
func (ck *checker) checkLimits() error {
	want, held, as := map[*limit]*limit{}, 0, ck.fleet.accounts
	all := maps.Clone(ck.fleet.limits.byName)
	for tenant, a := range as {
		for level, l := range a.levels {
			all[fmt.Sprintf("level %d of tenant %s", level, tenant)] = l
		}
	}
	for _, l := range all {
		want[l] = &limit{}
	}
	for _, n := range ck.fleet.nodes {
		for _, r := range n.running {
			want[ck.fleet.limits.of(r.h.key)].count(n, r, 1)
			want[as.limitOfRun(r)].count(n, r, 1)
		}
	}
	for _, c := range ck.calls {
		own := [...]*limit{ck.fleet.limits.byName[c.fn.name], as.limitOf(c)}
		switch w := want[c.heldBy]; {
		case c.state == callWaiting:
			want[own[0]].enqueue(1)
			want[own[1]].enqueue(1)
		case c.state == callAside && !slices.Contains(ck.queue.backlogs, c.backlog):
			return fmt.Errorf("call %s is in no backlog", c.inv.ID)
		case c.state == callOutbound && !slices.Contains(c.departure.to.outbox, c):
			return fmt.Errorf("call %s waits in no outbox", c.inv.ID)
		case c.state == callHeld && (w == nil || !slices.Contains(own[:], c.heldBy) ||
			!slices.Contains(ck.fleet.limits.holding, c.heldBy)):
			return fmt.Errorf("call %s is held by no limit", c.inv.ID)
		case c.state == callHeld:
			w.held, held = append(w.held, c), held+1
		}
	}
	for name, l := range all {
		if w := want[l]; w.running != l.running || w.queued != l.queued || len(w.held) != len(l.held) {
			return fmt.Errorf("%s has %d running, %d queued and %d held calls; counted %d, %d, %d", name,
				w.running, w.queued, len(w.held), l.running, l.queued, len(l.held))
		}
	}
	if held != ck.fleet.limits.held {
		return fmt.Errorf("%d calls are held, counted %d", held, ck.fleet.limits.held)
	}
	return nil
}
